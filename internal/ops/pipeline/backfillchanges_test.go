package pipeline_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/manifest"
)

func TestABackfillThatEndsWithinAFileKnowsThatItsRestIsMissing(t *testing.T) {
	var rows []string
	for i := range 30000 {
		rows = append(rows, fmt.Sprintf("I,order-%d,1", i))
	}
	for name, c := range map[string]struct {
		change func(*world)
		doubts []manifest.DoubtKind
	}{
		"removed":  {func(w *world) { w.Must(w.In.Delete(w.Context(), "t/1.csv")) }, []manifest.DoubtKind{manifest.DoubtRemovedFile}},
		"grown":    {func(w *world) { w.put("t/1.csv", strings.Join(rows, " ")+" I,last,1") }, nil},
		"as it is": {func(*world) {}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, "sources: [{from: s3://in/t/, key: id}]")
			w.put("t/1.csv", strings.Join(rows, " "))
			p := w.Plan("t", 2)
			w.Equal("the splits", p.Splits, 2)
			w.Must(w.TryTask(t.Context(), nil, "t", p, 0))
			c.change(w)
			w.Tasks("t", p, 0, 1, 2, 3)
			w.Commit("t", p)
			w.doubts(c.doubts...)

			// A file that the topic has to its end may be removed.
			w.Must(w.In.Delete(t.Context(), "t/1.csv"))
			w.put("t/2.csv", "I,next,1")
			w.Sync("t:synced")
			w.doubts(c.doubts...)
		})
	}
}
