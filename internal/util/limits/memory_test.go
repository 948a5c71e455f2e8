package limits

import (
	"strconv"
	"strings"
	"testing"
)

// These are the largest inputs of their kinds that 0.4.0 was measured to load in a container of each size.
func TestWhatAnEarlierReleaseHasLoadedIsAdmitted(t *testing.T) {
	for _, c := range []struct {
		what        string
		size, admit int64
	}{
		{"a record in a cycle of 128 MiB", 28_000_000, Memory(128 << 20).RecordBytes()},
		{"a record in an import of 128 MiB", 40_000_000, Memory(128 << 20).RecordBytes()},
		{"a record in an import of 512 MiB", 160_000_000, Memory(512 << 20).RecordBytes()},
		{"a line with a dropped column in 128 MiB", 40_000_000, Memory(128 << 20).ReadBytes()},
		{"a page of DuckDB in 192 MiB", 100 << 20, Memory(192 << 20).HoldBytes()},
	} {
		if c.size > c.admit {
			t.Errorf("%s: %d bytes are admitted, want %d", c.what, c.admit, c.size)
		}
	}
}

func TestARecordIsSafeUnderTheLimitThatItsErrorNames(t *testing.T) {
	for size := int64(AlwaysFits); size < 1<<31; size += size / 7 {
		mib, err := strconv.ParseInt(strings.TrimSuffix(EnoughFor(size), "MiB"), 10, 64)
		if safe := Memory(mib << 20).SafeBytes(); err != nil || safe < size {
			t.Errorf("%d bytes need %s, under which %d are safe: %v", size, EnoughFor(size), safe, err)
		}
	}
}
