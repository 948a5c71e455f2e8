package parquet

import (
	stdbytes "bytes"
	"math/rand/v2"
	"testing"
	"unicode/utf8"
)

func TestShortBoundsEncloseTheirValueAndStayText(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	alphabets := [][]string{{"a", "é", "€", "\ud7ff", "\U0010ffff", "\x7f"}, {"\U0010ffff"}, {"\xff"}, {"\xff", "\xfe", "a"}}
	for range 2000 {
		alphabet := alphabets[random.IntN(len(alphabets))]
		var value []byte
		for range random.IntN(50) {
			value = append(value, alphabet[random.IntN(len(alphabet))]...)
		}
		before := stdbytes.Clone(value)
		lower, upper := shortPrefix(value), shortAbove(value)
		isText := utf8.Valid(value)
		if !stdbytes.Equal(value, before) || stdbytes.Compare(lower, value) > 0 || stdbytes.Compare(upper, value) < 0 || (isText && !(utf8.Valid(lower) && utf8.Valid(upper))) {
			t.Fatalf("%q has the bounds %q and %q", before, lower, upper)
		}
		if len(lower) > pageBoundBytes || (len(upper) > pageBoundBytes+1 && len(alphabet) > 1 && stdbytes.Contains(lower, []byte("a"))) {
			t.Fatalf("%q has the long bounds %q and %q", value, lower, upper)
		}
	}
}
