package erase

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"sync"

	"github.com/RoaringBitmap/roaring/v2"
	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/segments"
)

// finder looks for keys in segments. Each file is looked at once, for all keys together: it costs two
// small reads of its key index.
type finder struct {
	topic      *manifest.Topic
	digests    []segments.Digest // in order, unless there is choose
	keys       [][]byte          // nil: only the digests are known
	onlyErased bool              // messages that came after the erasure of their key do not count

	normalize  func([]byte) []byte // Settings.Normalize
	normalized map[string]int      // indexes of the digests

	hadHistory bool               // the topic has or had one
	inherited  []manifest.Erasure // in a history, the erasure of each digest in its origin; later rows do not count

	cells *keyCells // see cellsOf
	ahead rowsAhead

	// choose replaces the key indexes. It gets each message, and returns the index of its digest.
	choose func(context.Context, *segments.Message) (int, bool, error)

	erasures []manifest.Erasure      // the last one of each digest; zero: none
	seen     map[int]bool            // indexes of the digests that some place has
	mentions map[segments.Digest]int // see storedReceipt
	isNew    bool                    // something was found that no erasure covers, so one must be committed

	mu    sync.Mutex
	found map[string][][]uint32 // rows of each digest, by file; nil: it has none
}

func newFinder(t *manifest.Topic, keys [][]byte) *finder {
	f := &finder{topic: t, keys: keys}
	for _, key := range keys {
		f.digests = append(f.digests, t.Hasher().Digest(key))
	}
	slices.SortFunc(f.digests, segments.Digest.Compare)
	f.digests = slices.Compact(f.digests)
	return f
}

// matchSpellings lets indexOf find the other spellings of the keys. normalize can be nil.
func (f *finder) matchSpellings(normalize func([]byte) []byte) {
	if normalize == nil {
		return
	}
	f.normalize, f.normalized = normalize, make(map[string]int)
	for _, key := range f.keys {
		f.normalized[string(normalize(key))], _ = f.indexOf(key)
	}
}

// load reads the erasures of m, the newest version. It must be called first.
func (f *finder) load(ctx context.Context, m *manifest.Manifest) (err error) {
	if f.found == nil {
		f.found, f.seen, f.mentions = make(map[string][][]uint32), make(map[int]bool), make(map[segments.Digest]int)
		f.erasures = make([]manifest.Erasure, len(f.digests))
	}
	f.hadHistory = m.History.State != manifest.HistoryNone
	for i, digest := range f.digests {
		if f.erasures[i], _, err = m.Erasure(ctx, digest); err != nil {
			return err
		}
	}
	return nil
}

// isCheck reports whether f looks for what the commits of its topic have erased already.
func (f *finder) isCheck() bool { return f.onlyErased && f.choose == nil && f.inherited == nil }

// indexOf returns the index of the digest of a key. A nil key is none.
func (f *finder) indexOf(key []byte) (int, bool) {
	i, ok := slices.BinarySearchFunc(f.digests, f.topic.Hasher().Digest(key), segments.Digest.Compare)
	if !ok && f.normalize != nil {
		i, ok = f.normalized[string(f.normalize(key))]
	}
	return i, ok && key != nil
}

// counts reports whether a message with digest i is looked for, and notes it. isErased says that the last
// erasure of its key covers it.
func (f *finder) counts(i int, isErased bool) bool {
	if f.onlyErased && !isErased {
		return false
	}
	f.seen[i], f.isNew = true, f.isNew || !isErased
	return true
}

// see notes the rows of a version that has not expired.
func (f *finder) see(rows [][]uint32) {
	for i := range rows {
		if len(rows[i]) > 0 {
			f.seen[i], f.isNew = true, true
		}
	}
}

// seeSpellings notes all given spellings of the keys that were found. So the erasure records them, and is known
// again by a spelling that was never stored.
func (f *finder) seeSpellings() {
	if f.normalize == nil {
		return
	}
	isSeen := make(map[string]bool)
	for _, key := range f.keys {
		if i, _ := f.indexOf(key); f.seen[i] {
			isSeen[string(f.normalize(key))] = true
		}
	}
	for _, key := range f.keys {
		if i, _ := f.indexOf(key); isSeen[string(f.normalize(key))] {
			f.seen[i] = true
		}
	}
}

// hasAll reports whether more finds would change nothing.
func (f *finder) hasAll() bool { return f.isNew && len(f.seen) == len(f.digests) }

// knows reports whether one of the given keys was found, or erased before.
func (f *finder) knows(key []byte) bool {
	i, _ := f.indexOf(key)
	return f.seen[i] || f.erasures[i].Job != ""
}

// isKnown is knows for any key.
func (f *finder) isKnown(key []byte) bool {
	_, ok := f.indexOf(key)
	return ok && f.knows(key)
}

// lastJob returns the last job that has erased one of the keys, or "".
func (f *finder) lastJob() (last manifest.JobID) {
	for _, e := range f.erasures {
		last = max(last, e.Job)
	}
	return last
}

// hit is a file that has one of the keys.
type hit struct {
	object, index string
	rows          [][]uint32 // of each digest

	// The segments that have the file: at least one of them.
	original, compacted, base *manifest.Segment
}

// segment returns one of the segments that have the file.
func (h *hit) segment() *manifest.Segment { return cmp.Or(h.original, h.compacted, h.base) }

// all returns the rows of all keys.
func (h *hit) all() *roaring.Bitmap {
	all := roaring.New()
	for _, rows := range h.rows {
		all.AddMany(rows)
	}
	return all
}

// How many files are looked up in their key indexes together, and how many are read.
const (
	maxLookups = 32
	maxScans   = 8
)

// inNewest returns the files of the newest version that have one of the keys, in order of position. Keys
// that were erased before can only be in what came later.
func (f *finder) inNewest(ctx context.Context, m *manifest.Manifest) ([]*hit, error) {
	r := manifest.All
	for i, e := range f.erasures {
		if e.Job == "" || f.onlyErased || f.choose != nil {
			r.After = segments.None
			break
		}
		if i == 0 || e.Through.Before(r.After) {
			r.After = e.Through
		}
	}
	all, err := filesOf(ctx, m, r)
	if err != nil {
		return nil, err
	}
	g, gctx := errgroup.WithContext(ctx)
	g.SetLimit(maxLookups)
	if f.choose != nil {
		g.SetLimit(scansWithin(f.topic.Env().MaxMemory))
	}
	for _, h := range all {
		g.Go(func() (err error) {
			h.rows, err = f.rowsOf(gctx, h.segment())
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(all, func(h *hit) bool { return h.rows == nil }), nil
}

// scansWithin returns how many segments are read at a time under a memory limit in bytes, which is 0 if there is none.
func scansWithin(memory int64) int {
	const scanBytes = 128 << 20 // a segment of the default size, and its decoded rows
	if memory <= 0 {
		return maxScans
	}
	return int(min(max(memory/scanBytes, 1), maxScans))
}

// filesOf returns the files of a version that have a part of a range, without rows.
func filesOf(ctx context.Context, m *manifest.Manifest, r segments.Range) ([]*hit, error) {
	var all []*hit
	byObject := make(map[string]*hit)
	file := func(s *manifest.Segment) *hit {
		h := byObject[s.Object]
		if h == nil {
			h = &hit{object: s.Object, index: s.Index}
			all, byObject[s.Object] = append(all, h), h
		}
		return h
	}
	for s, err := range m.Originals(ctx, r) {
		if err != nil {
			return nil, err
		}
		if s.Object != "" {
			file(s).original = s
		}
	}
	for s, err := range m.Compacted(ctx, r) {
		if err != nil {
			return nil, err
		}
		if s.Object != "" {
			file(s).compacted = s
		}
	}
	for s, err := range m.BaseSegments(ctx, r) {
		if err != nil {
			return nil, err
		}
		if s.Object != "" {
			file(s).base = s
		}
	}
	return all, nil
}

// rowsOf returns the rows of each key in a segment, or nil if it has none of them.
func (f *finder) rowsOf(ctx context.Context, s *manifest.Segment) ([][]uint32, error) {
	f.mu.Lock()
	rows, isKnown := f.found[s.Object]
	f.mu.Unlock()
	if isKnown {
		return rows, nil
	}
	rows, err := f.search(ctx, s)
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(rows, func(rows []uint32) bool { return len(rows) > 0 }) {
		rows = nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.found[s.Object] = rows
	return rows, nil
}

func (f *finder) search(ctx context.Context, s *manifest.Segment) ([][]uint32, error) {
	among, choose := allRows(s), f.choose
	if choose == nil {
		file, err := f.topic.OpenSegment(ctx, s)
		if err != nil {
			return nil, err
		}
		rows, err := file.Lookup(ctx, f.digests)
		if among = (&hit{rows: rows}).all(); err != nil || !f.onlyErased && f.inherited == nil || among.IsEmpty() {
			return rows, err
		}
		choose = func(_ context.Context, m *segments.Message) (int, bool, error) {
			i, ok := f.indexOf(m.Key)
			if f.inherited != nil {
				return i, ok && f.inherited[i].Has(m.Position), nil
			}
			return i, ok && f.erasures[i].Has(m.Position), nil
		}
	}
	rows := make([][]uint32, len(f.digests))
	return rows, eachRow(ctx, f.topic, s, among, func(row uint32, m *segments.Message) error {
		i, ok, err := choose(ctx, m)
		if ok {
			rows[i] = append(rows[i], row)
		}
		return err
	})
}

func allRows(s *manifest.Segment) *roaring.Bitmap {
	all := roaring.New()
	all.AddRange(0, uint64(s.Info.Counts.Rows()))
	return all
}

// eachRow calls do for some rows of a segment.
func eachRow(ctx context.Context, t *manifest.Topic, s *manifest.Segment, rows *roaring.Bitmap, do func(uint32, *segments.Message) error) error {
	file, err := t.OpenSegment(ctx, s)
	if err != nil {
		return err
	}
	numbers := rows.Iterator()
	for m, err := range file.Gather(ctx, rows) {
		if err == nil {
			err = do(numbers.Next(), &m)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// inOlder notes the keys of the versions before m that have not expired.
func (f *finder) inOlder(ctx context.Context, m *manifest.Manifest) error {
	next := m
	for older, err := range f.topic.Before(ctx, m) {
		if err != nil || f.hasAll() {
			return err
		}
		for s, err := range older.Dropped(ctx, next) {
			var rows [][]uint32
			if err == nil {
				rows, err = f.rowsOf(ctx, s)
			}
			// A damaged file does not stop the erasure that deletes it.
			if isDamaged := errors.Is(err, manifest.ErrMissing) || errors.Is(err, segments.ErrCorrupt); err != nil && !(isDamaged && f.isNew) {
				return err
			}
			f.see(rows)
		}
		next = older
	}
	return nil
}

// anyJob is above the ids of all jobs.
const anyJob manifest.JobID = "~"

// inUnfinished notes the keys of segments that were written and not committed, as by an ingest that was
// killed, or that only expired versions name. No kept version describes them, so they are read whole.
func (f *finder) inUnfinished(ctx context.Context) error {
	if f.hasAll() {
		return nil
	}
	for entry, err := range f.topic.Leftovers(ctx, anyJob) {
		if err != nil {
			return err
		}
		body, err := f.topic.Objects().Get(ctx, string(f.topic.ID())+"/"+entry.Key, entry.Bytes)
		if err != nil && !errors.Is(err, objstore.ErrNotFound) {
			return err
		}
		job, _ := manifest.JobOf(entry.Key)
		r := segments.NewArrowReader(entry.Key, bytes.NewReader(body), math.MaxInt32)
		for rows, end := r.Next(); end == nil; rows, end = r.Next() { // what is no segment has no messages
			for n := range rows.Len() {
				var m segments.Message
				_ = rows.Read(n, &m)
				i, ok := f.indexOf(m.Key)
				if f.choose != nil {
					if i, ok, err = f.choose(ctx, &m); err != nil {
						return err
					}
				}
				if ok && !f.isAfterOrigin(i, m.Position) {
					f.counts(i, job < f.erasures[i].Job)
				}
			}
		}
	}
	return nil
}

// isDropped reports whether an older version has one of the keys in a file that the next one does not have.
func (f *finder) isDropped(ctx context.Context, older, next *manifest.Manifest) (bool, error) {
	for s, err := range older.Dropped(ctx, next) {
		if err != nil {
			return false, err
		}
		if rows, err := f.rowsOf(ctx, s); rows != nil || err != nil {
			return rows != nil, err
		}
	}
	return false, nil
}

// isIn reports whether a version that is held has one of the keys.
func (f *finder) isIn(ctx context.Context, v manifest.Version, newest *manifest.Manifest) (bool, error) {
	m, err := f.topic.At(ctx, v)
	if errors.Is(err, manifest.ErrVersionNotFound) {
		return false, nil // its holder came too late, or has ended
	}
	if err != nil {
		return false, err
	}
	if has, err := f.isDropped(ctx, m, newest); has || err != nil {
		return has, err
	}
	for object, rows := range f.found {
		if rows == nil {
			continue
		}
		if has, err := m.HasObject(ctx, object); has || err != nil {
			return has, err
		}
	}
	return false, nil
}
