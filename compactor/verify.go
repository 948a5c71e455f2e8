package compactor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"reflect"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Proof is the result of Verify.
type Proof struct {
	Topic    string           `json:"topic"`
	Version  manifest.Version `json:"version,string"`
	Segments int64            `json:"segments"` // read whole
	Rows     int64            `json:"rows"`     // of them
	Bytes    int64            `json:"bytes"`
	Keys     int64            `json:"keys"`     // that the compacted view shows
	Versions int64            `json:"versions"` // whose row accounts add up

	// Deleted rows for which a stored row is the reason: a newer one of their key, or a
	// tombstone. The others were deleted by a tombstone that has expired and whose original
	// is trimmed, so nothing is left to prove it.
	DeadExplained   int64 `json:"dead_explained"`
	DeadUnexplained int64 `json:"dead_unexplained"`

	Findings []Finding `json:"findings"` // what is wrong
}

// Finding is something that is wrong.
type Finding struct {
	Object string `json:"object"` // key of the object, or the version
	Wrong  string `json:"wrong"`
}

// Verify checks version m of a topic from its bytes, and changes nothing:
//
//	each segment          its digest, every batch, the counts, times and ledgers in the
//	                      manifest, and that its rows lie in the range that it covers
//	its key index         that it has exactly the rows with keys, under the right digests
//	its deletion vector   its digest and length, and the number of live tombstones
//	the compacted tier    that each key is shown at most once, by its newest row; that a key
//	                      which was never deleted is shown; why rows are deleted. With fold=all: that
//	                      every committed message is shown, unless it has expired
//	row accounts          that the account of each kept version adds up, and leads from the
//	                      live rows of the version before to its own
//
// What is wrong is a Finding, and the check goes on. An error is about the store or ctx, or is
// manifest.ErrConflict if m was collected meanwhile. Everything is read once, and headers twice. The memory is for the key index of one
// segment, and for a page of each. Pages that indexes lack are made in a temporary file, 20 bytes for each row. Without
// room for that, the keys are read several times.
func Verify(ctx context.Context, t *manifest.Topic, m *manifest.Manifest) (Proof, error) {
	v := verifier{topic: t, manifest: m, read: make(map[string]segments.Info), proof: Proof{Topic: m.Name, Version: m.Version, Findings: []Finding{}}}
	err := v.verify(ctx)
	if v.hasMissing || errors.Is(err, manifest.ErrMissing) {
		if keptErr := checkKept(ctx, t, m); keptErr != nil {
			v.proof.Findings, err = []Finding{}, keptErr
		}
	}
	if err != nil {
		return v.proof, fmt.Errorf("verify %q: %w", m.Name, err)
	}
	return v.proof, nil
}

// checkKept returns an ErrConflict if m has expired. A collection may then have deleted its objects, so a missing
// one is no damage.
func checkKept(ctx context.Context, t *manifest.Topic, m *manifest.Manifest) error {
	_, err := t.At(ctx, m.Version)
	if errors.Is(err, manifest.ErrVersionNotFound) {
		return fmt.Errorf("%w: version %d was collected while it was checked", manifest.ErrConflict, m.Version)
	}
	return err
}

type verifier struct {
	topic    *manifest.Topic
	manifest *manifest.Manifest
	read     map[string]segments.Info // objects that were read whole, and as what
	proof    Proof

	hasMissing bool // a finding is about a missing object
}

func (v *verifier) verify(ctx context.Context) error {
	whole := true
	if ok, err := v.finding(fmt.Sprintf("version %d", v.manifest.Version), v.manifest.Check(ctx)); !ok {
		return err // without its lists, there is nothing to check
	}
	for s, err := range stored(ctx, v.manifest) {
		if err != nil {
			return err
		}
		ok, err := v.finding(s.Object, v.segment(ctx, s))
		if err != nil {
			return err
		}
		whole = whole && ok
	}
	// Only what can be read can be compared with each other.
	if whole {
		if err := v.keys(ctx); err != nil {
			return err
		}
	}
	return v.accounts(ctx)
}

// finding records an error about an object, and returns one about the store. It reports whether
// nothing is wrong.
func (v *verifier) finding(object string, err error) (bool, error) {
	if err == nil {
		return true, nil
	}
	if isDamage(err) {
		v.hasMissing = v.hasMissing || errors.Is(err, manifest.ErrMissing)
		v.proof.Findings = append(v.proof.Findings, Finding{object, err.Error()})
		return false, nil
	}
	return false, err
}

func wrong(format string, args ...any) error {
	return fmt.Errorf("%w: %s", manifest.ErrInvariant, fmt.Sprintf(format, args...))
}

// segment checks one segment by itself. A file that was moved is read only once, even if it is
// an original, too.
func (v *verifier) segment(ctx context.Context, s *manifest.Segment) error {
	if was, read := v.read[s.Object]; read && reflect.DeepEqual(was, s.Info) {
		file, err := v.topic.OpenSegment(ctx, s)
		if err != nil {
			return err
		}
		return inspectDeletions(ctx, v.topic, s, file)
	}
	v.read[s.Object] = s.Info
	if err := inspect(ctx, v.topic, s); err != nil {
		return err
	}
	v.proof.Segments++
	v.proof.Rows += s.Info.Counts.Rows()
	v.proof.Bytes += s.Info.Bytes
	return nil
}

// inspect reads a segment, its key index and its deletion vector as a whole. For an error about
// them, isDamage is true; other errors are about the store.
func inspect(ctx context.Context, t *manifest.Topic, s *manifest.Segment) error {
	file, err := t.OpenSegment(ctx, s)
	if err != nil {
		return err
	}
	if err := file.Verify(ctx); err != nil {
		return err
	}
	for _, b := range file.Blocks() {
		if !s.Range.Contains(b.First) || !s.Range.Contains(b.Last) {
			return wrong("rows %s to %s lie outside %s", b.First, b.Last, s.Range)
		}
	}
	if !s.Info.Index.HasNoPages { // else Verify has compared the filter with the keys
		if err := inspectIndex(ctx, t.Hasher(), file); err != nil {
			return err
		}
	}
	return inspectDeletions(ctx, t, s, file)
}

// inspectDeletions checks the deletion vector of a segment, its number of live tombstones, and its live index.
func inspectDeletions(ctx context.Context, t *manifest.Topic, s *manifest.Segment, file *segments.File) error {
	dead, err := t.Deletions(ctx, s)
	if err != nil {
		return err
	}
	if !dead.IsEmpty() && int64(dead.Maximum()) >= s.Info.Counts.Rows() {
		return wrong("row %d is deleted, of %d rows", dead.Maximum(), s.Info.Counts.Rows())
	}
	if s.CompactedAt.IsZero() {
		return nil
	}
	tombstones, err := file.Tombstones(ctx)
	if err != nil {
		return err
	}
	if n := int64(roaring.AndNot(tombstones, dead).GetCardinality()); n != s.LiveTombstones {
		return wrong("%d live tombstones, want %d", n, s.LiveTombstones)
	}
	return inspectLiveIndex(ctx, t, s, file, dead)
}

// inspectLiveIndex checks that the live index of a segment, if it has one, finds each live row under its digest, and no row under another.
func inspectLiveIndex(ctx context.Context, t *manifest.Topic, s *manifest.Segment, file *segments.File, dead *roaring.Bitmap) error {
	if s.LiveIndex == nil {
		return nil
	}
	live, err := t.OpenSegment(ctx, s.WithLiveIndex())
	if err != nil {
		return err
	}
	filter, err := live.Filter(ctx)
	if err != nil {
		return err
	}
	if _, err := live.Tombstones(ctx); err != nil {
		return err
	}
	next, stop := iter.Pull2(live.Entries(ctx, segments.AllDigests()))
	defer stop()
	got, err, isLeft := next()
	for want, wantErr := range file.Entries(ctx, segments.AllDigests()) {
		switch {
		case err != nil || wantErr != nil:
			return cmp.Or(err, wantErr)
		case isLeft && got == want && filter.MayHold(got.Digest):
			got, err, isLeft = next()
		case !dead.Contains(want.Row):
			return wrong("the live index does not find row %d", want.Row)
		}
	}
	if err == nil && isLeft {
		return wrong("the live index has digest %s for row %d, and no such key is there", got.Digest, got.Row)
	}
	return err
}

// inspectIndex compares a key index with the keys of the segment.
func inspectIndex(ctx context.Context, hasher segments.Hasher, file *segments.File) error {
	var want []segments.IndexEntry
	for rows, err := range file.Scan(ctx, numbers(0, len(file.Blocks())), segments.Headers) {
		if err != nil {
			return err
		}
		for i := range rows.Len() {
			if key := rows.Key(i); key != nil {
				want = append(want, segments.IndexEntry{Digest: hasher.Digest(key), Row: rows.First() + uint32(i)})
			}
		}
	}
	slices.SortFunc(want, func(a, b segments.IndexEntry) int {
		if c := a.Digest.Compare(b.Digest); c != 0 {
			return c
		}
		return int(int64(a.Row) - int64(b.Row))
	})
	n := 0
	for got, err := range file.Entries(ctx, segments.AllDigests()) {
		if err != nil {
			return err
		}
		if n == len(want) || got != want[n] {
			return wrong("entry %d of the key index is digest %s of row %d, and no such key is there", n, got.Digest, got.Row)
		}
		n++
	}
	if n != len(want) {
		return wrong("the key index has %d entries, want %d", n, len(want))
	}
	return nil
}

// keys compares the segments with each other, key by key, in one join of all key indexes.
func (v *verifier) keys(ctx context.Context) error {
	c := &keyCheck{verifier: v, whole: v.manifest.RetainedAfter.IsNone()}
	for s, err := range v.manifest.Compacted(ctx, manifest.All) {
		if err != nil {
			return err
		}
		if s.Object == "" {
			continue
		}
		// Deleted rows take part, too, but not those of a moved file that were never shown, as
		// far as their transactions are known.
		compacted := &source{topic: v.topic, segment: s}
		if err := compacted.openOriginal(ctx, v.manifest, s.Range, 0); err != nil {
			return err
		}
		deleted, err := v.topic.Deletions(ctx, s)
		if err != nil {
			return err
		}
		c.sources, c.deleted = append(c.sources, compacted), append(c.deleted, deleted)
		if shown := roaring.AndNot(compacted.out, deleted); !shown.IsEmpty() {
			c.add(candidate{int32(len(c.sources) - 1), shown.Minimum()}, "row %d is a marker or aborted, and is shown", shown.Minimum())
		}
	}
	c.compacted = len(c.sources)
	through := segments.Range{After: segments.None, Through: v.manifest.Horizon}
	for s, err := range v.manifest.Originals(ctx, through) {
		if err != nil {
			return err
		}
		if s.Object == "" {
			continue
		}
		original := &source{topic: v.topic, segment: s}
		if err := original.openOriginal(ctx, v.manifest, through, v.manifest.ValuesSince); err != nil {
			return err
		}
		c.sources = append(c.sources, original)
	}
	if err := c.checkEvents(ctx); err != nil {
		return err
	}
	policy := Policy{}.withDefaults(new(version))
	return inParts(ctx, c.sources, segments.AllDigests(), policy, func(part segments.DigestRange) error {
		return join(ctx, c.sources, part, policy.reading(1), c)
	})
}

// keyCheck is the joiner that looks at all rows of a key.
type keyCheck struct {
	*verifier
	sources   []*source
	compacted int               // so many are compacted segments, and then come originals
	deleted   []*roaring.Bitmap // rows of the compacted ones
	whole     bool              // no original was ever trimmed

	rows [][]candidate // of each key, by the number of its slot
}

func (c *keyCheck) build(s *slot, row candidate) {
	for len(c.rows) <= s.n {
		c.rows = append(c.rows, nil)
	}
	c.rows[s.n] = append(c.rows[s.n], row)
}

// probe is not called: all sources are on the build side.
func (c *keyCheck) probe(*slot, candidate) {}

func (c *keyCheck) finish(s *slot) {
	var (
		live, deleted []candidate // in compacted segments
		values        []candidate // in originals
		mayBeGone     bool
	)
	for _, row := range c.rows[s.n] {
		tombstone := c.sources[row.place].tombstones.Contains(row.row)
		// A value that has expired deletes older ones, too, which may have been published later.
		mayBeGone = mayBeGone || tombstone || c.sources[row.place].expired.Contains(row.row)
		switch {
		case int(row.place) >= c.compacted:
			if !tombstone {
				values = append(values, row)
			}
		case c.deleted[row.place].Contains(row.row):
			deleted = append(deleted, row)
		default:
			live = append(live, row)
		}
	}
	c.rows[s.n] = c.rows[s.n][:0]
	switch {
	case len(live) > 1 && !c.manifest.IsEventTable():
		c.add(live[1], "the key of row %d is shown %d times, first by row %d of %s",
			live[1].row, len(live), live[0].row, c.sources[live[0].place].segment.Object)
	case len(live) == 0 && c.whole && len(values) > 0 && !mayBeGone:
		c.add(values[0], "the key of row %d was never deleted, and is not shown", values[0].row)
	}
	if len(live) > 0 {
		c.proof.Keys++
		c.checkNewest(live[0], deleted)
	}
	if len(live) > 0 || mayBeGone {
		c.proof.DeadExplained += int64(len(deleted))
	} else {
		c.proof.DeadUnexplained += int64(len(deleted))
	}
}

// checkNewest checks that the row that is shown of a key comes after the deleted ones. There
// are two exceptions: a topic that was once compacted in order of event time, with fold=first or fold=all, and
// aborted messages in a moved file, since transactions are forgotten one day.
func (c *keyCheck) checkNewest(shown candidate, deleted []candidate) {
	if fold.HasKept(c.manifest) || c.manifest.IsEventTable() {
		return
	}
	for _, row := range deleted {
		s := c.sources[row.place].segment
		if row.after(shown) && (!s.Moved || s.Info.Counts.InTxn == 0) {
			c.add(shown, "row %d is shown, and row %d of %s, which is deleted, is newer", shown.row, row.row, s.Object)
			return
		}
	}
}

func (c *keyCheck) add(row candidate, format string, args ...any) {
	object := c.sources[row.place].segment.Object
	c.proof.Findings = append(c.proof.Findings, Finding{object, wrong(format, args...).Error()})
}

// accounts follows the live rows of the compacted tier from version to version.
func (v *verifier) accounts(ctx context.Context) error {
	var before *manifest.Manifest
	for m, err := range v.topic.Versions(ctx) {
		if err != nil {
			return err
		}
		name := fmt.Sprintf("version %d", m.Version)
		if m.Report != nil {
			if _, err := v.finding(name, checkAccount(m.Report.Rows)); err != nil {
				return err
			}
		}
		if before != nil && before.Version+1 == m.Version && m.ErasedIn != m.Version {
			want := before.CompactedTotals().Live
			if m.Report != nil {
				older := m.Report.Older
				want += m.Report.Rows.Kept - older.Superseded - older.Deleted - older.Expired
			}
			if got := m.CompactedTotals().Live; got != want {
				v.proof.Findings = append(v.proof.Findings, Finding{name, fmt.Sprintf("%d live rows, but by its account %d", got, want)})
			}
		}
		v.proof.Versions++
		before = m
	}
	return nil
}

// stored yields the segments of all tiers that have rows, originals first.
func stored(ctx context.Context, m *manifest.Manifest) iter.Seq2[*manifest.Segment, error] {
	return func(yield func(*manifest.Segment, error) bool) {
		for _, tier := range []iter.Seq2[*manifest.Segment, error]{m.Originals(ctx, manifest.All), m.Compacted(ctx, manifest.All), m.BaseSegments(ctx, manifest.All)} {
			for s, err := range tier {
				if (err != nil || s.Object != "") && !yield(s, err) || err != nil {
					return
				}
			}
		}
	}
}

// Repaired is an object that was made again.
type Repaired struct {
	Object string `json:"object"`
	Wrong  string `json:"wrong"` // what was wrong with it
}

// Repair makes the key indexes of m again that are missing or damaged and whose segments
// are whole. They get the same bytes as before, by their digest in the manifest, so the
// version does not change. Segments and deletion vectors can't be made again. A live index
// gets a new object, and a commit. A damaged base of replays is replaced by the compacted view.
//
// A damaged index is deleted and put again, and is missing in between. If a repair is
// stopped there, the next one completes it.
func Repair(ctx context.Context, t *manifest.Topic, m *manifest.Manifest) ([]Repaired, error) {
	done := []Repaired{}
	seen := make(map[string]bool)
	for s, err := range stored(ctx, m) {
		if err != nil {
			return done, err
		}
		if seen[s.Index] {
			continue
		}
		seen[s.Index] = true
		wrong, err := repair(ctx, t, s)
		if err != nil {
			return done, fmt.Errorf("repair %q: %w", m.Name, err)
		}
		if wrong != nil {
			done = append(done, Repaired{s.Index, wrong.Error()})
		}
	}
	for s, err := range m.Compacted(ctx, manifest.All) {
		var wrong error
		if err == nil && s.LiveIndex != nil {
			wrong, err = repairLiveIndex(ctx, t, m, s)
		}
		if err != nil {
			return done, fmt.Errorf("repair %q: %w", m.Name, err)
		}
		if wrong != nil {
			done = append(done, Repaired{s.LiveIndex.Object, wrong.Error()})
		}
	}
	restarted, err := repairBase(ctx, t, m)
	if err != nil {
		return done, fmt.Errorf("repair %q: %w", m.Name, err)
	}
	return append(done, restarted...), nil
}

// repairLiveIndex replaces the live index of s if only that is damaged, and returns what was wrong.
func repairLiveIndex(ctx context.Context, t *manifest.Topic, m *manifest.Manifest, s *manifest.Segment) (wrong, err error) {
	defer func() {
		if isDamage(err) {
			wrong, err = nil, nil // another object of the segment is damaged
		}
	}()
	file, err := t.OpenSegment(ctx, s)
	if err != nil {
		return nil, err
	}
	live, err := t.Deletions(ctx, s)
	if err != nil {
		return nil, err
	}
	if wrong = inspectLiveIndex(ctx, t, s, file, live); !isDamage(wrong) {
		return nil, wrong
	}
	live.Flip(0, uint64(s.Info.Counts.Rows()))
	o := objects{topic: t, job: t.NewJobID(m)}
	index := o.newLiveIndex(s)
	err = o.putLiveIndex(ctx, index, s, file, live)
	if err != nil {
		return nil, err
	}
	edit := manifest.ReplaceLiveIndex{Object: s.Object, Was: *s.LiveIndex, Now: *index}
	if _, err = t.Commit(ctx, manifest.Change{Commit: t.NewCommitID(), Job: o.job, Edit: edit}); hasLost(err) {
		o.discard(ctx)
	}
	return wrong, err
}

// repair makes the key index of s again if it is damaged, and returns what was wrong.
func repair(ctx context.Context, t *manifest.Topic, s *manifest.Segment) (wrong, err error) {
	wrong = inspect(ctx, t, s)
	if wrong == nil || !isDamage(wrong) {
		return nil, wrong
	}
	index, err := t.Reindex(ctx, s)
	switch {
	case err != nil && isDamage(err):
		return nil, nil // the segment itself is damaged
	case err != nil:
		return nil, err
	}
	whole, err := t.ReplaceIndex(ctx, s, index)
	if err != nil {
		return nil, err
	}
	if whole {
		return nil, nil // the deletion vector is damaged
	}
	if err := inspect(ctx, t, s); err != nil && !isDamage(err) {
		return nil, errors.Join(err, wrong)
	}
	return wrong, nil
}

// Footprint is what the compacted tier of a topic takes in the store.
type Footprint struct {
	Segments  int64 `json:"segments"` // that reads and runs have to open
	Bytes     int64 `json:"bytes"`
	LiveBytes int64 `json:"live_bytes"` // about those of the rows that are shown

	// Amplification is the number of stored bytes for each live one.
	Amplification float64 `json:"amplification"`
}

// FootprintOf is the footprint of version m.
func FootprintOf(m *manifest.Manifest) Footprint {
	sum := m.CompactedTotals()
	f := Footprint{Segments: sum.Items, Bytes: sum.Bytes, LiveBytes: sum.LiveBytes, Amplification: 1}
	if f.LiveBytes > 0 {
		f.Amplification = float64(f.Bytes) / float64(f.LiveBytes)
	}
	return f
}
