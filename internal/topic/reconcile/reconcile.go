// Package reconcile finds the messages that give a topic some wanted rows. Exports, resyncs, key moves, restores, TRUNCATE and the
// repairs of database tables all use it, and supply only their rows and their policy.
//
// It is a sort-merge join, so the memory does not grow with the number of keys:
//
//	stored messages --sort by key--fold--+
//	                                     +--> policy --> differences --sort by place--> appender
//	wanted messages --sort by key--fold--+
//
// Nothing is appended before all keys are compared, so a policy can still refuse, as when too many rows would be deleted.
// What does not fit into memory goes to temporary files.
//
// Callers with many rows put them into a Spooled first. That compares digests, and leaves the join only the keys that may differ; see compare.go.
package reconcile

import (
	"bytes"
	"context"
	"iter"

	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/internal/util/spill"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Join compares the stored messages of a topic with wanted ones, key by key. Close it afterwards.
type Join struct {
	hasher    segments.Hasher
	rule      fold.Rule
	maxMemory int64

	stored, wanted *Side
	storedCount    uint64

	differences *spill.Sorter
	packed      []byte
}

// NewJoin returns an empty join, both of whose sides are folded by a rule. maxMemory is that of the process in bytes, or 0 for no limit.
func NewJoin(h segments.Hasher, rule fold.Rule, maxMemory int64) *Join {
	return &Join{
		hasher: h, rule: rule, maxMemory: maxMemory,
		stored: NewSide(maxMemory), wanted: NewSide(maxMemory), differences: NewSorter(maxMemory),
	}
}

// NewSorter returns a sorter whose share of the memory leaves room for a few others, for the blocks that are read, and for a segment.
func NewSorter(maxMemory int64) *spill.Sorter { return spill.NewSorter(SorterBytes(maxMemory)) }

// SorterBytes returns that share.
func SorterBytes(maxMemory int64) int64 {
	const most = 32 << 20
	if maxMemory <= 0 {
		return most
	}
	return min(maxMemory/16, most)
}

// Close frees the memory and the temporary files.
func (j *Join) Close() {
	j.stored.Close()
	j.wanted.Close()
	j.differences.Close()
}

// Sides returns both sides for a caller that computes the identities itself. Each may be filled by another goroutine.
func (j *Join) Sides() (stored, wanted *Side) { return j.stored, j.wanted }

// AddStored adds the next message of the topic, which gets the next number from 1 on. One without a key is ignored.
func (j *Join) AddStored(m *segments.Message) error {
	j.storedCount++
	if m.Key == nil {
		return nil
	}
	return j.addStored(m, j.storedCount)
}

func (j *Join) addStored(m *segments.Message, number uint64) error {
	return j.stored.Add(IdentityOf(j.hasher.Digest(m.Key)), number, m, nil)
}

// ReadStored is AddStored for all messages of a view.
func (j *Join) ReadStored(view iter.Seq2[segments.Message, error]) error {
	for m, err := range view {
		if err == nil {
			err = j.AddStored(&m)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// ReadPending takes messages that are appended as they are, before all other differences. It must follow the stored ones. The
// policy sees what the keys hold afterwards, and State.Stored has what they held before.
func (j *Join) ReadPending(log iter.Seq2[segments.Message, error]) error {
	var last segments.Message // a delete waits, because a value in the same entry may replace its row
	emit := func(messages ...segments.Message) error { return j.Emit(Place{Pending, j.storedCount}, messages...) }
	for m, err := range log {
		if err != nil {
			return err
		}
		isOverwrite := last.Key != nil && bytes.Equal(last.Key, m.Key) && last.Position.EntryPosition() == m.Position.EntryPosition()
		if last.Key != nil && !isOverwrite {
			if err := emit(last); err != nil {
				return err
			}
		}
		j.storedCount++
		err = j.stored.Add(IdentityOf(j.hasher.Digest(m.Key)), j.storedCount, &m, pendingNote)
		switch {
		case err != nil:
			return err
		case isOverwrite:
			err = emit(last, m)
		case fold.HasValue(&m):
			err = emit(m)
		default:
			last = m.Clone()
			continue
		}
		if err != nil {
			return err
		}
		last.Key = nil
	}
	if last.Key == nil {
		return nil
	}
	return emit(last)
}

// AddWanted adds a message with a key. Those of one key are folded in the order of their numbers. note comes back in State.Note.
func (j *Join) AddWanted(m *segments.Message, number uint64, note []byte) error {
	return j.wanted.Add(IdentityOf(j.hasher.Digest(m.Key)), number, m, note)
}

// Each calls policy for each key that either side has, in no useful order. The states are valid during the call, and may be changed.
func (j *Join) Each(ctx context.Context, policy func(held, want *State) error) error {
	stored, err := j.stored.Keys(ctx, j.rule)
	if err != nil {
		return err
	}
	wanted, err := j.wanted.Keys(ctx, j.rule)
	if err != nil {
		return err
	}
	var held, want State
	for {
		id, hasKey := stored.peek()
		if other, hasOther := wanted.peek(); hasOther && (!hasKey || other.Compare(id) < 0) {
			id, hasKey = other, true
		}
		if !hasKey {
			return nil
		}
		if err := stored.take(id, &held); err != nil {
			return err
		}
		if err := wanted.take(id, &want); err != nil {
			return err
		}
		if err := policy(&held, &want); err != nil {
			return err
		}
		if err := ctx.Err(); err != nil {
			return err
		}
	}
}

// Outcome says how what a key holds differs from what it should hold.
type Outcome int

// The outcomes.
const (
	NoRow     Outcome = iota // neither side has a value
	Unchanged                // both have the same row
	Added
	Changed // also if only the mark of the stored row goes
	Deleted // the wanted side has a delete
	Absent  // the wanted side has no message
)

// Compare returns the outcome for one key.
func Compare(held, want *segments.Message) Outcome {
	switch hasValue := fold.HasValue(held); {
	case !hasValue && !fold.HasValue(want):
		return NoRow
	case !hasValue:
		return Added
	case want.Key == nil:
		return Absent
	case !fold.HasValue(want):
		return Deleted
	case !fold.IsSameRow(held, want) || want.Exactness < held.Exactness:
		return Changed
	}
	return Unchanged
}

// Erasure returns the last erasure of a key in a version, or false if it had none. It reads nothing if no key was ever erased.
func Erasure(ctx context.Context, m *manifest.Manifest, h segments.Hasher, key []byte) (manifest.Erasure, bool, error) {
	if m.ErasedIn == 0 {
		return manifest.Erasure{}, false, nil
	}
	return m.Erasure(ctx, h.Digest(key))
}

// Place orders the differences: by part, and within a part by number.
type Place struct {
	Part   Part
	Number uint64
}

// Part is a group of differences. Rows come before deletes, so an interrupted run leaves too many rows rather than too few.
type Part uint64

// The parts, in their order.
const (
	Pending Part = iota // see ReadPending
	Rows
	Deletes  // that are certain
	Keyless  // messages without a key
	Absences // deletes of keys of which the wanted side knows nothing, which a caller may leave out
)

// Overwrite emits the messages after which a key that holds one message has the value of another, and returns their number.
func (j *Join) Overwrite(at Place, held, want *segments.Message) (int, error) {
	messages := j.rule.Overwrite(held, want)
	return len(messages), j.Emit(at, messages...)
}

// Emit adds some messages to the differences. They stay together and in order. Each place can be used once.
func (j *Join) Emit(at Place, messages ...segments.Message) error {
	for i := range messages {
		j.packed = append(j.packed[:0], byte(len(messages)-1-i))
		j.packed = pack(j.packed, &messages[i], nil)
		if err := j.differences.Add(spill.Key{uint64(at.Part), at.Number, uint64(i)}, j.packed); err != nil {
			return err
		}
	}
	return nil
}

// Difference is one emitted message. Only a pending one has a publish time.
type Difference struct {
	segments.Message
	Place
	Following int // how many more messages its call of Emit had
}

// Differences returns a function that reads the emitted messages in the order of their places, and then returns io.EOF.
// Each is valid until the next call.
func (j *Join) Differences(ctx context.Context) (func(*Difference) error, error) {
	next, err := j.differences.Sorted(ctx)
	var r spill.Record
	return func(d *Difference) error {
		if err := next(&r); err != nil {
			return err
		}
		d.Place, d.Following = Place{Part(r.Key[0]), r.Key[1]}, int(r.Data[0])
		d.Message, _ = unpack(r.Data[1:])
		return nil
	}, err
}
