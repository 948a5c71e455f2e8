package postgres

import (
	"bytes"
	"context"
	"fmt"

	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgoutput"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// change is a change in the spool that the topic lacks.
type change struct {
	pgoutput.Message
	layout *layout
	commit manifest.PostgresCommit
	number int64  // among the changes of the table in its transaction, from 0
	index  uint64 // among all changes in the spool, from 0
}

// eachChange calls use for the changes after the cursor with which the import has begun.
func (r *importer) eachChange(ctx context.Context, use func(*change) error) error {
	from := &r.plan.next
	if !r.lane.hasChangesFrom(from.Position) {
		return nil
	}
	layouts, widths := make(map[uint32]*layout), make(map[uint32]int)
	var c change
	for data, err := range r.lane.queue.all() {
		if err == nil {
			err = c.Parse(data)
		}
		if err != nil {
			return err
		}
		switch c.Kind {
		case pgoutput.Begin:
			c.commit, c.number = c.Commit, 0
			continue
		case pgoutput.Relation:
			if err := decodeNames(ctx, r.feed.decoder, &c.Message); err != nil {
				return err
			}
			layouts[c.Table] = r.layoutOfChanges(&c.Message)
			widths[c.Table] = len(c.Columns)
			continue
		}
		c.layout = layouts[c.Table]
		if !c.HasWidth(widths[c.Table]) {
			return fmt.Errorf("%w: a change of %s has other columns than its description", failure.ErrProtocol, r.definition.Name)
		}
		isNew := c.commit.LSN > from.Position || (c.commit.LSN == from.Position && c.number >= from.Changes)
		if isNew {
			if err := r.decodeChange(ctx, &c); err != nil {
				return err
			}
			if err := use(&c); err != nil {
				return err
			}
		}
		if !r.truncatesParts(&c) { // release 0.4.0 does not count these; repeating one before the next change deletes nothing
			c.number++
		}
		c.index++
	}
	return nil
}

// addChanges adds the changes of the window, and moves the cursor to its end.
func (r *importer) addChanges(ctx context.Context) error {
	twins, err := r.findTwins(ctx)
	if err != nil {
		return err
	}
	r.usesTxn = r.usesTxn || twins != nil // a twin that is missing makes the import a repair
	reinserts, err := r.findReinserts(ctx)
	if err != nil {
		return err
	}
	defer reinserts.close()
	var current manifest.PostgresCommit
	err = r.eachChange(ctx, func(c *change) error {
		if current.LSN != 0 && current != c.commit {
			r.cursor.Last = current
		}
		current = c.commit
		r.cursor.Position, r.cursor.Changes = c.commit.LSN, c.number
		r.cursor.EventTime = max(r.cursor.EventTime, segments.Millis(c.commit.Micros/1000))
		if err := r.nextStep(ctx, true); err != nil {
			return err
		}
		r.checkKey(c)
		if err := r.deleteIfReinserted(ctx, c, reinserts); err != nil {
			return err
		}
		switch {
		case r.truncatesParts(c):
			return r.truncateParts(ctx, c.Tables)
		case c.Kind == pgoutput.Truncate:
			return r.truncate(ctx)
		case len(c.layout.key) == 0:
			return r.addKeyless(ctx, c, twins)
		}
		return r.addKeyed(ctx, c)
	})
	if err != nil {
		return err
	}
	if r.lane.hasChangesFrom(r.plan.next.Position) {
		r.cursor.Last = r.lane.last
	}
	r.cursor.Position, r.cursor.Changes = r.feed.window.end, 0
	if !r.feed.isCut {
		r.renumberDrops()
		r.cursor.FormerParts = nil
	}
	return nil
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
	if hasOld && !l.hasKey(c.Old) || hasNew && !l.hasKey(c.New) {
		repair(&r.cursor)
		return nil
	}
	if !hasNew {
		r.key = l.appendKey(r.key[:0], c.Old)
		r.checkFilled(r.key, nil)
		return r.addDelete(ctx, r.key)
	}
	r.key = l.appendKey(r.key[:0], c.New)
	var oldKey []byte
	if hasOld {
		oldKey = l.appendKey(nil, c.Old)
		if bytes.Equal(oldKey, r.key) {
			oldKey = nil
		}
	}
	if r.filled != nil {
		r.checkFilled(r.key, l.unsent(c.New))
	}
	if oldKey != nil {
		r.checkFilled(oldKey, nil)
	}
	omission, err := r.omissionOf(ctx, c, oldKey)
	if err != nil {
		return err
	}
	r.value = l.appendValue(r.value[:0], c.New)
	if oldKey != nil && r.whyBad() == nil {
		return r.addMove(ctx, oldKey, omission)
	}
	if oldKey != nil {
		if err := r.addDelete(ctx, oldKey); err != nil {
			return err
		}
	}
	return r.addRow(ctx, omission)
}
