package textcopy

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"testing"
)

// guarded returns a slice with a length and a capacity, and a check that nothing behind that capacity was written.
func guarded(t *testing.T, content []byte, room int) (_ []byte, check func()) {
	guard := bytes.Repeat([]byte{0xEE}, 64)
	memory := slices.Concat(content, make([]byte, room), guard)
	size := len(content) + room
	return memory[:len(content):size], func() {
		if !bytes.Equal(memory[size:], guard) {
			t.Fatal("memory behind the capacity was written")
		}
	}
}

func TestTextsAreCopiedAsAppendWould(t *testing.T) {
	defer func(was bool) { hasVectors = was }(hasVectors)
	for _, hasVectors = range []bool{hasVectors, false} {
		source := rand.NewChaCha8([32]byte{1})
		r := rand.New(source)
		for round := range 4000 {
			offsets, longest := []int32{r.Int32N(3)}, 1+r.Int32N(1<<r.IntN(9))
			for range r.IntN(1 << r.IntN(9)) {
				offsets = append(offsets, offsets[len(offsets)-1]+r.Int32N(longest+1))
			}
			count, content := len(offsets)-1, make([]byte, offsets[len(offsets)-1])
			_, _ = source.Read(content)
			text, _ := guarded(t, content, r.IntN(2*Slack))
			dst, checkGuard := guarded(t, content[:min(len(content), r.IntN(5))], r.IntN(2*len(content)+2*Slack))
			want, wantEnds, wantsNull := slices.Clone(dst), []int32{}, false
			ends, hasNull := make([]int32, count), false
			stride := 1 + r.IntN(3)
			rows, spans := make([]int, count), make([]Span, max(0, (count-1)*stride+1))
			for i := range count {
				rows[i] = r.IntN(count)
				if round%3 == 0 {
					rows[i] = i
					want = binary.LittleEndian.AppendUint32(want, uint32(offsets[i+1]-offsets[i]))
				}
				span := Span{offsets[rows[i]], offsets[rows[i]+1]}
				if round%3 == 1 && r.IntN(2*count) < round%5 {
					span, wantsNull = Null, true
				} else {
					want = append(want, text[span.From:span.To]...)
				}
				spans[i*stride], wantEnds = span, append(wantEnds, int32(len(want)))
			}
			had := len(dst)
			switch round % 3 {
			case 0:
				dst = AppendWithLengths(dst, ends, text, offsets)
			case 1:
				dst, hasNull = AppendSpans(dst, ends, text, spans, stride)
			case 2:
				dst = AppendRows(dst, ends, text, offsets, rows)
			}
			checkGuard()
			if !bytes.Equal(dst, want) || !slices.Equal(ends, wantEnds) || hasNull != wantsNull {
				t.Fatalf("round %d, vectors %v: got %x with ends %v and null %v\nwant %x with ends %v",
					round, hasVectors, dst, ends, hasNull, want, wantEnds)
			}
			if len(dst) > had && cap(dst)-len(dst) < Slack {
				t.Fatalf("round %d, vectors %v: only %d bytes of slack", round, hasVectors, cap(dst)-len(dst))
			}
		}
	}
}

func TestASpanOutsideOfItsTextPanics(t *testing.T) {
	for _, span := range []Span{{5, 4}, {-2, 4}, {0, 101}, {0, -1}, {-3, -2}} {
		func() {
			defer func() {
				if recover() == nil {
					t.Errorf("%v was copied", span)
				}
			}()
			AppendSpans(make([]byte, 0, 1000), make([]int32, 1), make([]byte, 100), []Span{span}, 1)
		}()
	}
}
