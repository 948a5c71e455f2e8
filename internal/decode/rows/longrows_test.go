package rows

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

// scanInPieces gives a scanner a text in pieces of random sizes.
func scanInPieces(r *rand.Rand, s rowScanner, text []byte) (size int, isEnded bool) {
	for !isEnded && size < len(text) {
		var n int
		n, isEnded = s.scan(text[size:min(len(text), size+1+r.IntN(4))])
		size += n
	}
	return size, isEnded
}

// If the two differed, skipping a row would swallow others, or make rows of its rest.
func TestASkippedRowOfCSVEndsWhereTheParserEndsIt(t *testing.T) {
	const alphabet = "a,,\"\" \r\n"
	r := rand.New(rand.NewPCG(1, 2))
	for range 20_000 {
		d := dialect{delimiter: ',', endsAtCR: r.IntN(2) == 0, isSpaced: r.IntN(2) == 0}
		text := make([]byte, 1+r.IntN(14))
		for i := range text {
			text[i] = alphabet[r.IntN(len(alphabet))]
		}
		text = append(text, 'z')
		end, want, _ := d.rowEnd(text)
		s := &cellScanner{dialect: d}
		size, isEnded := scanInPieces(r, s, text)
		if size != want || isEnded != (want > end) || s.lines() != d.countLines(text[:want]) {
			t.Fatalf("%+v: %q ends after %d bytes and %d lines, want %d and %d", d, text, size, s.lines(), want, d.countLines(text[:want]))
		}
	}
}

func TestASkippedValueOfJSONEndsWhereTheParserEndsIt(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for _, value := range []string{`{}`, `"a\"}"`, "{\n\"a\": [1, {\"b\": \"}]\\\\\"}],\n\"c\": \"{\"\n}", `[[],"\\\"["]`} {
		s := new(valueScanner)
		size, isEnded := scanInPieces(r, s, []byte(value+`,{"next":1}`))
		if !isEnded || size != len(value) || s.lines() != bytes.Count([]byte(value), newline) {
			t.Errorf("%s ends after %d bytes and %d lines", value, size, s.lines())
		}
	}
}
