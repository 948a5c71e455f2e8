package compactor

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/segments"
)

// newPagelessWorld has originals whose key indexes have no pages. A tenth of the rows of each is replaced by the next one.
func newPagelessWorld(t *testing.T, originals int, settings ...string) *world {
	w := newWorld(t, append([]string{"segment_bytes=128KiB", "batch_bytes=16KiB", "compression=lz4"}, settings...)...)
	for n := range originals {
		var lines []string
		for i := range 1000 {
			lines = append(lines, fmt.Sprintf(`%d:%d k%d={"n":%d}`, n, i, 900*n+i, n))
		}
		w.Add(lines...)
	}
	return w
}

func (w *world) compactedSegments() []*manifest.Segment {
	return testtopic.Tier(w.Head().Compacted).All()
}

func TestAMovedOriginalGetsPagesForItsLiveRows(t *testing.T) {
	w := newPagelessWorld(t, 2)
	w.run()
	s := w.compactedSegments()[0]
	if !s.Moved || !s.Info.Index.HasNoPages || s.LiveIndex == nil {
		t.Fatalf("the first compacted segment is %+v", s)
	}
	if pages := s.LiveIndex.Info.Bytes - s.LiveIndex.Info.HeadBytes; pages != 900*entryBytes {
		t.Errorf("its live index has %d bytes of pages, want those of 900 rows", pages)
	}
	w.Add("2:0 k5=later")
	topic, _ := w.hooked(func(_ int64, op fault.Op) fault.Fault {
		if op.Verb == fault.ReadAt && op.Key == string(w.ID())+"/"+s.Object {
			t.Errorf("a later run reads the moved segment")
		}
		return fault.None
	})
	_, err := Run(t.Context(), topic, w.job())
	w.Must(err)
	if n := len(w.rows()); n != 1900 {
		t.Errorf("%d rows are live, want 1900", n)
	}
	w.verify()
}

// A small index is read at once, and can have several pages.
func TestSmallOriginalsOfAnySizeAreFoldedWhole(t *testing.T) {
	for _, rows := range []int{1023, 1024, 1025, 3000, 3300} {
		w := newWorld(t)
		w.add(distinct(0, rows))
		w.run()
		if n := len(w.rows()); n != rows {
			t.Errorf("%d of %d rows are live", n, rows)
		}
	}
}

func TestADamagedLiveIndexIsFoundAndRepaired(t *testing.T) {
	for _, damage := range []func([]byte) []byte{lost, cutOff, flipped} {
		w := newPagelessWorld(t, 2)
		w.run()
		want, object := w.rows(), w.compactedSegments()[0].LiveIndex.Object
		w.replace(object, damage)
		if proof, err := Verify(t.Context(), w.Topic.Topic, w.Head()); err != nil || len(proof.Findings) == 0 {
			t.Fatalf("verify finds nothing: %v", err)
		}
		repaired, err := Repair(t.Context(), w.Topic.Topic, w.Head())
		if err != nil || len(repaired) != 1 || repaired[0].Object != object {
			t.Fatalf("repaired %v: %v", repaired, err)
		}
		w.want(want...)
	}
}

func TestPagesThatFitNeitherMemoryNorDiskMakeSmallerSteps(t *testing.T) {
	var all [][]string
	for _, folder := range []string{t.TempDir(), filepath.Join(t.TempDir(), "missing")} {
		w := newPagelessWorld(t, 12)
		w.policy.FoldBytes = 400 << 10
		before := w.Head().Version
		t.Setenv("TMPDIR", folder)
		w.run()
		t.Logf("%d steps", w.Head().Version-before)
		if m := w.Head(); m.Horizon != m.MaxRead {
			t.Errorf("the horizon is %s", m.Horizon)
		}
		all = append(all, w.rows())
	}
	if len(all[0]) != 11*900+1000 || !slices.Equal(all[0], all[1]) {
		t.Errorf("%d rows are live with a disk, and %d without", len(all[0]), len(all[1]))
	}
}

func TestWithoutADiskKeysAreJoinedInPartsThatFitIntoMemory(t *testing.T) {
	w := newPagelessWorld(t, 12)
	t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "missing"))
	v := w.version()
	p, err := NewPlan(t.Context(), w.Topic.Topic, v.Manifest, w.job())
	w.Must(err)
	one := &worker{run: &run{topic: w.Topic.Topic}, m: v, plan: p, policy: w.policy.withDefaults(v)}
	sources := one.sources()
	w.Must(one.openAll(t.Context(), sources, false))
	one.policy.FoldBytes = 2 * pageMemory
	parts, all := 0, newVerdict(sources)
	w.Must(inParts(t.Context(), sources, segments.AllDigests(), one.policy, func(part segments.DigestRange) error {
		v, err := resolve(t.Context(), sources, part, one.m.Settings, one.policy.reading(1))
		parts++
		all.add(v)
		return err
	}))
	var live uint64
	for i := range all.rows {
		live += all.rows[i].bitmap().GetCardinality()
	}
	if parts != 3 || live != 11*900+1000 || all.dirty.Superseded != 11*100 {
		t.Errorf("in %d parts, %d rows have won and %d lost", parts, live, all.dirty.Superseded)
	}
}

func TestARewriteChangesOnlyTheLayout(t *testing.T) {
	w := newPagelessWorld(t, 3, "layout=rows")
	w.run()
	w.Add("3:0 k5", "3:1 k6=x txn=1,1", "3:2 abort txn=1,1")
	originals, live := w.Originals(), w.rows()
	for _, layout := range []string{"columns", "rows"} {
		w.Set("layout=" + layout)
		for _, want := range []State{StateRewritten, StateAlreadyRewritten} {
			if r, err := Rewrite(t.Context(), w.Topic.Topic, w.job()); err != nil || r.State != want {
				t.Fatalf("to %s: got %s, want %s: %v", layout, r.State, want, err)
			}
		}
		w.want(live...)
		if !slices.EqualFunc(w.Originals(), originals, func(a, b segments.Message) bool { return testtopic.Short(&a) == testtopic.Short(&b) }) {
			t.Errorf("to %s: the originals have changed", layout)
		}
		if s := w.compactedSegments()[0]; !s.Moved || (s.LiveIndex != nil) != (layout == "columns") {
			t.Errorf("to %s: the first compacted segment is %+v, want it to share the file of its original", layout, s)
		}
		w.collect()
		w.want(live...)
		m := w.Head()
		all := m.OriginalTotals().Items + m.CompactedTotals().Items
		inColumns := m.OriginalTotals().InColumns + m.CompactedTotals().InColumns
		if layout == "columns" && inColumns != all || layout == "rows" && len(m.Features()) > 0 {
			t.Errorf("to %s: %d of %d segments have columns, and the features are %q", layout, inColumns, all, m.Features())
		}
	}
}

func TestARewriteDividesASharedFileThatDoesNotFitIntoMemory(t *testing.T) {
	w := newPagelessWorld(t, 3, "layout=rows")
	w.run()
	live, shared := w.rows(), w.compactedSegments()[0]
	originals := w.Head().OriginalTotals().Items
	w.Set("layout=columns")
	job := w.job()
	job.Policy.Memory = 2 * shared.RowBytes
	if _, err := Rewrite(t.Context(), w.Topic.Topic, job); err != nil {
		t.Fatal(err)
	}
	w.collect()
	w.want(live...)
	if s := w.compactedSegments()[0]; !shared.Moved || s.Moved || s.Info.Layout != segments.LayoutColumns {
		t.Errorf("the first compacted segment was %+v and is %+v, want it to get a file of its own", shared, s)
	}
	if now := w.Head().OriginalTotals().Items; now <= originals {
		t.Errorf("%d originals have become %d, want more", originals, now)
	}
}
