package change

import (
	"fmt"

	"github.com/cespare/xxhash/v2"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/append/appender/order"
	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Under order=event_time, the fold sees only event times. Change events tell more, and contest its choice in two cases.
//
// A tie. The later arrival would win, although the change ids show that it is the older change. It is stored with a time just
// before that of the newer one, so that it loses. This includes a late delete that has taken the time of the row that it meets.
//
// An overlap. Debezium dates the rows of a snapshot by a clock: that of the database when it reaches their table, or in an incremental
// snapshot its own when it sends them. A change that a row lacks can have an earlier time, and then loses to it:
//
//	database    --- row is read --- change ---------------------------------
//	connector   ------------------------------ row is dated, sent --- change is sent
//
// The connector may also send a change that the row already has, and nothing tells the two apart. So a change that is sent after a
// snapshot row, differs from it and loses to it raises a doubt. One that was sent before the row is merely late.
//
// A stored message does not say whether it is a snapshot row. It counts as one if it has no id and is not after StreamTimes.Snapshot.
// So a change without an id that is resent from before a snapshot can raise the doubt, too.
//
// A change is compared only with the winner so far. If that is aborted later, only times decide between the change and the row before it.
//
// streamspan.go finds the keys to which this may happen, usually without reading anything. held then follows those keys exactly.

// provenance is what the two rules need to know about the record of a message.
type provenance struct {
	isChange bool
	event    format.EventKind
	timing   format.Timing
}

func provenanceOf(row *appender.Row) provenance {
	return provenance{row.IsChange, row.Event, row.Timing}
}

// isFromLog reports whether a connector has read a message from the log of its database. Of a TRUNCATE, only its id tells that.
func (p provenance) isFromLog(m *segments.Message) bool {
	hasID := m.Change != segments.ChangeID{}
	return p.isChange && p.timing != format.TimingUnchecked && (hasID || p.event == format.StreamedEvent)
}

// isDatedBySnapshot reports whether a message is a snapshot row with the time that its connector has given it.
func (p provenance) isDatedBySnapshot(m *segments.Message) bool {
	isDated := p.timing == format.TimingOfRecord && m.EventTime.Valid
	return isDated && m.Value != nil && isSnapshotRow(p.isChange, p.event) && !p.isFromLog(m)
}

// losesTie reports whether a change has the event time of the one that its key holds, while their ids prove that it is older.
//
// The LSN alone proves nothing: it can go back after a move to another server. Postgres also logs an insert before it waits for the
// transaction which deletes its key, so the insert can have the smaller LSN. Only the commit time puts a row before a delete.
func losesTie(row, held order.Row) bool {
	id, other := row.Change, held.Change
	if row.Time != held.Time || row.Time == fold.Untimed || id.Time == 0 || id.LSN >= other.LSN {
		return false
	}
	mayHaveWaited := !row.Deletes && held.Deletes
	return id.Time < other.Time || (id.Time == other.Time && !mayHaveWaited)
}

// mayLoseToSnapshot reports whether a change is older than a row that can be one of the snapshots so far.
func mayLoseToSnapshot(row, held order.Row, snapshotTime segments.Millis) bool {
	mayBeSnapshotRow := !held.Deletes && held.Change == segments.ChangeID{} && snapshotTime != 0 && held.Time.Millis <= snapshotTime
	return mayBeSnapshotRow && row.Time.Before(held.Time)
}

// contest applies the two rules to the rows of the second pass.
type contest struct {
	runTime      segments.Millis // the publish time of a message whose input has none
	snapshotTime segments.Millis // of the topic and the rows so far

	overlapAt segments.Null[segments.Position] // of the first change that has lost to a snapshot row
}

// contender is what the rules need of the message that a key holds.
type contender struct {
	id        segments.ChangeID
	published segments.Millis
	valueHash uint64 // only without an id
}

func contenderOf(id segments.ChangeID, published segments.Millis, value []byte) contender {
	if id != (segments.ChangeID{}) {
		return contender{id: id, published: published}
	}
	return contender{published: published, valueHash: xxhash.Sum64(value)}
}

// follow takes each row of the segment that has a key, before judge does.
func (c *contest) follow(row *appender.Row) {
	if provenanceOf(row).isDatedBySnapshot(&row.Message) {
		c.snapshotTime = max(c.snapshotTime, row.EventTime.V)
	}
}

// judge compares a row with what its key holds. It may change the event time of the row, unless the held one may still be aborted.
func (c *contest) judge(row *appender.Row, held *holding, mayBeAborted bool) {
	if !row.EventTime.Valid || !provenanceOf(row).isFromLog(&row.Message) {
		return
	}
	next := order.RowOf(&row.Message)
	winner := order.Row{Time: held.Event, Change: held.contender.id, Deletes: held.Deletes}
	if losesTie(next, winner) && !mayBeAborted {
		fold.SetRank(&row.Message, fold.JustBefore(next.Time))
		return
	}
	losesToSnapshot := mayLoseToSnapshot(next, winner, c.snapshotTime)
	wasSentLater := row.PublishTime != c.runTime && row.PublishTime >= held.contender.published
	if row.Timing != format.TimingOfRecord || !losesToSnapshot || !wasSentLater || c.overlapAt.Valid {
		return
	}
	if xxhash.Sum64(row.Value) != held.valueHash {
		c.overlapAt = segments.Some(row.Position)
	}
}

// doubts returns the doubt about an overlap, if there was one.
func (c *contest) doubts() []manifest.Doubt {
	if !c.overlapAt.Valid {
		return nil
	}
	reason := fmt.Sprintf("changes from position %s on were sent after a snapshot, but have lost to rows that may lack them, "+
		"because the topic has order=event_time and the connector has given those rows a later time", c.overlapAt.V)
	return []manifest.Doubt{{Kind: manifest.DoubtSnapshotOverlap, Reason: reason}}
}
