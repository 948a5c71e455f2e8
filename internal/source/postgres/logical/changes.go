package logical

import (
	"bytes"
	"context"
	"fmt"
	"iter"

	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgoutput"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/snapshot"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// change is a change in the spool that the topic lacks.
type change struct {
	pgoutput.Message
	changePlace
	layout *snapshot.Layout
}

// changePlace is where a change is in the stream.
type changePlace struct {
	commit manifest.PostgresCommit
	number int64  // among the changes of the table in its transaction, from 0
	index  uint64 // among all changes in the spool, from 0
}

// changeReader follows the messages of a lane.
type changeReader struct {
	*importer
	layouts map[uint32]*snapshot.Layout
	change  change // between two messages, it has the place of the next change
}

func (r *importer) newChangeReader() changeReader {
	return changeReader{importer: r, layouts: make(map[uint32]*snapshot.Layout)}
}

// isNew reports whether a change lies after the cursor with which the import has begun.
func (r *importer) isNew(c *changePlace) bool {
	from := &r.plan.Next
	return c.commit.LSN > from.Position || (c.commit.LSN == from.Position && c.number >= from.Changes)
}

// read takes the next message, and calls use if that is a new change.
func (r *changeReader) read(ctx context.Context, message []byte, use func(*change) error) error {
	c := &r.change
	if err := c.Parse(message); err != nil {
		return err
	}
	switch c.Kind {
	case pgoutput.Begin:
		c.commit, c.number = c.Commit, 0
		return nil
	case pgoutput.Relation:
		if err := decodeNames(ctx, r.feed.Decoder, &c.Message); err != nil {
			return err
		}
		r.layouts[c.Table] = r.layoutOfChanges(&c.Message)
		return nil
	}
	c.layout = r.layouts[c.Table]
	if c.Kind != pgoutput.Truncate && !c.HasWidth(c.layout.Width) {
		return fmt.Errorf("%w: a change of %s has other columns than its description", failure.ErrProtocol, r.Definition.Name)
	}
	if r.isNew(&c.changePlace) {
		if err := r.decodeChange(ctx, c); err != nil {
			return err
		}
		if err := use(c); err != nil {
			return err
		}
	}
	if !r.truncatesParts(c) { // release 0.4.0 does not count these; repeating one before the next change deletes nothing
		c.number++
	}
	c.index++
	return nil
}

// readAll is read for many messages.
func (r *changeReader) readAll(ctx context.Context, messages iter.Seq2[[]byte, error], use func(*change) error) error {
	for message, err := range messages {
		if err == nil {
			err = r.read(ctx, message, use)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// eachChange calls use for the changes after the cursor with which the import has begun.
func (r *importer) eachChange(ctx context.Context, use func(*change) error) error {
	if !r.lane.hasChangesFrom(r.plan.Next.Position) {
		return nil
	}
	reader := r.newChangeReader()
	return reader.readAll(ctx, r.lane.queue.All(), use)
}

// changeAdder adds the changes of an import. addChange is the definition, and changebatches.go adds most changes faster.
type changeAdder struct {
	changeReader
	twins     twins
	reinserts *reinserts
	previous  manifest.PostgresCommit // of the last change that was added
}

// addChanges adds the changes of the window, and moves the cursor to its end.
func (r *importer) addChanges(ctx context.Context) error {
	twins, err := r.findTwins(ctx)
	if err != nil {
		return err
	}
	r.UsesTxn = r.UsesTxn || twins != nil // a twin that is missing makes the import a repair
	reinserts, err := r.findReinserts(ctx)
	if err != nil {
		return err
	}
	defer reinserts.close()
	if r.lane.hasChangesFrom(r.plan.Next.Position) {
		adder := changeAdder{changeReader: r.newChangeReader(), twins: twins, reinserts: reinserts}
		if err := adder.addSections(ctx); err != nil {
			return err
		}
		r.Cursor.Last = r.lane.last
	}
	r.Cursor.Position, r.Cursor.Changes = r.feed.Window.End, 0
	if !r.feed.isCut {
		r.RenumberDrops()
		r.Cursor.FormerParts = nil
	}
	return nil
}

// addEach adds the changes among some messages one by one.
func (a *changeAdder) addEach(ctx context.Context, messages iter.Seq2[[]byte, error]) error {
	return a.readAll(ctx, messages, func(c *change) error { return a.addChange(ctx, c) })
}

func (a *changeAdder) addChange(ctx context.Context, c *change) error {
	c.moveBefore(&a.Cursor, &a.previous)
	if err := a.NextStep(ctx, true); err != nil {
		return err
	}
	a.checkKey(c)
	if err := a.deleteIfReinserted(ctx, c, a.reinserts); err != nil {
		return err
	}
	switch {
	case a.truncatesParts(c):
		return a.truncateParts(ctx, c.Tables)
	case c.Kind == pgoutput.Truncate:
		return a.Truncate(ctx)
	case len(c.layout.Key) == 0:
		return a.addKeyless(ctx, c, a.twins)
	}
	return a.addKeyed(ctx, c)
}

// moveBefore moves a cursor to before the change, and gives it the change's event time. previous is the transaction of the change before,
// or zero, and becomes that of this one.
func (p *changePlace) moveBefore(cursor *manifest.Postgres, previous *manifest.PostgresCommit) {
	if previous.LSN != 0 && *previous != p.commit {
		cursor.Last = *previous
	}
	*previous = p.commit
	cursor.Position, cursor.Changes = p.commit.LSN, p.number
	cursor.EventTime = max(cursor.EventTime, segments.Millis(p.commit.Micros/1000))
}

// fillFromOld gives the new row of an update the unsent values that the old row has.
func (c *change) fillFromOld() {
	for i := range min(len(c.Old), len(c.New)) {
		if c.New[i].IsUnsent && c.Old[i].Text != nil {
			c.New[i] = c.Old[i]
		}
	}
}

// addKeyed adds an insert, an update or a delete. An update of the key is a delete and an insert.
func (r *importer) addKeyed(ctx context.Context, c *change) error {
	l := c.layout
	hasOld, hasNew := len(c.Old) > 0, len(c.New) > 0
	if hasOld && !l.HasKey(c.Old) || hasNew && !l.HasKey(c.New) {
		repair(&r.Cursor)
		return nil
	}
	if !hasNew {
		r.Key = l.AppendKey(r.Key[:0], c.Old)
		r.checkFilled(r.Key, nil)
		return r.DeleteRow(ctx, r.Key)
	}
	r.Key = l.AppendKey(r.Key[:0], c.New)
	var oldKey []byte
	if hasOld {
		oldKey = l.AppendKey(nil, c.Old)
		if bytes.Equal(oldKey, r.Key) {
			oldKey = nil
		}
	}
	if r.filled != nil {
		r.checkFilled(r.Key, l.Unsent(c.New))
	}
	if oldKey != nil {
		r.checkFilled(oldKey, nil)
	}
	omission, err := r.omissionOf(ctx, c, oldKey)
	if err != nil {
		return err
	}
	r.Value = l.AppendValue(r.Value[:0], c.New)
	if oldKey != nil && r.WhyRowIsBad() == nil {
		return r.AddMove(ctx, oldKey, r.Key, r.Value, omission)
	}
	if oldKey != nil {
		if err := r.DeleteRow(ctx, oldKey); err != nil {
			return err
		}
	}
	return r.AddRow(ctx, omission)
}
