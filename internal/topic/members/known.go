package members

import (
	"context"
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
	byObject map[string]names // nil for an object whose shapes do not tell them
	newRows  int64            // of the job, which pay for reading shapes
}

// names is a set of the names of members.
type names map[string]bool

func (n names) add(list [][]byte) {
	for _, name := range list {
		if !n[string(name)] {
			n[string(name)] = true
		}
	}
}

// shapesPerLookup is how many rows may have their shapes read to spare the lookup of one key. Shapes are far cheaper, but a few changes
// of a large table must not read all of its segments.
const shapesPerLookup = 16

// Whole describes some new files whose values all have the same members.
type Whole struct {
	names names // nil if there are only deletes
	rows  int64
}

// WholeOf reads some files. It reports false if their values differ in their members, or if that is unknown or hidden by an error.
func WholeOf(ctx context.Context, files ...*segments.File) (w Whole, ok bool) {
	for _, file := range files {
		w.rows += file.Info().Counts.Rows()
		for block, err := range file.ScanAll(ctx, segments.Typed) {
			if err != nil || !hasExactly(block, &w.names) {
				return Whole{}, false
			}
		}
	}
	return w, true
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
		if older == nil {
			return false
		}
		for name := range older {
			if !w.names[name] {
				return false
			}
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

// hasExactly reports whether all values of a block have some members and no others. If those are nil, the first value sets them.
func hasExactly(block *segments.Rows, wanted *names) bool {
	rows := UpTo(block.Len())
	if !AreInShapes(block, rows) {
		return false
	}
	return block.Shapes() == nil || shred.EachShape(block.Shapes(), rows, func(list [][]byte) bool {
		if *wanted == nil {
			*wanted = make(names)
			wanted.add(list)
		}
		return len(list) == len(*wanted) && !slices.ContainsFunc(list, func(name []byte) bool { return !(*wanted)[string(name)] })
	})
}

// namesOf returns the members of all values of a stored segment, or nil if it cannot tell them.
func (k *Known) namesOf(ctx context.Context, topic *manifest.Topic, segment *manifest.Segment) names {
	if segment.Object == "" { // all its rows are erased
		return names{}
	}
	k.mu.Lock()
	found, isKnown := k.byObject[segment.Object]
	k.mu.Unlock()
	if isKnown {
		return found
	}

	file, err := topic.OpenSegment(ctx, segment)
	if err == nil {
		found = make(names)
		err = Each(ctx, file, slices.Collect(UpTo(len(file.Blocks()))), found.add)
	}
	if err != nil {
		found = nil
	}

	k.mu.Lock()
	defer k.mu.Unlock()
	if k.byObject == nil {
		k.byObject = make(map[string]names)
	}
	k.byObject[segment.Object] = found
	return found
}
