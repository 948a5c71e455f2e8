package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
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

	continuesCopy bool // the topic has ledgers of Pulsar from another source, and no cursor yet
}

// load reads the cursor of a version, which is nil if there is no topic yet. The caller closes the result.
func (t *topic) load(ctx context.Context, job *source.Job, m *manifest.Manifest) (*progress, error) {
	count, err := t.client.Partitions(ctx, t.name)
	if err != nil {
		return nil, err
	}
	p := &progress{state: manifest.Pulsar{IsPartitioned: count > 0}}
	if m != nil {
		if p.stored, err = t.storedIn(ctx, job, m); err != nil {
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
		}
		next.resynced = resyncedCursor(job, number)
		next.allowsLoss, next.queueBytes = job.Format.AllowIncomplete, queueBytes(job.Env.MaxMemory, max(count, 1))
		p.partitions = append(p.partitions, next)
	}
	if m == nil || m.Last.IsNone() || m.ReadsPulsar() {
		return p, nil
	}
	hasOrigin, err := t.checkOrigin(ctx, m)
	if err == nil && count == 0 {
		p.continuesCopy, err = p.partitions[0].continueCopy(ctx, m, hasOrigin)
	}
	return p, err
}

// resyncedCursor returns the cursor that the real topic has for a partition, if the job fills the scratch topic of a resync.
func resyncedCursor(job *source.Job, partition int) manifest.PulsarPartition {
	if job.Env.ResyncOf != nil {
		known := cursorIn(job.Env.ResyncOf, func(s manifest.Merged) bool { return s.Name == sourceName(job) })
		if known != nil && partition < len(known.Partitions) {
			return known.Partitions[partition]
		}
	}
	return manifest.NewPulsarPartition()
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

const defaultSource = "pulsar"

func sourceName(job *source.Job) string { return cmp.Or(job.Source, defaultSource) }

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
	if known := cursorIn(m, func(s manifest.Merged) bool { return s.Name == sourceName(job) }); known != nil {
		return known.Subscription
	}
	return "ledgerfold-" + strings.ToLower(string(m.Topic))
}

// cursorIn returns the first cursor of Pulsar that a version has for some sources, or nil.
func cursorIn(m *manifest.Manifest, isWanted func(manifest.Merged) bool) *manifest.Pulsar {
	for _, known := range m.Merged {
		if known.Pulsar != nil && isWanted(known) {
			return known.Pulsar
		}
	}
	return nil
}

func (t *topic) Backlog(ctx context.Context, job *source.Job, m *manifest.Manifest, isImported func(string) bool) (b source.Backlog, _ error) {
	p, err := t.load(ctx, job, m)
	if err != nil {
		return b, explain(err)
	}
	// Each hour an import looks at the subscription, even if no message has come.
	b.State = fmt.Sprintln(t.siblings, job.Env.Now().Truncate(time.Hour).Unix())
	for _, partition := range p.partitions {
		found, err := partition.backlog(ctx)
		if err != nil {
			return b, explain(err)
		}
		b.State += found.last.String() + " "
		if found.last.IsNone() { // the import must see an unload before a message comes; see judgeGap
			b.State += found.beginning.String() + " "
		}
		b.Records += found.entries
		b.HasWork = b.HasWork || !partition.cursor.Unfinished.IsNone()
	}
	b.IsKnown = true
	b.HasWork = b.HasWork || b.Records > 0 || !isImported(b.State)
	return b, nil
}

func (t *topic) Import(ctx context.Context, to *source.Import) error {
	settings, err := settingsOf(ctx, to)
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
		if err := m.acknowledge(ctx); err != nil {
			return err
		}
		held, err := m.heldBack(ctx)
		to.Result.Lag = lag.Backlog{IsKnown: true, Records: m.entriesLeft() + held}
		return err
	}))
}

// settingsOf returns how a topic reads the source. Under the default name that is as it has read offloaded ledgers.
func settingsOf(ctx context.Context, to *source.Import) (ingest.Settings, error) {
	to.Saved.HasNamedLog = sourceName(to.Job) != defaultSource
	return to.LogSettings(ctx, liveFormat(to.Format))
}

// DryRun reads the first new entry of each partition. It makes no durable subscription.
func (t *topic) DryRun(ctx context.Context, job *source.Job, to *source.Import) error {
	var latest *manifest.Manifest
	if to != nil {
		if _, err := settingsOf(ctx, to); err != nil {
			return err
		}
		latest = to.Latest
	}
	found := doubt.Pending{Found: job.Env.Doubted}
	return explain(t.try(ctx, job, latest, found.Add))
}

// try meets the errors and the doubts with which an import behind a version would begin.
func (t *topic) try(ctx context.Context, job *source.Job, m *manifest.Manifest, doubt func(manifest.Doubt)) error {
	p, err := t.load(ctx, job, m)
	if err != nil {
		return err
	}
	defer p.close()
	for _, partition := range p.partitions {
		partition.isDryRun, partition.doubt = true, doubt
		err := partition.open(ctx)
		if err == nil {
			_, err = partition.next(ctx)
		}
		if err != nil && err != io.EOF {
			return err
		}
	}
	return nil
}

// Gaps implements source.GapFinder. The scratch topic raises a doubt if the originals lack their beginning, unless a compacted
// view precedes them. That view is no proof either, since compaction may have been turned on after a trim.
func (t *topic) Gaps(ctx context.Context, job *source.Job, m *manifest.Manifest) (gaps source.Gaps, _ error) {
	p, err := t.load(ctx, job, m)
	if errors.Is(err, failure.ErrLost) || errors.Is(err, ingest.ErrBadInput) {
		return source.Gaps{Lost: "the messages that the topic has read"}, nil
	}
	if err != nil {
		return gaps, explain(err)
	}
	for _, partition := range p.partitions {
		original, err := partition.probe(ctx, wire.Subscription{From: segments.None})
		compacted, viewErr := partition.probe(ctx, wire.Subscription{From: segments.None, IsCompacted: true})
		if err := cmp.Or(err, viewErr); err != nil {
			return gaps, explain(err)
		}
		hasOlderKeys := !compacted.At.IsNone() && (original.At.IsNone() || compacted.At.Before(original.At))
		if hasOlderKeys || p.continuesCopy && isTrimmed(partition.cursor, original.At) {
			gaps.Lost, gaps.IsCompacted = "the first entries of "+partition.name, hasOlderKeys
		}
	}
	gaps.HasReadRemoved = func(ctx context.Context) (bool, error) {
		hasDoubt := false
		err := t.try(ctx, job, m, func(manifest.Doubt) { hasDoubt = true })
		if errors.Is(err, failure.ErrLost) {
			return false, nil
		}
		return !hasDoubt, explain(err)
	}
	return gaps, nil
}

// Unsubscribe implements source.Subscriber. Pulsar does not tell whether a subscription has existed, so the name must be
// the one that the topic has stored, if it has any.
func (t *topic) Unsubscribe(ctx context.Context, job *source.Job, m *manifest.Manifest) (name string, _ error) {
	name = job.Value(subscriptionOption)
	switch {
	case m == nil && name == "":
		return "", source.Usagef("the topic does not exist, so {pulsar-subscription} must name its subscription").
			WithHint("`pulsar-admin topics subscriptions %s` lists them", t.name)
	case m == nil || !m.ReadsPulsar(): // the first import may have been killed
		name = subscriptionOf(job, m)
	default:
		known := cursorIn(m, func(s manifest.Merged) bool {
			return s.Topic == t.name && cmp.Or(name, s.Pulsar.Subscription) == s.Pulsar.Subscription
		})
		if known == nil {
			return "", source.Usagef("topic %q has no such subscription at %s, but %s", m.Name, t.name, strings.Join(m.Subscriptions(), ", "))
		}
		name = known.Subscription
	}
	p, err := t.load(ctx, job, nil)
	if err != nil {
		return "", explain(err)
	}
	return name, explain(p.unsubscribe(ctx, name))
}

// unsubscribe removes a subscription from all partitions.
func (p *progress) unsubscribe(ctx context.Context, name string) error {
	for _, each := range p.partitions {
		other := &partition{client: each.client, name: each.name, subscription: name, mayBeAbsent: each.mayBeAbsent, cursor: manifest.NewPulsarPartition()}
		err := other.unsubscribe(ctx)
		other.detach()
		if err != nil {
			return err
		}
	}
	return nil
}
