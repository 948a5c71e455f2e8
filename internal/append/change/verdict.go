package change

import (
	"cmp"

	"github.com/ledgerfold/ledgerfold/internal/append/appender/order"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Under order=event_time, the fold sees only event times. A change event has three more witnesses of its order, and each can mislead:
//
//	commit time    Clocks go back. MySQL can give the start of a statement instead, which may then have waited for a lock.
//	log position   It goes back after a move to another server. Postgres logs an insert before it waits for the delete of its key.
//	time sent      A connector resends old changes after a restart. But it then resends all later ones too, so an event that loses to
//	               one that was sent later is either older, or comes again.
//
// A verdict says whether the witnesses contradict the fold's choice between an event and the winner of its key.
type verdict uint8

const (
	agrees     verdict = iota
	olderTies          // the event is older, and would win because it has come later
	mayBeOlder         // it seems to have come late, but nothing proves that it is older than the winner
	olderWins
	newerLoses

	// Debezium dates the rows of a snapshot by a clock: that of the database when it reaches their table, or in an incremental snapshot its
	// own when it sends them. A change that a row lacks can have an earlier time, and then loses to it:
	//
	//	database    --- row is read --- change ---------------------------------
	//	connector   ------------------------------ row is dated, sent --- change is sent
	//
	// The connector may also send a change that the row already has, and nothing tells the two apart. If the row comes last, that is olderWins.
	losesToSnapshot

	survivesTruncate // a TRUNCATE has deleted only the keys that had come before it
)

// stream is what the events so far have shown.
type stream struct {
	times manifest.StreamTimes
	runClock
}

// runClock tells the publish times that an import has given from those of its input.
type runClock struct {
	runTime        segments.Millis
	hasDatedEvents bool // see appender.HasDatedEvents
}

func (c runClock) hasDated(row order.Row) bool {
	mayLackTime := c.hasDatedEvents || row.Change.LSN == 0
	return row.Published == record.Untimed || (row.Published == c.runTime && mayLackTime)
}

// isEvent reports whether a row is a change event or may be its null, and has come from its connector.
func isEvent(row order.Row) bool {
	return row.IsChange && row.Timing != record.TimingUnchecked && (row.Change.LSN != 0 || row.Deletes)
}

// isLogged reports whether an id is that of a change from the log of a database, rather than that of a snapshot row.
func isLogged(id segments.ChangeID) bool { return id.LSN != 0 && id.LSN != record.SnapshotLSN }

// sentAt returns when a row was sent, or 0 if it does not say.
func (s *stream) sentAt(row order.Row) segments.Millis {
	if s.hasDated(row) || row.Published <= 0 || !isEvent(row) {
		return 0
	}
	return row.Published
}

// timesOf returns what a row adds to the times of a stream, and to the start of its segment.
func (s *stream) timesOf(row order.Row) (times manifest.StreamTimes, start manifest.StreamStart) {
	id := row.Change
	if id.LSN == 0 { // a null can be late, but makes no event late
		return times, manifest.StreamStart{Sent: s.sentAt(row)}
	}
	times.Sent, times.HasOrderingIDs = s.sentAt(row), id.LSN < 0
	if s.hasDated(row) {
		times.Imported = s.runTime
	}
	times.HasColumnDeletes = row.Deletes && row.Timing == record.TimingOfColumn
	switch {
	case isLogged(id): // a replayed change gets no verdict, but can win a tie
		times.Commit, times.Binlog = id.Time, record.BinlogPosition(id)
	case row.Timing == record.TimingOfRecord && !row.Deletes:
		times.Snapshot = id.Time
	}
	if isEvent(row) {
		start = manifest.StreamStart{Commit: times.Commit, Sent: times.Sent, Binlog: times.Binlog}
	}
	return times, start
}

// follow takes the next row that has a key, after its verdict.
func (s *stream) follow(row order.Row) {
	times, _ := s.timesOf(row)
	s.times = s.times.Join(times)
}

// verdictOn compares a row with the winner of its key.
func (s *stream) verdictOn(row, held order.Row) verdict {
	if !isEvent(row) || row.Time == fold.Untimed {
		return agrees
	}
	p := s.pairOf(row, held)
	ties := row.Time == held.Time
	switch {
	case row.Time.Before(held.Time) && s.mayLoseToSnapshot(row, held):
		return losesToSnapshot
	case row.Time.Before(held.Time) && p.losesThoughNewer():
		return newerLoses
	case row.Time.Before(held.Time):
		return agrees
	case ties && p.age() == older:
		return olderTies
	case ties && (p.age() == perhapsOlder || s.mayPredateResync(p)), p.meetsHiddenDelete() && s.isLate(p):
		return mayBeOlder
	case !ties && p.winsThoughOlder():
		return olderWins
	case s.predatesTruncate(row) && !(ties && s.wasSentAfterTruncate(row)): // what it ties with is going to be sent again, too
		return survivesTruncate
	}
	return agrees
}

// mayLoseToSnapshot reports whether a change was sent after a row that can be one of the snapshots so far. The row of a resync has no id.
func (s *stream) mayLoseToSnapshot(row, held order.Row) bool {
	mayBeSnapshotRow := !held.Deletes && !isLogged(held.Change) && s.times.Snapshot != 0 && held.Time.Millis <= s.times.Snapshot
	wasSentLater := s.sentAt(row) != 0 && row.Published >= held.Published
	return mayBeSnapshotRow && wasSentLater && isLogged(row.Change) && row.Timing == record.TimingOfRecord
}

// mayPredateResync reports whether the winner may be the row that a resync has made of the event and later ones. It has no id.
func (s *stream) mayPredateResync(p pair) bool {
	return p.held.Change.LSN == 0 && p.sent == sentEarlier && p.row.Published < s.times.Resynced
}

// isLate reports whether an event lies behind the stream, and is not being sent again.
func (s *stream) isLate(p pair) bool {
	_, own := s.timesOf(p.row)
	return p.sent == sentEarlier || (p.sent != sentLater && isBehind(own, s.times))
}

// isBehind reports whether an event was committed or logged before one of the earlier events.
func isBehind(own manifest.StreamStart, earlier manifest.StreamTimes) bool {
	return own.Overlaps(manifest.StreamTimes{Commit: earlier.Commit, Binlog: earlier.Binlog})
}

// predatesTruncate reports whether a row is from before the last TRUNCATE. One that is merely sent again loses to the delete of its key.
func (s *stream) predatesTruncate(row order.Row) bool {
	last := &s.times
	made, sent, position := row.Change.Time, s.sentAt(row), logPosition(row.Change)
	wasSentBefore := sent != 0 && sent < last.TruncateSent
	switch {
	case !isEvent(row), row.Deletes:
		return false
	case isLogged(row.Change) && made > last.Truncate: // MySQL's TRUNCATE may have waited for the row
		return wasSentBefore && record.BinlogPosition(row.Change) != 0
	case wasSentBefore:
		return true
	case made == 0:
		return false
	case position == 0 || last.TruncatePosition == 0:
		return made < last.Truncate
	}
	mayHaveMoved := made == last.Truncate && s.wasSentAfterTruncate(row) // to another server
	return position < last.TruncatePosition && !mayHaveMoved
}

func (s *stream) wasSentAfterTruncate(row order.Row) bool {
	return s.times.TruncateSent != 0 && s.sentAt(row) > s.times.TruncateSent
}

// logPosition returns the position of a change in the log of Postgres or MySQL, or 0.
func logPosition(id segments.ChangeID) int64 { return max(id.LSN, record.BinlogPosition(id)) }

// pair is an event and the winner of its key.
type pair struct {
	row, held order.Row
	sent      sending

	// Under the option event-time, the column decides between two rows. A delete only has the time of the row that it has met.
	meetsColumnDelete bool

	precedesTruncate bool // Postgres has logged the event before the last TRUNCATE, so its row is gone even if it has waited for a delete
}

// sending says when an event was sent, compared with the winner.
type sending uint8

const (
	sentUnknown sending = iota
	sentEarlier
	sentTogether
	sentLater
)

func (s *stream) pairOf(row, held order.Row) pair {
	p := pair{row: row, held: held}
	p.meetsColumnDelete = row.Timing == record.TimingOfColumn && held.Deletes && s.times.HasColumnDeletes
	p.precedesTruncate = row.Change.LSN < s.times.TruncatePosition && row.Change.Time <= s.times.Truncate

	// A winner without an id has the time of its import. An event that follows all others is never earlier for that.
	mayLackTime := held.Change.LSN != 0 && held.Published <= s.times.Imported
	if sent := s.sentAt(row); sent != 0 && !mayLackTime {
		p.sent = [...]sending{sentEarlier, sentTogether, sentLater}[1+cmp.Compare(sent, min(held.Published, s.times.Sent))]
	}
	return p
}

// meetsHiddenDelete reports whether the winner is the null of a delete that has found no row. Both lack a time, so the null has won.
func (p *pair) meetsHiddenDelete() bool {
	isNull := p.held.Change.LSN == 0 && p.held.Published != 0
	return p.meetsColumnDelete && isNull && p.held.Time == fold.Untimed
}

func (p *pair) isOfPostgres() bool { return p.row.Change.LSN > 0 && p.held.Change.LSN > 0 }

// compareInBinlog returns -1 or 1 if the event lies before or behind the winner in the binlog, and otherwise 0.
func (p *pair) compareInBinlog() int {
	own, other := record.BinlogPosition(p.row.Change), record.BinlogPosition(p.held.Change)
	if own == 0 || other == 0 {
		return 0
	}
	return cmp.Compare(own, other)
}

// compareCommits returns -1 or 1 if the event has an earlier or a later commit time than the winner, and otherwise 0.
func (p *pair) compareCommits() int {
	id, other := p.row.Change, p.held.Change
	if !isLogged(id) || !isLogged(other) || id.Time == 0 || other.Time == 0 {
		return 0
	}
	return cmp.Compare(id.Time, other.Time)
}

// age is what the witnesses say of an event, compared with the winner.
type age uint8

const (
	notOlder     age = iota
	perhapsOlder     // the witnesses disagree, or the only one is unreliable
	older            // or it will be sent again
)

func (p *pair) age() age {
	id, other := p.row.Change, p.held.Change
	switch {
	case other.LSN == 0:
		return notOlder
	case id == other && p.sent == sentEarlier: // the copy that was sent last must stay, for the comparison with later arrivals
		return older
	case p.isOfPostgres():
		return p.ageInPostgres()
	case p.sent == sentLater:
		return notOlder
	}
	byLog, byCommit := p.compareInBinlog(), p.compareCommits()
	switch {
	case byLog < 0 && (p.sent != sentUnknown || (id.Time != 0 && byCommit <= 0)):
		return older
	case byLog == 0 && p.sent == sentEarlier && byCommit <= 0 && p.mayLoseBySending():
		return older
	case byLog < 0, p.sent == sentEarlier, byLog == 0 && byCommit < 0:
		return perhapsOlder
	}
	return notOlder
}

// mayLoseBySending reports whether the time of sending alone can make the event lose. A clock that goes back must not undo a null, or
// let a snapshot row stand against a change.
func (p *pair) mayLoseBySending() bool {
	id := p.row.Change
	return id.LSN == record.SnapshotLSN || (isLogged(id) && isLogged(p.held.Change))
}

// ageInPostgres trusts an LSN only together with a commit time.
func (p *pair) ageInPostgres() age {
	id, other := p.row.Change, p.held.Change
	wasCommittedBefore := p.compareCommits() < 0 && (id.LSN < other.LSN || p.sent == sentEarlier)
	mayHaveWaited := !p.row.Deletes && p.held.Deletes && !p.precedesTruncate && p.sent != sentEarlier
	wasLoggedBefore := id.Time != 0 && id.Time == other.Time && id.LSN < other.LSN && !mayHaveWaited
	switch {
	case wasCommittedBefore, wasLoggedBefore:
		return older
	case p.sent == sentEarlier && id.Time == other.Time: // the winner may be an insert that has waited
		return perhapsOlder
	}
	return notOlder
}

// winsThoughOlder is for an event that has a later event time than the winner.
func (p *pair) winsThoughOlder() bool {
	if p.row.Timing == record.TimingOfColumn {
		return p.meetsColumnDelete && p.sent != sentLater && p.age() != notOlder
	}
	isSnapshotRow := p.row.Change.LSN == record.SnapshotLSN && isLogged(p.held.Change)
	return (isSnapshotRow || p.compareInBinlog() < 0) && p.sent != sentUnknown && p.age() == older
}

// losesThoughNewer is for an event that has an earlier event time than the winner.
func (p *pair) losesThoughNewer() bool {
	if p.sent != sentUnknown && p.row.Published < p.held.Published {
		return false
	}
	byCommit, byBinlog := p.compareCommits(), p.compareInBinlog()
	if p.row.Timing != record.TimingOfColumn {
		return byCommit < 0 && byBinlog > 0
	}
	if !p.meetsColumnDelete || !isLogged(p.row.Change) {
		return false
	}
	if byBinlog != 0 {
		return byBinlog > 0 || byCommit > 0 // the latter after a move to another server
	}
	follows := p.sent != sentUnknown && p.row.Published > p.held.Published
	if p.isOfPostgres() {
		follows = p.row.Change.LSN > p.held.Change.LSN
	}
	return byCommit > 0 || (byCommit == 0 && follows)
}
