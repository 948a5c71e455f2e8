package template

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

func example() *Template {
	t := new(Template)
	t.Add(`{"a":`, String)
	t.Add(`, "`+strings.Repeat("long", 16)+`":`, Word)
	t.Add(`,"c":`, String)
	t.Add(`}`, End)
	return t
}

func row(a, long, c string) string {
	return `{"a":` + a + `, "` + strings.Repeat("long", 16) + `":` + long + `,"c":` + c + `}`
}

func join(lines []string) (text []byte, rows []Span) {
	for _, line := range lines {
		rows = append(rows, Span{From: int32(len(text)), To: int32(len(text) + len(line))})
		text = append(text, line...)
	}
	return slices.Grow(text, Slack), rows
}

func TestMatchFindsTheLeavesUntilARowDiffers(t *testing.T) {
	text, rows := join([]string{row(`"x"`, `-1.5`, `""`), row(`null`, `null`, `"é"`), row(`"\n"`, `1`, `""`), row(`"x"`, `1`, `""`)})
	leaves, count, isASCII := example().Match(nil, text, rows)
	var got []string
	for _, leaf := range leaves {
		if leaf == NoValue {
			got = append(got, "<null>")
		} else {
			got = append(got, string(text[leaf.From:leaf.To]))
		}
	}
	if want := []string{"x", "-1.5", "", "<null>", "<null>", "é"}; count != 2 || isASCII || !slices.Equal(got, want) {
		t.Errorf("got %q in %d rows, and isASCII is %v", got, count, isASCII)
	}
}

func FuzzTheKernelMatchesWhatThePortableCodeMatches(f *testing.F) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 300 {
		long := `"` + strings.Repeat("y", r.IntN(70)) + `"`
		line := []byte(row([]string{long, "null"}[r.IntN(2)], strings.Repeat("7", r.IntN(35)), long))
		const odd = "\"\\,} \x1f\x7f\xffn"
		line[r.IntN(len(line))] = odd[r.IntN(len(odd))]
		f.Add(string(line[:len(line)-r.IntN(2)*r.IntN(40)]), `"}`)
	}
	f.Fuzz(func(t *testing.T, line, next string) {
		text, rows := join([]string{row(`"x"`, `1`, `null`), line, next})
		template := example()
		got, count, isASCII := template.Match(nil, text, rows)
		want := make([]Span, len(rows)*template.leaves)
		wantCount, _ := matchPortable(template.steps, text, rows, want)
		if count != wantCount || !slices.Equal(got, want[:count*template.leaves]) {
			t.Fatalf("got %v in %d rows, want %v in %d", got, count, want, wantCount)
		}
		for i, leaf := range got {
			if isASCII && leaf != NoValue && i%3 != 1 && slices.ContainsFunc(text[leaf.From:leaf.To], func(c byte) bool { return c >= utf8.RuneSelf }) {
				t.Fatalf("%q is said to be ASCII", text[leaf.From:leaf.To])
			}
		}
	})
}
