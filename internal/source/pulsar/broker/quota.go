package broker

import (
	"context"
	"fmt"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/ledgerfold/ledgerfold/internal/source"
)

// warnOfQuotas tells a dry run whether the backlog of the subscription can block the topic's producers. Without the admin API
// that is unknown, which it says once for a cluster, and only before a first import.
func (t *topic) warnOfQuotas(ctx context.Context, job *source.Job, isFirst bool) {
	admin, _ := adminAddress(&job.Options) // it was validated
	if admin == nil {
		if isFirst {
			t.quotaNote.Do(func() {
				job.Env.Log.Warn("the first import creates a subscription, whose backlog can block producers if Pulsar has a backlog quota; "+
					"add `--pulsar-admin http://HOST:8080` to have the dry run check that", "source", t.name)
			})
		}
		return
	}
	quotas, err := t.client.BlockingQuotas(ctx, admin, partitionSuffix().ReplaceAllString(t.name, ""))
	if err != nil {
		job.Env.Log.Warn("it is unknown whether a backlog quota can block producers", "source", t.name, "err", err)
	}
	for _, q := range quotas {
		limit := "larger than " + humanize.Bytes(uint64(q.Bytes))
		if q.Seconds > 0 {
			limit = fmt.Sprint("older than ", time.Duration(q.Seconds)*time.Second)
		}
		job.Env.Log.Warn(fmt.Sprintf("a backlog quota blocks the producers whenever the messages that are not imported yet are %s; "+
			"import often enough, or raise the quota", limit), "source", t.name, "policy", q.Policy)
	}
}
