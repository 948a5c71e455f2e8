package limits

import (
	"fmt"
	"io"
	"math"
	"runtime/debug"

	"github.com/ledgerfold/ledgerfold/internal/util/option"
)

// Memory is the memory limit of a process in bytes, or 0 if it has none.
//
// Most work is divided to fit, but a record cannot be. It lies in memory as it was read, as JSON, in its column and compressed. How
// many of these copies exist at once depends on its source and on how well it compresses, so sizes fall into ranges:
//
//	0 ---------- SafeBytes ---------- RecordBytes ---------->
//	     fits            is tried, with        is a bad
//	                     a warning             record
//
// The limit defaults to that of the container, so a refusal also stops users who have never chosen one. The sizes above which
// something is refused therefore assume the best case: they must admit all that any release has loaded within the limit.
type Memory int64

// The copies of a large record that the process holds at its peak, and what it takes beside them. bench/README.md has the measurements.
const (
	readCopies  = 2 // at least, to read it and to make a value of it
	leastCopies = 3 // at least, to store it
	denseCopies = 5 // at least, to store it if it does not compress
	usualCopies = 6 // to store and publish it, if it does not compress
	mostCopies  = 8 // if such records follow each other, or a job rewrites them

	leastBaseBytes = 8 << 20 // without the code of the program, which the system can page out
	usualBaseBytes = 64 << 20
)

// AlwaysFits is the size of a record that no limit refuses. A very low one is passed then, as it is by other things.
const AlwaysFits = 8 << 20

// SafeBytes returns the size up to which a record is expected to fit.
func (m Memory) SafeBytes() int64 { return m.share(usualBaseBytes, usualCopies) }

// RecordBytes returns the size above which a record cannot fit.
func (m Memory) RecordBytes() int64 { return m.share(leastBaseBytes, leastCopies) }

// IncompressibleBytes is RecordBytes for a record that does not compress.
func (m Memory) IncompressibleBytes() int64 { return m.share(leastBaseBytes, denseCopies) }

// ReadBytes returns the size above which a line, a value of a database or a stored value cannot be read. It is half as much again as
// RecordBytes, which admits the hex form of any bytes that fit in base64.
func (m Memory) ReadBytes() int64 {
	return max(AlwaysFits*leastCopies/readCopies, m.share(leastBaseBytes, readCopies))
}

// GatherBytes returns the size above which a row that arrives in pieces cannot be joined, even if little of it is then copied.
func (m Memory) GatherBytes() int64 {
	const besideBytes = 48 << 20 // the program, and the pieces that have not been given back yet
	return max(m.ReadBytes(), m.share(min(int64(m)/3, besideBytes), 1))
}

// HoldBytes returns the size above which not even one copy of something fits.
func (m Memory) HoldBytes() int64 { return max(m.ReadBytes(), m.share(leastBaseBytes, 1)) }

// share returns the size of which so many copies fill the memory above a base.
func (m Memory) share(baseBytes, copies int64) int64 {
	if m <= 0 {
		return math.MaxInt64
	}
	return max(AlwaysFits, (int64(m)-baseBytes)/copies)
}

// CheckRecord returns a NeedsMemory if a record of a size cannot fit.
func (m Memory) CheckRecord(size int64) error {
	if size <= m.RecordBytes() {
		return nil
	}
	return NeedsMemory{What: Record, Bytes: size, Limit: m}
}

// IsLarge reports whether a value takes so much of the memory that jobs must finish with it before they take the next one.
func (m Memory) IsLarge(valueBytes int64) bool { return valueBytes > max(AlwaysFits, m.SafeBytes()/4) }

// Release gives unused memory back to the system before work on a large value. The runtime does that only after it has passed its limit.
func (m Memory) Release(valueBytes int64) {
	if m.IsLarge(valueBytes) {
		debug.FreeOSMemory()
	}
}

// EnoughFor returns a limit under which records of a size are safe, as a value of the option max-memory.
func EnoughFor(size int64) string {
	size += size/64 + 2<<20 // the rows of its block, and the names of its columns
	return limitAbove(usualBaseBytes + mostCopies*size)
}

// enoughToHold is EnoughFor for a batch or for pages, whose records are copied only a few at a time. The next batch may be read
// before the last one is freed.
func enoughToHold(size int64) string { return limitAbove(usualBaseBytes + 2*size) }

func limitAbove(size int64) string {
	const step = 64 << 20
	return fmt.Sprint((size+step-1)/step*step>>20, "MiB")
}

// Input is a stream with the memory limit under which it is read. segments.NewArrowReader recognizes it, so that the limit need not
// be part of that public API.
type Input struct {
	io.Reader
	Memory Memory
}

// Indivisible names what must be in memory as a whole.
type Indivisible string

// The indivisible things.
const (
	Record      Indivisible = "record"
	Page        Indivisible = "Parquet page" // one of its values may be nearly all of it
	StoredValue Indivisible = "stored value"

	// The sizes of these two are all that they take in memory: both forms of what is compressed, and dictionaries.
	Pages      Indivisible = "set of Parquet pages" // one of each column
	ArrowBatch Indivisible = "batch of Arrow"
)

// NeedsMemory is the error of something that cannot fit. Its text quotes no data.
type NeedsMemory struct {
	What  Indivisible
	Bytes int64
	Limit Memory
}

func (e NeedsMemory) Error() string { return e.Spell(option.Flag) }

// Spell implements option.Speller.
func (e NeedsMemory) Spell(s option.Style) string {
	const tooLarge = "%s %d bytes to read, which does not fit into the memory limit of %d MiB; it needs %s, or a file with smaller %s"
	switch needed := s.Option("max-memory", enoughToHold(e.Bytes)); e.What {
	case Pages:
		return fmt.Sprintf(tooLarge, "the Parquet pages and dictionaries of a row group take", e.Bytes, e.Limit>>20, needed, "pages or row groups")
	case ArrowBatch:
		return fmt.Sprintf(tooLarge, "an Arrow batch with its dictionaries takes", e.Bytes, e.Limit>>20, needed, "batches and dictionaries")
	}
	needed := s.Option("max-memory", EnoughFor(e.Bytes))
	return fmt.Sprintf("a %s of %d bytes does not fit into the memory limit of %d MiB; it needs %s", e.What, e.Bytes, e.Limit>>20, needed)
}
