package manifest

import (
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/segments"
)

func TestACompanionOfATopicWithRowsHasRows(t *testing.T) {
	for want, create := range map[segments.Layout]func(tester, objstore.Store) *Topic{segments.LayoutRows: newFormat1Topic, segments.LayoutColumns: newTopic} {
		s := new(mem.Store)
		rejects, err := create(t, s).OpenCompanion(t.Context(), s, "rejects", Env{})
		if err != nil {
			t.Fatal(err)
		}
		if got := latest(t, rejects).Settings.Layout; got != want {
			t.Errorf("the layout is %q, want %q", got, want)
		}
	}
}

// Earlier releases must be able to read the defaults under both layouts, or they could not create topics.
func TestNewTopicsGetColumnsUnlessTheDefaultsKeepRows(t *testing.T) {
	s := new(mem.Store)
	for i, c := range []struct {
		assignment string
		want       segments.Layout
	}{
		{"retention=1h", segments.LayoutColumns}, {"layout=rows", segments.LayoutRows},
		{"retention=2h", segments.LayoutRows}, {"layout=columns", segments.LayoutColumns},
	} {
		if _, err := SetDefaults(t.Context(), s, []string{c.assignment}, env()); err != nil {
			t.Fatal(err)
		}
		if got, err := Defaults(t.Context(), s, env()); err != nil || got.Layout != c.want {
			t.Errorf("after %s the layout is %q, want %q: %v", c.assignment, got.Layout, c.want, err)
		}
		if text := textOf(t, s, defaultsChain(s, env()).key(uint64(i))); !strings.HasPrefix(text, `{"format":1,`) || strings.Contains(text, "layout") {
			t.Errorf("after %s the defaults are stored as %s", c.assignment, text)
		}
	}
}
