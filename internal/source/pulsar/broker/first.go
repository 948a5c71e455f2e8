package broker

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/wire"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Pulsar trims the originals of a compacted topic, and keeps their live keys in the compacted view. That view has no
// deletes, so an import must not read it where originals exist:
//
//	compacted view   a . c . . f . h
//	originals                e f g h i j
//	first import     a . c . e f g h i j
//
// The first original is chosen before the view is read. So a key that a later compaction removes from the view has its delete
// among the originals that the import reads. If Pulsar trims those in between, the import notices the gap.

// lostBeginning is the First of a cursor that has not read the first entries of its partition. It precedes them all.
var lostBeginning = segments.At(0, 0)

// isTrimmed reports whether Pulsar has trimmed entries that a cursor has read or missed. first is the first original, or None.
func isTrimmed(c manifest.PulsarPartition, first segments.Position) bool {
	if c.First.IsNone() {
		return false
	}
	return first.IsNone() || first.After(c.First)
}

// beginFirstImport sets the cursor of a partition that has none.
func (p *partition) beginFirstImport(ctx context.Context) error {
	if _, err := p.look(ctx); err != nil {
		return err
	}
	// If there are no originals afterwards, the view had none through this end.
	viewEnd, _, err := p.ask(ctx, wire.Subscription{From: segments.None, IsCompacted: true})
	if err != nil {
		return err
	}
	_, written, err := p.ask(ctx, wire.Subscription{IsAtEnd: true})
	if err != nil {
		return err
	}
	_, beginning, err := p.ask(ctx, wire.Subscription{From: segments.None})
	if err != nil {
		return err
	}
	first, err := p.probe(ctx, wire.Subscription{From: segments.None})
	if err != nil {
		return err
	}
	end, err := p.look(ctx)
	if err != nil {
		return err
	}
	// Brokers do not tell whether they have trimmed a topic, but these things show it.
	hasWrittenMore := written.Entry >= 0 && written.Ledger < beginning.Ledger
	hasExpired := p.acknowledged.Entry >= 0 && !p.resynced.Next.IsNone() && p.resynced.First.IsNone() && beginning.Ledger > p.resynced.Next.Ledger
	p.beginningIsLost = hasWrittenMore || hasExpired || isTrimmed(p.resynced, first.At)

	p.writtenAtStart = written
	p.end, p.cursor.IsCompacted = later(end, first.At), true
	p.cursor.Next, p.firstTime = first.At, first.PublishTime
	if first.At.IsNone() {
		held := p.acknowledged
		if !p.isSubscribed() {
			held = beginning
		}
		p.cursor.Next = later(viewEnd, held).NextEntry()
	}
	return nil
}

// nextCompacted returns the next entry of the compacted view before the originals, or io.EOF.
func (p *partition) nextCompacted(ctx context.Context) (e entry, err error) {
	if p.reader == nil {
		p.reader, err = p.subscribe(ctx, wire.Subscription{From: p.start(), IsCompacted: true})
		if err != nil {
			return e, err
		}
		p.viewEnd, _, err = p.reader.Last(ctx)
		if err != nil {
			return e, err
		}
	}
	for p.viewEnd.After(wholeThrough(p.cursor)) {
		if e, err = p.receive(ctx, p.reader, &p.viewEnd); err != nil {
			return e, err
		}
		if !e.At.Before(p.cursor.Next) {
			break
		}
		if e.At.After(p.received) {
			return e, nil
		}
	}
	return e, io.EOF
}

func (p *partition) leaveCompactedView() {
	p.closeReader()
	// A later compaction may have removed the rest of a batch of which a part was read.
	p.cursor.IsCompacted, p.cursor.Last, p.cursor.Unfinished = false, p.cursor.Last.EntryPosition(), segments.None
	if p.beginningIsLost && p.cursor.Last.IsNone() {
		p.doubtBeginning(p.firstTime, fmt.Sprintf("Pulsar has trimmed the entries of %s before %s", p.name, p.cursor.Next))
	}
}

// checkSequence raises a doubt if the first entry of all begins a ledger, and its producer had sent an earlier message that
// Pulsar no longer has. Producers count from 0. Later in a ledger, aborted messages could be the earlier ones.
func (p *partition) checkSequence(ctx context.Context, e entry) error {
	if !p.cursor.First.IsNone() || e.At.Entry != 0 || e.Sequence <= 0 {
		return nil
	}
	isThere, err := p.hasFirstMessage(ctx, e)
	if err == nil && !isThere {
		p.doubtBeginning(e.PublishTime, fmt.Sprintf("%s begins at entry %s, whose producer had sent earlier messages that Pulsar no longer has", p.name, e.At))
	}
	return err
}

// hasFirstMessage searches for message 0 of the producer of an entry, from that entry on.
//
// A producer that batches by key splits each batch into one entry for each key. Such an entry has the highest sequence id of its
// messages, and the entries are sent in that order. So if messages 0 to 3 have the keys a, b, b, a, the topic begins with the entry
// of 1 and 2. The entry with message 0 follows within the same batch, and has the earliest publish time. That time tells it from
// the first message of a producer that was restarted under the same name.
func (p *partition) hasFirstMessage(ctx context.Context, first entry) (bool, error) {
	const maxEntries, maxBytes = 2000, 16 << 20 // by default, a batch has up to 1,000 messages and 128 KiB
	c, err := p.subscribe(ctx, wire.Subscription{From: first.At})
	if err != nil {
		return false, err
	}
	defer c.Close()
	var entries format.PulsarEntries
	decoder, err := format.Open(&entries, liveFormat(format.Settings{}))
	if err != nil {
		return false, err
	}
	defer decoder.Close()
	var producer segments.Null[string]
	end, at, bytes := p.end, segments.None, 0
	for n := 0; n < maxEntries && bytes < maxBytes && at.Before(end); n++ {
		e, err := p.receive(ctx, c, &end)
		if err == io.EOF {
			break
		}
		if err != nil {
			return false, err
		}
		at, bytes = e.At, bytes+len(e.Data)
		if e.PublishTime > first.PublishTime {
			continue
		}
		entries.Set(0, e.At, e.Data, segments.None)
		var rec format.Record
		for err := decoder.Next(&rec); err != io.EOF; err = decoder.Next(&rec) {
			if err != nil && !errors.Is(err, format.ErrBadRecord) {
				return false, err
			}
			for _, m := range rec.Messages {
				if e.At == first.At {
					producer = m.Producer
				}
				if m.Producer == producer && m.Sequence == segments.Some[int64](0) {
					return true, nil
				}
			}
		}
	}
	return false, nil
}

// doubtBeginning raises the doubt that a snapshot settles. until is the time of the first entry that is left, or 0.
func (p *partition) doubtBeginning(until segments.Millis, reason string) {
	p.cursor.First = lostBeginning
	p.doubt(manifest.Doubt{Kind: manifest.DoubtBeginning, Reason: reason, Resending: manifest.Resending{NotBefore: until}})
}
