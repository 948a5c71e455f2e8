package change

import (
	"cmp"
	"context"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/append/appender/order"
	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Under order=event_time, an event may arrive after later ones of its key. rowBefore takes it for the beginning of a resent stream.
// It is none if the next change skips the newer messages:
//
//	2 1 3        the changes of one key, as they arrive; 3 must inherit from 2
//	2 3 1 3      the same with a resent 3
//
// So a change inherits from the newest message that precedes it in the database, which a timeline finds. Times alone can be wrong,
// however: a column can go back, and a snapshot row has only the time of its snapshot. Unless ids decide, the choice of rowBefore stays
// as a rival, and the row is marked if that would give it other values.
//
// The log is read wherever it could change the result, so that does not depend on which messages are stored. There is one exception,
// because it would cost a search of the log for every row: a stored change stays hidden behind an older one that has replaced it by
// its time.

// readLate comes before rowBefore. It reads how the stored messages of each key end, and gives its rows the times that they will be stored with.
func (u *unsent) readLate(ctx context.Context) error {
	var keys []*key
	for _, f := range u.fills {
		keys = append(keys, f.keys()...)
	}
	if err := u.earlier.lookUp(ctx, keys); err != nil {
		return err
	}
	needsLosers := make(map[*key]bool)
	for _, f := range u.fills {
		for _, k := range f.keys() {
			needsLosers[k] = needsLosers[k] || k.winner != nil && f.needsLosersOf(k.winner)
		}
	}
	for k := range needsLosers {
		u.setStoredTimes(k)
	}
	return u.earlier.readLosers(ctx, needsLosers, slices.ContainsFunc(u.fills, (*fill).hasID))
}

// keys returns the key of a row, and its old one if that is another.
func (f *fill) keys() []*key {
	if f.from == nil || f.from == f.own {
		return []*key{f.own}
	}
	return []*key{f.own, f.from}
}

// needsLosersOf reports whether the messages that have lost to a stored winner can matter to a change.
func (f *fill) needsLosersOf(winner *message) bool {
	if last := f.last; !f.IsInsert && last != nil && f.mayFollow(last) && winner.time.Before(last.time) {
		return false // a row of the segment has replaced them all
	}
	return f.hasColumnTime || f.hasID() != winner.hasID() || !f.mayFollow(winner)
}

// mayFollow reports whether a message can be the one before a change.
func (f *fill) mayFollow(m *message) bool {
	return !m.isNull() && !f.isCopy(m) && !m.isNewerThan(f.message)
}

func (f *fill) isCopy(m *message) bool { return f.hasID() && m.id == f.id }

// setStoredTimes changes the times of a key's rows in the segment as held will. A delete that lacks a time gets that of its row, and
// the older change of a tie gets an earlier one.
func (u *unsent) setStoredTimes(k *key) {
	held := cmp.Or(k.winner, &message{time: fold.Untimed})
	for _, m := range k.messages() {
		if m.takesTime {
			m.time = held.time
		}
		before := u.stream
		before.times.Sent = m.latestSent
		if before.verdictOn(m.asRow(), held.asRow()) == olderTies {
			m.time = fold.JustBefore(m.time)
		}
		if !m.time.Before(held.time) {
			held = m
		}
	}
}

func (m *message) asRow() order.Row {
	return order.Row{Time: m.time, Change: m.orderID, Published: m.published, Deletes: m.deletes, IsChange: m.isChange, Timing: m.timing}
}

// correctLate comes after rowBefore, and changes the sources that have come late.
func (u *unsent) correctLate(ctx context.Context) error {
	fillsAfter := make(map[*message][]*fill)
	keys := make(map[*key]bool)
	since := make(map[*key]segments.Instant)
	behindNull := make(map[*key]bool)
	for _, f := range u.fills {
		arrived := f.arrivedAfter()
		if arrived == nil {
			continue
		}
		fillsAfter[arrived] = append(fillsAfter[arrived], f)
		keys[f.from], keys[f.own] = true, true
		winner := f.from.winner
		if winner != nil && f.isBehindNull(winner) {
			behindNull[f.from] = true
		}
		if !f.maySearch() || winner == nil || f.mayFollow(winner) || winner.time.Before(arrived.time) {
			continue
		}
		if time, isSet := since[f.from]; !isSet || arrived.time.Before(time) {
			since[f.from] = arrived.time
		}
	}
	if err := u.earlier.readSince(ctx, since); err != nil {
		return err
	}
	if err := u.earlier.readBackToWinners(ctx, behindNull); err != nil {
		return err
	}
	isTrimmed := u.earlier.isTrimmed()
	replaced := make(map[*fill]*message) // the copy that the insert of a resent key update replaces
	for k := range keys {
		var line timeline
		for _, m := range slices.Concat(k.unlinked(), k.messages()) {
			if f, held := m.fill, line.winner; f != nil && f.IsInsert && held != nil && !held.deletes && f.isCopy(held) {
				replaced[f] = held
			}
			line.add(m)
			if m == k.lastStored && k.hasDeleted(line.winner) {
				line.winner = k.winner
			}
			for _, f := range fillsAfter[m] {
				f.correct(&line, isTrimmed)
			}
			delete(fillsAfter, m)
		}
	}
	for f, copied := range replaced {
		if f.rival == nil && f.source != copied { // the old key may have lost its newest row to a trim, or to the expiry of its delete
			f.rival = copied
		}
	}
	return nil
}

// hasDeleted reports whether a key holds a delete instead of a stored row with a later time. That happens once the row has expired, or
// the delete that it had lost to. The linked messages need not reach back to that delete.
func (k *key) hasDeleted(row *message) bool {
	return k.winner != nil && k.winner.deletes && !row.deletes && k.winner.time.Before(row.time)
}

// arrivedAfter returns the last message that counts for a row: the one before it, or before the delete of its key update.
// It is nil if there is none, or if the row has neither an id nor a time that tells its place.
func (f *fill) arrivedAfter() *message {
	switch {
	case f.from == nil, !f.hasID() && f.time == fold.Untimed:
		return nil
	case f.IsInsert:
		return f.preceding
	}
	return cmp.Or(f.last, f.from.lastStored)
}

// maySearch reports whether the choice for a row can be corrected although the row is late or resent itself. Other such rows have
// found their copy or are marked, or no id could tell them from a resent stream.
func (f *fill) maySearch() bool {
	return f.IsInsert || f.hasID() && f.trust == certain && !f.isCopy(f.source)
}

// isBehindNull reports whether only a column orders an update, and the winner of its key is a null. A null that is sent again takes
// the time of the newest row. So the rows that follow it all lose, and the winner does not show which of them has come late.
func (f *fill) isBehindNull(winner *message) bool {
	return winner.isNull() && !f.IsInsert && !f.hasID() && f.hasColumnTime
}

// correct makes the newest message before a change its source. isTrimmed says that the log may lack that message.
func (f *fill) correct(t *timeline, isTrimmed bool) {
	switch {
	case !f.IsInsert && !f.hasID() && !f.hasColumnTime:
		f.followAlways(t.winner)
	case f.mayFollow(t.winner) && f.hasID() && t.winner.hasID():
		f.follow(t.changeBefore(f.id))
	case f.mayFollow(t.winner):
		if t.loser != nil && f.hasID() && f.mayFollow(t.loser) { // it becomes the rival
			f.follow(t.loser)
		}
		f.follow(t.winner)
	case f.isBehindNull(t.winner):
		if t.leader != nil && f.mayFollow(t.leader) {
			f.follow(t.leader)
		}
	case f.maySearch():
		if found := t.before(f.message); found != nil {
			f.follow(found)
		}
		mayBeUnread := f.time.Before(f.arrivedAfter().time)
		if f.rival == nil && (f.hasColumnTime || isTrimmed) && !mayBeUnread { // the copy may have had a source that times do not find
			f.rival = t.firstCopy(f.id)
		}
	}
}

// follow makes a message the source of a row, if the chosen one may be older.
func (f *fill) follow(newest *message) {
	chosen := f.source
	if f.IsInsert && f.preceding.deletes {
		chosen = nil
	}
	if chosen != nil && (f.isCopy(chosen) || !newest.isNewerThan(chosen)) {
		return
	}
	hasProof := newest.hasID() && chosen != nil && chosen.hasID()
	// Only the time of a column can make a later change lose to one with an id. Without any ids, times are all that there is.
	isProven := hasProof || !f.hasColumnTime && (newest.hasID() || !f.hasID())
	switch {
	case newest.deletes && isProven:
		f.source, f.trust = nil, guessed // the insert between the two is missing, and the source is of the deleted row
	case newest.deletes:
		f.isDisputed = true
	case isProven:
		f.source, f.trust = newest, certain
	case chosen == nil: // the delete that has lost may be a soft one, behind which the column has changed
		f.source, f.trust, f.isDisputed = newest, certain, true
	default:
		f.source, f.rival = newest, chosen
	}
}

// followAlways is for a log without ids. A resent stream cannot be told from late events there, so the newest message always counts.
func (f *fill) followAlways(newest *message) {
	switch {
	case newest.deletes:
		f.choice = choice{}
	case newest.isNewerThan(f.message):
		f.choice = choice{source: newest, trust: overlapping}
	default:
		f.choice = choice{source: newest, trust: certain}
	}
}
