package pipeline_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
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
	for seed := range uint64(tier.Rounds(t, 4, 20, 200)) {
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

// isLossListed reports whether the topic t has lost a column, and acknowledges that.
func isLossListed(t *testing.T, w *pipelinetest.World) bool {
	m := w.Latest("t")
	if !m.HasDoubt(manifest.DoubtLostColumn) {
		return false
	}
	_, err := w.Topic("t").Commit(t.Context(), manifest.Change{Edit: manifest.Settle{Kinds: []manifest.DoubtKind{manifest.DoubtLostColumn}, Through: m.Version}})
	w.Must(err)
	return true
}

// The oracle: the files stop to send b. That is listed once: at once if they write their nulls, and otherwise when b is null in all rows.
// The member c is sparse, and the first row keeps it.
func TestAColumnThatLeavesJSONFilesIsListedWhenThatIsCertain(t *testing.T) {
	t.Parallel()
	for seed := range uint64(tier.Rounds(t, 8, 30, 100)) {
		r := rand.New(rand.NewPCG(seed, 97))
		writesNulls, isPartial, areArchived := r.IntN(3) == 0, r.IntN(5) == 0, r.IntN(4) == 0
		w := pipelinetest.NewWorld(t, fmt.Sprintf("sources: [{from: 's3://in/t/', topic: t, key: id, delete-when: gone=true, set: {fold: %s}}]",
			map[bool]string{false: "last", true: "partial"}[isPartial]))
		hasB, wasListed, stop, before := make(map[int]bool), false, 1+r.IntN(3), ""
		for day := range 8 {
			var text strings.Builder
			ids := r.Perm(7)[:5+r.IntN(3)]
			for _, id := range ids {
				row := fmt.Sprintf(`{"id":%d,"a":%d`, id, day)
				if day < stop {
					row += `,"b":1`
				}
				switch {
				case id == 0 || r.IntN(3) == 0:
					row += `,"c":1`
				case writesNulls:
					row += `,"c":null`
				}
				hasB[id] = day < stop
				text.WriteString(row + "}\n")
			}
			if day == 0 {
				fmt.Fprintln(&text, `{"id":100,"a":0,"b":1,"c":1}`+"\n"+`{"id":100,"gone":true}`+"\n"+`{"id":0,"a":0,"b":1,"c":1}`)
				hasB[0] = true
			}
			name := fmt.Sprintf("t/%d.jsonl", day)
			w.Must(w.In.Put(t.Context(), name, strings.NewReader(text.String())))
			w.Sync("")
			if areArchived {
				w.Must(w.In.Delete(t.Context(), name))
			}
			isAllNull := !slices.Contains(slices.Collect(maps.Values(hasB)), true)
			isCertain := !isPartial && day >= stop && (isAllNull || (!areArchived && day == stop && strings.Contains(text.String()+before, "null")))
			isListed := isLossListed(t, w)
			if isListed != (isCertain && !wasListed) {
				t.Fatalf("seed %d: on day %d the loss of day %d is listed: %t. The last files are\n%s\n%s", seed, day, stop, isListed, before, &text)
			}
			wasListed, before = wasListed || isListed, text.String()
		}
	}
}
