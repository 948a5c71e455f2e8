package schema

import (
	"encoding/binary"
	"math"
	"testing"

	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

func TestDecimalsOfEightBytesArePrintedAsLongerOnesAre(t *testing.T) {
	for _, n := range []int64{math.MinInt64, math.MinInt64 + 1, -1 << 56, -1, 0, 99, 1 << 56, 1e18, math.MaxInt64} {
		unscaled := binary.BigEndian.AppendUint64(nil, uint64(n))
		for scale := range 21 {
			got, want := appendDecimal(nil, unscaled, scale), jsonvalue.AppendDecimal(nil, jsonvalue.Unscaled(unscaled), scale)
			if string(got) != string(want) {
				t.Errorf("%d with the scale %d: got %s, want %s", n, scale, got, want)
			}
		}
	}
}
