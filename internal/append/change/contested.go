package change

import (
	"context"
	"fmt"
	"hash/maphash"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/append/appender/order"
	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
	"github.com/ledgerfold/ledgerfold/txnfilter"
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
// A stored message does not say whether it is a snapshot row. It counts as one if it has no id and is not after Manifest.SnapshotTime.
//
// Package order finds the keys to which this may happen, usually without reading anything. held then follows those keys exactly.

// origin is what the two rules need to know about the record of a message.
type origin struct {
	isChange bool
	event    format.EventKind
	timing   format.Timing
}

func originOf(row *appender.Row) origin { return origin{row.IsChange, row.Event, row.Timing} }

// isFromLog reports whether a connector has read a message from the log of its database. If tables share a topic, only ids tell that.
func (o origin) isFromLog(m *segments.Message) bool {
	hasID := m.Change != segments.ChangeID{}
	return o.isChange && o.timing != format.TimingUnchecked && (hasID || o.event == format.StreamedEvent)
}

// isDatedBySnapshot reports whether a message is a snapshot row with the time that its connector has given it.
func (o origin) isDatedBySnapshot(m *segments.Message) bool {
	return isSnapshotRow(o.isChange, o.event) && o.timing == format.TimingOfRecord && m.EventTime.Valid && !o.isFromLog(m)
}

// losesTie reports whether a change has the event time of the one that its key holds, while their ids prove that it is older. Both parts
// of the ids must agree, because a clock can go back, and so can the LSN after a move to another server.
func losesTie(time segments.Instant, id segments.ChangeID, heldTime segments.Instant, held segments.ChangeID) bool {
	isOlder := id.LSN != 0 && id.LSN < held.LSN && id.Time <= held.Time
	return isOlder && time == heldTime && time != fold.Untimed
}

// mayBeSnapshotRow reports whether a message with a time and an id can be a row of the snapshots so far.
func mayBeSnapshotRow(time segments.Instant, id segments.ChangeID, snapshotTime segments.Millis) bool {
	return id == segments.ChangeID{} && snapshotTime != 0 && time.Millis <= snapshotTime
}

// noteChange takes a message with an event time while the segment fills.
func (d *draft) noteChange(rec *appender.Record, m *segments.Message) {
	from := origin{rec.IsChange, rec.Event, rec.Timing}
	order.AddChange(&d.times.span, fold.Rank(m), m.Change.LSN, from.isFromLog(m))
	if rec.Truncates == nil && from.isDatedBySnapshot(m) {
		d.times.snapshot = max(d.times.snapshot, m.EventTime.V)
	}
}

// findContested returns the keys of a segment that may have a tie or an overlap.
func (d *draft) findContested(ctx context.Context, rows appender.Rows, aborted txnfilter.IDs, edit *manifest.Append) ([]string, error) {
	if !d.rule.ByEvent() {
		return nil, nil
	}
	edit.SnapshotTime = d.times.snapshot
	snapshotTime := max(rows.Base.SnapshotTime, d.times.snapshot)
	isChecked := func(row *appender.Row) bool {
		mayContest := row.Change.LSN != 0 || row.EventTime.V <= snapshotTime
		return mayContest && originOf(row).isFromLog(&row.Message)
	}
	contests := func(row, held order.Row) bool {
		mayOverlap := row.Time.Before(held.Time) && mayBeSnapshotRow(held.Time, held.Change, snapshotTime)
		return mayOverlap || losesTie(row.Time, row.Change, held.Time, held.Change)
	}
	segment := order.Segment{Span: d.times.span, Rows: orderedRows(ctx, rows, aborted, isChecked), Base: rows.Base}
	keys, err := order.FindContested(ctx, d.order, d.run.Topic(), segment, contests)
	if isDamage(err) {
		reason := fmt.Sprintf("the changes after position %s could not be compared with rows that lie in a damaged segment", rows.Covers.After)
		edit.Doubts = append(edit.Doubts, manifest.Doubt{Kind: manifest.DoubtInput, Reason: reason})
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("check the order of change events: %w", err)
	}
	return keys, nil
}

// contest applies the two rules to the rows of the second pass.
type contest struct {
	runTime      segments.Millis // the publish time of a message whose input has none
	snapshotTime segments.Millis // of the topic and the rows so far
	seed         maphash.Seed

	overlapAt segments.Null[segments.Position] // of the first change that has lost to a snapshot row
}

// contender is what the rules need of the message that a key holds.
type contender struct {
	id        segments.ChangeID
	published segments.Millis
	valueHash uint64 // only without an id
}

func (c *contest) contenderOf(id segments.ChangeID, published segments.Millis, value []byte) contender {
	if id != (segments.ChangeID{}) {
		return contender{id: id, published: published}
	}
	return contender{published: published, valueHash: maphash.Bytes(c.seed, value)}
}

// follow takes each row of the segment that has a key, before judge does.
func (c *contest) follow(row *appender.Row) {
	if row.Kind == segments.KindMessage && originOf(row).isDatedBySnapshot(&row.Message) {
		c.snapshotTime = max(c.snapshotTime, row.EventTime.V)
	}
}

// judge compares a row with what its key holds. It may change the event time of the row.
func (c *contest) judge(row *appender.Row, held *holding) {
	if !row.EventTime.Valid || !originOf(row).isFromLog(&row.Message) {
		return
	}
	time := fold.Rank(&row.Message)
	if losesTie(time, row.Change, held.Event, held.contender.id) {
		fold.SetRank(&row.Message, fold.JustBefore(time))
		return
	}
	losesToSnapshot := time.Before(held.Event) && !held.Deletes && mayBeSnapshotRow(held.Event, held.contender.id, c.snapshotTime)
	wasSentLater := row.PublishTime != c.runTime && row.PublishTime >= held.contender.published
	if row.Timing != format.TimingOfRecord || !losesToSnapshot || !wasSentLater || c.overlapAt.Valid {
		return
	}
	if maphash.Bytes(c.seed, row.Value) != held.valueHash {
		c.overlapAt = segments.Some(row.Position)
	}
}

// doubts returns the doubt about an overlap, if there was one.
func (c *contest) doubts() []manifest.Doubt {
	if !c.overlapAt.Valid {
		return nil
	}
	reason := fmt.Sprintf("the change at position %s was sent after the snapshot row of its key, but has lost to it, "+
		"because the topic has order=event_time and the connector has given that row a later time", c.overlapAt.V)
	return []manifest.Doubt{{Kind: manifest.DoubtSnapshotOverlap, Reason: reason}}
}
