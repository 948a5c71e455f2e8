package ingest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/internal/topic/reconcile"
	"github.com/ledgerfold/ledgerfold/internal/value/primarykey"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Moves says which rows of a version get other keys.
type Moves struct {
	With   *manifest.Manifest
	Stored iter.Seq2[segments.Message, error] // the compacted view of With

	// Move is called for each row, and may give it another Key and Value. A nil Key deletes it.
	Move func(row *segments.Message) error

	// ChangesValues also appends the rows to which Move has given only another Value.
	ChangesValues bool

	// Types, if it is not nil, is the type of all rows afterwards, and replaces the columns of the tables.
	Types *declared.Type

	// Confirm is called after all calls of Move and Omit, and before anything is added. It is told whether a row will have the
	// key Wanted. An error ends the run. It may be nil.
	Confirm func(hasWanted bool) error
	Wanted  []byte

	// Omit reports whether a row is only deleted, although it has a new key. It may be nil.
	Omit func(ctx context.Context, oldKey []byte, row *segments.Message) (bool, error)
}

// ErrSameKey says that two rows would get the same key. Nothing was added.
var ErrSameKey = errors.New("several rows would get the same key")

// MoveKeys gives rows new keys. Each row becomes one entry, with the delete of its old key and its value under the new one.
// So each version has each row once, and after a failure another call moves the rest. Rows that do not fit into
// Settings.MaxMemory are sorted in temporary files.
//
// The error is a manifest.ErrConflict if another writer appends or erases meanwhile. Of the settings, those of an input
// have no meaning.
func MoveKeys(ctx context.Context, t *manifest.Topic, moves Moves, s Settings) (Result, error) {
	rule := fold.Of(moves.With.Settings)
	m := &mover{Moves: moves, rule: rule, byNewKey: reconcile.NewJoin(t.Hasher(), rule, s.MaxMemory)}
	defer m.byNewKey.Close()
	if err := m.findNewKeys(ctx, reconcile.NewJoin(t.Hasher(), rule, s.MaxMemory)); err != nil {
		return Result{}, err
	}
	if err := m.emitMoves(ctx); err != nil {
		return Result{}, err
	}
	var err error
	if m.next, err = m.byNewKey.Differences(ctx); err != nil {
		return Result{}, err
	}
	o := s.options(format.Messages, m)
	o.Skip, o.Reject, o.Guards, o.Omit, o.Paths = nil, nil, nil, nil, nil
	added, err := appender.RunAfter(ctx, t, moves.With, m, o)
	return resultOf(added, nil, err), withAdvice(err, errRunAgain)
}

// mover is the appender.Reader of MoveKeys.
type mover struct {
	appender.NoCursor
	Moves
	rule fold.Rule

	// The stored side of byNewKey has what stays under its key. The wanted side has the rows that move, with their old keys as notes.
	byNewKey *reconcile.Join

	next     func(*reconcile.Difference) error
	messages []segments.Message
	line     int64
	isAtEnd  bool
}

// findNewKeys folds the stored messages with a join, which it closes, and fills byNewKey.
func (m *mover) findNewKeys(ctx context.Context, byOldKey *reconcile.Join) error {
	defer byOldKey.Close()
	if err := byOldKey.ReadStored(m.Stored); err != nil {
		return err
	}
	return byOldKey.Each(ctx, func(held, _ *reconcile.State) error {
		row := held.Message
		if fold.HasValue(&row) {
			if err := m.Move(&row); err != nil {
				return err
			}
		}
		switch {
		case row.Key == nil:
			return m.byNewKey.Emit(reconcile.Place{Number: held.Number}, m.deleteOf(held.Key, &row))
		case bytes.Equal(row.Key, held.Key):
			if m.ChangesValues && !bytes.Equal(row.Value, held.Value) {
				if err := m.byNewKey.Emit(reconcile.Place{Number: held.Number}, m.rule.Overwrite(&held.Message, &row)...); err != nil {
					return err
				}
			}
			row.Value, row.Properties = nil, nil
			return m.byNewKey.AddStored(&row)
		}
		return m.byNewKey.AddWanted(&row, held.Number, held.Key)
	})
}

// deleteOf returns the message that deletes a row under its old key.
func (m *mover) deleteOf(oldKey []byte, row *segments.Message) segments.Message {
	old := *row
	old.Key = oldKey
	return m.rule.Overwrite(&old, new(fold.NoValue()))[0]
}

// emitMoves returns an error unless the new keys are unique and confirmed.
func (m *mover) emitMoves(ctx context.Context) error {
	hasWanted := false
	err := m.byNewKey.Each(ctx, func(stays, moved *reconcile.State) (err error) {
		if fold.HasValue(&stays.Message) {
			hasWanted = hasWanted || bytes.Equal(stays.Key, m.Wanted)
		}
		if moved.Key == nil {
			return nil
		}
		if fold.HasValue(&stays.Message) || moved.FirstNumber != moved.Number {
			return ErrSameKey
		}
		hasWanted = hasWanted || bytes.Equal(moved.Key, m.Wanted)
		isDropped := false
		if m.Omit != nil {
			if isDropped, err = m.Omit(ctx, moved.Note, &moved.Message); err != nil {
				return err
			}
		}
		messages := []segments.Message{m.deleteOf(moved.Note, &moved.Message)}
		if !isDropped { // what stays is a delete, whose event time may be later than that of the row
			messages = append(messages, m.rule.Overwrite(&stays.Message, &moved.Message)...)
		}
		return m.byNewKey.Emit(reconcile.Place{Number: moved.Number}, messages...)
	})
	if err != nil || m.Confirm == nil {
		return err
	}
	return m.Confirm(hasWanted)
}

// Load refuses any version but the one that was read, with the commits of this run.
func (m *mover) Load(ctx context.Context, a *appender.Appender) error {
	v := a.Version()
	if v.Last != m.With.Last && v.Last != a.LastCommitted() {
		return fmt.Errorf("%w: another writer has appended while rows got new keys", manifest.ErrConflict)
	}
	return (&manifest.Comparison{With: m.With}).Check(ctx, v)
}

// Next makes one entry of the messages of a row.
func (m *mover) Next(_ context.Context, rec *appender.Record) error {
	m.messages = m.messages[:0]
	for next := (reconcile.Difference{Following: 1}); next.Following > 0; {
		if err := m.next(&next); err != nil {
			m.isAtEnd = err == io.EOF
			return err
		}
		next.PublishTime = format.Untimed
		m.messages = append(m.messages, next.Clone())
	}
	m.line++
	*rec = appender.Record{Line: m.line, Messages: m.messages}
	if isMove := len(m.messages) > 1; isMove {
		m.messages[0].Producer = segments.Some(primarykey.Mover)
		makeEntry(rec)
	}
	return nil
}

// Save makes the commit conflict with an erasure, whose rows it could bring back.
func (m *mover) Save(to *manifest.Append, _ bool) appender.Urgency {
	to.Comparison = &manifest.Comparison{With: m.With}
	if m.isAtEnd && m.Types != nil {
		to.Types, to.ReplacesTypes = *m.Types, true
	}
	return appender.Unchanged
}

func (m *mover) Bytes() int64        { return 0 }
func (m *mover) KeySpelling() string { return "" }
