package cursor

import (
	"cmp"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
)

// A line that is too long for the memory limit is skipped unread, and counts in the checksum as a bad line without a text. Two runs
// with different limits therefore make different checksums of the same input, which must not pass for another input:
//
//   - If this run skips a line that the source has read, nothing can be compared. The error is the lack of memory.
//   - If this run reads a line that the source has skipped, it must find the checksum that the lower limit has made. That limit is not
//     stored, but it has skipped all lines from some size on. So the run follows one sum for the size of each long line.

// skippedSums has these sums, in ascending order of their sizes.
type skippedSums []skippedSum

type skippedSum struct {
	from int // bytes of the shortest line that was skipped
	sum  uint64
	summer
}

// add adds a record with a digest. before is the checksum of this run without it, which by has made.
func (s *skippedSums) add(by summer, rec *appender.Record, before, digest uint64) {
	size := len(rec.Text)
	if rec.Raw != nil {
		size = len(rec.Raw)
	}
	if size > limits.AlwaysFits {
		at, isKnown := slices.BinarySearchFunc(*s, size, func(one skippedSum, size int) int { return cmp.Compare(one.from, size) })
		if at < len(*s) {
			before, by = (*s)[at].sum, (*s)[at].summer // so far, the next larger size has skipped the same lines
		}
		if !isKnown {
			*s = slices.Insert(*s, at, skippedSum{size, before, by})
		}
	}
	for i := range *s {
		one := &(*s)[i]
		if size >= one.from {
			one.sum = one.with(one.sum, &appender.Record{Line: rec.Line}, record.DigestOfBad(nil))
		} else {
			one.sum = one.with(one.sum, rec, digest)
		}
	}
}

func (s skippedSums) has(sum uint64) bool {
	return slices.ContainsFunc(s, func(one skippedSum) bool { return one.sum == sum })
}
