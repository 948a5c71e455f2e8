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

func TestABackfillEndsAtAFileThatWasWrittenIfItsTimeMatters(t *testing.T) {
	t.Run("file-order time", func(t *testing.T) {
		w := newWorld(t, "sources: [{from: s3://in/t/, key: id, file-order: time}]")
		w.putAt(1, "x.csv", "I,a,old")
		w.putAt(2, "y.csv", "U,a,middle")
		p := w.Plan("t", 2)
		w.putAt(3, "x.csv", "I,a,old U,a,new")
		w.Tasks("t", p, 0, 1, 2, 3)
		w.Commit("t", p)
		w.Has("t", "a=new")
	})
	t.Run("names that tell no order", func(t *testing.T) {
		w := newWorld(t, "sources: [{from: s3://in/t/, key: id}]")
		w.putAt(1, "apple.csv", "I,a,old")
		w.putAt(2, "zebra.csv", "U,a,middle")
		p := w.Plan("t", 2)
		w.putAt(3, "apple.csv", "I,a,old U,a,new")
		w.Tasks("t", p, 0, 1, 2, 3)
		w.Commit("t", p)
		w.doubts(manifest.DoubtFileOrder)
	})
	t.Run("a numbered file may be corrected", func(t *testing.T) {
		w := newWorld(t, "sources: [{from: s3://in/t/, key: id}]")
		w.putAt(1, "1.csv", "I,a,wrong")
		w.putAt(2, "2.csv", "I,b,1")
		p := w.Plan("t", 2)
		w.putAt(3, "1.csv", "I,a,corrected")
		w.Tasks("t", p, 0, 1, 2, 3)
		w.Commit("t", p)
		w.Has("t", "a=corrected b=1")
		w.Equal("whether it has ended early", strings.Contains(w.Logged.String(), "ended early"), false)
	})
	t.Run("the newest file may grow", func(t *testing.T) {
		w := newWorld(t, "sources: [{from: s3://in/t/, key: id, file-order: time}]")
		w.putAt(1, "x.csv", "I,a,old")
		w.putAt(2, "y.csv", "U,a,middle")
		p := w.Plan("t", 2)
		w.putAt(3, "y.csv", "U,a,middle U,a,new")
		w.Tasks("t", p, 0, 1, 2, 3)
		w.Commit("t", p)
		w.Has("t", "a=new")
		w.Equal("whether it has ended early", strings.Contains(w.Logged.String(), "ended early"), false)
	})
	for name, load := range map[string]string{"a new full load": "I,a,reloaded", "a new full load with the same rows": "I,a,loaded"} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, "sources: [{from: s3://in/t/, key: id}]")
			w.putAt(1, "LOAD00000001.csv", "I,a,loaded")
			w.putAt(10, "20260101-001000000.csv", "U,a,changed")
			p := w.Plan("t", 2)
			w.putAt(24*60, "LOAD00000001.csv", load)
			w.Tasks("t", p, 0, 1, 2, 3)
			w.Commit("t", p)
			w.Has("t", "a="+strings.TrimPrefix(load, "I,a,"))
			w.doubts(manifest.DoubtLateFile)
		})
	}
}
