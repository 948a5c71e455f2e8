package kafka

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

func kindsOf(doubts []manifest.Doubt) string {
	var kinds []string
	for _, d := range doubts {
		kinds = append(kinds, string(d.Kind))
	}
	return strings.Join(slices.Compact(kinds), " ")
}

// tryAndImport makes a dry run and then the import, of all partitions or of partition 0. It returns the doubts of the
// dry run, and fails the test unless both stop or both go on.
func (c *cluster) tryAndImport(from Address, topic *testtopic.Topic, isMerged bool, s ingest.Settings) (foreseen string, err error) {
	c.Helper()
	client, err := Connect(c.Context(), from, nil)
	c.must(err)
	defer client.Close()
	doubts, dryErr := client.DryRun(c.Context(), topic.Head(), DryRunSettings{
		Partition: segments.Null[int32]{Valid: !isMerged}, AllowIncomplete: s.Format.AllowIncomplete, Now: topic.Now,
	})
	if isMerged {
		err = c.merge(from, topic.Topic, s, MergeSettings{})
	} else {
		_, err = importAll(c.Context(), from, 0, topic, func(to *ingest.Settings) { *to = s })
	}
	if (dryErr == nil) != (err == nil) {
		c.Errorf("the dry run says %v, and the import %v", dryErr, err)
	}
	return kindsOf(doubts), err
}

func (c *cluster) expire(from Address, partition int32, below int64) {
	var offsets kadm.Offsets
	offsets.Add(kadm.Offset{Topic: from.Topic, Partition: partition, At: below, LeaderEpoch: -1})
	_, err := c.admin.DeleteRecords(c.Context(), offsets)
	c.must(err)
}

// putMarked writes events such as "1:first": the partition, and source.snapshot. Their times count up from a time.
func (c *cluster) putMarked(to Address, since int64, events string) {
	var records []string
	for i, event := range strings.Fields(events) {
		partition, mark, _ := strings.Cut(event, ":")
		op := "r"
		if mark == "false" {
			op = "u"
		}
		records = append(records, fmt.Sprintf(`%s %d %d {"op":%q,"after":{},"source":{"snapshot":%q}}`, partition, since+int64(i), i, op, mark))
	}
	c.put(nil, to, records...)
}

func TestAMissingBeginningIsADoubtUntilACompleteSnapshot(t *testing.T) {
	c := newCluster(t)
	const doubt = string(manifest.DoubtBeginning)
	for _, test := range []struct {
		name       string
		partitions int32
		events     string
		expired    int64 // records of the last partition
		want       string
	}{
		{"nothing is lost", 1, "0:first 0:last 0:false", 0, ""},
		{"all is lost", 1, "0:first 0:last", 2, doubt},
		{"a part of the snapshot is lost", 1, "0:first 0:true 0:last 0:false", 1, doubt},
		{"a later snapshot is complete", 1, "0:false 0:first_in_data_collection 0:last_in_data_collection", 1, ""},
		{"a later snapshot has one row", 1, "0:false 0:false 0:last", 1, ""},
		{"a later snapshot is incremental", 1, "0:false 0:false 0:incremental", 1, doubt},
		{"another partition has lost rows of the snapshot", 2, "0:first 1:true 1:true 0:last", 1, doubt},
		{"another partition has lost all", 2, "0:first 1:true 0:last", 1, doubt},
		{"another partition has lost only older records", 2, "1:false 1:false 0:first 1:true 0:last", 1, ""},
	} {
		for _, isMerged := range []bool{true, false}[:3-test.partitions] {
			from, topic := c.create(test.partitions, forever), testtopic.New(t)
			c.putMarked(from, 1000, test.events)
			c.expire(from, test.partitions-1, test.expired)
			foreseen, err := c.tryAndImport(from, topic, isMerged, ofEvents)
			c.must(err)
			if got := kindsOf(topic.Head().Doubts); got != test.want || (foreseen == doubt) != (test.expired > 0) {
				t.Errorf("%s, merged %t: the topic has %q, want %q; the dry run says %q", test.name, isMerged, got, test.want, foreseen)
			}
			for i, next := range []struct{ events, want string }{{"0:first 0:true", test.want}, {"0:last", ""}} {
				c.putMarked(from, topic.Now.UnixMilli()+10*int64(i), next.events)
				foreseen, err := c.tryAndImport(from, topic, isMerged, ofEvents)
				c.must(err)
				if got := kindsOf(topic.Head().Doubts); got != next.want || foreseen != "" {
					t.Errorf("%s, merged %t, after %s: the topic has %q, want %q; the dry run says %q", test.name, isMerged, next.events, got, next.want, foreseen)
				}
			}
		}
	}
}

func TestDeletesThatMayBeMissedAreAStopOrADoubt(t *testing.T) {
	const doubt = string(manifest.DoubtMissedRecords)
	for _, test := range []struct {
		name, retention               string
		isRefused, isAllowed, isClean bool
		want                          string
	}{
		{name: "kept long enough", retention: "3600000", isClean: true},
		{name: "not kept", retention: "0", isClean: true, want: "stop"},
		{name: "not kept, and nothing cleaned", retention: "0"},
		{name: "not kept, and allowed", retention: "0", isAllowed: true, isClean: true, want: doubt},
		{name: "unknown", retention: "3600000", isRefused: true, isClean: true, want: doubt},
		{name: "unknown, and nothing cleaned", retention: "3600000", isRefused: true},
	} {
		c := newCluster(t, kfake.NumBrokers(1))
		if test.isRefused {
			c.fake.ControlKey(int16(kmsg.DescribeConfigs), func(r kmsg.Request) (kmsg.Response, error, bool) {
				c.fake.KeepControl()
				reply := r.ResponseKind().(*kmsg.DescribeConfigsResponse)
				reply.Resources = []kmsg.DescribeConfigsResponseResource{{ErrorCode: kerr.TopicAuthorizationFailed.Code}}
				return reply, nil, true
			})
		}
		for _, isMerged := range []bool{true, false} {
			from, topic := c.create(1, map[string]string{"cleanup.policy": "compact", "delete.retention.ms": test.retention}), testtopic.New(t)
			send := func(keys ...string) {
				for _, key := range keys {
					c.must(c.client.ProduceSync(t.Context(), &kgo.Record{Topic: from.Topic, Key: []byte(key), Value: []byte("v")}).FirstErr())
				}
			}
			var s ingest.Settings
			s.Format.AllowIncomplete = test.isAllowed
			send("first", "a", "a", "b")
			c.fake.Compact() // which a first import need not mind
			foreseen, err := c.tryAndImport(from, topic, isMerged, s)
			if err != nil || foreseen != "" || len(topic.Head().Doubts) > 0 {
				t.Fatalf("%s, merged %t, first import: %v, %q, %v", test.name, isMerged, err, foreseen, topic.Head().Doubts)
			}
			send("c", "c", "d")
			if test.isClean {
				c.fake.Compact()
			}
			topic.Now = topic.Now.Add(time.Minute)
			foreseen, err = c.tryAndImport(from, topic, isMerged, s)
			got := kindsOf(topic.Head().Doubts)
			if errors.Is(err, ingest.ErrBadInput) {
				got, foreseen, err = "stop", "stop", nil
			}
			if err != nil || got != test.want || foreseen != test.want {
				t.Errorf("%s, merged %t: got %q and %v, want %q; the dry run says %q", test.name, isMerged, got, err, test.want, foreseen)
			}
			if test.want == "stop" {
				continue
			}
			version := topic.Head().Version
			topic.Now = topic.Now.Add(time.Minute)
			if _, err := c.tryAndImport(from, topic, isMerged, s); err != nil || topic.Head().Version != version {
				t.Errorf("%s, merged %t: an idle import has committed or failed: %v", test.name, isMerged, err)
			}
		}
	}
}

func TestTheLastRowOfASnapshotIsMergedBehindThoseOfTheSameTime(t *testing.T) {
	c := newCluster(t)
	from, topic := c.create(2, forever), testtopic.New(t)
	c.put(nil, from, `0 1000 b {"op":"r","after":{},"source":{"snapshot":"last"}}`, `1 1000 a {"op":"r","after":{},"source":{"snapshot":"first"}}`)
	c.must(c.merge(from, topic.Topic, ofEvents, MergeSettings{}))
	if log := topic.Originals(); len(log) != 2 || string(log[1].Key) != "b" {
		t.Errorf("the log is %v", log)
	}
}
