package replay

import (
	"bytes"

	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// doubt is a reason why the past of a key is not certain.
type doubt string

const (
	doubtTrimmed doubt = "earlier messages of its key may be trimmed"
	doubtExpired doubt = "it or an earlier message of its key may have expired"
	doubtRule    doubt = "the fold or the order has changed"
	doubtUntimed doubt = "a rebuild may have changed the effect of a delete without an event time"
	doubtKeyless doubt = "it has no key, and may have been dropped"
)

// row is a message that a key can hold. The zero value is none.
type row struct {
	Header
	id       RowID
	value    []byte // only if the topic may have merged values
	isMerged bool   // the segment has another value
	isOfBase bool
}

// key folds the messages of one key as the compactions through a version did. A message without a key, and each message of
// an event table, is folded alone. The calls are show, then add for each message in order, then finish.
type key struct {
	*past
	hasToday bool // the calls include today's compacted row, and all retained messages

	shown row // in today's compacted view
	held  row

	renewer row // the message with the time in renewed, if it has lost against the held one

	example   segments.Position // of a message, for errors
	compacted int               // index of the moment that has compacted the last message
	renewed   segments.Millis   // the latest publish time from the held message on
	aborted   segments.Millis   // the latest one of messages that may have renewed it: aborted ones, and those that the base lacks
	highest   segments.Instant  // of the event times so far

	isSettled  bool  // the messages through past.settled are folded
	lacksStart bool  // trimmed messages may matter
	mayBeGone  bool  // the held message may have expired
	hidesRival bool  // it holds nothing, but may have held a tombstone whose event time is unknown
	doubt      doubt // why it may hold anything
}

func newKey(p *past, hasToday bool) key {
	return key{past: p, hasToday: hasToday, lacksStart: p.isTrimmed(), highest: fold.Untimed}
}

// show notes a row of today's compacted view. If the topic has become an event table, the first row counts.
func (k *key) show(r row) {
	if k.shown.id == 0 {
		k.shown = r
		k.shown.value = bytes.Clone(r.value)
		k.example = r.At
		k.lacksStart = k.lacksStart && !k.isAlone(&r)
	}
}

func (k *key) isAlone(r *row) bool { return r.IsKeyless || k.isEventTable }

// add takes the next message of the log. Its value is copied.
func (k *key) add(r row) {
	k.lacksStart = k.lacksStart && !k.isAlone(&r)
	if r.IsAborted {
		k.aborted = max(k.aborted, r.Published)
		return
	}
	if !k.isSettled {
		k.example = r.At
		k.age(r.At)
		if r.At.After(k.settled) {
			k.settle(r.At)
		}
	}
	if r.At.After(k.end) {
		return
	}
	if k.shown.id != 0 && r.At == k.shown.At { // retained rows are read from their originals
		k.shown.id = r.id
		k.shown.isMerged = !bytes.Equal(k.shown.value, r.value)
		k.shown.IsTimed = r.IsTimed
	}
	k.compacted = k.compactedAt(r.At)
	switch {
	case r.isOfBase && k.held.id != 0:
		k.renew(r)
		k.mayBeGone = k.mayBeGone && (k.held.Deletes || fold.IsOld(k.renewed, k.base.UnsureValues) || len(k.valuesMayExpire) > 0)
	case r.isOfBase && !(k.isAlone(&r) && r.At.After(endOf(k.base.Horizon))):
		k.start(r)
	case k.isAlone(&r):
		k.holdAlone(r)
	default:
		k.apply(r)
	}
	if k.compacted <= k.rebuilt && k.hadEvents() && fold.IsOld(r.Published, k.moments[k.rebuilt].ValuesSince) {
		k.doubt = doubtExpired // a rebuild leaves out the events that have expired
	}
}

// start holds the row that the base has for the key. A second row of the base is the message that has renewed it.
func (k *key) start(r row) {
	r.value = bytes.Clone(r.value)
	k.held, k.renewed, k.highest = r, r.Published, r.Event
	if !k.isAlone(&r) {
		k.aborted = max(k.aborted, k.base.Renewed)
	}
	if r.Deletes && !k.isEventTable {
		k.mayBeGone = !r.At.After(endOf(k.base.UnsureTombstones))
	} else {
		k.mayBeGone = k.base.UnsureValues > 0 && fold.IsOld(r.Published, k.base.UnsureValues)
	}
}

// renew notes a message that has lost against the held one.
func (k *key) renew(r row) {
	if r.Published > k.renewed {
		k.renewed, k.renewer = r.Published, row{Header: r.Header, id: r.id}
	}
}

// apply folds a message into the one that is held.
func (k *key) apply(r row) {
	rule, isCertain := k.ruleAt(k.compacted)
	effect := fold.Replace
	if k.held.id != 0 {
		effect = rule.Next(k.held.Row, r.Row)
	}
	switch {
	case !isCertain:
		if k.held.id != 0 {
			k.doubt = doubtRule
		}
	case rule.Resets(r.Row):
		k.doubt = ""
		k.lacksStart = false
	case k.hidesRival && rule.ByEvent():
		k.lacksStart = k.isTrimmed()
		k.doubt = doubtExpired
	case rule.ByEvent() && !r.Event.Before(k.highest):
		k.doubt = "" // it wins against whichever retained message is held
	case k.compacted <= k.rebuilt && effect == fold.Keep && r.Deletes && !r.IsTimed && !k.held.Deletes:
		k.doubt = doubtUntimed
	case k.mayBeGone && effect != fold.Replace:
		k.doubt = doubtExpired
	}
	k.mayBeGone, k.hidesRival = false, false
	k.highest = fold.Later(k.highest, r.Event)
	if effect == fold.Keep {
		k.renew(r)
		return
	}
	if effect == fold.Merge {
		merged := fold.Merged(k.held.value, r.value)
		r.isMerged = !bytes.Equal(merged, r.value)
		r.value = merged
	}
	r.value = bytes.Clone(r.value)
	k.held, k.renewer = r, row{}
	k.renewed = r.Published
}

// holdAlone holds a message that no other one replaces, unless compaction has dropped it at once.
func (k *key) holdAlone(r row) {
	k.held = row{Header: r.Header, id: r.id}
	k.renewed = r.Published
	if k.compacted == len(k.moments) {
		return
	}
	rule, isCertain := k.ruleAt(k.compacted)
	details, isRebuilt := k.moments[k.compacted].Details, k.compacted <= k.rebuilt
	switch {
	case isCertain && rule.KeepsAll():
		if isRebuilt && r.Deletes && !r.IsTimed {
			k.doubt = doubtUntimed
		}
	case !r.IsKeyless:
		k.doubt = doubtRule
	case !details.IsKnown, followsGap(k.moments, k.compacted), details.DroppedKeyless && isRebuilt && k.hadEvents():
		k.doubt = doubtKeyless
	case details.DroppedKeyless:
		k.held = row{}
	}
}

// age applies the expiries from the compaction of the last message until that of the next one.
func (k *key) age(next segments.Position) {
	if k.held.id == 0 || len(k.valuesMayExpire)+len(k.valuesExpired) == 0 {
		return
	}
	from, to := k.compacted, k.compactedAt(next)
	unsureTo := to
	if to < len(k.moments) && followsGap(k.moments, to) {
		unsureTo++ // the moment also stands for the versions in the gap
	}
	var isGone, mayBeGone bool
	if k.held.Deletes && !k.isEventTable {
		from = max(from, k.rebuilt)
		i, ok := k.tombstonesExpired.lastIn(from, to)
		isGone = ok && !k.held.At.EntryPosition().After(k.moments[i].Details.TombstonesExpired.V)
		_, mayBeGone = k.tombstonesMayGo.lastIn(from, unsureTo)
	} else {
		isOld := func(list indexes, to int, published segments.Millis) bool {
			i, ok := list.lastIn(from, to)
			return ok && fold.IsOld(published, k.moments[i].ValuesSince)
		}
		// Once the next message was added, it may have renewed the value.
		isGone = isOld(k.valuesExpired, k.addedAt(next), max(k.renewed, k.aborted))
		mayBeGone = isOld(k.valuesMayExpire, unsureTo, k.renewed) || isOld(k.renewedMayExpire, unsureTo, k.held.Published)
	}
	k.mayBeGone = k.mayBeGone || mayBeGone
	if isGone {
		k.held = row{}
		k.mayBeGone = false
	}
}

// settle compares the compacted row that the key has come to with today's. Only a rebuild brings a row back or changes its
// value, so a row of today was the key's row ever since it was compacted. next is the first later message.
func (k *key) settle(next segments.Position) {
	k.isSettled = true
	isUnsure := k.doubt != "" || k.lacksStart || k.mayBeGone
	switch {
	case !k.hasToday || k.isRebuiltSince || !isUnsure && k.shown.id == 0:
		return
	case k.shown.id != 0 && !k.shown.At.After(k.settled):
		k.held = k.shown
		k.highest = k.shown.Event
	case k.shown.id == 0 && next.After(endOf(k.newest.Horizon)) && k.provesAbsence():
		k.held = row{}
		k.hidesRival = k.anyExpiredSince
	default:
		return
	}
	k.doubt, k.lacksStart, k.mayBeGone = "", false, false
	if k.Goal == Compacted && k.held.id != 0 && !k.held.IsTimed && k.held.Event != fold.Untimed {
		k.doubt = doubtUntimed // its original lacks the event time that a rebuild has given it
	}
}

// complete applies what has happened after the last message.
func (k *key) complete() {
	if !k.isSettled {
		k.age(manifest.All.Through)
		k.settle(manifest.All.Through)
	}
}

// finish returns the row of the key in the version, or the reason why that is unknown. The caller must also check lacksStart.
func (k *key) finish() (row, doubt) {
	k.complete()
	needsAllRows := k.Goal == Compacted || k.isEventTable
	switch {
	case k.held.IsKeyless && !needsAllRows:
		return k.held, ""
	case k.mayBeGone && (needsAllRows || !k.held.Deletes):
		return row{}, doubtExpired
	}
	return k.held, k.doubt
}

func (k *key) unknown(reason doubt) error {
	return unknown("its version is deleted, and message %s is in doubt: %s", k.example, reason)
}
