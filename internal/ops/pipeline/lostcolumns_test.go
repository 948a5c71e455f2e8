package pipeline_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"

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

// The oracle: an export loses a column that the export before it had in some row, and that it has in none.
func TestAnExportLosesAColumnOnlyIfNoRowHasIt(t *testing.T) {
	t.Parallel()
	for seed := range uint64(tier.Rounds(t, 6, 40, 400)) {
		r := rand.New(rand.NewPCG(seed, 97))
		w := pipelinetest.NewWorld(t, "sources: [{from: 's3://in/t/', topic: t, key: id, snapshot: true, newest: true}]")
		count, had := 1+r.IntN(3<<r.IntN(10)), ""
		for day := range 5 {
			rows, has := make([]string, count), ""
			for _, name := range []string{"b", "c"} {
				if r.IntN(3) == 0 {
					continue
				}
				has += name
				for i := r.IntN(2) * r.IntN(count); i < count; i++ { // it may come only in the last rows
					rows[i] += fmt.Sprintf(`,%q:%d`, name, day)
				}
			}
			var text strings.Builder
			for i, members := range rows {
				fmt.Fprintf(&text, `{"id":%d,"a":%d%s}`+"\n", i, day, members)
			}
			w.Must(w.In.Put(t.Context(), fmt.Sprintf("t/2026-01-0%d.jsonl", day+1), strings.NewReader(text.String())))
			w.Sync("")
			m := w.Latest("t")
			loses := strings.Trim(had, has) != ""
			w.Equal(fmt.Sprintf("seed %d: a loss from %q to %q in %d rows", seed, had, has, count), m.HasDoubt(manifest.DoubtLostColumn), loses)
			if len(m.Doubts) > 0 {
				_, err := w.Topic("t").Commit(t.Context(), manifest.Change{Edit: manifest.Settle{Kinds: []manifest.DoubtKind{manifest.DoubtLostColumn}, Through: m.Version}})
				w.Must(err)
			}
			had = has
		}
	}
}
