package jobs

import (
	"context"
	"errors"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/ops/backfill"
	"github.com/ledgerfold/ledgerfold/internal/ops/health"
	"github.com/ledgerfold/ledgerfold/internal/ops/health/lag"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/publish"
)

// lookRequests is how many requests a command takes at most to look for missing objects. They are
// enough for some 8,000 segments.
const lookRequests = 100

// tablePatience is how long a look waits for a table outside the store.
const tablePatience = 5 * time.Second

// StateOf gathers the facts about m, the latest version of t, and returns its state. It reads one message for each text column.
func (j *Runner) StateOf(ctx context.Context, t *manifest.Topic, m *manifest.Manifest, reports lag.Reports) (health.State, error) {
	f, err := j.FactsOf(ctx, t, m, reports)
	if err != nil {
		return health.State{}, err
	}
	return health.OfTopic(f), nil
}

// FactsOf gathers what StateOf needs.
func (j *Runner) FactsOf(ctx context.Context, t *manifest.Topic, m *manifest.Manifest, reports lag.Reports) (health.Facts, error) {
	f := health.Facts{Version: m, Lag: lagOf(ctx, t, m, reports), Caller: j.Caller, Now: t.Now()}
	if err := j.findDamage(ctx, t, &f); err != nil {
		return f, err
	}
	var err error
	f.TextColumns, err = TextColumnsOf(ctx, t, m, health.CommandsOf(f.Lag.Schedule, j.Caller))
	if err != nil && len(f.Damaged) == 0 {
		j.log().Warn("it is not known whether columns have become text", "topic", m.Name, "err", err)
	}
	if m.HasDoubt(manifest.DoubtChanges) && f.Lag.HistoryOf != "" {
		main, _ := latestOfSibling(ctx, t, f.Lag.HistoryOf) // without it, the history reports its own doubt
		f.IsMainSuspect = main != nil && main.IsSuspect()
	}
	p, err := backfill.ProgressOf(ctx, t, m)
	if p != nil {
		f.Backfill = &health.Backfill{ID: p.ID, UpdatedAt: p.UpdatedAt}
	}
	return f, err
}

func latestOfSibling(ctx context.Context, t *manifest.Topic, name string) (*manifest.Manifest, error) {
	sibling, err := t.Sibling(ctx, name)
	if err != nil {
		return nil, err
	}
	return sibling.Latest(ctx)
}

// lagOf is Reports.StatusOf, except that a history which has outlived its main topic follows no other topic with that name.
func lagOf(ctx context.Context, t *manifest.Topic, m *manifest.Manifest, reports lag.Reports) lag.Status {
	st := reports.StatusOf(m, t.Now())
	if st.HistoryOf == "" {
		return st
	}
	main, err := t.Sibling(ctx, st.HistoryOf)
	if errors.Is(err, manifest.ErrTopicNotFound) || err == nil && main.ID() != m.Origin.Topic {
		return lag.Status{HistoryOf: st.HistoryOf, IsSwitchedOff: true}
	}
	return st // also after another error, which must not hide an alarm
}

// FindMissing looks for the objects that a version lacks. It returns nil if that would take too many requests.
func FindMissing(ctx context.Context, t *manifest.Topic, m *manifest.Manifest) ([]manifest.Damaged, error) {
	damaged, _, err := t.FindDamage(ctx, m, lookRequests)
	return damaged, err
}

// findDamage looks for the missing objects of a topic and its tables.
func (j *Runner) findDamage(ctx context.Context, t *manifest.Topic, f *health.Facts) error {
	damaged, isKnown, err := t.FindDamage(ctx, f.Version, lookRequests)
	f.Damaged, f.IsSearchPartial = damaged, !isKnown
	if err != nil || !isKnown {
		return err
	}
	tables, err := j.checkTables(ctx, t, publish.CheckSizes, tablePatience)
	f.DamagedTables, f.HasUnchecked = tables.damaged, len(tables.unchecked) > 0
	f.Schemas, f.Rows, f.Places = tables.schemas, tables.rows, tables.places
	if !f.Version.CompactedAt.IsZero() { // a topic that was just created again has no table yet
		f.DamagedTables = append(f.DamagedTables, j.missingTables(t.Name(), tables, f.Lag)...)
	}
	return err
}
