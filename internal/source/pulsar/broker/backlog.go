package broker

import (
	"context"
	"fmt"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/wire"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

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

// backlog is what lies behind the cursor.
type backlog struct {
	last      segments.Position // readable entry
	beginning segments.Position // the entry before the first one that Pulsar has behind the cursor
	entries   int64             // also markers, and those that an open transaction holds back
}

func (p *partition) backlog(ctx context.Context) (b backlog, _ error) {
	err := p.retry(ctx, func() error {
		c, err := p.subscribe(ctx, wire.Subscription{From: p.cursor.Next})
		if err != nil {
			return err
		}
		defer c.Close()
		b.entries, err = c.Backlog(ctx) // first, so that a message which arrives now is not taken for one that is held back
		if err != nil {
			return err
		}
		b.last, b.beginning, err = c.Last(ctx)
		return err
	})
	if p.isAbsent(err) {
		return backlog{last: segments.None, beginning: segments.None}, nil
	}
	if p.cursor.IsCompacted || b.last.After(wholeThrough(p.cursor)) {
		b.entries = max(b.entries, 1)
	}
	return b, err
}

// entriesBeyond returns at least how many entries the pass has left of those that it had to take.
func (m *merger) entriesBeyond(cursors []manifest.PulsarPartition) (n int64) {
	for _, l := range m.lanes {
		cursor := cursors[l.number]
		read := wholeThrough(cursor)
		end := l.end
		if end.After(l.goal) {
			end = l.goal
		}
		switch {
		case cursor.IsCompacted:
			n += max(1, end.Entry+1)
		case !end.After(read):
		case end.Ledger == read.Ledger:
			n += end.Entry - read.Entry
		default:
			n += end.Entry + 1
		}
	}
	return n
}

// heldBack returns how many entries wait behind open transactions, in the partitions that were read to their ends.
func (m *merger) heldBack(ctx context.Context) (n int64, _ error) {
	for _, l := range m.lanes {
		found, err := l.backlog(ctx)
		if err != nil {
			return 0, err
		}
		if !l.cursor.IsCompacted && !found.last.After(wholeThrough(l.cursor)) {
			n += found.entries
		}
	}
	return n, nil
}
