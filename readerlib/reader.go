package readerlib

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Reader reads one version of a topic. What is written meanwhile changes no answer until
// Refresh.
//
// The place of a reader is a position: the next message is the first one after it. It
// means the same in every version and in both views, and there need not be a message at
// it.
//
// A Reader needs no closing. It is not safe for concurrent use, but opening another one
// is cheap.
type Reader struct {
	topic   *manifest.Topic
	options Options

	snap  *snapshot
	list  view
	place segments.Position
	since segments.Null[segments.Millis] // of a start by time that has found no message yet
	last  segments.Null[segments.Position]
	next  readAhead
}

// Open opens a reader. It reads the manifest, and for a start by time also the headers
// of a block.
func Open(ctx context.Context, t *manifest.Topic, o Options) (*Reader, error) {
	r := &Reader{topic: t, options: o}
	snap, err := openSnapshot(ctx, t, o)
	if err != nil {
		return nil, fmt.Errorf("open reader of %q: %w", t.Name(), err)
	}
	list, err := snap.view(ctx, o.View, o.Isolation)
	if err != nil {
		return nil, fmt.Errorf("open reader of %q: %w", t.Name(), err)
	}
	r.set(snap, list)
	if err := r.Seek(ctx, o.Start); err != nil {
		return nil, err
	}
	return r, nil
}

// set makes snap the snapshot, of which the reader has list. It forgets all that was found
// out about the old one.
func (r *Reader) set(snap *snapshot, list view) {
	r.snap, r.list = snap, list
	r.last = segments.Null[segments.Position]{}
	r.next = readAhead{}
}

// Snapshot is the version that the reader reads. It must not be changed. If IsReplayed, the manifest has the
// number, time, last positions, fold and columns of the version, but other segments.
func (r *Reader) Snapshot() *manifest.Manifest { return r.snap.manifest }

// Place is the position after which the reader continues. Another reader can continue
// there with Start: After(place). A job that saves its place for later should save the Cursor.
func (r *Reader) Place() segments.Position { return r.place }

// Seek moves the reader to a start. After an error the place is unchanged.
func (r *Reader) Seek(ctx context.Context, start Start) error {
	place, since := segments.None, segments.Null[segments.Millis]{}
	switch start.from {
	case fromEnd:
		place = r.end()
	case fromAfter:
		place = start.pos
	case fromLast:
		found, err := r.snap.nthLast(ctx, r.list, start.n)
		if err != nil {
			return fmt.Errorf("seek message %d from the end: %w", start.n, err)
		}
		place = before(found)
	case fromTime:
		found, ok, err := r.snap.firstSince(ctx, r.list, segments.None, start.time)
		if err != nil {
			return fmt.Errorf("seek %s: %w", start.time, err)
		}
		if place = before(found); !ok {
			place, since = r.end(), segments.Some(start.time)
		}
	}
	r.place, r.since = place, since
	return nil
}

// end lies after all messages of the view, and before all that a later version adds.
func (r *Reader) end() segments.Position {
	return endOf(bound(r.snap.manifest, r.options.Isolation))
}

// Refresh moves the reader to the newest version, at the same place, and reports whether
// that is another one. After an error the reader is unchanged. A reader that was opened
// on a version by number, time or tag stays there.
//
// A reader of the compacted view does not see messages that were deleted meanwhile.
// Changes lists them.
func (r *Reader) Refresh(ctx context.Context) (moved bool, err error) {
	if r.options.Version.by != byNewest {
		return false, nil
	}
	snap, err := loadSnapshot(ctx, r.topic, r.options.Version)
	if err != nil {
		return false, fmt.Errorf("refresh reader of %q: %w", r.topic.Name(), err)
	}
	if snap.manifest.Version == r.snap.manifest.Version {
		return false, nil
	}
	list, err := snap.view(ctx, r.options.View, r.options.Isolation)
	if err != nil {
		return false, fmt.Errorf("refresh reader of %q: %w", r.topic.Name(), err)
	}
	place, since := r.place, r.since
	if since.Valid {
		found, ok, err := snap.firstSince(ctx, list, place, since.V)
		if err != nil {
			return false, fmt.Errorf("refresh reader of %q: seek %s: %w", r.topic.Name(), since.V, err)
		}
		if ok {
			place, since = before(found), segments.Null[segments.Millis]{}
		} else {
			place = endOf(bound(snap.manifest, r.options.Isolation))
		}
	}
	r.set(snap, list)
	r.place, r.since = place, since
	return true, nil
}

// firstSince finds the first message of v after p that was published at t or later. It
// reads only headers, of blocks that may have one.
func (s *snapshot) firstSince(ctx context.Context, v view, p segments.Position, t segments.Millis) (segments.Position, bool, error) {
	v.manifest = v.manifest.PublishedSince(t)
	for r, err := range v.after(ctx, p) {
		if err != nil {
			return segments.None, false, err
		}
		o, err := s.open(ctx, r)
		if err != nil {
			return segments.None, false, err
		}
		numbers := slices.DeleteFunc(o.blocksAfter(p), func(n int) bool { return o.File.Blocks()[n].MaxPublish < t })
		for b, err := range o.scan(ctx, numbers, segments.Headers) {
			if err != nil {
				return segments.None, false, err
			}
			for i := range b.rows.Len() {
				if at := b.rows.Position(i); at.After(p) && b.rows.PublishTime(i) >= t && b.shows(i) {
					return at, true, nil
				}
			}
		}
	}
	return segments.None, false, nil
}

// HasMessageAvailable reports whether Next would return a message. It costs what
// LastMessageID costs.
func (r *Reader) HasMessageAvailable(ctx context.Context) (bool, error) {
	last, err := r.LastMessageID(ctx)
	return err == nil && last.After(r.place), err
}

// LastMessageID is the position of the last message of the view, or None if it is empty.
// It does not depend on the place. The first call opens the last segment, and reads
// headers from the end on until it finds a visible message.
func (r *Reader) LastMessageID(ctx context.Context) (segments.Position, error) {
	if !r.last.Valid {
		last, err := r.snap.nthLast(ctx, r.list, 1)
		if err != nil {
			return segments.None, fmt.Errorf("find last message of %q: %w", r.topic.Name(), err)
		}
		r.last = segments.Some(last)
	}
	return r.last.V, nil
}

// nthLast is the position of the nth message of v from its end, or None if there are fewer.
func (s *snapshot) nthLast(ctx context.Context, v view, n int) (segments.Position, error) {
	for r, err := range v.backward(ctx) {
		if err != nil {
			return segments.None, err
		}
		o, err := s.open(ctx, r)
		if err != nil {
			return segments.None, err
		}
		found, left, err := o.nthLast(ctx, n)
		if err != nil || left == 0 {
			return found, err
		}
		n = left
	}
	return segments.None, nil
}

// nthLast is the position of the nth visible row from the end. If there are fewer, left is how many
// are missing. It reads no block whose visible rows are known and not enough. Of the others it reads
// twice as many each time, so that a long hidden end takes few reads, and a short one few bytes.
func (r *openRange) nthLast(ctx context.Context, n int) (found segments.Position, left int, err error) {
	numbers, blocks := r.blocksAfter(segments.None), r.File.Blocks()
	for step := 1; ; step *= 2 {
		for len(numbers) > 0 {
			rows, known := r.visibleRows(blocks[numbers[len(numbers)-1]])
			if !known || rows >= n {
				break
			}
			n, numbers = n-rows, numbers[:len(numbers)-1]
		}
		if len(numbers) == 0 {
			return segments.None, n, nil
		}
		counts := r.File.Info().Counts
		if b := blocks[numbers[len(numbers)-1]]; n == 1 && counts.Commits+counts.Aborts == 0 && r.surelyShows(b.FirstRow+b.Rows-1, b) {
			return b.Last, 0, nil
		}
		cut := max(0, len(numbers)-step)
		var visible []segments.Position
		for b, err := range r.scan(ctx, numbers[cut:], segments.Headers) {
			if err != nil {
				return segments.None, n, err
			}
			for i := range b.rows.Len() {
				if b.shows(i) {
					visible = append(visible, b.rows.Position(i))
				}
			}
		}
		if len(visible) >= n {
			return visible[len(visible)-n], 0, nil
		}
		n, numbers = n-len(visible), numbers[:cut]
	}
}

// Follow yields the messages after the place. At the end of the snapshot it calls wait, until
// there is a newer version, and then continues with that. So it yields each message once and
// in order, whatever is compacted or deleted meanwhile. It ends with the error of wait.
//
// Wait returns after a pause, or earlier if there may be a new version. A pause is a tenth of
// Options.Interval after a new version, and twice as long each time there is none, up to the
// interval. A check costs a GET, and once a minute a LIST and a GET.
//
// If original messages are trimmed before Follow has read them, it ends with ErrTrimmed,
// and can be called again to continue. A follower of the compacted view gets what
// compaction left of the messages that it has not read.
func (r *Reader) Follow(ctx context.Context, wait func(ctx context.Context, pause time.Duration) error) iter.Seq2[segments.Message, error] {
	return func(yield func(segments.Message, error) bool) {
		longest := cmp.Or(r.options.Interval, DefaultInterval)
		pause := longest / 10
		for {
			var expired error
			for m, err := range r.Messages(ctx) {
				if errors.Is(err, ErrSnapshotExpired) {
					expired = err
					break
				}
				if !yield(m, err) || err != nil {
					return
				}
			}
			if expired == nil {
				if end := r.end(); end.After(r.place) {
					r.place = end
				}
				var err error
				if pause, err = r.await(ctx, wait, pause, longest); err != nil {
					yield(segments.Message{}, err)
					return
				}
			}
			read := r.place
			moved, err := r.Refresh(ctx)
			if moved {
				pause = longest / 10
			}
			if expired != nil && !moved && err == nil {
				err = r.lost(expired)
			}
			if trimmed := r.snap.manifest.RetainedAfter; err == nil && r.options.View == Raw && endOf(trimmed).After(read) {
				err = fmt.Errorf("follow %q: entries after %s through %s: %w", r.topic.Name(), read, trimmed, ErrTrimmed)
			}
			if err != nil {
				yield(segments.Message{}, err)
				return
			}
		}
	}
}

// lost is the error of a follower that misses an object of the newest version. These are never deleted.
func (r *Reader) lost(expired error) error {
	return fmt.Errorf("follow %q: version %d: %w: %v", r.topic.Name(), r.snap.manifest.Version, manifest.ErrMissing, expired)
}

// maxUnsure is how long a follower relies on HasNext.
const maxUnsure = time.Minute

// await waits until there is a newer version, but not much longer than maxUnsure: the next
// version may have been deleted before it was seen, or the whole topic. It returns the pause
// to continue with.
func (r *Reader) await(ctx context.Context, wait func(context.Context, time.Duration) error, pause, longest time.Duration) (time.Duration, error) {
	for waited := time.Duration(0); ; {
		if err := wait(ctx, pause); err != nil {
			return pause, err
		}
		waited += pause
		pause = min(2*pause, longest)
		if waited >= maxUnsure {
			return pause, nil
		}
		if newer, err := r.topic.HasNext(ctx, r.snap.manifest.Version); newer || err != nil {
			return pause, err
		}
	}
}
