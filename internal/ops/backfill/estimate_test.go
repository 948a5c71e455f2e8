package backfill

import "testing"

// terabyte is the load of docs/large-tables.md.
func terabyte(tasks float64) load {
	const rows = 20e9
	return load{
		rows: rows, splits: 3700, inputs: 3700, tasks: tasks,
		rowBytes: 230 * rows, storedBytes: 29 * rows, keyBytes: 24 * rows, segmentBytes: 64 << 20, blockBytes: 1 << 20,
	}
}

func TestATerabyteIsAdvisedToTakeMoreThanTheLeastMemory(t *testing.T) {
	l := terabyte(100)
	const memory = 8 << 30
	t.Logf("%.0f GETs, %.0f of them between the rounds, and %.0f PUTs", l.rowGets(memory)+l.exchangeGets(memory), l.exchangeGets(memory), l.puts(memory))
	if l.suits(256<<20) || !l.suits(memory) {
		t.Errorf("256 MiB suit: %t; 8 GiB suit: %t", l.suits(256<<20), l.suits(memory))
	}
}

func TestAMillionFilesAreAdvisedToTakeGigabytes(t *testing.T) {
	l := load{rows: 1e6, splits: 64, inputs: 1e6, tasks: 8, rowBytes: 1e8, storedBytes: 1e7, keyBytes: 24e6, segmentBytes: 64 << 20, blockBytes: 1 << 20}
	if l.suits(1<<30) || !l.suits(4<<30) {
		t.Errorf("1 GiB suits: %t; 4 GiB suit: %t", l.suits(1<<30), l.suits(4<<30))
	}
}
