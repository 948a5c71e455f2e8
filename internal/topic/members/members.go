// Package members tells which top-level members the values of a segment have, from their shapes. Under fold=partial, a value that has
// all members of the older ones replaces them, so a job that knows this need not read the older values.
package members

import (
	"context"
	"errors"
	"iter"

	"github.com/ledgerfold/ledgerfold/internal/value/partial"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
	"github.com/ledgerfold/ledgerfold/segments"
)

// errNotShredded says that only the text of a value tells its members.
var errNotShredded = errors.New("a value is not in columns")

// Each calls do with the names of the members of the rows in some blocks of a file, at least once for each list of names. It reads no
// column of their values. A list is valid during the call.
func Each(ctx context.Context, file *segments.File, blocks []int, do func(names [][]byte)) error {
	blocks, err := withValues(ctx, file, blocks)
	if err != nil {
		return err
	}
	doAll := func(names [][]byte) bool {
		do(names)
		return true
	}
	for e, err := range file.Project(ctx, blocks, segments.Projection{Member: func(string) bool { return false }}) {
		if err != nil {
			return err
		}
		shapes := e.Shapes()
		if shapes == nil || !shred.EachShape(shapes, UpTo(e.Len), doAll) {
			return errNotShredded
		}
		for row := range e.Len {
			if !shapes.Has(row) && e.HasValue(row) {
				value, _ := e.Value(row, nil) // a whole one has no error
				do(partial.Names(value))
			}
		}
	}
	return nil
}

// withValues returns some blocks without those that have only deletes. It fails if one of the others has no columns of values.
func withValues(ctx context.Context, file *segments.File, blocks []int) (shredded []int, _ error) {
	for _, i := range blocks {
		b := file.Blocks()[i]
		if b.IsShredded {
			shredded = append(shredded, i)
			continue
		}
		deletes, err := file.Tombstones(ctx)
		if err != nil {
			return nil, err
		}
		if deletes.CardinalityInRange(uint64(b.FirstRow), uint64(b.FirstRow)+uint64(b.Rows)) < uint64(b.Rows) {
			return nil, errNotShredded
		}
	}
	return shredded, nil
}

// AreInShapes reports whether the shapes of a block tell all members that some of its rows would replace. They do not for a value that is
// stored whole, or for a member that is only a placeholder.
func AreInShapes(block *segments.Rows, rows iter.Seq[int]) bool {
	shapes := block.Shapes()
	for row := range rows {
		if block.Kind(row) == segments.KindMessage && (shapes == nil || !shapes.Has(row)) {
			return false
		}
	}
	return shapes == nil || !shred.AnyTexts(shapes, partial.MayBeUnavailable)
}

// UpTo yields the numbers from 0 to n-1.
func UpTo(n int) iter.Seq[int] {
	return func(yield func(int) bool) {
		for i := 0; i < n && yield(i); i++ {
		}
	}
}
