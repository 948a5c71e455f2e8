package manifest

import (
	"cmp"
	"context"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/segments"
	"github.com/ledgerfold/ledgerfold/txnfilter"
)

// Append adds original segments at the end of the topic. It conflicts with every
// other append.
type Append struct {
	After    segments.Position // the last entry of the topic that it was made from
	Segments []Segment         // they cover all from After on; none if only Sources are new
	Ledgers  []segments.Ledger // of the rows, in order

	HasEventNanos      bool // some rows have event times that are finer than a millisecond
	HasColumnChecksums bool // some blocks lack the checksum of their JSON; see ColumnChecksums

	// Producers are those that have changed. Producers whose last row was added before
	// ProducerCutoff are forgotten.
	Producers      []Producer
	ProducerCutoff segments.Millis

	Sources []Source // named inputs, with all their lines that are in now
	Rewound []Source // replace the sources with their names, even if those have more lines
	Forget  []string // names of sources that are deleted; only those that SourcesWithPrefix yields can be
	Reading Reading
	Merged  *Merged       // the next turn of such a source, or nil
	Types   declared.Type // of the rows, as far as their input declares them

	Postgres       *Postgres // the next turn of that cursor, or nil
	DatabaseCursor *Database // likewise for any other database

	// EndedErasures has erased keys whose row the database has deleted or replaced since. They get Erasure.WasDeleted.
	EndedErasures []segments.Digest

	// ReplacesTypes says that all live rows have Types after this append. Once the append is compacted, tables have
	// exactly these columns and types, and those that later appends declare. Types must be a struct.
	ReplacesTypes bool

	// ConsistentAt says that with this append the committed messages come to the state that their source had at a position
	// of its log, such as an LSN. From then on, tables show only such states. It is empty if the append ends anywhere else.
	ConsistentAt string

	// PlansBackfill records the plan of a backfill; see Backfill. CommitsBackfill names the one whose messages these are.
	PlansBackfill, CommitsBackfill JobID

	Comparison *Comparison // nil unless the rows are differences of a snapshot
	Takeover   *Takeover   // nil unless they are the last differences of a resync

	// Settles is applied first, and then Doubts are raised. The commit fills in their Since and Version.
	Settles Settle
	Doubts  []Doubt

	// LatentGaps are added to those of the topic. One for a use that the topic has becomes DoubtLogGap.
	LatentGaps LatentGaps

	// Snapshots is what the rows say about the snapshots of a change stream, in order. It is applied after Doubts, so
	// a doubt that a snapshot settles must not be raised for a record in the middle of the segments.
	Snapshots []SnapshotStep

	StreamTimes StreamTimes // of the rows; they are joined with those of the topic
	StreamStart StreamStart // of the rows; it is not stored, and only a backfill needs it

	LostValues LostValues // is applied after Snapshots

	// Deprecated: see DeleteEvent.
	LastDelete DeleteEvent

	// CopiedFrom is the version from whose rows the segments have values, if they have any. The append conflicts with
	// each later erasure, so that it cannot bring an erased value back.
	CopiedFrom segments.Null[Version]

	// Transactions are the intervals that have changed, as txnfilter.State.Changed returns them.
	// Aborts are those of the new markers.
	Transactions []txnfilter.Interval
	Aborts       []txnfilter.Abort
}

func (Append) kind() string { return "append" }

func (e Append) apply(ctx context.Context, m *Manifest) error {
	if m.Last != e.After {
		return conflict("its last entry is %s, not %s", m.Last, e.After)
	}
	if e.CopiedFrom.Valid && m.ErasedIn > e.CopiedFrom.V {
		return conflict("keys were erased in version %d", m.ErasedIn)
	}
	if len(e.Segments) == 0 && e.StreamTimes == (StreamTimes{}) && len(e.Sources)+len(e.Rewound)+len(e.Forget)+len(e.Doubts)+len(e.Settles.Kinds) == 0 && e.Merged == nil && !e.hasDatabase() && e.Reading == (Reading{}) && e.Comparison == nil && e.ConsistentAt == "" && !e.ReplacesTypes && e.PlansBackfill+e.CommitsBackfill == "" {
		return broken("an append without segments")
	}
	if err := e.followBackfill(m); err != nil {
		return err
	}
	e.keepHorizon(m)
	if len(e.Segments) > 0 {
		if err := e.addSegments(ctx, m); err != nil {
			return err
		}
	}
	if err := e.addTransactions(ctx, m); err != nil {
		return err
	}
	if err := e.setMerged(ctx, m); err != nil {
		return err
	}
	if err := e.setDatabase(m); err != nil {
		return err
	}
	m.settle(e.Settles)
	m.raise(e.Doubts)
	if e.Reading.IsByHand && len(e.Segments) > 0 {
		m.EditedIn = m.Version
	}
	if err := e.endErasures(ctx, m); err != nil {
		return err
	}
	m.followSnapshots(e.Snapshots)
	m.StreamTimes = m.StreamTimes.Join(e.StreamTimes)
	e.LostValues.applyRows(m)
	var producers []change[Producer]
	for _, p := range e.Producers {
		producers = append(producers, put(p))
	}
	m.nodes.cutoff = e.ProducerCutoff
	m.lists.Producers = forgetBefore(m.lists.Producers, e.ProducerCutoff)
	if err := changeList(ctx, m, &m.lists.Producers, "producers", producers...); err != nil {
		return err
	}
	own, err := e.declare(ctx, m)
	if err != nil {
		return err
	}
	own = append(own, e.Reading.changes(m)...)
	records, err := e.Comparison.apply(ctx, m)
	if err != nil {
		return err
	}
	if len(e.Rewound) > 0 {
		if err := m.putSources(ctx, e.Rewound, nil, nil); err != nil {
			return err
		}
	}
	if err := m.changeSources(ctx, slices.Concat(e.Sources, records), e.Forget, own); err != nil {
		return err
	}
	if e.Takeover != nil && e.Comparison != nil && m.Last != e.Comparison.With.Last {
		m.noteResync()
	}
	if err := e.Takeover.apply(ctx, m); err != nil {
		return err
	}
	e.notePoint(m)
	return nil
}

func (e Append) addTransactions(ctx context.Context, m *Manifest) error {
	var changed []change[interval]
	for _, v := range e.Transactions {
		if txnEnd(v.First) == endKey {
			m.require(highestTransaction)
		}
		changed = append(changed, change[interval]{txnKey(v.First), txnEnd(segments.TxnID{Most: v.First.Most, Least: v.Last}), []interval{interval(v)}})
	}
	if err := changeList(ctx, m, &m.lists.Transactions, "transactions", changed...); err != nil {
		return err
	}
	var aborts []change[abort]
	for _, a := range e.Aborts {
		aborts = append(aborts, put(abort(a)))
	}
	if err := changeList(ctx, m, &m.lists.Aborts, "aborts", aborts...); err != nil {
		return err
	}
	was := m.MaxRead
	if m.MaxRead = m.lists.maxRead(m.Last); m.MaxRead.Before(was) {
		return broken("max read position goes back from %s to %s", was, m.MaxRead)
	}
	return nil
}

// maxRead is the entry before the first message of the first open transaction, or last if none
// is open.
func (l *lists) maxRead(last segments.Position) segments.Position {
	if open := sumOf(l.Transactions); open.hasTxns() {
		return open.TxnsAfter.V
	}
	return last
}

func (e Append) addSegments(ctx context.Context, m *Manifest) error {
	last := e.Segments[len(e.Segments)-1].Range.Through
	if err := checkSegments(e.Segments, segments.Range{After: m.Last, Through: last}); err != nil {
		return err
	}
	if len(e.Ledgers) == 0 {
		return broken("an append without ledgers")
	}
	added := make([]ledger, len(e.Ledgers))
	for i, l := range e.Ledgers {
		added[i] = ledger(l)
	}
	if m.Last.IsNone() {
		m.FirstRetained = segments.At(added[0].Ledger, added[0].First)
	} else if added[0].Ledger == m.Last.Ledger {
		before, ok, err := getItem(ctx, m.nodes, m.lists.Ledgers, added[0].key())
		if err != nil || !ok {
			return cmp.Or(err, broken("ledger %d is not known", added[0].Ledger))
		}
		added[0].First, added[0].FirstRow = before.First, before.FirstRow
		added[0].Continued = added[0].Continued || before.Continued
		added[0].MaxPublish = max(added[0].MaxPublish, before.MaxPublish)
	}
	m.Last, m.LastDelete = last, e.LastDelete
	m.EventNanos = m.EventNanos || e.HasEventNanos
	if e.HasColumnChecksums {
		m.ColumnChecksums = ColumnChecksumsUsed
	}
	if err := changeList(ctx, m, &m.lists.Originals, "originals", change[Segment]{e.Segments[0].key(), endKey, e.Segments}); err != nil {
		return err
	}
	return changeList(ctx, m, &m.lists.Ledgers, "ledgers", change[ledger]{added[0].key(), endKey, added})
}
