package manifest

import (
	"context"

	"github.com/ledgerfold/ledgerfold/segments"
)

// Renewals say when keys last got a message that has lost against their value, as with fold=first.
// value_retention counts from then. A trim saves them, because only the originals have such messages.
type Renewals struct {
	Through segments.Position // the last entry that was looked at, or None
	Values  []Renewal         // in order of position
}

// Renewal is the latest publish time among the messages that came after the value at a position.
type Renewal struct {
	At   segments.Position
	Time segments.Millis
}

// Renewals returns the renewals that were saved last. It costs a LIST and a GET.
func (t *Topic) Renewals(ctx context.Context) (Renewals, error) {
	var rows []Renewal
	err := t.readSummary(ctx, renewalsFolder, 4, func(n []int64, _ []string) {
		rows = append(rows, Renewal{segments.Position{Ledger: n[0], Entry: n[1], Batch: int32(n[2])}, segments.Millis(n[3])})
	})
	if err != nil || len(rows) == 0 {
		return Renewals{Through: segments.None}, err
	}
	return Renewals{rows[0].At, rows[1:]}, nil
}

// SaveRenewals saves all renewals of the values of m by messages through its horizon, in order of position.
func (t *Topic) SaveRenewals(ctx context.Context, m *Manifest, values []Renewal) error {
	var s summary
	s.add(m.Horizon.Ledger, m.Horizon.Entry, int64(m.Horizon.Batch), 0)
	for _, r := range values {
		s.add(r.At.Ledger, r.At.Entry, int64(r.At.Batch), int64(r.Time))
	}
	return t.writeSummary(ctx, renewalsFolder, m.Version, &s)
}
