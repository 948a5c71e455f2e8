package jsonscan

import (
	"math"
	"math/rand/v2"
	"strconv"
	"testing"
)

func TestIntegersAreWrittenAndReadAsByStrconv(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	numbers := []int64{math.MinInt64, math.MaxInt64}
	for power := int64(1); power <= 1e18; power *= 10 {
		numbers = append(numbers, power-1, power, power+1)
		if power == 1e18 {
			break
		}
	}
	for n := range int64(10_000) {
		numbers = append(numbers, n, n*10_000, int64(r.Uint64())>>r.IntN(64))
	}
	for _, n := range numbers {
		text := strconv.AppendInt(nil, n, 10)
		if got := AppendInt([]byte("x"), n); string(got) != "x"+string(text) {
			t.Fatalf("%d is written as %s", n, got)
		}
		if r.IntN(2) == 0 {
			text[r.IntN(len(text))] = byte(r.IntN(256))
		}
		want, err := strconv.ParseUint(string(text), 10, 63)
		if got, ok := Natural(text); ok != (err == nil && len(text) <= 19) || (ok && got != int64(want)) {
			t.Fatalf("%q is read as %d, %t", text, got, ok)
		}
	}
}

func TestOnlyAValidLastNumberIsCutOff(t *testing.T) {
	for text, want := range map[string]string{
		`{"id":17}`: `{"id":`, `{"a":"b","id":0}`: `{"a":"b","id":`,
		``: "", `}`: "", `1}`: "", `{"id":}`: "", `{"id":017}`: "", `{"id":-1}`: "", `{"id":1.5}`: "", `{"id":"1"}`: "", `{"id":12345678901234567890}`: "",
	} {
		if got := BeforeLastNumber([]byte(text)); string(got) != want {
			t.Errorf("%s begins with %s, want %s", text, got, want)
		}
	}
}
