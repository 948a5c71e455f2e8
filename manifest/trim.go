package manifest

import (
	"context"

	"github.com/ledgerfold/ledgerfold/segments"
)

// Trim deletes the originals through Through, an entry at or below the horizon. The last entry
// always stays.
type Trim struct {
	Through segments.Position

	// Next is the entry after Through, if that is inside a ledger. Else Through must end one.
	Next segments.Null[segments.Position]

	// Was is the version that it was planned from, or nil. Renewals were saved for the values of that version, so the
	// trim conflicts if the topic was rebuilt since, or has another fold or order.
	Was *Manifest

	// Base is applied first, unless it is nil. A base that ends before Through is dropped.
	Base *ReplaceBase
}

func (Trim) kind() string { return "trim" }

func (e Trim) apply(ctx context.Context, m *Manifest) error {
	if err := m.checkFoldsAs(e.Was); err != nil {
		return err
	}
	if err := m.CheckCompactable(); err != nil {
		return err
	}
	switch {
	case !e.Through.After(m.RetainedAfter):
		return conflict("originals through %s are trimmed already", m.RetainedAfter)
	case e.Through.After(m.Horizon):
		return broken("trim through %s, above the horizon %s", e.Through, m.Horizon)
	}
	next, err := e.next(ctx, m)
	if err != nil {
		return err
	}
	if e.Base != nil {
		if err := e.Base.apply(ctx, m); err != nil {
			return err
		}
	}
	if b := m.Base(); b != nil && b.Through.Before(e.Through) {
		if err := m.dropBase(ctx); err != nil {
			return err
		}
	}
	m.RetainedAfter, m.FirstRetained = e.Through, next

	// The segment that has the next entry stays as a whole.
	s, after, err := itemAt(ctx, m.nodes, m.lists.Originals, positionKey(e.Through), endKey)
	if err != nil {
		return err
	}
	if s.Range.Through.After(e.Through) {
		after = s.key()
	}
	if err := changeList(ctx, m, &m.lists.Aborts, "aborts", change[abort]{key{}, positionKey(e.Through).next(), nil}); err != nil {
		return err
	}
	return changeList(ctx, m, &m.lists.Originals, "originals", change[Segment]{key{}, after, nil})
}

// next returns the first entry that stays.
func (e Trim) next(ctx context.Context, m *Manifest) (segments.Position, error) {
	switch {
	case e.Next.Valid && (!e.Next.V.After(e.Through) || e.Next.V.After(m.Last)):
		return segments.None, broken("trim through %s, which %s can't follow", e.Through, e.Next.V)
	case e.Next.Valid:
		return e.Next.V, nil
	case e.Through.Ledger >= m.Last.Ledger:
		return segments.None, broken("trim through %s, in the last ledger", e.Through)
	}
	last, next, err := itemAt(ctx, m.nodes, m.lists.Ledgers, ledgerKey(e.Through.Ledger), endKey)
	if err != nil {
		return segments.None, err
	}
	if last.Ledger != e.Through.Ledger || last.Last != e.Through.Entry {
		return segments.None, broken("trim through %s, which does not end a ledger", e.Through)
	}
	first, _, err := getItem(ctx, m.nodes, m.lists.Ledgers, next)
	return segments.At(first.Ledger, first.First), err
}
