// Package restore makes an earlier state of a topic its newest one.
//
// Nothing is taken back. For each key whose value has changed since, it appends a message with the
// value that the key had, or a tombstone. So positions and earlier versions stay, and followers
// see what changes.
package restore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/appender/doubt"
	"github.com/ledgerfold/ledgerfold/internal/fold"
	"github.com/ledgerfold/ledgerfold/internal/replay"
	"github.com/ledgerfold/ledgerfold/internal/util/shell"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// State is what a restore has come to.
type State string

// The states of a restore.
const (
	Restored    State = "restored"
	NothingToDo State = "nothing_to_do"
	Planned     State = "planned" // by Settings.DryRun
)

// ErrUnknownState means that the messages that tell the earlier state are deleted.
var ErrUnknownState = readerlib.ErrUnknownState

// Result is what a restore has done.
type Result struct {
	Topic   string           `json:"topic"`
	State   State            `json:"state"`
	Version manifest.Version `json:"version,string"` // the newest one after it
	Values  int64            `json:"values"`         // keys that have their earlier value again
	Deletes int64            `json:"deletes"`        // keys that had no value, and have none again

	// Ahead counts the keys that keep an event time in the future, the latest of which is AheadUntil. With
	// order=event_time they ignore messages with earlier ones.
	Ahead      int64           `json:"ahead,omitempty"`
	AheadUntil segments.Millis `json:"-"`

	// ByPublishTime says that the version of the time was not known, see ToTime.
	ByPublishTime bool `json:"by_publish_time,omitempty"`

	// IsSuspect says that a sync fills the topic, so the changed rows give it the doubt manifest.DoubtRestored.
	IsSuspect bool `json:"suspect,omitempty"`
}

// Warnings says what may not be as the caller expects, and what to do about it.
func (r Result) Warnings() []string {
	var all []string
	if r.Ahead > 0 {
		all = append(all, fmt.Sprintf("%d keys keep an event time in the future, up to %s, and ignore messages with earlier ones. "+
			"To undo that, stop the ingests; run compact run, compact set order=position, this restore and compact run; then set order=event_time again, and acknowledge changed_fold without a rebuild",
			r.Ahead, r.AheadUntil))
	}
	if r.ByPublishTime {
		all = append(all, "no version of that time is on record, so publish times decided: old messages that were added later may stay. "+
			"Check them with reader read --from @TIME, or restore a --tag")
	}
	if r.IsSuspect {
		remedy := strings.ReplaceAll(manifest.DoubtRestored.Remedy(), "TOPIC", shell.Quote(r.Topic))
		all = append(all, "a sync fills the topic, so the restore makes it suspect; "+remedy)
	}
	return all
}

// Settings are those of a restore.
type Settings struct {
	DryRun bool   // only count the changes
	Writer string // name of the program, which segments record
}

// ToVersion makes the state of a version the newest one. If it is interrupted, some keys may have
// their earlier value and others not; call it again then. A message that is appended at the same time
// stays the newest one of its key.
//
// While a transaction is open, the error is manifest.ErrConflict. In memory it keeps the keys that have changed.
func ToVersion(ctx context.Context, t *manifest.Topic, v readerlib.Version, s Settings) (Result, error) {
	old, err := readerlib.Open(ctx, t, readerlib.Options{View: readerlib.ByKey, Version: v})
	if err == nil && old.IsReplayed() { // one replay of all keys is cheaper than one for each chunk
		old, err = readerlib.Open(ctx, t, readerlib.Options{View: readerlib.Latest, Version: v})
	}
	if err != nil {
		return Result{}, err
	}
	return run(ctx, t, s, func(newest *manifest.Manifest) (state, error) { return ofVersion(ctx, old, newest) })
}

// ToTime is ToVersion for the version that was the newest at a time. If it was deleted, its state is made again
// from the original messages. The error is ErrUnknownState if these do not tell it, because of a trim or an expiry.
//
// If the topic did not exist then, or its Timeline lacks the version, the state is that before the first message
// that was published after the time, and the result has ByPublishTime.
func ToTime(ctx context.Context, t *manifest.Topic, at time.Time, s Settings) (Result, error) {
	r, err := ToVersion(ctx, t, readerlib.AsOf(at), s)
	if errors.Is(err, readerlib.ErrSnapshotExpired) { // a collection has deleted the version meanwhile, so now it is replayed
		r, err = ToVersion(ctx, t, readerlib.AsOf(at), s)
	}
	if !errors.Is(err, ErrUnknownState) {
		return r, err
	}
	history, loadErr := replay.Load(ctx, t)
	if loadErr != nil {
		return r, loadErr
	}
	if _, isKnown := history.At(at); isKnown || history.IsTrimmed(at) {
		return r, err
	}
	r, err = run(ctx, t, s, func(newest *manifest.Manifest) (state, error) { return publishedBy(ctx, t, newest, at) })
	r.ByPublishTime = err == nil
	return r, err
}

// state is an earlier state of a topic: the keys that may have another value since, and get, which returns the
// values that some of them had.
type state struct {
	keys [][]byte
	get  func(context.Context, [][]byte) ([]segments.Null[segments.Message], error)

	doubts []manifest.Doubt // that the topic had then, as far as that is known
}

// run appends what differs between the newest state and the one that find returns.
func run(ctx context.Context, t *manifest.Topic, s Settings, find func(*manifest.Manifest) (state, error)) (Result, error) {
	newest, err := readerlib.Open(ctx, t, readerlib.Options{View: readerlib.Compacted})
	if err != nil {
		return Result{}, err
	}
	if newest.Snapshot().IsEventTable() {
		return Result{}, fmt.Errorf("%w: a restore appends earlier values, and cannot take rows out of a topic with fold=all; "+
			"read it as of the earlier time, and ingest that into a new topic", manifest.ErrSetting)
	}
	if m := newest.Snapshot(); m.MaxRead != m.Last {
		return Result{}, fmt.Errorf("%w: an open transaction hides all after %s, and would hide the restore; end it first (compact status names it)",
			manifest.ErrConflict, m.MaxRead)
	}
	earlier, err := find(newest.Snapshot())
	if err != nil {
		return Result{}, err
	}
	result := Result{Topic: t.Name(), State: NothingToDo, Version: newest.Snapshot().Version}
	binding, err := newest.Snapshot().Binding(ctx)
	if err != nil {
		return Result{}, err
	}
	var doubts doubt.Pending
	appending, stop := context.WithCancel(ctx)
	defer stop()
	changes := func(yield func(segments.Message) bool) {
		for m, changeErr := range differences(ctx, t, newest, earlier, &result) {
			if err = changeErr; err != nil {
				stop() // the segment that is being written must not be committed
				return
			}
			if binding != "" && !result.IsSuspect {
				result.IsSuspect = true
				doubts.Raise(manifest.DoubtRestored, "a restore has given rows earlier values, which their source no longer has")
			}
			if !yield(m) {
				return
			}
		}
	}
	if s.DryRun {
		changes(func(segments.Message) bool { return true })
		result.State = Planned
		return result, err
	}
	for _, d := range earlier.doubts { // they come back with the rows that they were about
		doubts.Raise(d.Kind, "%s", d.Reason)
	}
	added, appendErr := ingest.Append(appending, t, changes, ingest.Settings{Writer: s.Writer, Skip: newerThan(t, newest.Snapshot()), Doubts: &doubts})
	switch {
	case err != nil:
		return Result{}, err
	case appendErr != nil:
		return Result{}, appendErr
	case result.Values+result.Deletes > 0:
		result.State, result.Version = Restored, added.Version
	}
	return result, nil
}

// newerThan tells which messages are left out: those whose key has a message that is newer than base.
func newerThan(t *manifest.Topic, base *manifest.Manifest) func(context.Context, *manifest.Manifest, *segments.Message) (bool, error) {
	known, newer := base.Version, map[string]bool{}
	return func(ctx context.Context, after *manifest.Manifest, m *segments.Message) (bool, error) {
		if after.Version != known {
			for c, err := range readerlib.Changes(ctx, t, known, after.Version) {
				if err != nil {
					return false, err
				}
				if c.Message.Key != nil {
					newer[string(c.Message.Key)] = true
				}
			}
			known = after.Version
		}
		return newer[string(m.Key)], nil
	}
}

// chunk is how many keys are looked up at once.
const chunk = 1000

// differences yields the messages that give the keys their former values again, and counts the keys.
func differences(ctx context.Context, t *manifest.Topic, newest *readerlib.Reader, earlier state, counts *Result) iter.Seq2[segments.Message, error] {
	u := undo{newest.Snapshot().Settings, segments.InstantOf(t.Now().Add(clockSkew)), counts}
	return func(yield func(segments.Message, error) bool) {
		for keys := range slices.Chunk(earlier.keys, chunk) {
			var present []segments.Null[segments.Message]
			former, err := earlier.get(ctx, keys)
			if err == nil {
				present, err = newest.Winners(ctx, keys)
			}
			if err == nil {
				err = forget(ctx, t, newest.Snapshot(), former)
			}
			for i := 0; err == nil && i < len(keys); i++ {
				var messages []segments.Message
				messages, err = u.messages(keys[i], former[i].V, present[i])
				for _, m := range messages {
					if !yield(m, nil) {
						return
					}
				}
			}
			if err != nil {
				yield(segments.Message{}, err)
				return
			}
		}
	}
}

// clockSkew is how far an event time may be ahead without being in the future.
const clockSkew = time.Minute

// undo decides what is appended for each key.
type undo struct {
	settings manifest.Settings
	future   segments.Instant // event times after it are ahead
	counts   *Result
}

// messages returns those that give a key the value of was, which may be nil. present may be a tombstone.
func (u undo) messages(key []byte, was segments.Message, present segments.Null[segments.Message]) ([]segments.Message, error) {
	rule := fold.Of(u.settings)
	m := segments.Message{Key: key, Value: was.Value, EventTime: was.EventTime, EventNanos: was.EventNanos, OrderingKey: was.OrderingKey, Properties: was.Properties}
	isAhead := fold.Later(u.future, fold.Rank(&was)).Before(fold.Rank(&present.V))
	if rule.ByEvent() { // it replaces the present message, but not those that are newer than that
		fold.SetRank(&m, fold.Later(fold.Rank(&m), fold.Rank(&present.V)))
		if isAhead {
			u.counts.Ahead++
			u.counts.AheadUntil = max(u.counts.AheadUntil, m.EventTime.V)
		}
	}
	switch {
	case isSame(&m, &present.V) && (!isAhead || rule.ByEvent()):
		return nil, nil
	case m.Value == nil:
		u.counts.Deletes++
		m.Kind = segments.KindTombstone
	case fold.Deletes(&m, u.settings.EmptyIsTombstone):
		return nil, fmt.Errorf("%w: key %q had an empty value, which would delete it now; set empty_is_tombstone=false, and restore again", manifest.ErrSetting, key)
	default:
		u.counts.Values++
	}
	held := fold.NoValue()
	if present.Valid {
		held = present.V
	}
	return rule.Overwrite(&held, &m), nil
}

// forget removes the messages that were erased since.
func forget(ctx context.Context, t *manifest.Topic, newest *manifest.Manifest, former []segments.Null[segments.Message]) error {
	for i, m := range former {
		if !m.Valid {
			continue
		}
		erasure, _, err := newest.Erasure(ctx, t.Hasher().Digest(m.V.Key))
		if err != nil {
			return err
		}
		if erasure.Has(m.V.Position) {
			former[i] = segments.Null[segments.Message]{}
		}
	}
	return nil
}

// isSame reports whether a new message says the same of its key as the present one.
func isSame(m, present *segments.Message) bool {
	if hasNone := present.Value == nil || present.Kind == segments.KindTombstone; hasNone || m.Value == nil {
		return hasNone && m.Value == nil
	}
	return bytes.Equal(m.Value, present.Value) && slices.EqualFunc(m.Properties, present.Properties, func(a, b segments.Property) bool {
		return a.Key == b.Key && bytes.Equal(a.Value, b.Value) && (a.Value == nil) == (b.Value == nil)
	})
}

// ofVersion returns the state of the version that old reads.
func ofVersion(ctx context.Context, old *readerlib.Reader, newest *manifest.Manifest) (state, error) {
	keys, err := old.ChangedKeys(ctx, readerlib.Numbered(newest.Version))
	return state{keys: keys, get: old.GetMany, doubts: old.Snapshot().Doubts}, err
}

// publishedBy returns the state before the first message that was published after a time.
func publishedBy(ctx context.Context, t *manifest.Topic, newest *manifest.Manifest, at time.Time) (state, error) {
	later, err := readerlib.Open(ctx, t, readerlib.Options{
		Version: readerlib.Numbered(newest.Version), Start: readerlib.Since(at.Add(time.Millisecond)), HeadersOnly: true,
	})
	if err != nil {
		return state{}, err
	}
	if later.Place().Before(newest.FirstRetained) {
		return state{}, fmt.Errorf("topic %q has no message that was published by %s: %w", t.Name(), at.UTC().Format(time.RFC3339), ErrUnknownState)
	}
	old, err := readerlib.Open(ctx, t, readerlib.Options{View: readerlib.Latest, Version: readerlib.FoldedThrough(later.Place())})
	if err != nil {
		return state{}, err
	}
	s, seen := state{get: old.GetMany}, map[string]bool{}
	for m, err := range later.Messages(ctx) {
		if err != nil {
			return state{}, err
		}
		if m.Key != nil && !seen[string(m.Key)] {
			seen[string(m.Key)] = true
			s.keys = append(s.keys, bytes.Clone(m.Key))
		}
	}
	return s, nil
}
