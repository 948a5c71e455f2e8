package partial_test

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/value/partial"
)

func TestAMergerGivesWhatMergeDoes(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	pick := func(usual int, from ...string) string { // the others are seldom
		if r.IntN(12) > 0 {
			from = from[:usual]
		}
		return from[r.IntN(len(from))]
	}
	draw := func() []byte {
		var members []string
		for range r.IntN(6) {
			name := pick(6, `"a"`, `"b"`, `"c"`, `"ab"`, `"A"`, `""`, `"\u0061"`, `"\ud800"`, ` "a" `)
			members = append(members, name+":"+pick(4, "1", "null", `{"a": 2}`, `"x\n"`, `"`+partial.Unavailable+`"`, "NaN", "tru"))
		}
		return []byte(pick(1, "{", " {", "[") + strings.Join(members, ",") + "}")
	}
	var m partial.Merger
	for range 20_000 {
		older, newer := draw(), draw()
		if got, want := m.Merge(older, newer), partial.Merge(older, newer); string(got) != string(want) {
			t.Fatalf("%s after %s gives %s, want %s", newer, older, got, want)
		}
	}
}
