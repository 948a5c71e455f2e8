package broker

import (
	"context"
	"fmt"
	"io"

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
// The durable subscription is made first. So a key that a later compaction removes from the view has its delete among
// the originals that Pulsar keeps for the import.

// beginFirstImport sets the cursor of a partition of which nothing was read. It stays unset if there is nothing to read.
func (p *partition) beginFirstImport(ctx context.Context) error {
	if _, err := p.look(ctx); err != nil {
		return err
	}
	// If there are no originals afterwards, the view had none through this end.
	viewEnd, _, err := p.ask(ctx, wire.Subscription{From: segments.None, IsCompacted: true})
	if err != nil {
		return err
	}
	first, err := p.firstOriginal(ctx)
	if err != nil {
		return err
	}
	end, err := p.look(ctx)
	switch {
	case err != nil:
		return err
	case !first.At.IsNone():
		p.cursor.Next, p.end, p.beginningIsLost = first.At, later(end, first.At), first.followsOthers
	case !viewEnd.IsNone():
		p.cursor.Next = later(viewEnd, p.acknowledged).NextEntry()
	default:
		return nil
	}
	p.cursor.IsCompacted = true
	return nil
}

// original is the first entry that Pulsar has outside of the compacted view.
type original struct {
	At segments.Position // None if there is none

	// followsOthers says that its producer has sent earlier messages. Brokers do not tell whether they have trimmed a topic,
	// but producers count from 0.
	followsOthers bool
}

func (p *partition) firstOriginal(ctx context.Context) (original, error) {
	first := original{At: segments.None}
	err := p.retry(ctx, func() error {
		c, err := p.subscribe(ctx, wire.Subscription{From: segments.None})
		if err != nil {
			return err
		}
		defer c.Close()
		end, beginning, err := c.Last(ctx)
		if err != nil || end.IsNone() {
			return err
		}
		e, err := p.receive(ctx, c, &end)
		if err == nil { // hidden entries before it could be those earlier messages
			first = original{At: e.At, followsOthers: e.Sequence > 0 && e.At == beginning.NextEntry()}
		}
		return err
	})
	if err == io.EOF || p.isAbsent(err) {
		err = nil
	}
	return first, err
}

// nextCompacted returns the next entry of the compacted view before the originals, or io.EOF.
func (p *partition) nextCompacted(ctx context.Context) (e entry, err error) {
	if p.reader == nil {
		if p.reader, err = p.subscribe(ctx, wire.Subscription{From: p.start(), IsCompacted: true}); err != nil {
			return e, err
		}
		if p.viewEnd, _, err = p.reader.Last(ctx); err != nil {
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
		reason := fmt.Sprintf("%s begins at entry %s, whose producer had sent earlier messages that Pulsar no longer has", p.name, p.cursor.Next)
		p.doubt(manifest.Doubt{Kind: manifest.DoubtBeginning, Reason: reason})
	}
}
