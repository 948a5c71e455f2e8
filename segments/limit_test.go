package segments

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

func TestASegmentGrowsUntilItsColumnsHaveTheirSize(t *testing.T) {
	const rowBytes, storedBytes = 4 << 20, 512 << 10
	random := rand.New(rand.NewPCG(1, 1))
	w := NewWriter(WriterSettings{Layout: LayoutColumns, Compression: CompressionLZ4, BatchBytes: 256 << 10}, Hasher{})
	var row int64
	for ; !w.Reaches(rowBytes, storedBytes); row++ {
		value := fmt.Appendf(nil, `{"n":%d,"random":"%x","same":%q}`, row, random.Uint64(), strings.Repeat("x", 100))
		if err := w.Append(&Message{Position: At(0, row), BatchSize: 1, Key: fmt.Append(nil, row), Value: value}); err != nil {
			t.Fatal(err)
		}
	}
	sealed, err := w.Seal(Range{After: None, Through: At(0, row-1)})
	if err != nil {
		t.Fatal(err)
	}
	if stored := sealed.Info.Bytes; w.Bytes() < 2*rowBytes || stored < storedBytes*9/10 || stored > storedBytes*12/10 {
		t.Errorf("%d rows of %d bytes are stored in %d", row, w.Bytes(), stored)
	}
}
