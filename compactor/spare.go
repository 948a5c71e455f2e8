package compactor

import (
	"cmp"
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// A moved segment has the file of its original. If the topic keeps its originals forever, writing the live
// rows again frees nothing, and stores them twice. It only saves readers the deleted rows. So for these files
// max_dead_share bounds the compacted tier as a whole: the fullest are spared while its share stays below.
// Frequent runs make an exception; see sparseAge.
//
//	live rows, of 10     1   1   2     3   4      6   8
//	                  (  written    | spared  | no waste ]    19 of 44 stored rows are deleted

// spareBytes is the size of a segment, before compression, below which it costs too little to write it again.
var spareBytes int64 = 8 << 20 // tests change it

// tierFile is a file that has rows of the compacted tier.
type tierFile struct {
	*manifest.Segment
	live     int64
	isShared bool // it is a moved segment, or an original that can become one
}

// spared returns the objects of the files that stay although they are waste.
func spared(files []tierFile, m *version) map[string]bool {
	if m.Settings.Retention != manifest.Forever {
		return nil
	}
	var live, dead int64 // bytes of the tier, before compression
	var waste []tierFile
	for _, f := range files {
		size := sizeOf(f.Segment, f.live)
		live += size.size
		// A small original is rolled up into another file.
		isKept := f.isShared && !f.Range.After.Before(m.RetainedAfter) && size.tier(m.Settings.SegmentBytes) < 0
		if !size.isWaste(m.Settings.MaxDeadShare) {
			dead += f.RowBytes - size.size
		} else if isKept && f.live > 0 && f.RowBytes >= spareBytes {
			waste = append(waste, f)
		}
	}
	fullness := func(f tierFile) float64 { return float64(f.live) / float64(f.Info.Counts.Rows()) }
	slices.SortStableFunc(waste, func(a, b tierFile) int { return cmp.Compare(fullness(b), fullness(a)) })
	objects := make(map[string]bool)
	for _, f := range waste {
		if dead += f.RowBytes - sizeOf(f.Segment, f.live).size; float64(dead) >= m.Settings.MaxDeadShare*float64(live+dead) {
			break
		}
		objects[f.Object] = true
	}
	return objects
}

// spare decides which sources of a fold of r are spared.
func (f *folded) spare(r segments.Range, m *version) {
	files := make([]tierFile, len(f.sources))
	for i, s := range f.sources {
		if s.older {
			files[i] = tierFile{s.segment, s.segment.LiveRows() - int64(f.died[i].GetCardinality()), s.segment.Moved}
		} else {
			files[i] = tierFile{s.segment, int64(f.left[i].GetCardinality()), s.isAsSent(r)}
		}
	}
	objects := spared(files, m)
	for _, s := range f.sources {
		s.isSpared = objects[s.segment.Object]
	}
}

// A spared file costs a deletion vector in each run that deletes a row of it. After sparseAge of frequent runs, that is more than
// writing the rest of its rows again, if these are few.
const (
	sparseAge  = 12 * time.Hour
	sparseRows = 4 // at most one of so many rows is live
)

// stopSparingSparse stops sparing the first neighbours that have all lost rows in a fold, are old and sparse, and can become one segment.
func (w *worker) stopSparingSparse(f *folded) {
	tier := w.m.compacted
	sizes := w.policy.withJoinableAges(sizesOf(tier, f), w.m.Settings)
	isWorn := func(i int) bool {
		_, died := f.of(tier[i].Object)
		return sizes[i].isSpared && !died.IsEmpty() && w.now.Sub(tier[i].CompactedAt) >= sparseAge
	}
	g := firstSparse(sizes, isWorn, w.m.Settings.SegmentBytes)
	for _, s := range tier[g.from:g.to] {
		if from, _ := f.of(s.Object); from != nil {
			from.isSpared = false
		}
	}
}

// firstSparse returns the first group of several neighbours that are in, are sparse as a whole, and fit into one segment. It may be empty.
func firstSparse(tier []segmentSize, in func(int) bool, segmentBytes int64) group {
	for _, g := range neighbours(tier, in) {
		for _, part := range g.parts(tier, segmentBytes) {
			var rows int64
			for _, s := range tier[part.from:part.to] {
				rows += s.rows
			}
			if n, live, _ := sum(tier[part.from:part.to]); n > 1 && live*sparseRows <= rows {
				return part
			}
		}
	}
	return group{}
}

// sizes are those of the compacted segments before a fold.
func (m *version) sizes() []segmentSize {
	files := make([]tierFile, len(m.compacted))
	for i, s := range m.compacted {
		files[i] = tierFile{s, s.LiveRows(), s.Moved}
	}
	sizes, objects := sizesOf(m.compacted, nil), spared(files, m)
	for i, s := range m.compacted {
		sizes[i].isSpared = objects[s.Object]
	}
	return sizes
}
