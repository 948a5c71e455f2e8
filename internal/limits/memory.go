package limits

import (
	"context"
	"fmt"
	"math"
	"runtime/debug"

	"github.com/ledgerfold/ledgerfold/internal/util/option"
)

// Memory is the memory limit of a process in bytes, or 0 if it has none.
//
// Most work is divided to fit, but a value cannot be. It lies in memory as it was read, as JSON, in its column and compressed.
type Memory int64

const (
	valueCopies = 6
	safeCopies  = 8        // if such values follow each other, or the job rewrites them
	pageCopies  = 3        // of a page of Parquet: as it was read, decompressed, and as values
	baseBytes   = 64 << 20 // that a job takes without its data
)

// AlwaysFits is the size of a value that no limit refuses. A very low one is passed then, as it is by other things.
const AlwaysFits = 8 << 20

type memoryKey struct{}

// WithMemory returns a context for the jobs of a process with a limit. That is the whole limit, also if they share it.
func WithMemory(ctx context.Context, limit int64) context.Context {
	return context.WithValue(ctx, memoryKey{}, Memory(limit))
}

// MemoryOf returns the limit of WithMemory, or 0.
func MemoryOf(ctx context.Context) Memory {
	m, _ := ctx.Value(memoryKey{}).(Memory)
	return m
}

// ValueBytes returns the size of the largest value that fits.
func (m Memory) ValueBytes() int64 {
	if m <= 0 {
		return math.MaxInt64
	}
	return max(AlwaysFits, (int64(m)-baseBytes)/valueCopies)
}

// Check returns a NeedsMemory unless a value of so many bytes fits.
func (m Memory) Check(valueBytes int64) error {
	if valueBytes <= m.ValueBytes() {
		return nil
	}
	return NeedsMemory{ValueBytes: valueBytes, Limit: m}
}

// CheckPage is Check for a page of Parquet with large values. One value may be nearly all of it, so the error names a limit
// that is enough for that.
func (m Memory) CheckPage(pageBytes int64) error {
	needed := max(pageCopies*pageBytes, baseBytes+pageBytes*9/4) // near its limit, the runtime frees most of one copy in time
	if m <= 0 || pageBytes <= AlwaysFits || needed <= int64(m) {
		return nil
	}
	return NeedsMemory{ValueBytes: pageBytes, Limit: m, IsPage: true}
}

// IsLarge reports whether a value takes so much of the memory that jobs must finish with it before they take the next one.
func (m Memory) IsLarge(valueBytes int64) bool { return valueBytes > max(AlwaysFits, m.ValueBytes()/4) }

// Release gives unused memory back to the system before work on a large value. The runtime does that only after it has passed its limit.
func (m Memory) Release(valueBytes int64) {
	if m.IsLarge(valueBytes) {
		debug.FreeOSMemory()
	}
}

// MakeRoom is Check, and then Release.
func (m Memory) MakeRoom(valueBytes int64) error {
	err := m.Check(valueBytes)
	if err == nil {
		m.Release(valueBytes)
	}
	return err
}

// NeedsMemory is the error of a value that does not fit. It is no fault of its record, so that is never set aside.
type NeedsMemory struct {
	ValueBytes int64
	Limit      Memory
	IsPage     bool // ValueBytes is the size of a page of several values
}

func (e NeedsMemory) Error() string { return e.Spell(option.Flag) }

// Spell implements option.Speller.
func (e NeedsMemory) Spell(s option.Style) string {
	const step = 64 << 20
	size := e.ValueBytes + e.ValueBytes/64 + 2<<20 // with the rows of its block, and the names of its columns
	mibFor := func(copies int64) int64 { return (baseBytes + copies*size + step - 1) / step * step >> 20 }
	needed := s.Option("max-memory", fmt.Sprint(mibFor(safeCopies), "MiB"))
	if e.IsPage {
		return fmt.Sprintf("a page of %d bytes does not fit into the memory limit of %d MiB; it needs %s, or %d MiB if its values have about the same size",
			e.ValueBytes, e.Limit>>20, needed, mibFor(pageCopies))
	}
	return fmt.Sprintf("a value of %d bytes does not fit into the memory limit of %d MiB; it needs %s", e.ValueBytes, e.Limit>>20, needed)
}
