package appender

import (
	"context"
	"errors"

	"github.com/ledgerfold/ledgerfold/segments"
)

// truncate adds a record that empties a table: a delete for each of its keys. There may be millions. They are one entry, which is
// added whole or not at all, so a run that failed can be run again. The first has the sequence of the record, by which it is recognized.
func (a *Appender) truncate(ctx context.Context, rec *Record) error {
	var at segments.Position
	var sum added
	err := a.segment.draft.Truncate(ctx, rec, a.input.Keys, func(key []byte, index, count int32) (err error) {
		m := rec.Messages[0]
		if index == 0 {
			at, err = a.tail.place(rec)
		} else {
			m.Sequence = segments.Null[int64]{}
		}
		if err == nil {
			m.Key, m.BatchSize, at.Batch = key, count, index
			_, err = a.tail.addMessage(rec, &m, at, a.segment.writer)
		}
		if err != nil {
			return a.input.Unit.Bad(rec, err)
		}
		sum.rows++
		sum.messages++
		return nil
	})
	if refused, ok := errors.AsType[*RefusedKeyError](err); ok {
		return a.input.Unit.BadRecord(rec, refused.Err)
	}
	if err != nil || sum.rows == 0 {
		return err
	}
	rec.Batch = true
	a.segment.note(rec, sum)
	a.segment.draft.Note(rec, a.tail.last)
	return nil
}
