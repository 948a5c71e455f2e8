package broker

import (
	"context"
	"errors"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/wire"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Markers and aborted messages are hidden entries: the broker never sends them. If they end a topic and stay in the
// backlog, a quota by age blocks the producers, and no later message comes to take the cursor past them.
//
// The entries behind the last message can also belong to an open transaction, and no request tells which. But a broker
// acknowledges hidden entries for a reader that has permits, and stops before an open transaction. So the position of a
// reader that gets nothing shows where the hidden entries end.

// passHidden moves the cursor past the hidden entries that end the partition.
func (p *partition) passHidden(ctx context.Context) error {
	if p.cursor.Next.IsNone() || p.isDryRun {
		return nil
	}
	read := before(p.cursor.Next)
	last, written, err := p.ask(ctx, wire.Subscription{IsAtEnd: true})
	if err != nil || last.After(read) || !written.After(read) {
		return err
	}
	passed, err := p.watchReader(ctx, written)
	if err != nil || !passed.After(read) {
		return err
	}

	// A trim moves a reader, too. None has happened if the subscription still holds the entries, or if the cursor's ledger exists.
	if _, err := p.look(ctx); err != nil {
		return err
	}
	if !p.retains(read) {
		isKept, err := p.keepsLedger(ctx, read.Ledger, written)
		if last := p.cursor.Last.EntryPosition(); err == nil && !isKept && !last.IsNone() {
			var again entry
			again, err = p.probe(ctx, wire.Subscription{From: last})
			isKept = again.At == last
		}
		if !isKept {
			return err
		}
	}
	p.cursor.Next = passed.NextEntry()
	return nil
}

// watchReader starts a reader at the cursor, and returns the entry through which the broker acknowledges for it. It returns
// when that is the goal, or a message arrives, or the position rests. Each partition with an open transaction costs that rest.
func (p *partition) watchReader(ctx context.Context, goal segments.Position) (segments.Position, error) {
	const (
		interval           = 5 * time.Millisecond
		maxResting, maxAll = 10, 200 // intervals
	)
	passed := segments.None
	c, err := p.subscribe(ctx, wire.Subscription{From: p.cursor.Next})
	if err != nil {
		return passed, err
	}
	defer c.Close()
	for all, resting := 0, 0; all < maxAll && resting < maxResting && passed.Before(goal); all++ {
		if _, err := c.Receive(ctx, interval); !errors.Is(err, wire.ErrSilence) {
			return passed, err
		}
		_, now, err := c.Last(ctx)
		if err != nil {
			return passed, err
		}
		resting++
		if now != passed {
			passed, resting = now, 0
		}
	}
	return passed, nil
}
