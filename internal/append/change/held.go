package change

import (
	"context"
	"iter"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/internal/value/partial"
	"github.com/ledgerfold/ledgerfold/segments"
	"github.com/ledgerfold/ledgerfold/txnfilter"
)

// needs are the reasons why the rows of a segment can depend on what their keys hold.
type needs struct {
	// Under order=event_time, a delete of a change stream would lose without a time. It gets that of its row: a later one, such as
	// that of its record, would also beat the next insert.
	timesDeletes bool

	// Under fold=partial, a field that an event lacks would keep its older value. So the older row is deleted first.
	removesFields bool

	// Under that fold, a message that is merged into a marked row becomes marked.
	passesMarks bool

	// A snapshot repairs nothing if its rows lose against the stored ones.
	checksSnapshot bool
}

var onlyRemovingFields = needs{removesFields: true}

func (n needs) isNone() bool { return n == needs{} }

// held follows what some keys hold while the rows of a segment are applied to them, under the fold of the topic.
//
// A segment can end while a transaction is open, so what is stored for an event must not depend on how a transaction ends later. Its
// rows count until it is aborted, even if the segment has that marker. No event follows an abort in its segment, because the appender
// commits in between. An event over the row of another open transaction is stored so that it has its effect after either outcome,
// unless all transactions are known to commit.
type held struct {
	needs
	earlier      *earlier
	rule         fold.Rule
	hasUndecided bool    // see appender.Rows
	hasWholeRows bool    // see draft.replacesWholeRows
	contest      contest // only under order=event_time

	byKey  map[string]*holding
	wanted []*key // whose stored rows are needed, in the order of the segment, which keeps neighbours in one lookup

	hasTimedDelete map[string]bool            // no timed row of the key has followed its last delete, so a null says no more
	untimed        map[segments.Position]bool // deletes that get a time
	deletedIn      map[string]segments.TxnID  // the last transaction that has deleted the key
	committed      txnfilter.IDs              // by the markers that the second pass has met

	hasKeptRows bool // a row of a snapshot has lost
	mayShowMark bool // a marked row is hidden only by a transaction that may still be aborted
}

// holding is what one key holds.
type holding struct {
	fold.Row
	*message  // has the value if the fold merges; nil if the key is deleted
	txn       segments.Null[segments.TxnID]
	contender // only under order=event_time

	hasNewMark bool // it is a marked row of the segment
}

func newHeld(e *earlier, rule fold.Rule, n needs, hasUndecided bool) *held {
	return &held{
		needs: n, earlier: e, rule: rule, hasUndecided: hasUndecided, byKey: make(map[string]*holding),
		hasTimedDelete: make(map[string]bool), untimed: make(map[segments.Position]bool),
		deletedIn: make(map[string]segments.TxnID), committed: make(txnfilter.IDs),
	}
}

func (h *held) isEmpty() bool { return len(h.wanted) == 0 }

func isUntimedDelete(row *appender.Row) bool {
	return row.Kind == segments.KindTombstone && row.IsChange && !row.EventTime.Valid
}

// hasPlaceInTime reports whether a row has an event time, or can get one. Other rows do not come between a delete and its null,
// because the log is not searched for them either.
func hasPlaceInTime(row *appender.Row) bool { return row.EventTime.Valid || isUntimedDelete(row) }

// findTimedDeletes comes before the first pass. A segment can begin between a delete event and its null, so it asks the log about
// the keys whose first row in the segment is a delete without a time.
func (h *held) findTimedDeletes(ctx context.Context, rows iter.Seq2[*appender.Row, error]) error {
	var keys []*key
	isSeen := make(map[segments.Digest]bool)
	for row, err := range rows {
		if err != nil {
			return err
		}
		if row.Key == nil || !hasPlaceInTime(row) {
			continue
		}
		digest := h.earlier.topic.Hasher().Digest(row.Key)
		if !isSeen[digest] && isUntimedDelete(row) {
			keys = append(keys, h.earlier.key(row.Key))
		}
		isSeen[digest] = true
	}
	deleted, err := h.earlier.endWithTimedDelete(ctx, keys)
	for _, k := range deleted {
		h.hasTimedDelete[k.text] = true
		if k.winnerTxn.Valid {
			h.deletedIn[k.text] = k.winnerTxn.V
		}
	}
	return err
}

// index takes the next row of the first pass, which has a key.
func (h *held) index(row *appender.Row) {
	deletes := row.Kind == segments.KindTombstone
	if h.timesDeletes {
		isRepetition := h.hasTimedDelete[string(row.Key)] && row.Change == segments.ChangeID{} // the delete before it may have lost by its id
		if isUntimedDelete(row) && !isRepetition {
			h.untimed[row.Position] = true
			h.want(row.Key)
		}
		if txn, isKnown := h.deletedIn[string(row.Key)]; deletes && isKnown && row.Txn != segments.Some(txn) {
			h.want(row.Key) // the earlier delete may still be aborted
		}
		if deletes && row.Txn.Valid {
			h.deletedIn[string(row.Key)] = row.Txn.V
		}
		switch {
		case !hasPlaceInTime(row):
		case deletes:
			h.hasTimedDelete[string(row.Key)] = true
		default:
			delete(h.hasTimedDelete, string(row.Key))
		}
	}
	mayLackFields := !h.hasWholeRows || row.Omission != nil
	isOverwrite := h.removesFields && row.Event != format.NoEvent && mayLackFields
	isCheckedRow := h.checksSnapshot && isSnapshotRow(row.IsChange, row.Event)
	mayLoseMarked := h.rule.Keeps() && row.Omission != nil
	if !deletes && (isOverwrite || h.passesMarks || isCheckedRow || mayLoseMarked) {
		h.want(row.Key)
	}
}

func (h *held) want(text []byte) {
	if h.byKey[string(text)] == nil {
		k := h.earlier.key(text)
		h.byKey[k.text] = newHolding()
		h.wanted = append(h.wanted, k)
	}
}

func newHolding() *holding { return &holding{Row: fold.RowOf(new(fold.NoValue()))} }

// load begins with what the topic has.
func (h *held) load(ctx context.Context) error {
	if err := h.earlier.lookUp(ctx, h.wanted); err != nil {
		return err
	}
	for _, k := range h.wanted {
		m, was := k.winner, h.byKey[k.text]
		if m == nil {
			continue
		}
		m.readers++
		*was = holding{Row: fold.Row{Event: m.time, Deletes: m.deletes}, message: m, txn: k.winnerTxn}
		if h.rule.ByEvent() {
			value, err := h.earlier.values.read(m.value)
			if err != nil {
				return err
			}
			was.contender = contenderOf(m.orderID, m.published, value)
		}
	}
	return nil
}

// apply takes the next row of the second pass, and may change it. It returns a delete that must be stored before the row, or nil.
func (h *held) apply(row *appender.Row) (deleted *segments.Message, err error) {
	m := &row.Message
	if m.Kind == segments.KindCommit {
		h.committed[m.Txn.V] = struct{}{}
	}
	if m.Key == nil {
		return nil, nil
	}
	if h.rule.ByEvent() {
		defer h.contest.follow(orderedRowOf(row))
	}
	was := h.byKey[string(m.Key)]
	if was == nil && m.Exactness == segments.Exact {
		return nil, nil
	}
	if was == nil {
		was = newHolding()
		h.byKey[string(m.Key)] = was
	}
	mayBeTakenBack := h.mayAbortAlone(was.txn, m.Txn) && !h.committed.Has(was.txn.V)
	repeatsOpenDelete := h.timesDeletes && isUntimedDelete(row) && was.Deletes && mayBeTakenBack
	if h.untimed[m.Position] || repeatsOpenDelete {
		fold.SetRank(m, was.Event)
	}
	if h.rule.ByEvent() {
		h.contest.judge(row, was, mayBeTakenBack)
	}
	effect, value := h.rule.Next(was.Row, fold.RowOf(m)), m.Value
	if effect == fold.Keep {
		h.hasKeptRows = h.hasKeptRows || (h.checksSnapshot && isSnapshotRow(row.IsChange, row.Event))
		h.mayShowMark = h.mayShowMark || (m.Exactness != segments.Exact && h.mayAbortAlone(was.txn, m.Txn))
		return nil, nil
	}
	isWholeRow := h.removesFields && row.Event != format.NoEvent && m.Kind != segments.KindTombstone
	if isWholeRow && mayBeTakenBack && row.HasOwnEntry {
		deleted = deleteBefore(m) // an abort would bring back an older row, whose fields are not known
	} else if effect == fold.Merge {
		if value, deleted, err = h.merge(was, row); err != nil {
			return nil, err
		}
	}
	h.mayShowMark = h.mayShowMark || (was.hasNewMark && h.mayAbortAlone(m.Txn, was.txn))
	if was.message != nil {
		h.earlier.values.release(was.message)
	}
	*was = holding{Row: fold.RowOf(m), txn: m.Txn, hasNewMark: m.Exactness != segments.Exact}
	if h.rule.ByEvent() {
		was.contender = contenderOf(m.Change, m.PublishTime, m.Value)
	}
	if h.rule.Merges() && !was.Deletes {
		was.message = &message{exactness: m.Exactness, readers: 1}
		was.value, err = h.earlier.values.keep(value)
	}
	return deleted, err
}

// mayAbortAlone reports whether the transaction of one message can be aborted while another message stays.
func (h *held) mayAbortAlone(txn, other segments.Null[segments.TxnID]) bool {
	return h.hasUndecided && txn.Valid && txn != other
}

// merge returns the value that a key holds after a row that the fold would merge. An event must leave only its own fields. It
// gets a delete before it, in its entry. If the input has fixed the positions in that entry, the other fields become null instead.
func (h *held) merge(was *holding, row *appender.Row) (value []byte, deleted *segments.Message, err error) {
	m := &row.Message
	older := segments.Message{Key: m.Key}
	if older.Value, err = h.earlier.values.read(was.value); err != nil {
		return nil, nil, err
	}
	keepsFields := len(h.rule.Overwrite(&older, m)) > 1
	switch {
	case !keepsFields:
		return m.Value, nil, nil
	case row.Event == format.NoEvent:
		m.Exactness = max(m.Exactness, was.exactness)
		return fold.Merged(older.Value, m.Value), nil, nil
	case !row.HasOwnEntry:
		m.Value = partial.WithNulls(older.Value, m.Value)
		return m.Value, nil, nil
	}
	return m.Value, deleteBefore(m), nil
}

// deleteBefore makes a message the second of its entry, and returns a delete of its key as the first.
func deleteBefore(m *segments.Message) *segments.Message {
	m.BatchSize = 2
	deleted := new(*m)
	deleted.Position.Batch, deleted.Kind, deleted.Value = 0, segments.KindTombstone, nil
	deleted.Change, deleted.Exactness = segments.ChangeID{}, segments.Exact // the database has made no delete
	m.Position.Batch, m.Sequence = 1, segments.Null[int64]{}                // with the same sequence it would be a duplicate
	return deleted
}

// mayShowMarks reports, after the last row, whether the table may show a marked row of the segment.
func (h *held) mayShowMarks() bool {
	for _, now := range h.byKey {
		if now.hasNewMark {
			return true
		}
	}
	return h.mayShowMark
}
