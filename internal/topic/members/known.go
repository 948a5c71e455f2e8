package members

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/ledgerfold/ledgerfold/internal/value/shred"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Known remembers the members of the stored segments of one topic while a job adds rows to it. The zero value is ready to use. It is safe
// for concurrent use.
type Known struct {
	mu       sync.Mutex       // is not held during requests
	byObject map[string]Names // nil for an object whose shapes do not tell them
	last     Names            // of the segment that was read last. The next one shares them if it has the same
	newRows  int64            // of the job, which pay for reading shapes
}

// Names is a set of the names of members.
type Names map[string]bool

// Add copies the names of a list into the set.
func (n Names) Add(list [][]byte) {
	for _, name := range list {
		if !n[string(name)] {
			n[string(name)] = true
		}
	}
}

func (n Names) contain(others Names) bool {
	for name := range others {
		if !n[name] {
			return false
		}
	}
	return true
}

// shapesPerLookup is how many rows may have their shapes read to spare the lookup of one key. Shapes are far cheaper, but a few changes
// of a large table must not read all of its segments.
const shapesPerLookup = 16

// Whole describes some new files whose values all have the same members.
type Whole struct {
	names Names // nil if there is no complete value
	rows  int64
}

// WholeOf reads some files. It reports false if their values differ in their members, or if that is unknown or hidden by an error. The
// values at some positions may lack members; that set can be nil.
func WholeOf(ctx context.Context, incomplete map[segments.Position]bool, files ...*segments.File) (w Whole, ok bool) {
	ofIncomplete := make(Names)
	for _, file := range files {
		w.rows += file.Info().Counts.Rows()
		for block, err := range file.ScanAll(ctx, segments.Typed) {
			if err != nil || !AreInShapes(block, UpTo(block.Len())) {
				return Whole{}, false
			}
			if block.Shapes() == nil {
				continue
			}
			var complete, others []int
			for row := range block.Len() {
				if incomplete[block.Position(row)] {
					others = append(others, row)
				} else {
					complete = append(complete, row)
				}
			}
			if !shred.EachShape(block.Shapes(), slices.Values(complete), w.hasExactly) {
				return Whole{}, false
			}
			addAll := func(list [][]byte) bool {
				ofIncomplete.Add(list)
				return true
			}
			if !shred.EachShape(block.Shapes(), slices.Values(others), addAll) {
				return Whole{}, false
			}
		}
	}
	return w, w.names.contain(ofIncomplete)
}

// hasExactly reports whether a value has the members of the others. The first value sets those.
func (w *Whole) hasExactly(list [][]byte) bool {
	if w.names == nil {
		w.names = make(Names)
		w.names.Add(list)
	}
	return len(list) == len(w.names) && !slices.ContainsFunc(list, func(name []byte) bool { return !w.names[string(name)] })
}

// AreReplacedBy reports whether some new values have every member of all values in some segments of the topic. It reports false if that
// is unknown, too costly to find out, or hidden by an error. The caller then looks the older values up, and meets any error itself.
func (k *Known) AreReplacedBy(ctx context.Context, w Whole, topic *manifest.Topic, stored []*manifest.Segment) bool {
	if w.names == nil {
		return true
	}
	if !k.mayRead(stored, w.rows) {
		return false
	}
	for _, segment := range stored {
		older := k.namesOf(ctx, topic, segment)
		if older == nil || !w.names.contain(older) {
			return false
		}
	}
	return true
}

// mayRead counts some new rows, and reports whether the job has added enough to pay for the shapes of some stored segments.
func (k *Known) mayRead(stored []*manifest.Segment, newRows int64) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.newRows += newRows
	var unread int64
	for _, segment := range stored {
		if _, isKnown := k.byObject[segment.Object]; !isKnown {
			unread += segment.Info.Counts.Rows()
		}
	}
	return unread <= shapesPerLookup*k.newRows
}

// namesOf returns the members of all values of a stored segment, or nil if it cannot tell them.
func (k *Known) namesOf(ctx context.Context, topic *manifest.Topic, segment *manifest.Segment) Names {
	if segment.Object == "" { // all its rows are erased
		return Names{}
	}
	k.mu.Lock()
	found, isKnown := k.byObject[segment.Object]
	k.mu.Unlock()
	if isKnown {
		return found
	}

	file, err := topic.OpenSegment(ctx, segment)
	if err == nil {
		found = make(Names)
		err = Each(ctx, file, slices.Collect(UpTo(len(file.Blocks()))), found.Add)
	}
	if err != nil {
		found = nil
	}

	k.mu.Lock()
	defer k.mu.Unlock()
	if k.byObject == nil {
		k.byObject = make(map[string]Names)
	}
	if found != nil && k.last != nil && maps.Equal(found, k.last) {
		found = k.last
	}
	k.byObject[segment.Object], k.last = found, found
	return found
}
