package partial

import (
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestMerge(t *testing.T) {
	for _, c := range []struct{ older, newer, want string }{
		{`{"a":1,"b":2}`, `{"a":3}`, `{"a":3,"b":2}`},
		{`{"a":1,"b":2}`, `{"b":3}`, `{"b":3,"a":1}`},
		{`{"a":1}`, `{"b":3}`, `{"b":3,"a":1}`},
		{`{"a":1}`, `{}`, `{"a":1}`},
		{`{"a":1}`, `{"a":null}`, `{"a":null}`},
		{`{"a":1}`, ` { "a" : 2 } `, ` { "a" : 2 } `},                                                 // nothing stays
		{` { "a" : 1.50e+3, "b" : [ 1, 2 ] }`, `{ "c" : "é" }`, `{"c":"é","a":1.50e+3,"b":[ 1, 2 ]}`}, // values keep their bytes
		{`{"a":1}`, `{"\u0061":2}`, `{"\u0061":2}`},
		{`{"a":{"x":1}}`, `{"a":{"y":2}}`, `{"a":{"y":2}}`}, // only top-level members are merged
		{`{"a":1,"b":2}`, `{"a":"` + Unavailable + `","b":"` + UnavailableBytes + `","c":3}`, `{"c":3,"a":1,"b":2}`},
		{`{"b":2}`, `{"a":"` + Unavailable + `"}`, `{"a":"` + Unavailable + `","b":2}`}, // there is no other value
		{`{"a":1,"a":2}`, `{"b":3}`, `{"b":3,"a":1,"a":2}`},
		{`{"a":NaN,"b":1}`, `{"b":-Infinity}`, `{"b":-Infinity,"a":NaN}`}, // values that are almost JSON
		{"\ufeff" + `{"a":"\ud83d"}`, "\ufeff" + `{"b":[Infinity]}`, `{"b":[Infinity],"a":"\ud83d"}`},
		{`{"\ud83d":1,"\ud83e":1}`, `{"\ud83e":2}`, `{"\ud83e":2,"\ud83d":1}`},
		{`{"a":1}`, `text`, `text`}, {`{"a":1}`, ``, ``}, {`{"a":1}`, `[1]`, `[1]`}, {`{"a":1}`, `null`, `null`},
		{`text`, `{"a":1}`, `{"a":1}`}, {`{"a":1}x`, `{"b":1}`, `{"b":1}`}, {`{"a":1`, `{"b":1}`, `{"b":1}`}, {`{"a":1}`, `{"b":1} {}`, `{"b":1} {}`},
	} {
		if got := string(Merge([]byte(c.older), []byte(c.newer))); got != c.want {
			t.Errorf("Merge(%s, %s) = %s, want %s", c.older, c.newer, got, c.want)
		}
	}
}

// TestMergeIsAssociative: a reader merges from the newest message on, and compaction in steps.
func TestMergeIsAssociative(t *testing.T) {
	object := rapid.Custom(func(t *rapid.T) []byte {
		blank := rapid.SampledFrom([]string{"", " "})
		var members []string
		for _, name := range rapid.SliceOfDistinct(rapid.SampledFrom([]string{"a", "b", "c", "d"}), rapid.ID).Draw(t, "names") {
			value := rapid.SampledFrom([]string{"1", "2", "null", "NaN", `"\ud83d"`, `"` + Unavailable + `"`}).Draw(t, "value")
			members = append(members, fmt.Sprintf("%s%q:%s%s", blank.Draw(t, "blank"), name, blank.Draw(t, "blank"), value))
		}
		return []byte("{" + strings.Join(members, ",") + blank.Draw(t, "blank") + "}")
	})
	rapid.Check(t, func(t *rapid.T) {
		a, b, c := object.Draw(t, "a"), object.Draw(t, "b"), object.Draw(t, "c")
		if left, right := string(Merge(Merge(a, b), c)), string(Merge(a, Merge(b, c))); left != right {
			t.Fatalf("%s and %s", left, right)
		}
	})
}

func TestWithout(t *testing.T) {
	isOne := func(value []byte) bool { return string(value) == "1" }
	for _, c := range [][2]string{
		{`{"a":1,"b":2,"c":1}`, `{"b":2}`}, {`{"a":1}`, `{}`}, {`{ "a" : 2 }`, `{ "a" : 2 }`}, {`1`, `1`},
	} {
		if got := string(Without([]byte(c[0]), isOne)); got != c[1] {
			t.Errorf("Without(%s) = %s, want %s", c[0], got, c[1])
		}
	}
}

func TestHaveSameMembers(t *testing.T) {
	for other, want := range map[string]bool{`{"b":1,"a":NaN}`: true, `{"a":1,"b":NaN}`: false, `{"a":NaN}`: false, `text`: false} {
		if HaveSameMembers([]byte(`{"a":NaN,"b":1}`), []byte(other)) != want {
			t.Errorf("%s: want %v", other, want)
		}
	}
}
