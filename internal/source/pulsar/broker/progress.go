package broker

import (
	"cmp"
	"context"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/manifest"
)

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
		p.stored, err = t.storedIn(ctx, job, m)
		if err != nil {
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
	isFirst := p.stored.Pulsar == nil // the topic has no subscription at this source yet
	if real := job.Env.ResyncOf; real != nil {
		isFirst = cursorIn(real, func(s manifest.Merged) bool {
			return s.Topic == t.name && s.Pulsar.Subscription == p.state.Subscription
		}) == nil
	}
	for number := range max(count, 1) {
		next := &partition{client: t.client, name: t.name, subscription: p.state.Subscription, cursor: manifest.NewPulsarPartition()}
		if count > 0 {
			next.name, next.mayBeAbsent = t.name+suffixOf(number), true
		}
		if number < len(p.state.Partitions) {
			next.cursor = p.state.Partitions[number]
		}
		next.resynced, next.awaitsCommit = resyncedCursor(job, number), isFirst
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
		err = &format.Error{Place: t.name, Err: option.Errorf("the topic has read %s as its source %q; to add this one too, use a new {source NAME}",
			cmp.Or(known.Topic, "another input"), known.Name)}
	}
	return known, err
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
