package appender

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/segments"
)

// truncate adds a record that empties a table: a delete for each of its keys. What came before it
// is committed already, so that Options.Keys has it. The deletes are one entry, which is added whole
// or not at all. So a run that failed can be run again.
func (a *Appender) truncate(ctx context.Context, rec *Record) error {
	if a.input.Keys == nil {
		return a.input.Unit.Bad(rec, errors.New("it empties a table, and the program has no Keys to delete"))
	}
	keys := make(map[string]struct{})
	for key, err := range a.input.Keys(ctx) {
		if err != nil {
			return err
		}
		isDeleted, err := rec.Truncates(key)
		if err != nil {
			return a.input.Unit.BadRecord(rec, err)
		}
		if isDeleted {
			keys[string(key)] = struct{}{}
		}
	}
	if a.base.IsEventTable() {
		if err := a.dropDeletedKeys(ctx, keys); err != nil {
			return err
		}
	}
	if len(keys) == 0 {
		return nil
	}
	sum, err := a.tail.addDeletes(rec, slices.Sorted(maps.Keys(keys)), a.segment.writer)
	if err != nil {
		return a.input.Unit.Bad(rec, err)
	}
	rec.Batch = true
	a.segment.note(rec, sum)
	return nil
}

// addDeletes adds deletes of keys as one entry. There may be millions. The first has the sequence
// of the record, by which it is recognized.
func (t *tail) addDeletes(rec *Record, keys []string, w rows) (sum added, err error) {
	at, err := t.place(rec)
	if err != nil {
		return sum, err
	}
	for i, key := range keys {
		m := rec.Messages[0]
		m.Key, m.BatchSize, at.Batch = []byte(key), int32(len(keys)), int32(i)
		if i > 0 {
			m.Sequence = segments.Null[int64]{}
		}
		if _, err := t.addMessage(rec, &m, at, w); err != nil {
			return sum, err
		}
	}
	return added{rows: int64(len(keys)), messages: int64(len(keys))}, nil
}
