package weave

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestJoinEqualsItsPortableForm(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	text := func(size int) []byte {
		b := make([]byte, size+Room)
		for i := range b {
			b[i] = byte(random.Uint32())
		}
		return b[:size]
	}
	for range 2000 {
		rows, longest := random.IntN(20), 1<<random.IntN(8)
		columns := make([]Column, random.IntN(6))
		for i := range columns {
			offsets := []int32{random.Int32N(5)}
			for row := range rows {
				offsets = append(offsets, offsets[row]+int32(random.IntN(longest+2)))
			}
			columns[i] = Column{text(random.IntN(longest + 2)), offsets, text(int(offsets[rows])), random.IntN(2) == 0}
		}
		gotEnds, wantEnds := make([]int, rows), make([]int, rows)
		got, want := Join(nil, gotEnds, columns), joinPortable(nil, wantEnds, columns)
		if !bytes.Equal(got, want) || !slices.Equal(gotEnds, wantEnds) {
			t.Fatalf("%v became %q with ends %v, want %q with %v", columns, got, gotEnds, want, wantEnds)
		}
	}
}

func TestJoinPutsPrefixesAndQuotesAroundTexts(t *testing.T) {
	roomy := func(s string) []byte { return slices.Grow([]byte(s), Room) }
	ends := make([]int, 2)
	got := Join(nil, ends, []Column{{roomy("a="), []int32{0, 1, 1}, roomy("x"), true}, {roomy(",n="), []int32{1, 2, 4}, roomy("0123"), false}})
	if string(got) != `a="x",n=1a="",n=23` || ends[0] != 9 || ends[1] != 18 {
		t.Errorf("got %s with ends %v", got, ends)
	}
}
