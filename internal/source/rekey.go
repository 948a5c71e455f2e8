package source

import (
	"context"
	"errors"
	"fmt"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
	"github.com/ledgerfold/ledgerfold/internal/util/exit"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/internal/value/primarykey"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// ErrKeyChanged says that the primary key of a change stream has other columns, names or types than the stored rows.
// All events before the change are committed. The error is also an ingest.ErrBadInput.
var ErrKeyChanged = exit.RootCause(exit.Corrupt, "the primary key has changed",
	"the events before this one were added, and no row is there twice; see docs/reference/primary-keys.md")

// KeyChangePolicy says what an import does when the primary key of a change stream changes.
type KeyChangePolicy int

const (
	// StopAtKeyChange ends the import with ErrKeyChanged.
	StopAtKeyChange KeyChangePolicy = iota

	// Rekey gives the stored rows their new keys and goes on, if they are certain to equal the rows of the source
	// afterwards. Otherwise the import ends with ErrKeyChanged.
	Rekey

	// RekeyOrReplace is like Rekey, but if the rows cannot be re-keyed, it deletes them all, raises the doubt
	// missing_beginning and goes on. A complete snapshot later in the stream settles the doubt.
	RekeyOrReplace
)

var keyChangePolicies = map[string]KeyChangePolicy{"stop": StopAtKeyChange, "rekey": Rekey, "replace": RekeyOrReplace}

func setKeyChangePolicy(o *Options, name string) error {
	policy, ok := keyChangePolicies[name]
	if !ok {
		return fmt.Errorf("it is %q, want stop, rekey or replace", name)
	}
	o.OnKeyChange = policy
	return nil
}

// uncertainError says why the stored rows cannot be re-keyed. It names no key and no value.
type uncertainError struct{ error }

// rekey applies the policy of the import to the rows of a version, of which one has a stale key.
func (c *keyChange) rekey(ctx context.Context, m *manifest.Manifest, stale []byte, isResumed bool) error {
	policy := max(c.into.OnKeyChange, c.into.Env.OnKeyChange)
	resync := commandline.Resync(m.Name)
	change := fmt.Sprintf("from %s to %s", c.shapeBefore(stale), c.to)
	if c.reusedColumn != "" {
		change += fmt.Sprintf(" with a new column %q", c.reusedColumn)
	}
	stop := func(advice string, args ...any) error {
		args = append([]any{ErrKeyChanged, change}, args...)
		return c.errorAtEvent(option.Errorf("%w %s, so the event would miss its row; "+advice, args...))
	}
	switch {
	case c.rec.ID.Valid && !c.rec.Copy.Valid:
		return stop("a topic that keeps the positions of Pulsar has no room for new keys, so let the connector send a new snapshot to a new topic")
	case policy == StopAtKeyChange && c.spelling.OfRows:
		return stop("if a file of the topic was ingested with the wrong key, use a new topic, and if a key column is a number or base64 only in the events, "+
			"send them with their schema; otherwise run %w, or add {on-key-change rekey}", resync)
	case policy == StopAtKeyChange:
		return stop("run %w, or without a sync file add {on-key-change rekey}", resync)
	}
	err := c.convert(ctx, m, isResumed)
	uncertain, isUncertain := errors.AsType[uncertainError](err)
	switch {
	case !isUncertain:
		return err
	case policy == Rekey:
		return stop("the rows cannot be given their new keys, because %v. Let the connector send a new snapshot, and then run %w, "+
			"or without a sync file add {on-key-change replace}", uncertain, resync)
	}
	c.into.Doubts.Raise(manifest.DoubtBeginning, "the primary key has changed %s, and the older rows cannot be re-keyed because %v", change, uncertain)
	c.into.binding.noteEarlierKeys() // unlike a move, a delete does not lead an erasure to the other key
	c.into.Result.KeyChange = fmt.Sprintf("the primary key has changed %s, and %v", change, uncertain)
	return c.move(ctx, m, ingest.Moves{Move: func(row *segments.Message) error {
		if c.isOfTable(row.Key) {
			row.Key = nil
		}
		return nil
	}})
}

// errorAtEvent returns an ErrBadInput with the place of the event, if that has one.
func (c *keyChange) errorAtEvent(err error) error {
	unit := c.settings.Format.Unit()
	if unit == format.Offsets && !c.rec.Offset.Valid { // of merged partitions
		return &format.Error{Place: "the next change event", Err: err}
	}
	return unit.Bad(c.rec, err)
}

// convert gives the rows their new keys. If it returns an uncertainError, it has changed nothing.
func (c *keyChange) convert(ctx context.Context, m *manifest.Manifest, isResumed bool) error {
	log, _, err := m.Source(ctx, m.LogName(c.settings.Source))
	switch {
	case err != nil:
		return err
	case c.reusedColumn != "" || m.HasDoubt(manifest.DoubtReusedColumn):
		return uncertainError{errors.New("they have the values of a dropped column whose name is used again")}
	case c.rec.Offset.Valid && log.Log != nil && log.Log.Partitions > 1:
		return uncertainError{errors.New("the topic has one of several partitions, and the new keys belong to others")}
	case c.rec.IsRespelled:
		return uncertainError{errors.New("the keys of the file with which the topic began are not those of the events")}
	}
	conversion := primarykey.NewConversion(c.from, c.event.Key, c.event.Value, c.schema)
	var converted int64
	moves := ingest.Moves{Wanted: c.event.Key}
	moves.Move = func(row *segments.Message) (err error) {
		switch {
		case !c.isOfTable(row.Key):
		case c.isStale(row.Key):
			if row.Key, row.Value, err = conversion.Apply(row.Key, row.Value); err != nil {
				return uncertainError{err}
			}
			converted++
		case !isResumed && !c.parser.Fits(c.from, row.Key):
			// An earlier release has read events with the new key, and their deletes have missed.
			return uncertainError{errors.New("some rows have the new key already")}
		}
		return nil
	}
	moves.Confirm = func(hasRow bool) error {
		needsRow := c.rec.IsUpdate || c.event.Value == nil
		if conversion.HasAssumed && needsRow && !hasRow && !isResumed {
			return uncertainError{errors.New("the first event with the new key changes a row that none of them would become")}
		}
		c.into.Saved.BeginRekeying()
		return nil
	}
	err = c.move(ctx, m, moves)
	if err == nil {
		c.into.Result.Rekeyed += converted
	}
	if errors.Is(err, ingest.ErrSameKey) {
		return uncertainError{err}
	}
	return err
}

// MovePrefix and the old key of a row are the source with which a re-keying calls Env.Omit. No input has such a name.
const MovePrefix = "\x00move:"

// move completes moves for a version, and adds them to the topic and to the result.
func (c *keyChange) move(ctx context.Context, m *manifest.Manifest, moves ingest.Moves) error {
	reader, err := readerlib.Open(ctx, c.into.Topic, readerlib.Options{View: readerlib.Compacted, Isolation: readerlib.ReadUncommitted})
	if err != nil {
		return err
	}
	moves.With, moves.Stored = reader.Snapshot(), reader.Messages(ctx)
	if moves.With.Last != m.Last {
		return fmt.Errorf("%w: another writer has appended before the rows got new keys", manifest.ErrConflict)
	}
	if omit := c.settings.Omit; omit != nil { // a resync must not move a row to a key that was erased
		moves.Omit = func(ctx context.Context, oldKey []byte, row *segments.Message) (bool, error) {
			return omit(ctx, MovePrefix+string(oldKey), &format.Record{Messages: []segments.Message{*row}}, 0)
		}
	}
	added, err := ingest.MoveKeys(ctx, c.into.Topic, moves, c.settings)
	added.Lines = 0 // they are not of the input
	c.into.Add(&added)
	return err
}
