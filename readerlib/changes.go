package readerlib

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib/internal/head"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Change is a difference between two versions of the compacted view.
type Change struct {
	// Message is a new message, which may be a tombstone. If Deleted is true, it has only
	// the key that is gone, and the position of the value that it had.
	Message segments.Message
	Deleted bool
}

// Changes yields what changes the state of version from into that of version to, under
// ReadCommitted: first the messages that only to has, in order of position, and then the
// keys that have lost their value without a tombstone. A message sets the value of its key, and a
// tombstone or Deleted removes it.
//
// With order=event_time, fold=partial or fold=first, it yields of each key only the message that counts in
// to, with its folded value. A change of these settings, a rebuild or an expiry can make an older message count:
// such messages come after the new ones.
//
// With fold=all it yields every new message.
//
// If from is after to, the error is ErrBadRange. If a version was deleted, it is
// manifest.ErrVersionNotFound or ErrSnapshotExpired. Messages share memory as those of
// Reader.Messages do.
//
// It reads the new messages and the headers of blocks in which rows were deleted, and looks up the keys of
// these rows. In memory it keeps some 50 bytes for each of these keys, and what comes after the new messages.
// Across a rebuild it looks up all keys.
func Changes(ctx context.Context, t *manifest.Topic, from, to manifest.Version) iter.Seq2[Change, error] {
	return func(yield func(Change, error) bool) {
		if from > to {
			yield(Change{}, fmt.Errorf("changes from version %d to %d: %w", from, to, ErrBadRange))
			return
		}
		old, err := Open(ctx, t, Options{View: ByKey, Version: Numbered(from)})
		if err != nil {
			yield(Change{}, err)
			return
		}
		old.ChangesUntil(ctx, Numbered(to))(yield)
	}
}

// ChangesUntil is Changes from the version of the reader to another one. Either can be AsOf a time, and then the error can
// be ErrUnknownState. The view and the place of the reader do not matter. If to must be replayed, it counts as fully
// compacted: messages that it had already replaced are left out. FoldedThrough is no version, and gives ErrBadRange.
//
// An erasure between a replayed version and to is ErrUnknownState too, because the deletes of its keys would be missing.
func (r *Reader) ChangesUntil(ctx context.Context, to Version) iter.Seq2[Change, error] {
	return func(yield func(Change, error) bool) {
		d, err := r.diffUntil(ctx, to)
		if err == nil && r.IsReplayed() {
			err = head.Expired(r.snap.past.history.CheckErasures(ctx, d.old.manifest, d.new.manifest))
		}
		if err != nil {
			yield(Change{}, fmt.Errorf("changes of %q: %w", r.topic.Name(), err))
			return
		}
		d.changes(ctx, Compacted)(yield)
	}
}

// ChangedKeys returns the keys of ChangesUntil, each once. They belong to the caller. An erasure is no error here: its keys
// may just be missing.
func (r *Reader) ChangedKeys(ctx context.Context, to Version) (keys [][]byte, _ error) {
	d, err := r.diffUntil(ctx, to)
	if err != nil {
		return nil, fmt.Errorf("changes of %q: %w", r.topic.Name(), err)
	}
	seen := make(map[string]bool)
	for c, err := range d.changes(ctx, Compacted) {
		if err != nil {
			return nil, err
		}
		if key := c.Message.Key; key != nil && !seen[string(key)] {
			seen[string(key)] = true
			keys = append(keys, bytes.Clone(key))
		}
	}
	return keys, nil
}

func (r *Reader) diffUntil(ctx context.Context, to Version) (*diff, error) {
	if r.options.Version.by == byPrefix || to.by == byPrefix {
		return nil, fmt.Errorf("FoldedThrough is no version: %w", ErrBadRange)
	}
	old, err := r.snap.withKeys(ctx, nil)
	if err != nil {
		return nil, err
	}
	now, err := openSnapshot(ctx, r.topic, Options{View: Latest, Version: to})
	if err != nil {
		return nil, err
	}
	if old.manifest.Version > now.manifest.Version {
		return nil, fmt.Errorf("from version %d to %d: %w", old.manifest.Version, now.manifest.Version, ErrBadRange)
	}
	return newDiff(old, now), nil
}

// diff compares the states of two versions. The value of a key follows from its rows in the compacted view
// and from the rule. So it can differ only if the key has a new row or has lost one, or if the rule is another.
// After a rebuild, any key can differ.
type diff struct {
	old, new         *snapshot
	oldView, newView view
	seen             map[segments.Digest]bool // keys that were yielded or compared
}

func newDiff(old, now *snapshot) *diff {
	return &diff{old, now, newView(old, Compacted, ReadCommitted), newView(now, Compacted, ReadCommitted), map[segments.Digest]bool{}}
}

// lookupKeys is how many keys are looked up at once.
const lookupKeys = 4096

// changes yields all changes, with the new messages of a view. These lie after the old max read position:
// the old view has all others that are not deleted, and only a rebuild brings deleted rows back.
func (d *diff) changes(ctx context.Context, v View) iter.Seq2[Change, error] {
	return func(yield func(Change, error) bool) {
		was, now := d.old.manifest, d.new.manifest
		written := d.new.messages(ctx, newView(d.new, v, ReadCommitted), endOf(was.MaxRead), segments.All)
		if !d.new.rule().IsPlain() && (now.Horizon != now.MaxRead || now.IsEventTable()) {
			written = d.newWinners(ctx)
		}
		// Without expiry and erasure, a key loses its value only by a tombstone, and none was missed.
		isAll := fold.IsPlain(now) && now.ValuesSince == 0 && now.ErasedIn <= was.Version && (v == Raw || !now.Horizon.After(was.MaxRead))
		for m, err := range written {
			if err == nil && m.Key != nil && !isAll {
				d.see(m.Key)
			}
			if !yield(Change{Message: m}, err) || err != nil {
				return
			}
		}
		if isAll {
			return
		}
		others, err := d.others(ctx)
		if err != nil {
			yield(Change{}, err)
			return
		}
		for _, c := range others {
			if !yield(c, nil) {
				return
			}
		}
	}
}

// see reports whether a key is seen for the first time.
func (d *diff) see(key []byte) bool {
	digest := d.new.topic.Hasher().Digest(key)
	was := d.seen[digest]
	d.seen[digest] = true
	return !was
}

// newWinners yields the new messages that count for their keys, with folded values, and those without key.
func (d *diff) newWinners(ctx context.Context) iter.Seq2[segments.Message, error] {
	return func(yield func(segments.Message, error) bool) {
		after := endOf(d.old.manifest.MaxRead)
		for b, err := range d.new.blocks(ctx, d.newView, after, segments.All) {
			if err != nil {
				yield(segments.Message{}, err)
				return
			}
			var rows []int
			var keys [][]byte
			for i := range b.rows.Len() {
				if b.rows.Position(i).After(after) && b.shows(i) {
					rows, keys = append(rows, i), append(keys, b.rows.Key(i))
				}
			}
			winners, err := d.new.winners(ctx, d.newView, keys)
			if err != nil {
				yield(segments.Message{}, err)
				return
			}
			for k, i := range rows {
				m := winners[k].V
				if keys[k] == nil {
					m = b.rows.Message(i)
				}
				if m.Position == b.rows.Position(i) && !yield(m, nil) {
					return
				}
			}
		}
	}
}

// others returns the changes of the keys that were not seen: values, and then deletes, both by position.
func (d *diff) others(ctx context.Context) ([]Change, error) {
	var values, deletes []Change
	var keys [][]byte
	compare := func() (err error) {
		now := make([]segments.Null[segments.Message], len(keys))
		if fold.IsPlain(d.new.manifest) {
			keys, err = d.new.absent(ctx, d.newView, keys) // what is left of the others is their last message
		} else {
			now, err = d.new.winners(ctx, d.newView, keys)
		}
		if err != nil {
			return err
		}
		was, err := d.old.winners(ctx, d.oldView, keys)
		for i, was := range was {
			had, has := was.Valid && was.V.Kind == segments.KindMessage, now[i].Valid && now[i].V.Kind == segments.KindMessage
			switch m := now[i].V; {
			case has && (!had || m.Position != was.V.Position || !bytes.Equal(m.Value, was.V.Value)):
				values = append(values, Change{Message: m})
			case had && !has:
				deletes = append(deletes, Change{Message: segments.Message{Position: was.V.Position, Key: keys[i]}, Deleted: true})
			}
		}
		keys = nil
		return err
	}
	add := func(key []byte) error {
		if d.see(key) {
			keys = append(keys, bytes.Clone(key))
		}
		if len(keys) < lookupKeys {
			return nil
		}
		return compare()
	}
	for r, err := range d.oldView.after(ctx, segments.None) {
		if err == nil {
			err = d.suspects(ctx, r, add)
		}
		if err != nil {
			return nil, err
		}
	}
	if err := d.rebuilt(ctx, add); err != nil {
		return nil, err
	}
	if err := d.foldedEarly(ctx, add); err != nil {
		return nil, err
	}
	if len(keys) > 0 {
		if err := compare(); err != nil {
			return nil, err
		}
	}
	for _, list := range [][]Change{values, deletes} {
		slices.SortFunc(list, func(a, b Change) int { return a.Message.Position.Compare(b.Message.Position) })
	}
	return append(values, deletes...), nil
}

// suspects calls add with the key of each row of an old range that the new view lacks, or folds by another rule.
func (d *diff) suspects(ctx context.Context, r segmentRange, add func(key []byte) error) error {
	refolded := (!r.compacted || d.old.manifest.IsEventTable()) && d.old.rule() != d.new.rule()
	if !r.compacted && !refolded && d.new.manifest.ErasedIn <= d.old.manifest.Version {
		// The new view still has all messages after its own horizon.
		if r.clip = r.clip.Clip(d.newView.compacted); r.clip.IsEmpty() {
			return nil
		}
	}
	died, err := d.died(ctx, r)
	if refolded {
		died = nil // all its rows count
	}
	if err != nil || died != nil && died.IsEmpty() {
		return head.Expired(err)
	}
	o, err := d.old.open(ctx, r)
	if err != nil {
		return err
	}
	numbers := o.blocksAfter(segments.None)
	var left []segments.Position
	if died != nil {
		numbers = slices.DeleteFunc(numbers, func(n int) bool {
			b := o.File.Blocks()[n]
			return !died.IntersectsWithInterval(uint64(b.FirstRow), uint64(b.FirstRow)+uint64(b.Rows))
		})
	} else if !refolded {
		if left, err = d.positions(ctx, r.clip); err != nil {
			return err
		}
	}
	for b, err := range o.scan(ctx, numbers, segments.Headers) {
		if err != nil {
			return err
		}
		for i := range b.rows.Len() {
			_, stays := slices.BinarySearchFunc(left, b.rows.Position(i), segments.Position.Compare)
			if stays || died != nil && !died.Contains(b.rows.First()+uint32(i)) || b.rows.Key(i) == nil || !b.shows(i) {
				continue
			}
			if err := add(b.rows.Key(i)); err != nil {
				return err
			}
		}
	}
	return nil
}

// rebuilt calls add with each key of the new compacted segments, if the topic was rebuilt between the versions. Their
// rows may be older than those of the old view, or have other values at the same positions.
func (d *diff) rebuilt(ctx context.Context, add func(key []byte) error) error {
	if d.new.manifest.RebuiltIn <= d.old.manifest.Version {
		return nil
	}
	compacted := d.newView
	compacted.originals = segments.Range{}
	for m, err := range d.new.messages(ctx, compacted, segments.None, segments.Headers) {
		if err == nil && m.Key != nil {
			err = add(m.Key)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// foldedEarly calls add with the keys of the messages that a replay of the old version has folded, although that version had
// not compacted them. The new version may have folded them by another rule, or onto a value that has expired.
func (d *diff) foldedEarly(ctx context.Context, add func(key []byte) error) error {
	if d.old.past == nil || fold.IsPlain(d.new.manifest) {
		return nil
	}
	for m, err := range d.old.messages(ctx, newView(d.old, Raw, ReadCommitted), endOf(d.old.past.result.Horizon), segments.Headers) {
		if err == nil && m.Key != nil {
			err = add(m.Key)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// died returns the rows of an old range that were deleted since, if it is a compacted segment of both
// versions. Else it returns nil.
func (d *diff) died(ctx context.Context, r segmentRange) (*roaring.Bitmap, error) {
	if !r.compacted {
		return nil, nil
	}
	for now, err := range d.new.manifest.Compacted(ctx, r.segment.Range) {
		switch {
		case err != nil:
			return nil, err
		case now.Object != r.segment.Object:
			continue
		case now.Deletions.Equal(r.segment.Deletions):
			return roaring.New(), nil
		}
		was, err := d.old.open(ctx, r)
		if err != nil {
			return nil, err
		}
		deleted, err := d.new.topic.Deletions(ctx, now)
		if err != nil {
			return nil, err
		}
		return roaring.AndNot(deleted, was.Deleted), nil
	}
	return nil, nil
}

// positions lists those of the messages that the new view has in r.
func (d *diff) positions(ctx context.Context, r segments.Range) ([]segments.Position, error) {
	v := d.newView
	v.compacted, v.originals = v.compacted.Clip(r), v.originals.Clip(r)
	var all []segments.Position
	for m, err := range d.new.messages(ctx, v, segments.None, segments.Headers) {
		if err != nil {
			return nil, err
		}
		all = append(all, m.Position)
	}
	return all, nil
}
