package integers

import (
	"bytes"
	"fmt"
	"math"
	"math/bits"
	"math/rand/v2"
	"strings"
	"testing"
)

// edges returns the numbers around each power of ten and of two.
func edges() (all []int64) {
	around := []int64{math.MaxInt64 - 1}
	for _, power := range PowersOfTen {
		around = append(around, int64(power))
	}
	for shift := range 63 {
		around = append(around, 1<<shift)
	}
	for _, middle := range around {
		all = append(all, middle-1, middle, middle+1, 1-middle, -middle, -1-middle)
	}
	return all
}

func TestColumnsAreMeasuredAndPackedAsTheirNumbersAlone(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for _, edge := range edges() {
		for range 20 {
			numbers := make([]int64, 1+r.IntN(40))
			for i := range numbers {
				numbers[i] = edge / (1 + r.Int64N(1<<r.IntN(32))) * (1 - 2*r.Int64N(2))
			}
			numbers[r.IntN(len(numbers))] = edge
			checkColumn(t, numbers, 1+r.IntN(1+r.IntN(19)))
		}
	}
	if got := Width(append(make([]int64, groupSize), math.MinInt64)[1:]); got != 8 {
		t.Errorf("the lowest number takes %d bytes", got)
	}
}

func checkColumn(t *testing.T, numbers []int64, leastDigits int) {
	t.Helper()
	width, size := 1, 0
	for _, n := range numbers {
		for width < 8 && n<<(64-8*width)>>(64-8*width) != n {
			width *= 2
		}
		size += len(strings.TrimPrefix(fmt.Sprintf("%+.*d", leastDigits, n), "+"))
	}
	if got := Width(numbers); got != width || Bits(numbers) != bits.Len64(union(numbers)) {
		t.Fatalf("%d take %d bytes each, want %d", numbers, got, width)
	}
	if got, portable := TextBytes(numbers, leastDigits), textBytes(numbers, leastDigits); got != size || portable != size {
		t.Fatalf("%d with at least %d digits have %d bytes, and %d without vectors; want %d", numbers, leastDigits, got, portable, size)
	}
	want := []byte("before")
	for _, n := range numbers {
		for i := range width {
			want = append(want, byte(n>>(8*i)))
		}
	}
	if got := Append([]byte("before"), numbers, width); !bytes.Equal(got, want) {
		t.Fatalf("%d are packed as %x, want %x", numbers, got, want)
	}
}
