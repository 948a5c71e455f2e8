package primarykey

import (
	"slices"
	"strings"
	"testing"
)

func TestANewNameBesideAnUnsentColumnIsNoReusedColumn(t *testing.T) {
	for _, c := range []struct {
		name   string
		events []string // the columns of each; one that lacks doc has not sent it
		reused []string
	}{
		{"renamed", []string{"id a doc", "id b", "id b", "id b doc"}, nil},
		{"dropped and another added", []string{"id a doc", "id b", "id doc b"}, nil},
		{"renamed and later added again", []string{"id a doc", "id b", "id b doc", "id doc b"}, []string{"b"}},
		{"added and later added again", []string{"id doc", "id b c", "id doc b c", "id doc c b"}, []string{"b"}},
	} {
		var layout Layout
		var all []string
		for _, event := range c.events {
			s := Sighting{Columns: strings.Fields(event), KeepsOrder: true}
			if !slices.Contains(s.Columns, "doc") {
				s.Unsent = []string{"doc"}
			}
			var reused []string
			layout, reused = layout.After(s)
			all = append(all, reused...)
		}
		if !slices.Equal(all, c.reused) {
			t.Errorf("%s: got the reused columns %q, want %q", c.name, all, c.reused)
		}
	}
}

// Such a row would look as if all columns had been dropped, and the next one as if they had come back.
func TestARowWithNaNHasItsColumns(t *testing.T) {
	if got := ColumnsOf(nil, []byte(`{"id":1,"score":NaN,"list":[-Infinity]}`)); !slices.Equal(got, []string{"id", "score", "list"}) {
		t.Errorf("got the columns %q", got)
	}
}
