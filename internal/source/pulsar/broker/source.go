package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/appender/cursor"
	"github.com/ledgerfold/ledgerfold/internal/appender/doubt"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/failure"
	"github.com/ledgerfold/ledgerfold/internal/source/lag"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/wire"
	"github.com/ledgerfold/ledgerfold/internal/util/conflict"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// topic is the source.Source of a topic of Pulsar with all its partitions, or of one partition.
type topic struct {
	client   *wire.Client
	name     string // as in persistent://public/default/orders
	siblings int    // if it is one partition: how many there are
}

// progress is a source as a version has it, fitted to the partitions that Pulsar has now.
type progress struct {
	stored     manifest.Merged // its Pulsar is nil before the first import
	state      manifest.Pulsar // without the cursors, which the partitions have
	partitions []*partition
}

// load reads the cursor of a version, which is nil if there is no topic yet. The caller closes the result.
func (t *topic) load(ctx context.Context, job *source.Job, m *manifest.Manifest) (*progress, error) {
	count, err := t.client.Partitions(ctx, t.name)
	if err != nil {
		return nil, err
	}
	p := &progress{state: manifest.Pulsar{IsPartitioned: count > 0}}
	var offloaded segments.Null[segments.Ledger]
	if m != nil {
		if p.stored, err = t.storedIn(ctx, job, m); err != nil {
			return nil, err
		}
		if offloaded, err = t.lastOffloaded(ctx, m); err != nil {
			return nil, err
		}
	}
	if known := p.stored.Pulsar; known != nil {
		if known.IsPartitioned != (count > 0) || len(known.Partitions) > max(count, 1) {
			return nil, errReplaced(t.name, "it has other partitions than before")
		}
		p.state = *known
	}
	p.state.Subscription = subscriptionOf(job, cmp.Or(job.Env.ResyncOf, m))
	for number := range max(count, 1) {
		next := &partition{client: t.client, name: t.name, subscription: p.state.Subscription, cursor: manifest.NewPulsarPartition()}
		if count > 0 {
			next.name, next.mayBeAbsent = t.name+suffixOf(number), true
		}
		if number < len(p.state.Partitions) {
			next.cursor = p.state.Partitions[number]
		} else if offloaded.Valid {
			next.continueAfter(offloaded.V)
		}
		next.allowsLoss, next.queueBytes = job.Format.AllowIncomplete, queueBytes(job.Env.MaxMemory, max(count, 1))
		p.partitions = append(p.partitions, next)
	}
	return p, nil
}

func (p *progress) close() {
	for _, partition := range p.partitions {
		partition.detach()
	}
}

// queueBytes returns how much of a partition is fetched ahead.
func queueBytes(maxMemory int64, partitions int) int64 {
	const most, least = 8 << 20, 64 << 10
	return max(min(cmp.Or(maxMemory/32, most), most)/int64(partitions), least)
}

func sourceName(job *source.Job) string { return cmp.Or(job.Source, "pulsar") }

// storedIn returns the cursor that a version has under the name of the job's source.
func (t *topic) storedIn(ctx context.Context, job *source.Job, m *manifest.Manifest) (manifest.Merged, error) {
	known, ok, err := m.MergedSource(ctx, sourceName(job))
	if err == nil && (!ok || known.Topic != "" && known.Topic != t.name) {
		err = &format.Error{Place: t.name, Err: option.Errorf("the topic has read %s as its source %q; to add this one too, use a new {source}",
			cmp.Or(known.Topic, "another input"), known.Name)}
	}
	return known, err
}

// subscriptionOf returns the name of the durable subscription for a version, which can be nil. By default each topic has its
// own, because a second one that shared it would acknowledge what the first has not stored.
func subscriptionOf(job *source.Job, m *manifest.Manifest) string {
	if given := job.Value(subscriptionOption); given != "" || m == nil {
		return cmp.Or(given, "ledgerfold")
	}
	for _, known := range m.Merged {
		if known.Name == sourceName(job) && known.Pulsar != nil {
			return known.Pulsar.Subscription
		}
	}
	return "ledgerfold-" + strings.ToLower(string(m.Topic))
}

// lastOffloaded returns the last ledger of a version that has only offloaded ledgers of this topic so far.
func (t *topic) lastOffloaded(ctx context.Context, m *manifest.Manifest) (last segments.Null[segments.Ledger], _ error) {
	if m.Last.IsNone() || m.ReadsPulsar() {
		return last, nil
	}
	origin, err := cursor.OriginOf(ctx, m)
	refuse := func(why string, args ...any) (segments.Null[segments.Ledger], error) {
		return last, &format.Error{Place: t.name, Err: option.Errorf(why, args...)}
	}
	switch {
	case err != nil || origin == "":
		return last, err
	case partitionSuffix().ReplaceAllString(origin, "") == t.name && origin != t.name:
		return refuse("the topic has the offloaded ledgers of %s alone; go on with {merge-partitions false}", origin)
	case origin != t.name:
		return refuse("the topic has the offloaded ledgers of %s; read this one into another topic", origin)
	case m.MaxRead != m.Last:
		return refuse("the offloaded ledgers end within a transaction, and a broker never sends its end; import more ledgers until none is open, or use a new topic")
	}
	for l, err := range m.Ledgers(ctx, m.Last.Ledger) {
		return segments.Some(l), err
	}
	return last, nil
}

// Continues implements source.Successor.
func (t *topic) Continues(ctx context.Context, m *manifest.Manifest) (bool, error) {
	origin, err := cursor.OriginOf(ctx, m)
	return origin == t.name, err
}

func (t *topic) Backlog(ctx context.Context, job *source.Job, m *manifest.Manifest, isImported func(string) bool) (b source.Backlog, _ error) {
	p, err := t.load(ctx, job, m)
	if err != nil {
		return b, explain(err)
	}
	// Each hour an import looks at the subscription, even if no message has come.
	b.State = fmt.Sprintln(t.siblings, job.Env.Now().Truncate(time.Hour).Unix())
	for _, partition := range p.partitions {
		end, entries, err := partition.backlog(ctx)
		if err != nil {
			return b, explain(err)
		}
		b.State += end.String() + " "
		b.Records += entries
	}
	b.IsKnown, b.HasWork = true, b.Records > 0 || !isImported(b.State)
	return b, nil
}

func (t *topic) Import(ctx context.Context, to *source.Import) error {
	settings, err := to.LogSettings(ctx, liveFormat(to.Format))
	if err != nil {
		return err
	}
	return explain(conflict.Policy{On: []error{ingest.ErrSourceMoved}}.Retry(ctx, to.Topic, func() error {
		m := &merger{topic: t, to: to, settings: settings}
		defer m.close()
		result, err := ingest.RunLive(ctx, to.Topic, m, settings)
		if result.State == ingest.Empty {
			result.State = ingest.AlreadyIngested
		}
		to.Add(&result)
		if errors.Is(err, failure.ErrLost) && m.isOvertaken(ctx) {
			return ingest.ErrSourceMoved // the other import has read the entries, and let Pulsar trim them
		}
		if err != nil {
			return err
		}
		to.Result.Lag = lag.Backlog{IsKnown: true, Records: m.entriesLeft()}
		return m.acknowledge(ctx)
	}))
}

// DryRun reads the first new entry of each partition. It makes no durable subscription.
func (t *topic) DryRun(ctx context.Context, job *source.Job, to *source.Import) error {
	var latest *manifest.Manifest
	if to != nil {
		if _, err := to.LogSettings(ctx, liveFormat(to.Format)); err != nil {
			return err
		}
		latest = to.Latest
	}
	p, err := t.load(ctx, job, latest)
	if err != nil {
		return explain(err)
	}
	defer p.close()
	found := doubt.Pending{Found: job.Env.Doubted}
	for _, partition := range p.partitions {
		partition.isDryRun, partition.doubt = true, found.Add
		if err := partition.dryRun(ctx); err != nil {
			return explain(err)
		}
	}
	return nil
}

// Gaps implements source.GapFinder. A compacted view is no proof that nothing is lost, since compaction may have been
// turned on after a trim.
func (t *topic) Gaps(ctx context.Context, job *source.Job, m *manifest.Manifest) (gaps source.Gaps, _ error) {
	p, err := t.load(ctx, job, m)
	if errors.Is(err, failure.ErrLost) || errors.Is(err, ingest.ErrBadInput) {
		return source.Gaps{Lost: "the messages that the topic has read"}, nil
	}
	if err != nil {
		return gaps, explain(err)
	}
	for _, partition := range p.partitions {
		first, err := partition.firstOriginal(ctx)
		if err != nil {
			return gaps, explain(err)
		}
		if read := partition.cursor; !read.Last.IsNone() && (first.At.IsNone() || first.At.After(read.First)) {
			gaps.Lost, gaps.IsCompacted = "the first entries of "+partition.name, true
		}
	}
	return gaps, nil
}

// Unsubscribe implements source.Subscriber.
func (t *topic) Unsubscribe(ctx context.Context, job *source.Job, m *manifest.Manifest) (name string, _ error) {
	if m == nil && job.Value(subscriptionOption) == "" {
		return "", source.Usagef("the topic does not exist, so {pulsar-subscription} must name its subscription").
			WithHint("`pulsar-admin topics subscriptions %s` lists them", t.name)
	}
	p, err := t.load(ctx, job, nil)
	if err != nil {
		return "", explain(err)
	}
	defer p.close()
	name = subscriptionOf(job, m)
	for _, partition := range p.partitions {
		partition.subscription = name
		if err := partition.unsubscribe(ctx); err != nil {
			return "", explain(err)
		}
	}
	return name, nil
}
