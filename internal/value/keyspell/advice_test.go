package keyspell

import (
	"strings"
	"testing"
)

func TestAKeyWithOtherColumnsGetsAdvice(t *testing.T) {
	one := Spelling{Shape: bare, Parts: []part{{Name: "id"}}}
	two := Spelling{Shape: object, Parts: []part{{Name: "id"}, {Name: "region"}}}
	for _, c := range []struct {
		spelling    Spelling
		typed, want string
	}{
		{AsWritten, `{"id":1}`, ""},
		{one, `17`, ""},
		{one, `{"id":17}`, ""},
		{one, `{"id":17,"region":"eu"}`, "the column id"},
		{two, `{"region":"eu","ID":17}`, ""},
		{two, `17`, `'{"id":…,"region":…}'`},
		{two, `{"id":17,"zone":"eu"}`, "several columns"},
	} {
		got := c.spelling.Advice([]byte(c.typed))
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s in %s: got %q, want %q", c.typed, c.spelling, got, c.want)
		}
	}
}
