package integers

import (
	"math/rand/v2"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/util/textcopy"
)

var unsignedNumber = regexp.MustCompile(`^(0|[1-9]\d*)(\.(\d+))?$`)

// shortNumber is the definition of what ParseShort reads.
func shortNumber(text string, least int) (digits int64, decimals int, ok bool) {
	parts := unsignedNumber.FindStringSubmatch(text)
	if parts == nil || len(text) > 8 {
		return 0, 0, false
	}
	digits, _ = strconv.ParseInt(parts[1]+parts[3], 10, 64)
	decimals = len(parts[3])
	return digits, decimals, decimals == least || decimals > least && !strings.HasSuffix(text, "0")
}

// drawNumber returns a number with at least so many decimals, into which it sometimes puts any byte.
func drawNumber(r *rand.Rand, least int) string {
	text := []byte(strconv.Itoa(r.IntN(int(PowersOfTen[r.IntN(7-least)]))))
	if decimals := least + r.IntN(2)*r.IntN(2); decimals > 0 {
		text = append(text, '.')
		for range decimals {
			text = append(text, byte('0'+r.IntN(10)))
		}
	}
	switch r.IntN(40) {
	case 0:
		text[r.IntN(len(text))] = byte(r.IntN(256))
	case 1:
		text[r.IntN(len(text))] = "0..-e"[r.IntN(5)]
	case 2:
		text = text[:r.IntN(len(text))]
	case 3:
		text = append(text, "1234567"[:r.IntN(8)]...)
	}
	return string(text)
}

func TestShortNumbersAreParsedAsEachAlone(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	hasKernel := packVectorized(make([]byte, groupSize), make([]int64, groupSize), 1) > 0
	for range 30_000 {
		count, least := r.IntN(20), r.IntN(4)
		texts, cells := Texts{Stride: 1 + r.IntN(3)}, make([]string, count)
		for i := range count * texts.Stride {
			cell, span := "null", textcopy.Null
			if r.IntN(100) > 0 {
				cell = drawNumber(r, least)
				span = textcopy.Span{From: int32(len(texts.Text)), To: int32(len(texts.Text) + len(cell))}
				texts.Text = append(texts.Text, cell...)
			}
			texts.Spans = append(texts.Spans, span)
			if i%texts.Stride == 0 {
				cells[i/texts.Stride] = cell
			}
		}
		texts.Text = append(texts.Text, "1.345678"[r.IntN(2)*r.IntN(8):]...)

		digits, decimals := make([]int64, count), make([]uint8, count)
		got, want := ParseShort(digits, decimals, texts, uint8(least)), 0
		for ; hasKernel && want < count; want++ {
			n, scale, ok := shortNumber(cells[want], least)
			if !ok || int(texts.Spans[want*texts.Stride].From)+8 > len(texts.Text) {
				break
			}
			if want < got && (digits[want] != n || int(decimals[want]) != scale) {
				t.Fatalf("%s is read as %d with %d decimals", cells[want], digits[want], decimals[want])
			}
		}
		if got != want/4*4 {
			t.Fatalf("with %d decimals, %d of %q are read, want %d", least, got, cells, want/4*4)
		}
	}
}
