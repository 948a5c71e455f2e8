package manifest_test

import (
	"maps"
	"slices"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/manifest"
)

func TestALatentGapBecomesADoubtOnceATableDependsOnTheLog(t *testing.T) {
	addHistory := func(manifest.Settings) manifest.Edit { return manifest.SetHistory{State: manifest.HistoryOn} }
	setFold := func(fold manifest.Fold) func(manifest.Settings) manifest.Edit {
		return func(was manifest.Settings) manifest.Edit {
			now := was
			now.Fold = fold
			return manifest.Set{Was: was, Now: now}
		}
	}
	inChanges := map[manifest.LogUse]string{manifest.ForHistory: "missed", manifest.ForEvents: "missed", manifest.ForFirstValues: "missed"}
	inEvents := map[manifest.LogUse]string{manifest.ForEvents: "repeated"}
	for name, c := range map[string]struct {
		gap     map[manifest.LogUse]string
		edit    func(manifest.Settings) manifest.Edit
		isDoubt bool
	}{
		"a history":                       {inChanges, addHistory, true},
		"an event table":                  {inChanges, setFold(manifest.FoldAll), true},
		"first values":                    {inChanges, setFold(manifest.FoldFirst), true},
		"partial updates":                 {inChanges, setFold(manifest.FoldPartial), false},
		"repeated rows in a history":      {inEvents, addHistory, false},
		"repeated rows in an event table": {inEvents, setFold(manifest.FoldAll), true},
	} {
		t.Run(name, func(t *testing.T) {
			scratch, w := testtopic.New(t), testtopic.New(t)
			none := w.Head().Last
			w.Apply(manifest.Append{After: none, Postgres: &manifest.Postgres{Turn: 1}, LatentGaps: c.gap})
			base := w.Apply(manifest.Append{After: none, Postgres: &manifest.Postgres{Turn: 2}})
			resynced := scratch.Apply(manifest.Append{After: none, Postgres: &manifest.Postgres{Turn: 1}, LatentGaps: inChanges})
			base = w.Apply(manifest.Append{After: none, Comparison: &manifest.Comparison{With: base}, Takeover: &manifest.Takeover{From: resynced}})

			m := w.Apply(c.edit(base.Settings))
			if len(base.Doubts) > 0 || !maps.Equal(base.LatentGaps, c.gap) {
				t.Errorf("after an import and a resync, the doubts are %v and the gap is %+v", base.Doubts, base.LatentGaps)
			}
			if !slices.Contains(base.Features(), "latent_gaps") {
				t.Errorf("the features are %v, want latent_gaps among them", base.Features())
			}
			if m.HasDoubt(manifest.DoubtLogGap) != c.isDoubt {
				t.Errorf("the doubts are %v, want a gap: %t", m.Doubts, c.isDoubt)
			}
			m = w.Apply(manifest.Settle{Kinds: []manifest.DoubtKind{manifest.DoubtLogGap}, Through: m.Version})
			if m.HasDoubt(manifest.DoubtLogGap) {
				t.Error("the doubt has come back after it was acknowledged")
			}
		})
	}
}

func TestAnImportThatBeganUnderAnotherFoldStillRaisesItsGap(t *testing.T) {
	w := testtopic.New(t, "fold=first")
	cursor := &manifest.Postgres{Turn: 1}
	gaps := manifest.LatentGaps{manifest.ForFirstValues: "missed"}
	if m := w.Apply(manifest.Append{After: w.Head().Last, Postgres: cursor, LatentGaps: gaps}); !m.HasDoubt(manifest.DoubtLogGap) {
		t.Errorf("the doubts are %v, want log_gap", m.Doubts)
	}
}
