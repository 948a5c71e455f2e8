package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"time"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/wire"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// partition reads the entries of a topic without partitions, or of one partition, in order and without a gap. Its consumers
// are attached when they are needed, and again after an unload or a lost connection.
type partition struct {
	client       *wire.Client
	name         string
	subscription string
	queueBytes   int64
	mayBeAbsent  bool // Pulsar creates a partition when it is first used
	allowsLoss   bool
	isDryRun     bool
	awaitsCommit bool // before it touches the durable subscription; see subscription.go
	isUnproven   bool // that subscription is new, and may have come too late to keep the entries after the cursor
	hasGap       bool // a loss was found since the last acknowledgement
	doubt        func(manifest.Doubt)

	// cursor is moved by whoever takes the entries. It has passed each entry before the next one is asked for.
	cursor   manifest.PulsarPartition
	resynced manifest.PulsarPartition // the cursor of the real topic, if this one is that of a scratch topic

	end          segments.Position // last entry of this import
	received     segments.Position // by this import, or None
	acknowledged segments.Position // as far as is known

	holder *wire.Consumer // of the durable subscription; it never gets an entry
	reader *wire.Consumer

	viewEnd         segments.Position // of the compacted view, while the reader reads that
	isContinuous    bool              // the reader has shown that nothing is missing behind the cursor
	checkedLedger   int64             // the last one whose beginning was checked for a gap
	writtenAtStart  segments.Position // the last entry of any kind when a first import began, or None
	firstTime       segments.Millis   // of the first original in a first import, or 0
	beginningIsLost bool              // is known, unless the compacted view has it

	entries format.PulsarEntries // only to inspect them
}

// entry is an entry with what it says about itself.
type entry struct {
	wire.Entry
	format.PulsarHeader
}

// before returns the position before an entry. That of entry 0 is the beginning of its ledger, as Pulsar has it.
func before(at segments.Position) segments.Position { return segments.At(at.Ledger, at.Entry-1) }

func later(a, b segments.Position) segments.Position {
	if a.After(b) {
		return a
	}
	return b
}

// wholeThrough returns the last entry of which a cursor has all messages.
func wholeThrough(c manifest.PulsarPartition) segments.Position {
	if c.Last.Batch >= 0 {
		return before(c.Last)
	}
	return c.Last
}

// seenThrough returns the last entry that this import need not receive any more.
func (p *partition) seenThrough() segments.Position {
	if p.cursor.Unfinished.IsNone() {
		return wholeThrough(p.cursor)
	}
	return p.received
}

// retry calls work again with new consumers while it is interrupted.
func (p *partition) retry(ctx context.Context, work func() error) error {
	return p.client.Retry(ctx, func() error {
		err := work()
		if errors.Is(err, wire.ErrInterrupted) {
			p.detach()
		}
		return err
	})
}

func (p *partition) detach() {
	p.closeReader()
	if p.holder != nil {
		p.holder.Close()
		p.holder = nil
	}
}

func (p *partition) closeReader() {
	if p.reader != nil {
		p.reader.Close()
		p.reader = nil
	}
}

// subscribe attaches a consumer that leaves no trace. Its name begins like that of the durable subscription, since
// Pulsar can grant permissions by prefix.
func (p *partition) subscribe(ctx context.Context, s wire.Subscription) (*wire.Consumer, error) {
	s.Topic, s.Name, s.QueueBytes = p.name, fmt.Sprintf("%s-reader-%x", p.subscription, rand.Uint64()), p.queueBytes
	return p.client.Subscribe(ctx, s)
}

// ask returns what Consumer.Last says for a consumer that is closed at once.
func (p *partition) ask(ctx context.Context, s wire.Subscription) (last, acknowledged segments.Position, _ error) {
	c, err := p.subscribe(ctx, s)
	if err != nil {
		return last, acknowledged, err
	}
	defer c.Close()
	return c.Last(ctx)
}

// look returns the last readable entry, and notes where the durable subscription is, if the import uses that.
func (p *partition) look(ctx context.Context) (last segments.Position, err error) {
	if !p.isSubscribed() {
		last, _, err = p.ask(ctx, wire.Subscription{IsAtEnd: true})
		return last, err
	}
	if err := p.hold(ctx); err != nil {
		return last, err
	}
	last, p.acknowledged, err = p.holder.Last(ctx)
	return last, err
}

// isAbsent reports whether an error only says that a partition was never used.
func (p *partition) isAbsent(err error) bool {
	return p.mayBeAbsent && p.cursor.Next.IsNone() && errors.Is(err, wire.ErrNoTopic)
}

// open sets the end.
func (p *partition) open(ctx context.Context) error {
	p.end, p.received, p.acknowledged = segments.None, segments.None, segments.None
	p.writtenAtStart = segments.None
	err := p.retry(ctx, func() (err error) {
		if p.cursor.Next.IsNone() {
			return p.beginFirstImport(ctx)
		}
		p.end, err = p.look(ctx)
		if err != nil {
			return err
		}
		return p.checkEnd(ctx)
	})
	if p.isAbsent(err) {
		return nil
	}
	return err
}

// extend moves the end to the entry that is the last one now.
func (p *partition) extend(ctx context.Context) error {
	if p.cursor.Next.IsNone() {
		return p.open(ctx)
	}
	return p.retry(ctx, func() error {
		last, err := p.look(ctx)
		if err == nil {
			p.end = later(p.end, last)
		}
		return err
	})
}

// next returns the next entry, or io.EOF behind the end. It begins with the entries that the cursor needs to see again.
func (p *partition) next(ctx context.Context) (e entry, _ error) {
	err := p.retry(ctx, func() (err error) {
		if p.cursor.IsCompacted {
			if e, err = p.nextCompacted(ctx); err != io.EOF {
				return err
			}
			p.leaveCompactedView()
		}
		e, err = p.nextOriginal(ctx)
		return err
	})
	if err == nil {
		p.received = e.At
	}
	return e, err
}

func (p *partition) nextOriginal(ctx context.Context) (e entry, err error) {
	for p.end.After(p.seenThrough()) {
		if p.reader == nil {
			p.reader, err = p.subscribe(ctx, wire.Subscription{From: p.start()})
			if err != nil {
				return e, err
			}
			p.isContinuous = false
		}
		e, err = p.receive(ctx, p.reader, &p.end)
		if err == io.EOF { // the end has been trimmed
			return e, cmp.Or(p.judgeGap(ctx, segments.None), io.EOF)
		}
		if err != nil {
			return e, err
		}
		if err := p.checkSequence(ctx, e); err != nil {
			return e, err
		}
		isNext, err := p.checkContinuity(ctx, e)
		if err != nil || isNext && e.At.After(p.received) {
			return e, err
		}
	}
	p.closeReader()
	_ = p.passHidden(ctx) // the next import tries again
	return e, io.EOF
}

// start returns the entry with which a reader begins. If Pulsar sends that one again, nothing after it is missing.
func (p *partition) start() segments.Position {
	switch {
	case !p.received.IsNone():
		return p.received
	case !p.cursor.Unfinished.IsNone():
		return p.cursor.Unfinished
	}
	return p.cursor.Last.EntryPosition()
}

// receive returns the next entry of a consumer. A compaction or a trim can remove the end that was asked for, so after a
// silence it asks again. It moves the end back, and returns io.EOF if the cursor has reached that.
func (p *partition) receive(ctx context.Context, c *wire.Consumer, end *segments.Position) (entry, error) {
	wait := p.client.Patience() / 30
	for silent := time.Duration(0); silent < p.client.Patience(); silent += wait {
		got, err := c.Receive(ctx, wait)
		if err == nil {
			e := entry{got, p.entries.Inspect(got.Data)}
			c.Took(got, e.Messages)
			return e, nil
		}
		if !errors.Is(err, wire.ErrSilence) {
			return entry{}, err
		}
		last, _, err := c.Last(ctx)
		if err != nil {
			return entry{}, err
		}
		if last.Before(*end) {
			*end = last
		}
		if !end.After(p.seenThrough()) {
			return entry{}, io.EOF
		}
	}
	return entry{}, fmt.Errorf("%w: %s has entries through %s, and has sent none for %s; a dispatch rate or an entry filter may hold them back, "+
		"or an old broker names a transaction marker as the last message",
		failure.ErrUnreachable, p.name, *end, p.client.Patience())
}

// probe returns the first entry that a subscription gets. Its position is None if there is none.
func (p *partition) probe(ctx context.Context, s wire.Subscription) (entry, error) {
	none := entry{Entry: wire.Entry{At: segments.None}}
	found := none
	err := p.retry(ctx, func() error {
		c, err := p.subscribe(ctx, s)
		if err != nil {
			return err
		}
		defer c.Close()
		end, _, err := c.Last(ctx)
		if err != nil || end.IsNone() || end.Before(s.From) {
			return err
		}
		found, err = p.receive(ctx, c, &end)
		return err
	})
	if err == io.EOF || p.isAbsent(err) {
		return none, nil
	}
	return found, err
}
