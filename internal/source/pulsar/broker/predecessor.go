package broker

import (
	"context"
	"errors"
	"fmt"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/cursor"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/wire"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// A topic can have ledgers of Pulsar before its first live import, from the offloader or from the output of pulsar-client.
// The import goes on behind the last of them. That need not be the topic's last ledger: a restore or another input opens a
// ledger of its own, with the next number, and Pulsar may use that number later. So the broker is asked which ledgers it has
// in common with the topic.

// Continues implements source.Successor.
func (t *topic) Continues(ctx context.Context, m *manifest.Manifest) (bool, error) {
	origin, err := cursor.OriginOf(ctx, m)
	return origin == t.name, err
}

// checkOrigin returns an error if a version has offloaded ledgers that this source cannot continue.
func (t *topic) checkOrigin(ctx context.Context, m *manifest.Manifest) (hasOrigin bool, _ error) {
	origin, err := cursor.OriginOf(ctx, m)
	refuse := func(why string, args ...any) (bool, error) {
		return false, &format.Error{Place: t.name, Err: option.Errorf(why, args...)}
	}
	switch {
	case err != nil || origin == "":
		return false, err
	case partitionSuffix().ReplaceAllString(origin, "") == t.name && origin != t.name:
		return refuse("the topic has the offloaded ledgers of %s alone; go on with {merge-partitions false}", origin)
	case origin != t.name:
		return refuse("the topic has the offloaded ledgers of %s; read this one into another topic", origin)
	case m.MaxRead != m.Last:
		return refuse("the offloaded ledgers end within a transaction, and a broker never sends its end; import more ledgers until none is open, or use a new topic")
	}
	return true, nil
}

// continueCopy starts the cursor behind the last ledger that a version has of the partition, and reports whether there is one.
// hasOrigin says that the version is known to have some. That ledger is read again, which shows that nothing is missing after
// it, and has the first chunks of the next message.
func (p *partition) continueCopy(ctx context.Context, m *manifest.Manifest, hasOrigin bool) (bool, error) {
	var run []segments.Ledger // the last one that the topic cannot have opened itself, and those after it
	for l, err := range m.Ledgers(ctx, 0) {
		if err != nil {
			return false, err
		}
		if len(run) > 0 && l.Ledger != run[len(run)-1].Ledger+1 {
			run = run[:0]
		}
		run = append(run, l)
	}
	first, err := p.probe(ctx, wire.Subscription{From: segments.None})
	if err != nil {
		return false, err
	}
	var last segments.Null[segments.Ledger]
	for i, l := range run {
		isTrimmed := first.At.IsNone() || l.Ledger < first.At.Ledger
		var isSame segments.Null[bool]
		if !isTrimmed {
			if isSame, err = p.compareLedger(ctx, l); err != nil {
				return false, err
			}
		}
		isCopy := i == 0 && hasOrigin
		if isCopy && isSame == segments.Some(false) {
			return false, errReplaced(p.name, fmt.Sprintf("its ledger %d is not the one that the topic has", l.Ledger))
		}
		if isCopy || isSame.V {
			last = segments.Some(l)
		} else if !isTrimmed {
			break
		}
	}
	if l := last.V; last.Valid {
		p.cursor.Last, p.cursor.Next = segments.At(l.Ledger, l.Last), segments.At(l.Ledger, l.Last+1)
		p.cursor.First, p.cursor.Unfinished = lostBeginning, segments.At(l.Ledger, l.First)
	}
	return last.Valid, nil
}

// compareLedger tells by its first or its last entry whether a ledger of the topic is that of Pulsar. The result is null if the
// broker sends neither.
func (p *partition) compareLedger(ctx context.Context, l segments.Ledger) (isSame segments.Null[bool], _ error) {
	for _, end := range []struct {
		entry int64
		row   segments.Fingerprint
	}{{l.First, l.FirstRow}, {l.Last, l.LastRow}} {
		at := segments.At(l.Ledger, end.entry)
		e, err := p.probe(ctx, wire.Subscription{From: at})
		if err != nil || e.At == at {
			return segments.Some(end.row.HasTime(e.PublishTime)), err
		}
	}
	return isSame, nil
}

// doubtSchema raises a doubt if the messages that the topic has were stored without the decoding that later ones get.
func (m *merger) doubtSchema(ctx context.Context) error {
	latest, err := m.client.Schema(ctx, m.name, nil)
	if errors.Is(err, wire.ErrNoTopic) { // there is none
		return nil
	}
	if err == nil && m.settings.Format.Schemas == nil && format.PulsarSchema(latest).ChangesBytes() {
		m.raise(manifest.Doubt{Kind: manifest.DoubtInput, Reason: "the messages of the broker are decoded by their schema, and the earlier ones were not"})
	}
	return err
}
