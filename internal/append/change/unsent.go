package change

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/internal/value/partial"
	"github.com/ledgerfold/ledgerfold/segments"
	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

// unsent gives the rows of a segment the columns that their database has not sent. It links the rows of each key, lets rowBefore
// choose a source for each incomplete row, and reads earlier messages for as long as a choice needs them. Only then are values copied.
//
// A source usually lies before its row. But the insert of a key update can arrive before its delete, and so before the last
// changes of the old key. Such sources are read ahead.
type unsent struct {
	earlier *earlier
	byEvent bool       // the topic orders by event time; see late.go
	rows    []*message // by their numbers; nil for those that no incomplete row can depend on
	stream  stream     // before the next row of index

	deletes  map[segments.ChangeID]*keyedDelete // the last one with each id
	unpaired map[segments.ChangeID][]*fill      // the inserts of key updates that have met no delete
	fills    []*fill

	reason       string // of the first marked row
	isLogInexact bool   // see overlapping
}

type keyedDelete struct {
	*message
	key *key
}

// fill is the work on one incomplete row.
type fill struct {
	*message
	*format.Omission
	own *key

	hasColumnTime bool // its event time is that of a column, and so does not tell the order of the changes

	// from is the key that the row had before the change, or nil if that is unknown. The search for the source begins at last,
	// or if that is nil at the last message that the topic has of the key.
	from *key
	last *message

	choice
	rival      *message // another message that may be the row before the change, or nil; see late.go
	isDisputed bool     // a late event may have left other values than the source has
	sent       *value   // only if it was read ahead
	state      fillState
}

type fillState uint8

const (
	waiting fillState = iota
	filling
	filled
)

func newUnsent(e *earlier, rule fold.Rule) *unsent {
	return &unsent{
		earlier: e, byEvent: rule.ByEvent(),
		deletes: make(map[segments.ChangeID]*keyedDelete), unpaired: make(map[segments.ChangeID][]*fill),
	}
}

func (u *unsent) isEmpty() bool { return len(u.fills) == 0 }

// chooseKeys makes the keys known that the incomplete rows have, or may have had. Only their rows are indexed.
func (u *unsent) chooseKeys(ctx context.Context, rows appender.Rows) error {
	moves := make(map[segments.ChangeID]bool)
	for row, err := range rows.All(ctx, segments.Headers) {
		if err != nil {
			return err
		}
		if row.Omission == nil {
			continue
		}
		u.earlier.key(row.Key)
		if row.Omission.OldKey != nil {
			u.earlier.key(row.Omission.OldKey)
		}
		if row.Omission.IsInsert {
			moves[record.UniqueID(&row.Message)] = true
		}
	}
	delete(moves, segments.ChangeID{})
	if len(moves) == 0 {
		return nil
	}
	for row, err := range rows.All(ctx, segments.Headers) {
		if err != nil {
			return err
		}
		if moves[row.Change] && row.Key != nil {
			u.earlier.key(row.Key)
		}
	}
	return nil
}

// index takes the next row of the segment. An aborted row is completed, but is not the source of another one.
// takesTime is that of message.
func (u *unsent) index(number int, row *appender.Row, isAborted, takesTime bool) {
	k := u.earlier.keys[string(row.Key)]
	if row.Key == nil || k == nil {
		u.rows = append(u.rows, nil)
		return
	}
	m := new(messageOf(&row.Message, number))
	m.takesTime, m.isChange, m.timing, m.latestSent = takesTime, row.IsChange, row.Timing, u.stream.times.Sent
	u.rows = append(u.rows, m)
	if o := row.Omission; o != nil {
		m.fill = &fill{message: m, Omission: o, own: k, hasColumnTime: row.Timing == format.TimingOfColumn}
		switch {
		case o.OldKey != nil:
			m.fill.from = u.earlier.key(o.OldKey)
		case !o.IsInsert:
			m.fill.from = k
		}
		if m.fill.from != nil {
			m.fill.last = m.fill.from.lastRow
		}
		u.fills = append(u.fills, m.fill)
		if o.IsInsert && m.hasID() {
			u.pair(m.fill)
		}
	}
	if isAborted {
		return
	}
	k.addRow(m)
	if m.deletes && m.hasID() {
		u.addDelete(&keyedDelete{m, k})
	}
}

// plan chooses the source of each incomplete row, and reads the values that the second pass cannot supply in time.
func (u *unsent) plan(ctx context.Context, rows appender.Rows) error {
	if err := u.pairWithStored(ctx); err != nil {
		return err
	}
	if u.byEvent {
		if err := u.readLate(ctx); err != nil {
			return err
		}
	}
	if err := u.chooseSources(ctx); err != nil {
		return err
	}
	if u.byEvent {
		if err := u.correctLate(ctx); err != nil {
			return err
		}
	}
	for _, f := range u.fills {
		if f.source != nil {
			f.source.readers++
		}
		if f.rival != nil {
			f.rival.readers++
		}
	}
	return u.readAhead(ctx, rows)
}

// pair finds the old key of an insert by the delete that has its id: the last one before it, or else the next one. That is preferred to the
// header of the insert, which files lack, and which spells dates and decimals in its own way.
func (u *unsent) pair(f *fill) {
	if d := u.deletes[f.id]; d != nil {
		f.from, f.last = d.key, d.message
	} else {
		u.unpaired[f.id] = append(u.unpaired[f.id], f)
	}
}

func (u *unsent) addDelete(d *keyedDelete) {
	u.deletes[d.id] = d
	for _, f := range u.unpaired[d.id] {
		u.pair(f)
	}
	delete(u.unpaired, d.id)
}

// pairWithStored looks in the log for the deletes that the segment lacks.
func (u *unsent) pairWithStored(ctx context.Context) error {
	return u.earlier.searchDeletes(ctx, u.unpaired, func(k *key, fills []*fill) {
		for _, f := range fills {
			f.from, f.last = k, nil
		}
	})
}

// chooseSources tries the segment first, then the last stored message of each key, and then ever older ones.
func (u *unsent) chooseSources(ctx context.Context) error {
	open := slices.Clone(u.fills)
	choose := func() (keys []*key) {
		open = slices.DeleteFunc(open, func(f *fill) bool { return f.from == nil || !f.choose() })
		for _, f := range open {
			keys = append(keys, f.from)
		}
		return keys
	}
	needed := choose()
	for _, f := range u.fills {
		if f.IsInsert && f.trust != certain {
			needed = append(needed, f.own)
		}
	}
	if !u.byEvent { // or readLate has read them
		if err := u.earlier.readLast(ctx, needed); err != nil {
			return err
		}
	}
	unknown := make(map[*key]segments.Millis)
	for _, f := range slices.Backward(open) { // so the first change of a key counts
		if f.from.lastStored == nil && f.hasID() {
			unknown[f.from] = f.id.Time
		}
	}
	if err := u.earlier.readExpiredDeletes(ctx, unknown); err != nil {
		return err
	}
	if err := u.earlier.readOlder(ctx, choose); err != nil {
		return err
	}
	for _, f := range u.fills {
		if copied := u.lastCopy(f); f.trust != certain && copied != nil {
			f.choice = choice{source: copied, trust: certain}
		}
		if f.trust == overlapping && f.needsOlder && f.hasID() && u.earlier.mayHaveTrimmed(f.id) {
			f.trust = guessed // it may as well be resent
		}
		mayBeResent := !f.hasID() && f.previous != nil && !f.previous.deletes
		if f.from == nil && mayBeResent {
			f.choice = choice{source: f.previous, trust: guessed}
		}
	}
	return nil
}

// lastCopy returns the copy of a change that its key has just had, or nil. A key update that is sent again may not find its old row.
// After a trim that is usual, so the resent messages before it do not hide a stored copy then.
func (u *unsent) lastCopy(f *fill) *message {
	last := f.previous
	if u.earlier.isTrimmed() && (last == nil || !f.isCopy(last)) {
		last = f.own.lastStored
	}
	if last == nil || last.deletes || !f.isCopy(last) {
		return nil
	}
	return last
}

// choose applies the rule to the messages that are known, and reports whether older ones could change the choice.
func (f *fill) choose() (needsOlder bool) {
	f.choice = rowBefore(f.message, cmp.Or(f.last, f.from.lastStored), f.IsInsert)
	return f.needsOlder
}

// readAhead keeps the values, as they were sent, of the rows that an earlier row depends on.
func (u *unsent) readAhead(ctx context.Context, rows appender.Rows) error {
	isEarly := make(map[*message]bool)
	for _, f := range u.fills {
		for needed := []*message{f.source, f.rival}; len(needed) > 0; needed = needed[1:] {
			m := needed[0]
			if m == nil || m.row <= f.row || isEarly[m] {
				continue
			}
			isEarly[m] = true
			if m.fill != nil {
				needed = append(needed, m.fill.source, m.fill.rival)
			}
		}
	}
	if len(isEarly) == 0 {
		return nil
	}
	number := 0
	for row, err := range rows.All(ctx, segments.All) {
		if err != nil {
			return err
		}
		if m := u.rows[number]; isEarly[m] && m.fill != nil {
			m.fill.sent, err = u.earlier.values.keep(row.Value)
		} else if isEarly[m] {
			m.value, err = u.earlier.values.keep(row.Value)
		}
		if err != nil {
			return err
		}
		number++
	}
	return nil
}

// fill completes a row of the second pass, if it is incomplete.
func (u *unsent) fill(number int, m *segments.Message) (err error) {
	if u.isEmpty() || u.rows[number] == nil || u.rows[number].fill == nil {
		return nil
	}
	f := u.rows[number].fill
	if f.state == filled {
		m.Value, err = u.earlier.values.take(f.message)
	} else {
		m.Value, err = u.complete(f, m.Value)
	}
	m.Exactness = f.exactness
	return err
}

// offer keeps the value with which a row is stored, if later rows take columns from it.
func (u *unsent) offer(number int, m *segments.Message) (err error) {
	if u.isEmpty() {
		return nil
	}
	if row := u.rows[number]; row != nil && row.readers > 0 && row.value == nil {
		row.exactness = m.Exactness
		row.value, err = u.earlier.values.keep(m.Value)
	}
	return err
}

// complete returns the whole value of a row, and sets its exactness.
func (u *unsent) complete(f *fill, sent []byte) ([]byte, error) {
	f.state = filling
	before, err := u.valueOf(f.source)
	if err != nil {
		return nil, err
	}
	other, err := u.valueOf(f.rival)
	if err != nil {
		return nil, err
	}
	f.state = filled
	if f.hasBetterCopy() && u.earlier.isTrimmed() { // the resent changes before it have found no rows
		before, f.source, f.rival = other, f.rival, nil
	}
	value, lacking := partial.Inherit(before, sent, f.Columns, jsonvalue.BinarySuffix)
	hasInherited := len(lacking) < len(f.Columns)
	if f.rival != nil {
		other, _ = partial.Inherit(other, sent, f.Columns, jsonvalue.BinarySuffix)
		f.isDisputed = f.isDisputed || u.disputes(f, partial.HaveSameMembers(value, other))
	}
	switch {
	case hasInherited && f.isDisputed:
		u.mark(f, segments.Guessed, "an update followed an event with an older time than its row, so its unsent columns may be outdated")
	case hasInherited && f.trust == guessed && f.IsInsert:
		u.mark(f, segments.Guessed, "an update of a primary key came before the last events of the old key, so its unsent columns may have older values")
	case hasInherited && f.trust == guessed:
		u.mark(f, segments.Guessed, "an update came after later changes of its row, so its unsent columns may have later values")
	case hasInherited && f.source.exactness == segments.Guessed:
		u.mark(f, segments.Guessed, "an update took its unsent columns from a row whose values may be outdated")
	case len(lacking) > 0 && u.reason == "":
		u.mark(f, segments.Incomplete, fmt.Sprintf("an update has not sent the column %q, and the topic has no older value for it", lacking[0]))
	case len(lacking) > 0:
		f.exactness = segments.Incomplete
	case f.trust == overlapping:
		u.isLogInexact = true
	}
	return partial.InOrder(value, f.Order), nil
}

// disputes reports whether the rival of a row casts doubt on it. A marked copy proves nothing. But the reason for its mark may be gone
// after a trim, so the mark then stays.
func (u *unsent) disputes(f *fill, agrees bool) bool {
	if !f.isCopy(f.rival) || f.rival.exactness == segments.Exact {
		return !agrees
	}
	return f.rival.exactness == segments.Guessed && u.earlier.isTrimmed()
}

// hasBetterCopy reports whether the source of a row is marked, while its rival is an exact copy of the change.
func (f *fill) hasBetterCopy() bool {
	return f.rival != nil && f.isCopy(f.rival) && f.rival.exactness == segments.Exact && f.source != nil && f.source.exactness != segments.Exact
}

func (u *unsent) mark(f *fill, exactness segments.Exactness, reason string) {
	f.exactness = exactness
	u.reason = cmp.Or(u.reason, reason)
}

// valueOf returns the value of a source for one of its readers, or nil if there is none. It completes a row that was read ahead.
func (u *unsent) valueOf(source *message) ([]byte, error) {
	values := u.earlier.values
	switch {
	case source == nil:
		return nil, nil
	case source.fill == nil || source.fill.state == filled:
		return values.take(source)
	case source.fill.state == filling: // only events that no database has made can depend on each other
		return nil, nil
	}
	sent, err := values.read(source.fill.sent)
	if err != nil {
		return nil, err
	}
	whole, err := u.complete(source.fill, sent)
	if err != nil {
		return nil, err
	}
	values.drop(source.fill.sent)
	source.value, err = values.keep(whole) // its own row takes the place of this reader
	return whole, err
}
