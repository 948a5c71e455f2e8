package appender

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/fold"
	"github.com/ledgerfold/ledgerfold/internal/fold/partial"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

// wholeRows makes each change event of a segment the whole row of its key, just before the segment is stored:
//
//   - A column that the database has not sent gets the value of the row before the change. If there is none, the topic
//     gets the doubt lost_value, which ends when one event replaces or deletes the whole row.
//   - With fold=partial, a field that the event lacks would keep its older value. So the older row is deleted first.
//
// Readers and compactions therefore need not know about change events. Cursors have seen the records as they came,
// and after a conflict those are added again, so the older rows are always those of the version that the commit follows.
type wholeRows struct {
	topic    *manifest.Topic
	rule     fold.Rule
	maxBytes int64 // of the rows that are held in memory
	sealed   []part
	origins  []origin

	older   olderRows
	aborted map[segments.TxnID]bool // by markers of the segment
	version *manifest.Manifest      // that has the older rows

	handovers handovers

	mayResend    bool // the source can send an event twice
	isLogInexact bool // see manifest.LostValues
}

// needsOlder reports whether the rows of a record are stored with something of the older rows of their keys.
func (o origin) needsOlder(rule fold.Rule) bool { return o.omissions != nil || o.overwrites(rule) }

// planWholeRows returns nil if the segment can be stored as it is. It makes no request. Close the result's older rows.
func (a *Appender) planWholeRows(ctx context.Context, u *upload, sealed []part) (*wholeRows, error) {
	rule := fold.Of(a.settings)
	needsOlder := func(o origin) bool { return o.needsOlder(rule) }
	if len(u.lostRows) == 0 && !slices.ContainsFunc(u.segment.origins, needsOlder) {
		return nil, nil
	}
	w := &wholeRows{
		topic: a.topic, rule: rule, maxBytes: a.segmentBytes(), sealed: sealed, origins: u.segment.origins,
		older: olderRows{byKey: make(map[string]*olderRow), room: a.segmentBytes()}, aborted: make(map[segments.TxnID]bool),
		mayResend: u.edit.Postgres == nil,
	}
	origins := originsOfRows{left: w.origins}
	for m, err := range messagesOf(ctx, sealed, segments.Headers) {
		if err != nil {
			return nil, err
		}
		from := origins.next()
		if m.Kind == segments.KindAbort {
			w.aborted[m.Txn.V] = true
		}
		if m.Key == nil {
			continue
		}
		if len(u.lostRows) > 0 && slices.Contains(u.lostRows, a.topic.Hasher().Digest(m.Key)) {
			row := w.older.want(m.Key)
			row.wasLost = true
			row.shown = &lineage{reason: reasonInherited}
			row.last = row.shown
		}
		if m.Kind != segments.KindMessage {
			continue
		}
		omission := from.omissionOf(&m)
		if omission != nil || from.overwrites(rule) {
			w.older.want(m.Key)
		}
		if omission != nil && omission.OldKey != nil {
			w.older.want(omission.OldKey)
		}
	}
	if len(w.older.keys) == 0 {
		return nil, nil
	}
	return w, nil
}

// overwrites reports whether the rows of a record must replace older ones that the rule would merge them with.
func (o *origin) overwrites(rule fold.Rule) bool { return rule.Merges() && o.event != format.NoEvent }

// omissionOf returns what a row of the record lacks, or nil.
func (o *origin) omissionOf(m *segments.Message) *format.Omission {
	if o.omissions == nil {
		return nil
	}
	for i := range *o.omissions {
		if omission := &(*o.omissions)[i]; !o.isBatch || omission.Batch == m.Position.Batch {
			return omission
		}
	}
	return nil
}

// write calls add for each row that is stored, and completes the edit. If the topic has deleted the files with the
// older rows meanwhile, the error is a manifest.ErrConflict.
func (w *wholeRows) write(ctx context.Context, edit *manifest.Append, add func(*segments.Message) error) error {
	err := w.load(ctx)
	if err == nil {
		err = w.rewrite(ctx, add)
	}
	if errors.Is(err, readerlib.ErrSnapshotExpired) {
		return fmt.Errorf("%w: look up the older rows: %v", manifest.ErrConflict, err)
	}
	if err != nil {
		return err
	}
	if !edit.CopiedFrom.Valid { // that of a cursor is older
		edit.CopiedFrom = segments.Some(w.version.Version)
	}
	edit.LostValues = w.lostValues()
	return nil
}

func (w *wholeRows) load(ctx context.Context) error {
	reader, err := readerlib.Open(ctx, w.topic, readerlib.Options{View: readerlib.Compacted, Isolation: readerlib.ReadUncommitted})
	if err != nil {
		return err
	}
	w.version = reader.Snapshot()
	if err := w.older.load(ctx, reader, w.maxBytes); err != nil || !w.keepsFirst() {
		return err
	}
	// The row before a change is that of the last event, although the table shows the first one.
	return w.loadLastValues(ctx, slices.DeleteFunc(slices.Clone(w.older.keys), func(key string) bool { return w.older.byKey[key].Deletes }))
}

func (w *wholeRows) keepsFirst() bool { return w.rule.Keeps() && !w.rule.ByEvent() }

func (w *wholeRows) loadLastValues(ctx context.Context, keys []string) error {
	err := w.older.loadLastValues(ctx, w.topic, w.version, keys)
	if errors.Is(err, objstore.ErrNotFound) {
		return fmt.Errorf("%w: %w", readerlib.ErrSnapshotExpired, err)
	}
	return err
}

func (w *wholeRows) rewrite(ctx context.Context, add func(*segments.Message) error) error {
	origins := originsOfRows{left: w.origins}
	for m, err := range messagesOf(ctx, w.sealed, segments.All) {
		if err != nil {
			return err
		}
		from := origins.next()
		stored := []segments.Message{m}
		if row := w.older.byKey[string(m.Key)]; row != nil && m.Key != nil {
			if stored, err = w.apply(ctx, row, m, from); err != nil {
				return err
			}
		}
		for i := range stored {
			if err := add(&stored[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

// apply returns what is stored for a message, and updates the row of its key.
func (w *wholeRows) apply(ctx context.Context, row *olderRow, m segments.Message, from *origin) (stored []segments.Message, err error) {
	isAborted := m.Txn.Valid && w.aborted[m.Txn.V]
	if !isAborted {
		row.settleHandover(m.Kind == segments.KindTombstone)
	}
	sent := m.Value
	omission := from.omissionOf(&m)
	var lacking []string
	if omission != nil && m.Kind == segments.KindMessage {
		if m.Value, lacking, err = w.inherit(ctx, row, &m, omission); err != nil {
			return nil, err
		}
	}
	var inherited *lineage
	if m.Kind == segments.KindMessage && !isAborted {
		inherited = w.trace(row, &m, omission, lacking)
		w.isLogInexact = w.isLogInexact || len(lacking) > 0
		w.checkInherited(row, &m, sent, omission)
	}
	stored = []segments.Message{m}
	effect := w.rule.Next(row.Row, fold.RowOf(&m))
	if effect == fold.Merge {
		held := segments.Message{Key: m.Key}
		if held.Value, err = w.older.lastValue(row); err != nil {
			return nil, err
		}
		if from.overwrites(w.rule) {
			stored, effect = w.overwrite(&held, m, from), fold.Replace
			m.Value = stored[len(stored)-1].Value
		} else {
			m.Value = fold.Merged(held.Value, m.Value)
		}
	}
	if effect == fold.Keep && !w.keepsFirst() || isAborted {
		return stored, nil
	}
	if effect == fold.Replace {
		row.shown = inherited
	}
	if effect != fold.Merge && m.Kind == segments.KindMessage {
		row.last = inherited
	}
	if m.Kind == segments.KindTombstone && from.event != format.NoEvent {
		row.hasDeleteEvent = true
	}
	return stored, w.older.hold(row, &m)
}

// checkInherited notes if a message may have inherited values of another time, or shows that an earlier one has. sent is its value
// as it came, and omission is nil if that was whole.
func (w *wholeRows) checkInherited(row *olderRow, m *segments.Message, sent []byte, omission *format.Omission) {
	time := fold.Rank(m)
	isTied := !row.Deletes && m.EventTime.Valid && row.valueTime == segments.Some(time)
	row.tied.advance(time, omission == nil && !isTied)
	switch {
	case row.tied.areSentBy(sent):
		w.isLogInexact = true
	case omission == nil:
	case row.isNewerThan(m),
		row.Deletes && omission.OldKey != nil && w.older.byKey[string(omission.OldKey)].isNewerThan(m),
		w.version.HasDoubt(manifest.DoubtRestored): // the row may have earlier values
		w.isLogInexact = true
	case isTied && w.mayResend:
		row.tied.add(m.Value, omission.Columns)
	}
}

// trace returns the lineage of a message, and records a key update. omission may be nil.
func (w *wholeRows) trace(own *olderRow, m *segments.Message, omission *format.Omission, lacking []string) (l *lineage) {
	switch {
	case omission == nil:
		return nil
	case len(lacking) > 0:
		return lackingColumn(lacking[0])
	case !own.Deletes:
		l = own.last
	}
	if old := w.older.byKey[string(omission.OldKey)]; usesOldKey(own, m, omission) && old != own {
		return w.handovers.add(insertID{own, m.EventTime}, old, l)
	}
	return l
}

// usesOldKey reports whether a message takes its unsent columns from the row of its old key.
func usesOldKey(own *olderRow, m *segments.Message, omission *format.Omission) bool {
	// A connector that restarts sends events again. The old key of such an insert may belong to another row by now.
	isRepeated := !own.Deletes && m.EventTime.Valid && !own.Event.Before(fold.Rank(m))
	return omission.OldKey != nil && !isRepeated
}

// inherit returns the value of a message with its unsent columns, and the names of those that no older row has.
func (w *wholeRows) inherit(ctx context.Context, own *olderRow, m *segments.Message, omission *format.Omission) (value []byte, lacking []string, _ error) {
	var before []*olderRow
	if !own.Deletes {
		before = append(before, own)
	}
	if usesOldKey(own, m, omission) {
		old := w.older.byKey[string(omission.OldKey)]
		if old.size == 0 && !old.hasDeleteEvent { // an earlier commit has the delete
			if err := w.loadLastValues(ctx, []string{string(omission.OldKey)}); err != nil {
				return nil, nil, err
			}
		}
		before = slices.Insert(before, 0, old)
	}
	value, lacking = m.Value, omission.Columns
	for _, row := range before {
		older, err := w.older.lastValue(row)
		if err != nil {
			return nil, nil, err
		}
		value, lacking = partial.Inherit(older, value, lacking, jsonvalue.BinarySuffix)
	}
	return partial.InOrder(value, omission.Order), lacking, nil
}

// overwrite returns the messages after which a key has only the fields of m, although the rule merges. A delete and m
// share the entry of m. If the input has fixed the positions in that entry, the other fields become null instead.
func (w *wholeRows) overwrite(held *segments.Message, m segments.Message, from *origin) []segments.Message {
	if len(w.rule.Overwrite(held, &m)) == 1 {
		return []segments.Message{m}
	}
	if from.hasID || from.isBatch {
		m.Value = partial.WithNulls(held.Value, m.Value)
		return []segments.Message{m}
	}
	m.BatchSize = 2
	deleted := m
	deleted.Position.Batch, deleted.Kind, deleted.Value = 0, segments.KindTombstone, nil
	m.Position.Batch, m.Sequence = 1, segments.Null[int64]{} // with the same sequence it would be a duplicate
	return []segments.Message{deleted, m}
}

// lostValues returns which rows lack a value at the end of the segment, and which no longer do.
func (w *wholeRows) lostValues() (lost manifest.LostValues) {
	hasDoubtfulHandover := w.handovers.resolve()
	for _, key := range w.older.keys {
		row := w.older.byKey[key]
		switch reason := row.doubt(); {
		case reason != "" && !row.wasLost:
			lost.Rows = append(lost.Rows, w.topic.Hasher().Digest([]byte(key)))
			lost.Reason = cmp.Or(lost.Reason, reason)
		case reason == "" && row.wasLost:
			lost.Repaired = append(lost.Repaired, w.topic.Hasher().Digest([]byte(key)))
		}
	}
	lost.IsLogInexact = w.isLogInexact || hasDoubtfulHandover || len(lost.Rows) > 0
	return lost
}
