package readerlib_test

import (
	"context"
	"errors"
	"io"
	"reflect"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/ledgerfold/ledgerfold/internal/test/model"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/count"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

var errEnough = errors.New("enough")

// TestAFollowerReadsEachMessageOnce follows a random topic that changes while the
// follower waits, and also between two messages. Each message must be the next one of
// the version that is read then, and when the follower waits, none may be left. Originals
// that are trimmed before they are read must be reported.
func TestAFollowerReadsEachMessageOnce(t *testing.T) {
	trims := 0
	rapid.Check(t, func(t *rapid.T) {
		f := newFollower(t)
		for waits := 0; ; {
			err := f.follow(func(_ context.Context, pause time.Duration) error {
				if f.isLate(pause) {
					return nil
				}
				f.mustBeAtEnd()
				if waits++; waits > 4 {
					return errEnough
				}
				for range 1 + f.pick(5, "steps while waiting") {
					f.step()
				}
				f.awaited = f.Head().Version
				return nil
			})
			if errors.Is(err, errEnough) {
				return
			}
			if !errors.Is(err, readerlib.ErrTrimmed) || !f.skipTrimmed() {
				t.Fatalf("follow after %s: %v", f.read, err)
			}
			trims++
		}
	})
	if trims == 0 {
		t.Error("no originals were trimmed before they were read")
	}
}

type follower struct {
	*history
	r       *readerlib.Reader
	options readerlib.Options
	read    segments.Position              // nothing through it may be read again
	since   segments.Null[segments.Millis] // the publish time that it waits for
	awaited manifest.Version               // it must not read an older one
	late    time.Duration                  // for how long it has not found awaited
}

// isLate reports whether the follower waits again without having found the newest version.
// It may do so for a minute if the next version was deleted before it asked for that.
func (f *follower) isLate(pause time.Duration) bool {
	v := f.r.Snapshot().Version
	if v >= f.awaited {
		f.late = 0
		return false
	}
	if f.late += pause; v+1 >= f.kept || f.late > time.Minute+readerlib.DefaultInterval {
		f.t.Fatalf("version %d is read for %s; versions from %d on are there, through %d", v, f.late, f.kept, f.awaited)
	}
	return true
}

func newFollower(t *rapid.T) *follower {
	f := &follower{history: newHistory(t), options: rapid.SampledFrom(allViews).Draw(t, "view"), read: segments.None}
	for range rapid.IntRange(1, 5).Draw(t, "steps before") {
		f.step()
	}
	switch rapid.IntRange(0, 2).Draw(t, "start") {
	case 0:
		f.options.Start = readerlib.End()
		f.read = f.end(f.now)
	case 1:
		f.since = segments.Some(segments.Millis(rapid.IntRange(0, 10).Draw(t, "since")))
		f.options.Start = readerlib.Since(f.since.V.Time())
	}
	f.skipTrimmed() // before it begins, nothing is reported
	f.r = f.open(f.options)
	if first := f.expected(); f.since.Valid && first != nil { // then it reads all after that
		f.since.Valid = false
		for _, r := range f.now.Rows {
			if r.Position.Before(first.Position) && r.Position.After(f.read) {
				f.read = r.Position
			}
		}
	}
	for range rapid.IntRange(0, 2).Draw(t, "steps after") {
		f.step()
	}
	return f
}

// follow reads until there is an error. The loop also changes the topic, and uses the reader.
func (f *follower) follow(wait func(context.Context, time.Duration) error) error {
	for m, err := range f.r.Follow(ctx, wait) {
		if err != nil {
			return err
		}
		f.mustBeNext(m)
		if rapid.IntRange(0, 4).Draw(f.t, "only read") > 0 {
			continue
		}
		for _, do := range rapid.SliceOfN(rapid.SampledFrom([]string{"change", "refresh", "next"}), 1, 5).Draw(f.t, "loop") {
			switch do {
			case "change":
				f.step()
			case "refresh":
				_, err := f.r.Refresh(ctx)
				f.Must(err)
				f.awaited = f.Head().Version
				f.skipTrimmed() // only Follow reports them
			case "next":
				f.next()
			}
		}
	}
	return nil
}

// next reads a message by Next. The version may be deleted.
func (f *follower) next() {
	f.t.Helper()
	has, hasErr := f.r.HasMessageAvailable(ctx)
	m, err := f.r.Next(ctx)
	switch {
	case errors.Is(err, readerlib.ErrSnapshotExpired) && hasErr == nil && !has:
		f.mustHaveAll() // the reader knew its last message, but Next reads the hidden rows behind it
		return
	case errors.Is(err, io.EOF):
		f.mustHaveAll() // only Follow moves to the end, past what a later order may show again
	case !errors.Is(err, readerlib.ErrSnapshotExpired):
		f.Must(err)
		f.mustBeNext(m)
	}
	if hasErr == nil && has == errors.Is(err, io.EOF) {
		f.t.Fatalf("a message is available: %v, and the next one is %s, %v", has, m.Position, err)
	}
}

func (f *follower) mustBeNext(m segments.Message) {
	f.t.Helper()
	want := f.expected()
	if want == nil || !reflect.DeepEqual(m, want.Message) {
		f.t.Fatalf("%+v: after %s in version %d: got %s, want %v", f.options, f.read, f.r.Snapshot().Version, model.Show(&m), want)
	}
	f.read, f.since.Valid = m.Position, false
}

// version is the model of the version that is read. It has all originals ever ingested.
func (f *follower) version() *model.Topic {
	v := f.r.Snapshot().Version
	if v < f.awaited {
		f.t.Fatalf("version %d is read, after waiting for %d", v, f.awaited)
	}
	m := f.versions[v].Clone()
	m.Trimmed = segments.None
	return m
}

// expected is the message that must be read next, or nil.
func (f *follower) expected() *model.Row {
	for _, r := range f.version().List(viewOf(f.options)) {
		if r.Position.After(f.read) && (!f.since.Valid || r.PublishTime >= f.since.V) {
			return r
		}
	}
	return nil
}

func (f *follower) mustHaveAll() {
	if left := f.expected(); left != nil {
		f.t.Fatalf("the follower waits after %s in version %d, and has not read %+v", f.read, f.r.Snapshot().Version, left)
	}
}

func (f *follower) mustBeAtEnd() {
	f.mustHaveAll()
	if end := f.end(f.version()); end.After(f.read) {
		f.read = end
	}
}

// end is the end of the last entry that is visible.
func (f *follower) end(m *model.Topic) segments.Position {
	end := m.MaxRead()
	if f.options.Isolation == readerlib.ReadUncommitted {
		end = m.Last()
	}
	if end.IsNone() {
		return end
	}
	return end.EndOfEntry()
}

// skipTrimmed continues after the originals that are trimmed. It reports whether some of
// them were not read.
func (f *follower) skipTrimmed() bool {
	trimmed := f.now.Trimmed
	if f.options.View != readerlib.Raw || trimmed.IsNone() || !trimmed.EndOfEntry().After(f.read) {
		return false
	}
	f.read = trimmed.EndOfEntry()
	return true
}

// What a follower costs while nothing comes, by the prices of AWS. After a new version it checks
// more often again. It ends with its topic, even if it was asleep when that was deleted.
func TestAnIdleFollowerIsCheap(t *testing.T) {
	topic := newTopic(t)
	s := count.New(topic.Store)
	r, err := readerlib.Open(ctx, topic.Through(s), readerlib.Options{})
	topic.Must(err)

	var waits, waited time.Duration
	before := s.Snapshot()
	for _, err = range r.Follow(ctx, func(_ context.Context, pause time.Duration) error {
		waits++
		if waited += pause; waited < 24*time.Hour {
			return nil
		}
		return errEnough
	}) {
	}
	day := s.Snapshot().Sub(before)
	month := 30 * (0.4e-6*float64(day.Gets+day.Reads) + 5e-6*float64(day.Lists))
	if !errors.Is(err, errEnough) || day.Reads > int64(waits) || day.Lists > int64(waited/time.Minute) || month > 0.4 {
		t.Errorf("%d waits, %+v, $%.2f a month: %v", waits, day, month, err)
	}

	topic.add("0:0 a=1")
	waited = 0
	for _, err = range r.Follow(ctx, func(_ context.Context, pause time.Duration) error {
		if waited == 0 && r.Place().IsNone() {
			return nil
		}
		if waited += pause; waited == pause {
			if pause != readerlib.DefaultInterval/10 {
				t.Errorf("the first pause after a message is %s", pause)
			}
			topic.Must(topic.Delete(ctx, manifest.Change{}))
		}
		return nil
	}) {
	}
	if !errors.Is(err, manifest.ErrTopicNotFound) || waited > time.Minute+readerlib.DefaultInterval {
		t.Errorf("%s after the topic was deleted: %v", waited, err)
	}
}
