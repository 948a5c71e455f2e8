// Package model is the rules of the product in their simplest form: a topic is a
// list in memory, and every question walks the whole list. All property tests
// compare the product with it.
//
//	t := model.New(manifest.DefaultSettings())
//	t.Ingest(lines, "", now)      // as ingest.Run does
//	t.Compact(now)                // as compactor.Run does
//	t.List(model.View{Compacted: true})
package model

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Topic is a topic at one version. A Clone of it is a version that stays.
type Topic struct {
	Settings manifest.Settings
	Time     time.Time                    // of the last change
	Rows     []Row                        // of all entries ever ingested, in order of position
	Sources  map[string]Source            // by their names
	Horizon  segments.Position            // the compacted view is complete through this entry
	Trimmed  segments.Position            // the originals through this entry are deleted
	Erasures map[string]segments.Position // the messages of these keys are erased through this entry

	ValuesSince segments.Millis // the latest publish time before which a compaction has dropped values

	Points []segments.Position // if there are any, a compaction ends only at one of them; the slice is never changed

	Unfolded bool // rows were compacted under fold=all, and not rebuilt under another fold since

	Copied segments.Null[segments.Position] // if a history lags, the last entry that it has

	expiries []expiry
}

// Row is a message, a tombstone or a marker.
type Row struct {
	segments.Message
	Mark      segments.Null[uint64] // low-water mark of a marker
	Open      bool                  // its transaction is open
	Aborted   bool                  // its transaction was aborted
	Added     time.Time             // when it was ingested
	Known     bool                  // it holds the last sequence of its producer and epoch
	Live      bool                  // it is in the compacted tier, and not deleted there
	Compacted time.Time             // when it was first compacted
	Erased    bool                  // nothing is left of it but its position
	Noted     bool                  // a trim has saved its time for value_retention
	Folded    []byte                // the value that it has in the compacted tier

	// Timed is the event time that a rebuild has given to a delete in the compacted tier.
	Timed segments.Null[segments.Instant]
}

// View names a list of messages that a reader can see. Latest excludes Compacted.
type View struct{ Compacted, Latest, Uncommitted bool }

func (v View) String() string {
	text := "raw view"
	if v.Compacted {
		text = "compacted view"
	}
	if v.Latest {
		text = "latest view"
	}
	if v.Uncommitted {
		text += ", read-uncommitted"
	}
	return text
}

// New makes an empty topic.
func New(s manifest.Settings) *Topic {
	return &Topic{Settings: s, Sources: map[string]Source{}, Erasures: map[string]segments.Position{}, Horizon: segments.None, Trimmed: segments.None}
}

// Clone copies t.
func (t *Topic) Clone() *Topic {
	c := *t
	c.Rows, c.Sources, c.Erasures = slices.Clone(t.Rows), maps.Clone(t.Sources), maps.Clone(t.Erasures)
	return &c
}

// Entry is the position of the row's entry.
func (r *Row) Entry() segments.Position { return r.Position.EntryPosition() }

// before returns the last entry before the first row that stops, or the last
// entry of all.
func (t *Topic) before(stops func(*Row) bool) segments.Position {
	before, last := segments.None, segments.None
	for i := range t.Rows {
		if e := t.Rows[i].Entry(); e != last {
			before, last = last, e
		}
		if stops(&t.Rows[i]) {
			return before
		}
	}
	return last
}

// Last is the last entry of any kind.
func (t *Topic) Last() segments.Position { return t.before(func(*Row) bool { return false }) }

// MaxRead is the entry before the first message of the first open transaction.
func (t *Topic) MaxRead() segments.Position { return t.before(func(r *Row) bool { return r.Open }) }

// passed reports whether at least d has passed since a time.
func passed(d manifest.Duration, since, now time.Time) bool {
	return d != manifest.Forever && now.Sub(since) >= time.Duration(d)
}

// isAhead reports whether a message says that it was published later than anything can have
// been. Clocks differ by an hour at most.
func (t *Topic) isAhead(m *segments.Message, now time.Time) bool {
	if t.Time.After(now) {
		now = t.Time
	}
	return m.PublishTime.Time().Sub(now) > time.Hour
}

// isYoung reports whether a message is younger than an age. That of one that is ahead is not
// known, and only an age that nothing reaches waits for it.
func (t *Topic) isYoung(m *segments.Message, age manifest.Duration, now time.Time) bool {
	return age == manifest.Forever || !passed(age, m.PublishTime.Time(), now) && !t.isAhead(m, now)
}

// Source is the lines of a named input that were added: how many, and what the first and
// the last say.
type Source struct {
	Lines, First        int // numbers from 1
	FirstSays, LastSays string
}

// has reports whether line n is the one that was added, as far as that is known.
func (s Source) has(n int, l *Line) bool {
	return (n != s.First || l.says() == s.FirstSays) && (n != s.Lines || l.says() == s.LastSays)
}

// grown returns the source after all of lines, which begin with those of s.
func (s Source) grown(lines []Line) Source {
	if s.First == 0 {
		s.First = slices.IndexFunc(lines, func(l Line) bool { return !l.Blank }) + 1
		s.FirstSays = lines[s.First-1].says()
	}
	s.Lines, s.LastSays = len(lines), lines[len(lines)-1].says()
	return s
}

// Sum counts what became of the lines of an input.
type Sum struct {
	Messages, Duplicates, Gaps, Lacks int64

	Ahead segments.Millis // the latest publish time that nothing can have, or 0
}

// Ingest adds lines. If one is bad, it returns its number from 1, and t holds
// what the lines before it have made.
func (t *Topic) Ingest(lines []Line, source string, now time.Time) (sum Sum, bad int) {
	was, start, ledger := t.Clone(), len(t.Rows), t.Last().Ledger+1
	for i := range t.Rows { // a producer that was silent for too long is forgotten
		t.Rows[i].Known = t.Rows[i].Known && t.sent(&t.Rows[i].Message, func(o *Row) bool {
			return !passed(t.Settings.ProducerExpiry, o.Added, now) || o.Added.Equal(now)
		})
	}
	before := t.Clone()
	looked, read, withID, at := 0, 0, 0, segments.None
	for i, l := range lines {
		if l.Blank {
			continue
		}
		if looked, read = i+1, read+1; l.ID.Valid {
			withID++
			source = "" // positions tell what is new
		}
		switch {
		case l.Bad || withID != 0 && withID != read || l.ID.Valid && !l.ID.V.After(at):
			return sum, looked
		case l.ID.Valid && !l.ID.V.EntryPosition().After(was.Last()):
			if !before.hasAt(&l) {
				return sum, looked
			}
			sum.Duplicates += int64(len(l.Messages))
		case !t.Sources[source].has(looked, &l):
			return sum, looked
		case i < t.Sources[source].Lines:
			sum.Duplicates += int64(len(l.Messages))
		case !t.add(&l, start, ledger, now, &sum):
			return sum, looked
		}
		at = l.ID.V
	}
	sum.Lacks = int64(max(0, t.Sources[source].Lines-looked))
	switch {
	case source != "" && looked > t.Sources[source].Lines: // also if no line added a message
		t.Sources[source] = t.Sources[source].grown(lines[:looked])
	case len(t.Rows) == start:
		*t = *was
	}
	return sum, 0
}

// hasAt reports whether a line with a position was added before. Of what was trimmed, only the first and
// the last row of a ledger are known.
func (t *Topic) hasAt(l *Line) bool {
	var ledger []*Row
	for i := range t.Rows {
		if t.Rows[i].Position.Ledger == l.ID.V.Ledger {
			ledger = append(ledger, &t.Rows[i])
		}
	}
	entry := l.ID.V.EntryPosition()
	covers := len(ledger) > 0 && !entry.Before(ledger[0].Entry()) && !entry.After(ledger[len(ledger)-1].Entry())
	if l.End != segments.KindMessage {
		return t.Ended(l.Txn) && !slices.ContainsFunc(ledger, func(r *Row) bool {
			return r.Position == entry && entry.After(t.Trimmed) && r.Kind.IsMarker() && r.Txn.V == l.Txn && r.Kind != l.End
		})
	}
	isSent := func(m segments.Message) bool {
		return !isCopy(l, &m) && t.sent(&m, func(o *Row) bool { return o.Epoch.V == m.Epoch.V && o.Sequence.V >= m.Sequence.V })
	}
	if !covers {
		return !slices.ContainsFunc(l.Messages, func(m segments.Message) bool { return !isSent(m) })
	}
	first, last := ledger[0], ledger[len(ledger)-1]
	index := func(p segments.Position) segments.Position {
		return segments.Position{Ledger: p.Ledger, Entry: p.Entry, Batch: max(p.Batch, 0)}
	}
	for i := range l.Messages {
		m, p := &l.Messages[i], l.ID.V
		if l.Batch {
			p.Batch = int32(i)
		}
		if isSent(*m) {
			continue
		}
		is := func(r *Row) bool {
			hasTime := isCopy(l, m)
			return !r.Kind.IsMarker() && sameText(r.Key, m.Key) && sameText(r.Value, m.Value) && (!hasTime || r.PublishTime == m.PublishTime)
		}
		found := slices.IndexFunc(ledger, func(r *Row) bool { return r.Position == p })
		switch {
		case entry == last.Entry() && index(p).After(index(last.Position)):
			return false // the topic has a part of the batch
		case index(p) == index(first.Position) && index(p).Batch == 0 && !is(first), index(p) == index(last.Position) && !is(last):
			return false
		case !entry.After(t.Trimmed):
		case found < 0 || ledger[found].Erased:
			if through, isErased := t.Erasures[string(m.Key)]; m.Key == nil || !isErased || entry.After(through) {
				return false
			}
		case !is(ledger[found]):
			return false
		}
	}
	return true
}

// isCopy reports whether a message comes with its position and its publish time. Then its producer does not
// tell whether it is new.
func isCopy(l *Line, m *segments.Message) bool {
	return l.ID.Valid && m.PublishTime != ByClock
}

// sameText tells null from empty.
func sameText(a, b []byte) bool { return bytes.Equal(a, b) && (a == nil) == (b == nil) }

// add adds the new messages of a line to the run that began at row start.
func (t *Topic) add(l *Line, start int, ledger int64, now time.Time, sum *Sum) bool {
	if l.End != segments.KindMessage {
		if t.Ended(l.Txn) {
			return true // a duplicate
		}
		at, ok := t.place(l, start, ledger)
		t.end(l)
		t.Rows = append(t.Rows, Row{Mark: l.Mark, Added: now, Message: segments.Message{
			Position: at, BatchSize: 1, Kind: l.End, Txn: segments.Some(l.Txn), PublishTime: segments.MillisOf(now),
		}})
		return ok
	}
	entry := segments.None
	for k, m := range l.Messages {
		isCopy := isCopy(l, &m)
		if !isCopy && t.sent(&m, func(o *Row) bool { return o.Epoch.V == m.Epoch.V && o.Sequence.V >= m.Sequence.V }) {
			sum.Duplicates++
			continue
		}
		ok := isCopy || !t.sent(&m, func(o *Row) bool { return o.Epoch.V > m.Epoch.V }) // else the producer is fenced
		if ok && entry.IsNone() {
			entry, ok = t.place(l, start, ledger)
		}
		if !ok || m.Txn.Valid && t.Ended(m.Txn.V) {
			return false
		}
		if m.Position = entry; l.Batch {
			m.Position.Batch = int32(k)
		}
		if m.PublishTime == ByClock {
			m.PublishTime = segments.MillisOf(now)
		}
		if t.isAhead(&m, now) {
			sum.Ahead = max(sum.Ahead, m.PublishTime)
		}
		if m.Key != nil && (m.Value == nil || t.Settings.EmptyIsTombstone && len(m.Value) == 0) {
			m.Kind = segments.KindTombstone
		}
		if t.sent(&m, func(o *Row) bool { return o.Epoch.V == m.Epoch.V && o.Sequence.V+1 < m.Sequence.V }) {
			sum.Gaps++
		}
		added := now
		for i := range t.Rows { // only the last sequence of each epoch is known
			r := &t.Rows[i]
			if r.Known && r.Producer == m.Producer && r.Epoch.V == m.Epoch.V && m.Sequence.Valid {
				r.Known = false
				if r.Added.After(now) { // another writer's clock was ahead
					added = r.Added
				}
			}
		}
		t.Rows = append(t.Rows, Row{Message: m, Open: m.Txn.Valid, Added: added, Known: m.Producer.Valid && m.Sequence.Valid})
		sum.Messages++
	}
	return true
}

// sent reports whether a known row of m's producer meets a condition.
func (t *Topic) sent(m *segments.Message, meets func(*Row) bool) bool {
	return m.Producer.Valid && m.Sequence.Valid && slices.ContainsFunc(t.Rows, func(o Row) bool {
		return o.Known && o.Producer.V == m.Producer.V && meets(&o)
	})
}

// place returns the position of the next row, and whether a row may be there.
func (t *Topic) place(l *Line, start int, ledger int64) (segments.Position, bool) {
	last, id := t.Last(), l.ID.V
	switch {
	case !l.ID.Valid && last.Ledger == ledger:
		return last.NextEntry(), true
	case !l.ID.Valid:
		return segments.At(ledger, 0), true
	case len(t.Rows) > start && id.Batch >= 0 && id.EntryPosition() == last:
		r := t.Rows[len(t.Rows)-1] // the row before it in the same batch
		return id, r.Position.Batch >= 0 && id.After(r.Position) && l.Messages[0].BatchSize == r.BatchSize
	}
	return id, id.EntryPosition().After(last)
}

// Ended reports whether a transaction has ended, by its marker or by a
// low-water mark.
func (t *Topic) Ended(id segments.TxnID) bool {
	return slices.ContainsFunc(t.Rows, func(r Row) bool {
		below := r.Mark.Valid && r.Txn.V.Most == id.Most && id.Least <= r.Mark.V
		return r.Kind.IsMarker() && (r.Txn.V == id || below)
	})
}

// end ends a transaction, and then aborts the open ones at or below the
// low-water mark.
func (t *Topic) end(l *Line) {
	for i := range t.Rows {
		if r := &t.Rows[i]; r.Open && r.Txn.V == l.Txn {
			r.Open, r.Aborted = false, l.End == segments.KindAbort
		} else if r.Open && l.Mark.Valid && r.Txn.V.Most == l.Txn.Most && r.Txn.V.Least <= l.Mark.V {
			r.Open, r.Aborted = false, true
		}
	}
}

// Compact compacts as one run does: the live rows of the compacted tier and the
// committed rows after the horizon are folded by key, and then tombstones past
// their retention are dropped. It returns the state that the run
// reports, and how many rows it kept, dropped and why; rows of the older
// compacted tier are counted apart, as "older ...".
func (t *Topic) Compact(now time.Time) (state string, rows map[string]int64) {
	to := t.before(func(r *Row) bool {
		young := t.Settings.MinLag > 0 && !r.Erased && t.isYoung(&r.Message, t.Settings.MinLag, now)
		return r.Entry().After(t.Horizon) && (r.Open || young)
	})
	mayExpire := !t.Settings.EventTimeOrder || t.lastPoint(to) == to // older events may wait for the next point
	to = t.lastPoint(to)
	fold, rows := []*Row{}, map[string]int64{}
	for i := range t.Rows {
		r := &t.Rows[i]
		isNew := r.Entry().After(t.Horizon) && !r.Entry().After(to) && !r.Erased
		if isNew {
			rows["in"]++
			r.Compacted = now
		}
		switch {
		case isNew && r.Kind.IsMarker():
			rows["markers"]++
		case isNew && r.Aborted:
			rows["aborted"]++
		case isNew && r.Key == nil && t.Settings.DropKeyless:
			rows["keyless dropped"]++
		case isNew:
			fold = append(fold, r)
		case r.Live:
			fold = append(fold, r.folded())
		}
	}
	live, changed := map[segments.Position]*Row{}, to != t.Horizon
	for _, r := range fold {
		winner, fate := r, "kept"
		if r.Key != nil && !t.KeepsAll() {
			winner = t.winner(fold, r.Key)
		}
		switch loses, deletes := r.Position != winner.Position, winner.Kind == segments.KindTombstone; {
		case loses && deletes:
			fate = "deleted"
		case loses:
			fate = "superseded"
		case mayExpire && t.expires(r, now, to):
			fate = "expired"
		}
		if fate == "kept" {
			live[r.Position] = winner
		}
		changed = changed || fate != "kept"
		if r.Live {
			fate = "older " + fate
		}
		rows[fate]++
	}
	delete(rows, "older kept")
	if !changed {
		if to == t.Last() && !to.IsNone() {
			return "already_compacted", rows
		}
		return "nothing_to_do", rows
	}
	for i := range t.Rows {
		r := &t.Rows[i]
		if winner := live[r.Position]; winner != nil {
			r.Live, r.Folded = true, winner.Value
		} else {
			r.Live, r.Folded = false, nil
		}
	}
	if asOf, may := t.ageAsOf(now, to); may && mayExpire {
		t.ValuesSince = max(t.ValuesSince, t.Settings.ValuesSince(asOf))
	}
	t.Horizon = to
	t.Unfolded = t.KeepsAll()
	if rows["expired"]+rows["older expired"] > 0 {
		t.NoteExpiry(now)
	}
	return "compacted", rows
}

// lastPoint returns the last consistent point through an entry, or the horizon if that is later. Without points it is the entry.
func (t *Topic) lastPoint(through segments.Position) segments.Position {
	if len(t.Points) == 0 {
		return through
	}
	last := t.Horizon
	for _, p := range t.Points {
		if p.After(last) && !p.After(through) {
			last = p
		}
	}
	return last
}

// ageAsOf is the time from which a run through an entry counts ages, if anything may expire. In order of
// event time nothing does while older events may still come from entries that the run has to leave out.
func (t *Topic) ageAsOf(now time.Time, to segments.Position) (asOf time.Time, may bool) {
	if !t.Settings.EventTimeOrder {
		return now, true
	}
	return now.Add(-time.Duration(t.Settings.MinLag)), to == t.Last() || to != t.MaxRead()
}

// mayLose reports whether a message can lose against an earlier one.
func (t *Topic) mayLose() bool {
	return t.Settings.EventTimeOrder || t.Settings.Fold == manifest.FoldFirst
}

// expires reports whether a run that compacts through an entry drops the message that counts for a key,
// or one without key, because of its age. A value stays while its key has a later message that is young,
// unless readers see that one in its place.
func (t *Topic) expires(r *Row, now time.Time, to segments.Position) bool {
	now, may := t.ageAsOf(now, to)
	if t.KeepsAll() {
		return r.PublishTime < t.Settings.ValuesSince(now)
	}
	if !may || r.Kind == segments.KindTombstone {
		return may && passed(t.Settings.TombstoneRetention, r.Compacted, now)
	}
	since := t.Settings.ValuesSince(now)
	if r.PublishTime >= since || r.Live && t.mayLose() && since == t.ValuesSince { // it is looked at once for each since
		return false
	}
	settled := t.MaxRead()
	return r.Key == nil || !slices.ContainsFunc(t.Rows, func(o Row) bool {
		switch {
		case !sameText(o.Key, r.Key) || !o.Position.After(r.Position) || o.PublishTime < since:
			return false
		case o.Entry().After(settled):
			return true
		case t.mayLose():
			return !o.Aborted && (o.Noted || o.Entry().After(t.Trimmed))
		}
		return !o.Aborted && t.Settings.Fold == manifest.FoldPartial && o.Entry().After(to)
	})
}

// folded is the row as the compacted tier has it.
func (r *Row) folded() *Row {
	c := *r
	c.Value = r.Folded
	if r.Timed.Valid {
		c.SetEventTime(r.Timed.V)
	}
	return &c
}

// winner is the row that counts for a key, with the value that the key has. It is the last one, or the
// one with the greatest event time and then position. With fold=first it is the first since the last
// tombstone. With fold=partial it has the members of those since the last tombstone.
func (t *Topic) winner(rows []*Row, key []byte) (best *Row) {
	for _, r := range rows {
		if r.Key == nil || string(r.Key) != string(key) {
			continue
		}
		isAnother := best != nil && best.Kind != segments.KindTombstone && r.Kind != segments.KindTombstone
		older := best != nil && t.Settings.EventTimeOrder && best.EventTime.Valid &&
			(!r.EventTime.Valid || r.EventTime.V < best.EventTime.V || r.EventTime.V == best.EventTime.V && r.EventNanos < best.EventNanos)
		switch {
		case older, isAnother && t.Settings.Fold == manifest.FoldFirst:
		case isAnother && t.Settings.Fold == manifest.FoldPartial:
			merged := *r
			merged.Value = merge(best.Value, r.Value)
			best = &merged
		default:
			best = r
		}
	}
	return best
}

// merge appends the members that only an older object has to a newer one, both without blanks. One that
// the newer object has as unavailable counts as missing.
func merge(older, newer []byte) []byte {
	var was, now map[string]json.RawMessage
	if json.Unmarshal(older, &was) != nil || json.Unmarshal(newer, &now) != nil || was == nil || now == nil {
		return newer
	}
	var members []string
	for _, name := range namesOf(newer) {
		if _, ok := was[name]; !ok || !strings.Contains(string(now[name]), "unavailable") {
			members = append(members, fmt.Sprintf("%q:%s", name, now[name]))
		}
	}
	for _, name := range namesOf(older) {
		if value, ok := now[name]; !ok || strings.Contains(string(value), "unavailable") {
			members = append(members, fmt.Sprintf("%q:%s", name, was[name]))
		}
	}
	return []byte("{" + strings.Join(members, ",") + "}")
}

// namesOf lists the names of the members of an object.
func namesOf(object []byte) (names []string) {
	d := json.NewDecoder(bytes.NewReader(object))
	d.Token()
	for d.More() {
		name, _ := d.Token()
		names = append(names, name.(string))
		d.Decode(new(json.RawMessage))
	}
	return names
}

// Trim drops the originals through the entry that the product has chosen, which depends on its segments. The
// error says that this is too little or too much. Whole ledgers go, oldest first, until one has to stay. Only if
// it has the last message, a ledger may stay without another reason.
func (t *Topic) Trim(now time.Time, through segments.Position) error {
	last, lastMessage := t.Last(), t.LastMessage()
	least := t.before(func(r *Row) bool {
		stays := func(o Row) bool {
			young := t.isYoung(&o.Message, t.Settings.Retention, now) && !(o.Erased && t.hasAhead(o.Position.Ledger, now)) ||
				t.Settings.Retention == manifest.Forever
			return o.Position.Ledger == r.Position.Ledger && (young || t.awaitsHistory(&o) || o.Entry().After(t.Horizon) || o.Entry() == last || o.Entry() == lastMessage)
		}
		return r.Entry().After(t.Trimmed) && slices.ContainsFunc(t.Rows, stays)
	})
	if most := t.Trimmable(now); through.Before(least) || through.After(most) {
		return fmt.Errorf("trimmed through %s, want %s to %s", through, least, most)
	}
	if through != t.Trimmed && t.mayLose() && t.Settings.ValueRetention != manifest.Forever {
		for i := range t.Rows {
			r := &t.Rows[i]
			r.Noted = r.Noted || r.Entry().After(t.Trimmed) && !r.Entry().After(t.Horizon)
		}
	}
	t.Trimmed = through
	return nil
}

// Trimmable is the last entry that a trim may reach.
func (t *Topic) Trimmable(now time.Time) segments.Position {
	last := t.Last()
	return t.before(func(r *Row) bool {
		young := !r.Erased && t.isYoung(&r.Message, t.Settings.Retention, now) || t.Settings.Retention == manifest.Forever
		return r.Entry().After(t.Trimmed) && (young || t.awaitsHistory(r) || r.Entry().After(t.Horizon) || r.Entry() == last)
	})
}

// LastMessage is the entry of the last message of the raw view, or None.
func (t *Topic) LastMessage() segments.Position {
	if list := t.List(View{}); len(list) > 0 {
		return list[len(list)-1].Entry()
	}
	return segments.None
}

// hasAhead reports whether a ledger has a message that is ahead. Then its other messages are looked at one
// by one, and those that were erased do not count.
func (t *Topic) hasAhead(ledger int64, now time.Time) bool {
	return slices.ContainsFunc(t.Rows, func(r Row) bool { return r.Position.Ledger == ledger && t.isAhead(&r.Message, now) })
}

// Erase removes all messages of a key.
func (t *Topic) Erase(key []byte) {
	t.Erasures[string(key)] = t.Last()
	for i := range t.Rows {
		if r := &t.Rows[i]; r.Key != nil && bytes.Equal(r.Key, key) {
			r.Erased, r.Live = true, false
		}
	}
}

// List is what a view shows.
func (t *Topic) List(v View) (list []*Row) {
	end := t.MaxRead()
	if v.Uncommitted {
		end = t.Last()
	}
	if v.Latest {
		list = t.List(View{Compacted: true, Uncommitted: v.Uncommitted})
		var latest []*Row
		for _, r := range list {
			if r.Key == nil || r.Kind == segments.KindTombstone {
				continue
			}
			if winner := t.winner(list, r.Key); winner.Position == r.Position {
				latest = append(latest, winner)
			}
		}
		return latest
	}
	for i := range t.Rows {
		r := &t.Rows[i]
		shown := t.original(r) && !r.Entry().After(end)
		if v.Compacted && !r.Entry().After(t.Horizon) {
			if shown = r.Live; shown {
				r = r.folded()
			}
		}
		if shown {
			list = append(list, r)
		}
	}
	return list
}

// original reports whether the originals that are left show r.
func (t *Topic) original(r *Row) bool {
	return r.Entry().After(t.Trimmed) && !r.Kind.IsMarker() && !r.Aborted && !r.Erased
}

// Get is the message with the value of a key, or nil.
func (t *Topic) Get(key []byte, uncommitted bool) *Row {
	r := t.winner(t.List(View{Compacted: true, Uncommitted: uncommitted}), key)
	if r == nil || r.Kind == segments.KindTombstone {
		return nil
	}
	return r
}

// IsUndecided reports whether what a key holds, a row or a delete, is of an open transaction.
func (t *Topic) IsUndecided(key []byte) bool {
	r := t.winner(t.List(View{Compacted: true, Uncommitted: true}), key)
	return r != nil && r.Open
}

// EndsWithDelete reports whether the last message of a key that has an event time is a delete, even one that came late. A null after it
// is the one that Debezium sends with each delete, so it says no more.
func (t *Topic) EndsWithDelete(key []byte) bool {
	for _, r := range slices.Backward(t.Rows) {
		isStored := !r.Erased && (r.Live || r.Entry().After(t.Trimmed))
		hasTime := r.EventTime.Valid || r.Live && r.Timed.Valid
		if isStored && hasTime && string(r.Key) == string(key) {
			return r.Kind == segments.KindTombstone
		}
	}
	return false
}

// TimeOfDelete is the event time that a delete of a change stream gets if it has none.
func (t *Topic) TimeOfDelete(key []byte) (at segments.Null[segments.Millis], nanos int32) {
	if r := t.winner(t.List(View{Compacted: true, Uncommitted: true}), key); r != nil && t.Settings.EventTimeOrder {
		return r.EventTime, r.EventNanos
	}
	return at, 0
}

// IsOlderOfTie reports whether a change event without a log position has the time of the event that its key holds, and was sent
// before that one. It must lose, although it has come later.
func (t *Topic) IsOlderOfTie(m *segments.Message) bool {
	r := t.winner(t.List(View{Compacted: true, Uncommitted: true}), m.Key)
	return r != nil && r.Change == m.Change && r.Event() == m.Event() && m.PublishTime < r.PublishTime
}

// Tick returns event times that grow with n. Each three share a millisecond: a whole one, one with microseconds, and
// one with nanoseconds.
func Tick(n int) segments.Instant {
	within := (n%3 + 3) % 3
	return segments.Instant{Millis: segments.Millis((n - within) / 3 * 1000), Nanos: [...]int32{0, 999_000, 999_001}[within]}
}

// Table lists the rows of a table that is published now.
func (t *Topic) Table() []*Row {
	return slices.DeleteFunc(t.List(View{Compacted: true}), func(r *Row) bool {
		return !r.Live || !t.KeepsAll() && (r.Key == nil || r.Kind == segments.KindTombstone)
	})
}

// Fetch finds the messages from first through last, the entries without any,
// and the first position that is not settled yet, if there is one.
func (t *Topic) Fetch(first, last segments.Position) (found []*Row, absent []segments.Position, unsettled segments.Null[segments.Position]) {
	settled, end := t.MaxRead(), last
	if last.Batch < 0 {
		end = last.EndOfEntry()
	}
	for i := range t.Rows {
		r := &t.Rows[i]
		asked := !r.Position.Before(first) && !r.Position.After(end) && !r.Entry().After(settled)
		if asked && t.original(r) {
			found = append(found, r)
		} else if asked && r.Live && !r.Entry().After(t.Trimmed) {
			found = append(found, r.folded())
		}
	}
	for i, r := range t.Rows {
		if i+1 < len(t.Rows) && t.Rows[i+1].Position.Ledger == r.Position.Ledger {
			continue // the last row of a ledger tells how long the ledger is
		}
		for entry := range r.Position.Entry + 1 {
			p := segments.At(r.Position.Ledger, entry)
			asked := !p.EndOfEntry().Before(first) && !p.After(end) && !p.After(settled)
			if asked && !slices.ContainsFunc(found, func(r *Row) bool { return r.Entry() == p }) {
				absent = append(absent, p)
			}
		}
	}
	if end.EntryPosition().After(settled) {
		next := []segments.Position{first, segments.At(max(settled.Ledger, 0), settled.Entry+1)}
		unsettled = segments.Some(slices.MaxFunc(next, segments.Position.Compare))
	}
	return found, absent, unsettled
}

// Changes returns the messages that make the state of an older version that of t, and the older values of
// keys that are gone without one. Where the last message wins, all new messages are among them.
func (t *Topic) Changes(older *Topic) (added, gone []*Row) {
	old, now := older.List(View{Compacted: true}), t.List(View{Compacted: true})
	for _, r := range now {
		switch {
		case !r.Entry().After(older.MaxRead()): // the older version has it, unless a rebuild has brought it back
		case r.Key == nil, t.KeepsAll(), t.Settings.Fold == manifest.FoldLast && !t.Settings.EventTimeOrder:
			added = append(added, r)
		case t.winner(now, r.Key).Position == r.Position:
			added = append(added, t.winner(now, r.Key))
		}
	}
	for _, r := range t.List(View{Latest: true}) {
		was := older.winner(old, r.Key)
		if t.winner(added, r.Key) == nil && (was == nil || was.Position != r.Position || !bytes.Equal(was.Value, r.Value)) {
			added = append(added, r)
		}
	}
	for _, r := range older.List(View{Latest: true}) {
		if t.winner(added, r.Key) == nil && t.Get(r.Key, false) == nil {
			gone = append(gone, r)
		}
	}
	return added, gone
}

// Count returns the number of rows that meet a condition.
func (t *Topic) Count(meets func(*Row) bool) (n int) {
	for i := range t.Rows {
		if meets(&t.Rows[i]) {
			n++
		}
	}
	return n
}

// FirstRetained is the first entry of any kind whose original is not deleted.
func (t *Topic) FirstRetained() segments.Position {
	for _, r := range t.Rows {
		if r.Entry().After(t.Trimmed) {
			return r.Entry()
		}
	}
	return segments.None
}

// OpenTransactions lists the open transactions in order of their first message.
func (t *Topic) OpenTransactions() (ids []segments.TxnID) {
	for _, r := range t.Rows {
		if r.Open && !slices.Contains(ids, r.Txn.V) {
			ids = append(ids, r.Txn.V)
		}
	}
	return ids
}

// Producers lists the producers that are known, by name.
func (t *Topic) Producers() (list []manifest.Producer) {
	for _, r := range t.Rows {
		if r.Known {
			i, found := slices.BinarySearchFunc(list, r.Producer.V, func(p manifest.Producer, name string) int { return cmp.Compare(p.Name, name) })
			if !found {
				list = slices.Insert(list, i, manifest.Producer{Name: r.Producer.V})
			}
			list[i].Epochs = append(list[i].Epochs, manifest.Epoch{Epoch: r.Epoch.V, Sequence: r.Sequence.V, Position: r.Position, Added: segments.MillisOf(r.Added)})
		}
	}
	for _, p := range list {
		slices.SortFunc(p.Epochs, func(a, b manifest.Epoch) int { return cmp.Compare(a.Epoch, b.Epoch) })
	}
	return list
}
