package parquet

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/ledgerfold/ledgerfold/internal/util/grow"
)

// Parquet stores each leaf of a nested column by itself. Each value has two levels: how many of the optional
// and repeated parts on its path are there (definition), and at which list of the path it goes on (repetition).

// levels are those of the values and nulls of a leaf.
type levels struct {
	defined  []byte
	repeated []byte  // empty if the leaf is in no list
	present  []int32 // the places of the values in their array
}

func (l *levels) add(repeated, defined byte) {
	l.repeated, l.defined = append(l.repeated, repeated), append(l.defined, defined)
}

// addAll appends other levels, without their places.
func (l *levels) addAll(from *levels) {
	l.repeated = append(grow.Room(l.repeated, len(from.repeated)), from.repeated...)
	l.defined = append(grow.Room(l.defined, len(from.defined)), from.defined...)
}

func (l *levels) reset() {
	l.defined, l.repeated, l.present = l.defined[:0], l.repeated[:0], l.present[:0]
}

// addRows adds n rows of a column that is not nested.
func (l *levels) addRows(n int, defined byte) {
	l.defined = slices.Grow(l.defined, n)[:len(l.defined)+n]
	added := l.defined[len(l.defined)-n:]
	for i := copy(added, []byte{defined}); i < n; i *= 2 {
		copy(added[i:], added[:i])
	}
}

// source is what a batch has of a leaf.
type source struct {
	column, values arrow.Array // the same, unless the column is nested

	// shred adds what a row has of the leaf. The first value gets the level repeated.
	shred func(to *levels, row int, repeated byte)
}

func sourcesOf(batch arrow.RecordBatch) (all []source) {
	for _, column := range batch.Columns() {
		for _, s := range leavesOf(column, 0, 0) {
			s.column = column
			all = append(all, s)
		}
	}
	return all
}

// leavesOf returns the leaves of an array that is inside of some lists, and whose nulls have the level defined.
func leavesOf(a arrow.Array, defined, lists byte) (all []source) {
	switch a := a.(type) {
	case *array.Struct:
		for i := range a.NumField() {
			all = append(all, leavesOf(a.Field(i), defined+1, lists)...)
		}
	case *array.Map: // a key is required, so it has no level of its own
		all = overElements(a, defined, lists, append(leavesOf(a.Keys(), defined+1, lists+1), leavesOf(a.Items(), defined+2, lists+1)...))
	case *array.List:
		all = overElements(a, defined, lists, leavesOf(a.ListValues(), defined+2, lists+1))
	default:
		all = []source{{values: a, shred: func(to *levels, row int, repeated byte) {
			to.add(repeated, defined+1)
			to.present = append(to.present, int32(row))
		}}}
	}
	if a.NullN() == 0 {
		return all
	}
	for i, present := range all {
		all[i].shred = func(to *levels, row int, repeated byte) {
			if a.IsNull(row) {
				to.add(repeated, defined)
			} else {
				present.shred(to, row, repeated)
			}
		}
	}
	return all
}

// overElements turns the leaves of the elements of a list into those of the list.
func overElements(list array.ListLike, defined, lists byte, all []source) []source {
	for i, element := range all {
		all[i].shred = func(to *levels, row int, repeated byte) {
			from, end := list.ValueOffsets(row)
			if from == end {
				to.add(repeated, defined+1)
			}
			for n := from; n < end; n++ {
				element.shred(to, int(n), repeated)
				repeated = lists + 1
			}
		}
	}
	return all
}

// levelsTo replaces some levels with those of the leaf. It reports whether each row has one value. Otherwise it sets to.present.
func (s *source) levelsTo(to *levels, isRepeated bool) (isDense bool) {
	to.reset()
	rows, isFlat := s.column.Len(), s.column == s.values
	switch {
	case s.column.NullN() == rows && !isRepeated:
		to.addRows(rows, 0)
	case isFlat && s.column.NullN() == 0:
		to.addRows(rows, 1)
		return true
	case isFlat:
		to.addRows(rows, 0)
		valid, first := s.column.NullBitmapBytes(), s.column.Data().Offset()
		present, count := slices.Grow(to.present, rows)[:rows], 0
		for row := range to.defined {
			defined := valid[(first+row)>>3] >> ((first + row) & 7) & 1
			to.defined[row], present[count] = defined, int32(row)
			count += int(defined)
		}
		to.present = present[:count]
	default:
		for row := range rows {
			s.shred(to, row, 0)
		}
		if !isRepeated {
			to.repeated = to.repeated[:0]
		}
	}
	return false
}
