package kafka

import (
	"context"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/segments"
)

// topicSettings are those of a topic of Kafka that matter here.
type topicSettings struct {
	maxBytes  int32
	retention time.Duration                // less than 0: forever
	deletes   segments.Null[time.Duration] // how long a delete is kept after compaction; null if the broker does not tell
	isCapped  bool                         // retention.bytes removes old records
	keepsAll  bool                         // the topic is known not to be compacted
	setsTimes bool                         // the broker gives each record the time of its arrival
}

// describe asks for the settings of the topic. Without the permission to do so they are Kafka's defaults,
// but records are taken for kept, and the retention of deletes is unknown.
func (c *Client) describe(ctx context.Context) topicSettings {
	t := topicSettings{maxBytes: 1 << 20, retention: -1}
	found, err := c.admin.DescribeTopicConfigs(ctx, c.Address.Topic)
	if err != nil || len(found) != 1 || found[0].Err != nil {
		return t
	}
	isDeleted := false
	for _, entry := range found[0].Configs {
		number, err := strconv.ParseInt(entry.MaybeValue(), 10, 64)
		millis := time.Duration(min(number, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
		switch {
		case entry.Key == "cleanup.policy":
			isDeleted = strings.Contains(entry.MaybeValue(), "delete")
			t.keepsAll = !strings.Contains(entry.MaybeValue(), "compact")
		case entry.Key == "message.timestamp.type":
			t.setsTimes = entry.MaybeValue() == "LogAppendTime"
		case err != nil:
		case entry.Key == "retention.bytes":
			t.isCapped = number >= 0
		case entry.Key == "max.message.bytes":
			t.maxBytes = int32(number)
		case entry.Key == "retention.ms":
			t.retention = millis
		case entry.Key == "delete.retention.ms":
			t.deletes = segments.Some(millis)
		}
	}
	if !isDeleted {
		t.retention, t.isCapped = -1, false
	}
	return t
}

// MayCompact reports whether Kafka may have removed records of the topic that later ones with their keys replace. It is true
// if the broker does not tell.
func (c *Client) MayCompact(ctx context.Context) bool { return !c.describe(ctx).keepsAll }

// removes reports whether a record of a time is older than the retention.
func (c topicSettings) removes(t segments.Millis, now time.Time) bool {
	return c.retention >= 0 && t.Time().Before(now.Add(-c.retention))
}
