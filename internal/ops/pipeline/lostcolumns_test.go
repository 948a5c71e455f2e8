package pipeline_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/pipelinetest"
	"github.com/ledgerfold/ledgerfold/manifest"
)

func TestEachLossOfAColumnIsListedHoweverTheFilesArrive(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		headers, listedAt string
	}{
		{"ab ab abc", ""},
		{"ab a a a", "1"},
		{"ab ac ac", "1"},
		{"abc ab a", "12"},
		{"ab a ab", "1"},
		{"ab a ab a", "13"},
		{"ab a ab a ab a ab a", "13"}, // b is optional
	} {
		for _, isOneCycle := range []bool{false, true} {
			w := pipelinetest.NewWorld(t, "sources: [{from: 's3://in/t/', topic: t, key: id}]")
			listedAt, headers := "", strings.Fields(c.headers)
			for i, header := range headers {
				text := fmt.Sprintf("id,%s\n%d%s\n", strings.Join(strings.Split(header, ""), ","), i, strings.Repeat(",1", len(header)))
				w.Must(w.In.Put(t.Context(), fmt.Sprintf("t/%d.csv", i), strings.NewReader(text)))
				if isOneCycle && i < len(headers)-1 {
					continue
				}
				w.Sync("")
				m := w.Latest("t")
				for _, d := range m.Doubts {
					for j := range headers {
						if d.Kind == manifest.DoubtLostColumn && strings.Contains(d.Reason, fmt.Sprintf("%d.csv lacks", j)) {
							listedAt += fmt.Sprint(j)
						}
					}
				}
				if len(m.Doubts) > 0 {
					_, err := w.Topic("t").Commit(t.Context(), manifest.Change{Edit: manifest.Settle{Kinds: []manifest.DoubtKind{manifest.DoubtLostColumn}, Through: m.Version}})
					w.Must(err)
				}
			}
			w.Equal(fmt.Sprint(c.headers, ", in one cycle: ", isOneCycle), listedAt, c.listedAt)
		}
	}
}
