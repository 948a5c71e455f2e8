package ingest

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/appender"
	"github.com/ledgerfold/ledgerfold/internal/decode/primarykey"
	"github.com/ledgerfold/ledgerfold/internal/fold"
	"github.com/ledgerfold/ledgerfold/internal/util/spill"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Moves says which rows of a version get other keys.
type Moves struct {
	With   *manifest.Manifest
	Stored iter.Seq2[segments.Message, error] // the compacted view of With

	// Move is called for each row, and may give it another Key and Value. A nil Key deletes it.
	Move func(row *segments.Message) error

	// Confirm is called after all calls of Move, and before anything is added. It is told whether a row will have the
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
	const defaultSortBytes = 64 << 20
	sortBytes := int64(defaultSortBytes)
	if s.MaxMemory > 0 {
		sortBytes = min(sortBytes, max(s.MaxMemory/16, 1<<20))
	}
	m := &mover{Moves: moves, hasher: t.Hasher(), rule: fold.Of(moves.With.Settings), byNewKey: spill.NewSorter(sortBytes)}
	defer m.byNewKey.Close()
	if err := m.plan(ctx, spill.NewSorter(sortBytes)); err != nil {
		return Result{}, err
	}
	if err := m.check(ctx); err != nil {
		return Result{}, err
	}
	var err error
	if m.next, err = m.byNewKey.Sorted(ctx); err != nil {
		return Result{}, err
	}
	o := s.options(format.Messages, m)
	o.Skip, o.Reject, o.Guards, o.Omit = nil, nil, nil, nil
	added, err := appender.RunAfter(ctx, t, moves.With, m, o)
	return resultOf(added, nil, err), withAdvice(err, errRunAgain)
}

// mover is the appender.Reader of MoveKeys.
type mover struct {
	appender.NoCursor
	Moves
	hasher segments.Hasher
	rule   fold.Rule

	// byNewKey has, for each key, first the message that stays under it, with the number 0. Then come the rows that move
	// to it, each behind its old key.
	byNewKey *spill.Sorter
	packed   []byte

	next     spill.Reader
	held     segments.Message // the last one that stays
	messages []segments.Message
	line     int64
}

func (m *mover) sortKey(key []byte, number uint64) spill.Key {
	digest := m.hasher.Digest(key)
	return spill.Key{binary.BigEndian.Uint64(digest[:]), binary.BigEndian.Uint64(digest[8:]), number}
}

func isSameKey(a, b spill.Key) bool { return a[0] == b[0] && a[1] == b[1] }

// plan folds the stored messages with a sorter, which it closes, and fills byNewKey.
func (m *mover) plan(ctx context.Context, byOldKey *spill.Sorter) error {
	defer byOldKey.Close()
	var number uint64
	for stored, err := range m.Stored {
		if err == nil && stored.Key != nil {
			number++
			m.packed = pack(m.packed[:0], &stored)
			err = byOldKey.Add(m.sortKey(stored.Key, number), m.packed)
		}
		if err != nil {
			return err
		}
	}
	next, err := byOldKey.Sorted(ctx)
	if err != nil {
		return err
	}
	var r spill.Record
	var state side
	for err = next(&r); err == nil; {
		state.reset()
		for key := r.Key; err == nil && isSameKey(r.Key, key); err = next(&r) {
			state.add(m.rule, &r)
		}
		if err := errors.Join(m.place(state.message, state.number), ctx.Err()); err != nil {
			return err
		}
	}
	if err == io.EOF {
		return nil
	}
	return err
}

// place adds what a key holds to byNewKey.
func (m *mover) place(row segments.Message, number uint64) error {
	oldKey := row.Key
	if fold.HasValue(&row) {
		if err := m.Move(&row); err != nil {
			return err
		}
	}
	if row.Key == nil {
		row.Key, row.Value, row.Properties, row.Kind = oldKey, nil, nil, segments.KindTombstone
	} else if bytes.Equal(row.Key, oldKey) {
		row.Value, row.Properties = nil, nil
		m.packed = pack(m.packed[:0], &row)
		return m.byNewKey.Add(m.sortKey(oldKey, 0), m.packed)
	}
	m.packed = append(binary.AppendUvarint(m.packed[:0], uint64(len(oldKey))), oldKey...)
	m.packed = pack(m.packed, &row)
	return m.byNewKey.Add(m.sortKey(row.Key, number), m.packed)
}

// unpackMove reads a record of byNewKey. oldKey is nil for a message that stays.
func unpackMove(r *spill.Record) (oldKey []byte, row segments.Message) {
	if r.Key[2] == 0 {
		return nil, unpack(r.Data)
	}
	size, n := binary.Uvarint(r.Data)
	rest := r.Data[n:]
	return rest[:size], unpack(rest[size:])
}

// check returns an error unless the new keys are unique and confirmed.
func (m *mover) check(ctx context.Context) error {
	next, err := m.byNewKey.Sorted(ctx)
	if err != nil {
		return err
	}
	var r spill.Record
	var last spill.Key
	wanted, hasWanted := m.sortKey(m.Wanted, 0), false
	for err = next(&r); err == nil; err = next(&r) {
		if _, row := unpackMove(&r); !fold.HasValue(&row) {
			continue
		}
		if isSameKey(r.Key, last) {
			return ErrSameKey
		}
		last, hasWanted = r.Key, hasWanted || isSameKey(r.Key, wanted)
	}
	if err != io.EOF {
		return err
	}
	if m.Confirm == nil {
		return nil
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

func (m *mover) Next(ctx context.Context, rec *appender.Record) error {
	var r spill.Record
	for {
		if err := m.next(&r); err != nil {
			return err
		}
		oldKey, row := unpackMove(&r)
		if oldKey == nil {
			m.held = row.Clone()
			continue
		}
		if err := m.move(ctx, oldKey, row); err != nil {
			return err
		}
		m.line++
		*rec = appender.Record{Line: m.line, Messages: m.messages, Batch: len(m.messages) > 1}
		return nil
	}
}

// move sets the messages of one row.
func (m *mover) move(ctx context.Context, oldKey []byte, row segments.Message) (err error) {
	old, none := row, fold.NoValue()
	old.Key, old.Kind = oldKey, segments.KindMessage
	m.messages = m.rule.Overwrite(&old, &none)
	isDropped := !fold.HasValue(&row)
	if !isDropped && m.Omit != nil {
		isDropped, err = m.Omit(ctx, oldKey, &row)
	}
	if !isDropped {
		held := &none
		if bytes.Equal(m.held.Key, row.Key) { // a delete, whose event time may be later than that of the row
			held = &m.held
		}
		m.messages[0].Producer = segments.Some(primarykey.Mover)
		m.messages = append(m.messages, m.rule.Overwrite(held, &row)...)
	}
	for i := range m.messages {
		message := &m.messages[i]
		message.PublishTime = format.Untimed
		if len(m.messages) > 1 {
			message.Position.Batch, message.BatchSize = int32(i), int32(len(m.messages))
		}
	}
	return err
}

// Save makes the commit conflict with an erasure, whose rows it could bring back.
func (m *mover) Save(to *manifest.Append, _ bool) appender.Urgency {
	to.Comparison = &manifest.Comparison{With: m.With}
	return appender.Unchanged
}

func (m *mover) Bytes() int64        { return 0 }
func (m *mover) KeySpelling() string { return "" }
