package readerlib

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Watch yields the messages of the Latest view after the place, and then what changes the state. Each
// message has a key: it sets the folded value of this key, or deletes the key if its Value is nil. Whenever
// Watch calls wait, the messages so far come to the state of Snapshot. Wait is as for Follow, and Watch ends
// with its error. The reader must be one of the Latest view of the newest version, and of no other use then.
//
// A key that expires or is erased gets a tombstone with the position of the value that it had, so positions
// need not rise. Values that were replaced before Watch saw them may be left out.
//
// It keeps each key in memory, with some 80 bytes. So it misses no delete if its version is deleted: it reads
// the whole state again, and yields the difference. Under ReadUncommitted it does so for each version.
func (r *Reader) Watch(ctx context.Context, wait func(ctx context.Context, pause time.Duration) error) iter.Seq2[segments.Message, error] {
	return func(yield func(segments.Message, error) bool) {
		w := &watcher{Reader: r, yield: yield, values: make(map[string]watched)}
		if err := w.run(ctx, wait); err != errStopped {
			yield(segments.Message{}, err)
		}
	}
}

var errStopped = errors.New("the loop has ended")

// watcher is a Watch under way.
type watcher struct {
	*Reader
	yield  func(segments.Message, error) bool
	values map[string]watched // the state that the caller has
	loads  uint32             // how often the whole state was read
}

// watched tells the value of a key from others.
type watched struct {
	at   segments.Position
	hash uint64
	load uint32 // the last one that has found the key
}

func (w *watcher) run(ctx context.Context, wait func(context.Context, time.Duration) error) error {
	if w.options.View != Latest || w.options.Version != Newest() {
		return fmt.Errorf("watch %q: the reader is not one of the Latest view of the newest version", w.topic.Name())
	}
	longest := cmp.Or(w.options.Interval, DefaultInterval)
	pause := longest / 10
	err := w.load(ctx, w.list, w.place)
	for err == nil || errors.Is(err, ErrSnapshotExpired) {
		expired, old := err, w.snap
		if expired == nil {
			if pause, err = w.await(ctx, wait, pause, longest); err != nil {
				return err
			}
		}
		var now *snapshot
		if now, err = loadSnapshot(ctx, w.topic, Newest()); err != nil {
			return fmt.Errorf("watch %q: %w", w.topic.Name(), err)
		}
		if now.manifest.Version == old.manifest.Version {
			if expired != nil {
				return w.lost(expired)
			}
			continue
		}
		pause = longest / 10
		w.set(now, view{manifest: now.manifest})
		if expired == nil && w.options.Isolation == ReadCommitted {
			if err = w.advance(ctx, old); !errors.Is(err, ErrSnapshotExpired) {
				continue
			}
		}
		var latest view
		if latest, err = now.view(ctx, Latest, w.options.Isolation); err == nil {
			err = w.load(ctx, latest, segments.None)
		}
	}
	return err
}

// advance yields the changes since an older version. Where the originals tell the state, it yields all of
// them, whatever a compaction has dropped meanwhile.
func (w *watcher) advance(ctx context.Context, old *snapshot) error {
	v := Compacted
	if m := w.snap.manifest; fold.IsPlain(m) && m.ValuesSince == 0 && !m.RetainedAfter.After(old.manifest.MaxRead) {
		v = Raw
	}
	for c, err := range newDiff(old, w.snap).changes(ctx, v) {
		switch {
		case err != nil, c.Message.Key == nil:
		case c.Deleted:
			err = w.drop(string(c.Message.Key))
		default:
			err = w.emit(c.Message)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// load reads a whole state, and yields what differs from that of the caller, who has all through a position.
func (w *watcher) load(ctx context.Context, latest view, through segments.Position) error {
	w.loads++
	for m, err := range w.snap.messages(ctx, latest, segments.None, segments.All) {
		if err != nil {
			return err
		}
		was, had := w.values[string(m.Key)]
		if had && was.at == m.Position && was.hash == xxhash.Sum64(m.Value) || !m.Position.After(through) {
			w.note(&m)
		} else if err := w.emit(m); err != nil {
			return err
		}
	}
	var gone []string
	for key, v := range w.values {
		if v.load != w.loads {
			gone = append(gone, key)
		}
	}
	slices.SortFunc(gone, func(a, b string) int { return w.values[a].at.Compare(w.values[b].at) })
	for _, key := range gone {
		if err := w.drop(key); err != nil {
			return err
		}
	}
	return nil
}

func (w *watcher) note(m *segments.Message) {
	w.values[string(m.Key)] = watched{m.Position, xxhash.Sum64(m.Value), w.loads}
}

// drop yields a tombstone for a key that is gone without one.
func (w *watcher) drop(key string) error {
	at := w.values[key].at
	return w.emit(segments.Message{
		Position: at, BatchSize: max(1, at.Batch+1), Kind: segments.KindTombstone, Key: []byte(key),
		PublishTime: segments.MillisOf(w.snap.manifest.Time),
	})
}

func (w *watcher) emit(m segments.Message) error {
	if m.Kind == segments.KindTombstone {
		m.Value = nil // also with empty_is_tombstone
		delete(w.values, string(m.Key))
	} else {
		w.note(&m)
	}
	if !w.yield(m, nil) {
		return errStopped
	}
	return nil
}
