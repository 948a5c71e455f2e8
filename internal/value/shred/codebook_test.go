package shred

import "testing"

func TestCodesBehindOtherLeavesAreNotCopiedBeyondTheLimit(t *testing.T) {
	book := NewCodebook(1, func(m *Member) { m.AddText([]byte("0123456789")) })
	var table Table
	defer table.Release()
	m := table.AddMember("a")
	m.AddText([]byte("plain"))
	if size := m.AddCodes(book, make([]int32, 1000), 25); size != 30 || m.rows != 3 {
		t.Errorf("got the size %d and %d rows, want 30 and 3", size, m.rows)
	}
}
