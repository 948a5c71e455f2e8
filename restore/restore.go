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
	"io"
	"slices"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/append/appender/doubt"
	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/internal/topic/reconcile"
	"github.com/ledgerfold/ledgerfold/internal/topic/replay"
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
	join := reconcile.NewJoin(t.Hasher(), fold.Of(newest.Snapshot().Settings), 0)
	defer join.Close()
	if err := findDifferences(ctx, t, newest, earlier, join, &result); err != nil {
		return Result{}, err
	}
	hasChanges := result.Values+result.Deletes > 0
	result.IsSuspect = hasChanges && binding != ""
	if s.DryRun {
		result.State = Planned
		return result, nil
	}
	if !hasChanges {
		return result, nil
	}
	var doubts doubt.Pending
	for _, d := range earlier.doubts { // they come back with the rows that they were about
		if !d.Resending.HasMarks { // marked rows raise theirs themselves
			doubts.Raise(d.Kind, "%s", d.Reason)
		}
	}
	if result.IsSuspect {
		doubts.Raise(manifest.DoubtRestored, "a restore has given rows earlier values, which their source no longer has")
	}
	result.State = Restored
	result.Version, err = appendDifferences(ctx, t, join, ingest.Settings{Writer: s.Writer, Skip: newerThan(t, newest.Snapshot()), Doubts: &doubts})
	if err != nil {
		return Result{}, err
	}
	return result, nil
}

func appendDifferences(ctx context.Context, t *manifest.Topic, join *reconcile.Join, s ingest.Settings) (manifest.Version, error) {
	next, err := join.Differences(ctx)
	if err != nil {
		return 0, err
	}
	appending, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	messages := func(yield func(segments.Message) bool) {
		var d reconcile.Difference
		for err := next(&d); err != io.EOF; err = next(&d) {
			if err != nil {
				stop(err) // the segment that is being written must not be committed
				return
			}
			if !yield(d.Clone()) {
				return
			}
		}
	}
	added, err := ingest.Append(appending, t, messages, s)
	if cause := context.Cause(appending); cause != nil && ctx.Err() == nil {
		return 0, cause
	}
	return added.Version, err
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

// findDifferences emits the messages that give the keys their former values again, and counts the keys. It looks up only the keys
// that may have changed.
func findDifferences(ctx context.Context, t *manifest.Topic, newest *readerlib.Reader, earlier state, join *reconcile.Join, counts *Result) error {
	var number uint64
	for keys := range slices.Chunk(earlier.keys, chunk) {
		former, err := earlier.get(ctx, keys)
		if err != nil {
			return err
		}
		present, err := newest.Winners(ctx, keys)
		if err != nil {
			return err
		}
		for i, key := range keys {
			erasure, _, err := reconcile.Erasure(ctx, newest.Snapshot(), t.Hasher(), key)
			if err != nil {
				return err
			}
			was := former[i].V
			if !former[i].Valid || erasure.Has(was.Position) {
				was = segments.Message{Key: key, Kind: segments.KindTombstone}
			}
			number++
			if err := errors.Join(join.AddWanted(&was, number, nil), join.AddStored(&present[i].V)); err != nil {
				return err
			}
		}
	}
	u := undo{newest.Snapshot().Settings, segments.InstantOf(t.Now().Add(clockSkew)), counts}
	return join.Each(ctx, func(present, was *reconcile.State) error {
		isChanged, err := u.decide(&present.Message, &was.Message)
		if isChanged {
			_, err = join.Overwrite(reconcile.Place{Number: was.Number}, &present.Message, &was.Message)
		}
		return err
	})
}

// clockSkew is how far an event time may be ahead without being in the future.
const clockSkew = time.Minute

// undo decides what is appended for each key.
type undo struct {
	settings manifest.Settings
	future   segments.Instant // event times after it are ahead
	counts   *Result
}

// decide reports whether a key that holds one message must get another one again, and counts it. Either may be a tombstone.
func (u undo) decide(present, was *segments.Message) (isChanged bool, _ error) {
	rule := fold.Of(u.settings)
	isAhead := fold.Later(u.future, fold.Rank(was)).Before(fold.Rank(present))
	if rule.ByEvent() && isAhead { // the restored row gets that time, or it would lose
		u.counts.Ahead++
		u.counts.AheadUntil = max(u.counts.AheadUntil, present.EventTime.V)
	}
	switch {
	case isSame(was, present) && (!isAhead || rule.ByEvent()):
		return false, nil
	case !fold.HasValue(was):
		u.counts.Deletes++
	case fold.Deletes(was, u.settings.EmptyIsTombstone):
		return false, fmt.Errorf("%w: key %q had an empty value, which would delete it now; set empty_is_tombstone=false, and restore again", manifest.ErrSetting, was.Key)
	default:
		u.counts.Values++
	}
	return true, nil
}

// isSame reports whether an earlier message says the same of its key as the present one. Unlike an export, a restore also brings
// back the order of columns, and removes properties.
func isSame(was, present *segments.Message) bool {
	outcome := reconcile.Compare(present, was)
	return outcome == reconcile.NoRow ||
		(outcome == reconcile.Unchanged && bytes.Equal(was.Value, present.Value) && slices.EqualFunc(was.Properties, present.Properties, isSameProperty))
}

func isSameProperty(a, b segments.Property) bool {
	return a.Key == b.Key && bytes.Equal(a.Value, b.Value) && (a.Value == nil) == (b.Value == nil)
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
