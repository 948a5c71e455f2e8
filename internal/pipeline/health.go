package pipeline

import (
	"context"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/jobs"
	"github.com/ledgerfold/ledgerfold/internal/source/lag"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// see keeps what decides the health of a version, which may be nil. A thousand tasks may wait, so it does not keep the lists.
func (t *task) see(ctx context.Context, m *manifest.Manifest) {
	if m == nil {
		return
	}
	t.seen = &manifest.Manifest{
		Last: m.Last, MaxRead: m.MaxRead, Horizon: m.Horizon, Quarantined: m.Quarantined, Doubts: m.Doubts,
		Unfolded: m.IsEventTable(), Postgres: m.Postgres, // they decide the remedies
		Audits: m.Audits,
	}
	if t.file.Alarms != (Alarms{}) && !m.IsHistory() { // a history keeps the values that were corrected
		texts, err := m.TextColumns(ctx)
		t.result.hasTextColumn = len(texts) > 0
		t.result.isTextUnknown = err != nil
	}
}

// noteDoubt takes a doubt that an import has found. That of a real import is seen in the version that stores it.
func (t *task) noteDoubt(d manifest.Doubt) {
	if t.DryRun {
		t.foreseen = append(t.foreseen, d)
	}
}

// health returns the health and the doubts of the topic at the end of the cycle, and logs the doubts. It takes no request.
func (t *task) health(from lag.Source) (string, []jobs.Doubt) {
	var m manifest.Manifest
	switch {
	case t.seen != nil:
		m = *t.seen
	case len(t.foreseen) == 0:
		return "", nil
	}
	for _, d := range t.foreseen {
		if !m.HasDoubt(d.Kind) {
			m.Doubts = append(slices.Clip(m.Doubts), d)
		}
	}
	m.Name = t.result.Topic // the topic may not exist yet
	doubts := jobs.DoubtsOf(&m, t.commands())
	for i := range doubts {
		doubts[i].Reason = t.file.Hide(doubts[i].Reason)
	}
	jobs.WarnOfDoubts(t.log, t.result.Topic, doubts)
	return jobs.KnownHealth(&m, from), doubts
}
