package compactor

import "testing"

func TestDonorsAndTheirReadsTakeNoMoreMemoryThanTheResolveTasks(t *testing.T) {
	for _, memory := range []int64{128 << 20, 512 << 20, 16 << 30} {
		p := Policy{Memory: memory}.withDefaults(new(version))
		valueBytes, readBytes := donorMemory(p)
		held := valueBytes + int64(p.Parallel+1)*readBytes*inflation
		if most := p.RangeBytes * int64(p.Parallel); held > most {
			t.Errorf("with %d bytes of memory, the donors take %d, want at most %d", memory, held, most)
		}
	}
}
