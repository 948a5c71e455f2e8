package appender

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
	"github.com/ledgerfold/ledgerfold/txnfilter"
)

// tail is the end of a topic, as far as an append has to know it. It decides what becomes of each record that its
// cursor does not know: which of its messages are new, where they go, or why they are refused.
// Only learn reads, so the same records added to the same tail always make the same rows.
//
// It checks each record in this order:
//
//  1. Was the record added before? That is known by the sequences of producers, and for a marker by its
//     transaction. A record with an offset is known by its cursor alone. (has)
//  2. Was its producer replaced by one of a later epoch? (producers.fenced)
//  3. Has its transaction ended? (refuses)
//  4. Does its position lie above all others? If the input gives none, the tail does. (place)
//
// So what was added before is never refused, whatever has happened since. After an error
// that is no refusal, the tail is of no more use.
type tail struct {
	now              segments.Millis
	emptyIsTombstone bool
	cutoff           segments.Millis // producers that added nothing since are forgotten

	through   segments.Position // the last entry of the version that the tail was made of
	last      segments.Position
	before    segments.Position // the entry before the last
	txns      txnfilter.State
	looked    map[segments.TxnID]bool // transactions that were looked up
	producers producers

	// ledger is where positions are assigned. It is opened by the first row, so that a
	// run without news opens none. continuesLedgers says that later runs may go on in it.
	ledger           segments.Null[int64]
	continuesLedgers bool

	// row is the last row of the last entry, and size that of the entry, if it is a batch
	// whose messages come one by one. Else row is None.
	row  segments.Position
	size int32
}

// newTail is the tail of the topic at a version.
func newTail(m *manifest.Manifest, settings manifest.Settings, now segments.Millis) *tail {
	return &tail{
		now: now, emptyIsTombstone: settings.EmptyIsTombstone, cutoff: expiryCutoff(settings.ProducerExpiry, now),
		through: m.Last, last: m.Last, before: segments.None, row: segments.None,
		looked: make(map[segments.TxnID]bool), producers: make(producers),
	}
}

// refusal is the error for a record that a topic does not take. The tail is as it was.
type refusal struct{ error }

func (r refusal) Unwrap() error { return r.error }

// rows takes what a record adds. A segments.Writer does.
type rows interface {
	Append(*segments.Message) error
}

// added is what a record came to.
type added struct {
	rows       int64 // markers included
	messages   int64
	duplicates int64
	gaps       int64
}

// has reports whether all of rec was added before.
func (t *tail) has(rec *Record) bool {
	switch {
	case rec.Offset.Valid:
		return false
	case rec.Kind.IsMarker():
		return t.txns.HasEnded(rec.Txn)
	}
	for i := range rec.Messages {
		if m := &rec.Messages[i]; !IsDeduplicated(rec, m) || !t.hasMessage(m) {
			return false
		}
	}
	return true
}

// IsDeduplicated reports whether the producer of a message tells whether it is new. A message that comes with its
// position and its publish time is a copy, whose log has left out the duplicates before.
func IsDeduplicated(rec *Record, m *segments.Message) bool {
	return hasProducers(rec) && !(rec.ID.Valid && m.PublishTime != record.Untimed)
}

// hasProducers reports whether the topic follows the sequences of a record's producers. Those of a live log count in one
// of its partitions, and mean nothing outside of it.
func hasProducers(rec *Record) bool { return !rec.Offset.Valid && !rec.Copy.Valid }

// current is the open transaction of a producer whose records have offsets, or its next one. Such records do not
// number their transactions, so the tail counts them from 0.
func (t *tail) current(id segments.TxnID) segments.TxnID {
	return segments.TxnID{Most: id.Most, Least: t.txns.Next(id.Most)}
}

// hasMessage reports whether m was added before, by its producer and sequence.
func (t *tail) hasMessage(m *segments.Message) bool {
	return m.Producer.Valid && HasSequence(t.producers[m.Producer.V].Producer, m)
}

// add adds what is new of rec, and writes its rows to w.
func (t *tail) add(rec *Record, w rows) (sum added, err error) {
	switch {
	case t.has(rec):
		return added{duplicates: int64(len(rec.Messages))}, nil
	case rec.Kind.IsMarker():
		return t.addMarker(rec, w)
	}
	if err := t.refuses(rec); err != nil {
		return added{}, refusal{err}
	}
	at := segments.None
	for i := range rec.Messages {
		m := &rec.Messages[i]
		if IsDeduplicated(rec, m) {
			if rec.Batch && t.hasMessage(m) {
				sum.duplicates++
				continue
			}
			if err := t.producers.fenced(m); err != nil {
				return sum, err
			}
		}
		// The entry is opened for the first message that is new. In a batch the others
		// keep their indexes, whether or not those before them are there.
		if sum.rows == 0 {
			if at, err = t.place(rec); err != nil {
				return sum, err
			}
		}
		if rec.Batch {
			at.Batch = m.Position.Batch
		}
		isGap, err := t.addMessage(rec, m, at, w)
		if err != nil {
			return sum, err
		}
		sum.rows++
		sum.messages++
		if isGap {
			sum.gaps++
		}
	}
	return sum, nil
}

// refuses returns an error if a message of rec is new, and comes from a producer that was replaced, or
// after the end of its transaction.
func (t *tail) refuses(rec *Record) error {
	for i := range rec.Messages {
		m := &rec.Messages[i]
		hasEnded := m.Txn.Valid && t.txns.HasEnded(m.Txn.V)
		if rec.Offset.Valid {
			continue
		}
		if IsDeduplicated(rec, m) {
			isSentBefore := func(o segments.Message) bool {
				return o.Producer == m.Producer && o.Epoch.V == m.Epoch.V && o.Sequence.Valid && o.Sequence.V >= m.Sequence.V
			}
			if rec.Batch && (t.hasMessage(m) || m.Producer.Valid && m.Sequence.Valid && slices.ContainsFunc(rec.Messages[:i], isSentBefore)) {
				continue
			}
			if err := t.producers.fenced(m); err != nil {
				return err
			}
		}
		if hasEnded {
			return &txnfilter.EndedError{ID: m.Txn.V}
		}
	}
	return nil
}

func (t *tail) addMarker(rec *Record, w rows) (added, error) {
	id := rec.Txn
	if rec.Offset.Valid {
		if id = t.current(id); !t.txns.IsOpen(id) {
			return added{}, nil // the log has lost all messages of the transaction
		}
	}
	at, err := t.place(rec)
	if err != nil {
		return added{}, err
	}
	t.txns.End(id, txnfilter.Outcome(rec.Kind == segments.KindCommit), rec.Mark, t.last)
	return added{rows: 1}, w.Append(&segments.Message{
		Position: at, BatchSize: 1, Kind: rec.Kind, Txn: segments.Some(id), PublishTime: t.now,
	})
}

// addMessage adds a message at its place in the last entry. It reports whether sequences
// are missing before it.
func (t *tail) addMessage(rec *Record, m *segments.Message, at segments.Position, w rows) (isGap bool, err error) {
	deletes := fold.Deletes(m, t.emptyIsTombstone)
	m.Position, m.Kind = at, segments.KindMessage
	if m.PublishTime == record.Untimed {
		m.PublishTime = t.now
	}
	if deletes {
		m.Kind = segments.KindTombstone
	}
	if m.Txn.Valid {
		if rec.Offset.Valid {
			m.Txn.V = t.current(m.Txn.V)
		}
		if err := t.txns.Add(m.Txn.V, at, t.before); err != nil {
			return false, err
		}
	}
	if !hasProducers(rec) {
		return false, w.Append(m)
	}
	return t.producers.note(m, t.now), w.Append(m)
}

// place finds the place of the next row, whose entry becomes the last one.
func (t *tail) place(rec *Record) (segments.Position, error) {
	if !rec.ID.Valid {
		return t.assign(rec.Offset)
	}
	at, size := rec.ID.V, int32(1)
	if at.Batch >= 0 {
		size = rec.Messages[0].BatchSize
	}
	switch {
	case t.continues(at) && size != t.size:
		return at, fmt.Errorf("position %s has a batch size of %d, and %s one of %d", at, size, t.row, t.size)
	case t.continues(at) && !at.After(t.row):
		return at, fmt.Errorf("position %s does not lie above %s", at, t.row)
	case t.continues(at):
		t.row = at
		return at, nil
	case !at.EntryPosition().After(t.through):
		return at, LateError(at, t.through)
	case !at.EntryPosition().After(t.last):
		return at, fmt.Errorf("position %s does not lie above %s, which is an entry of its own", at, t.last)
	}
	t.advance(at.EntryPosition())
	if at.Batch >= 0 {
		t.row, t.size = at, size
	}
	return at, nil
}

// LateError is the error for a record whose position the topic has passed without it. through is the topic's last entry.
func LateError(at, through segments.Position) error {
	return fmt.Errorf("position %s comes too late: the topic has never had it, and goes on through %s; ingest the whole log in order into a new topic", at, through)
}

// continues reports whether a row at a place belongs to the entry that is filling.
func (t *tail) continues(at segments.Position) bool {
	return !t.row.IsNone() && at.Batch >= 0 && at.EntryPosition() == t.last
}

// assign finds a place in the run's ledger: the next entry, or that of an offset. If the ledger is
// past the offset, it opens another one.
func (t *tail) assign(offset segments.Null[int64]) (segments.Position, error) {
	at := t.last.NextEntry()
	if isPast := offset.Valid && offset.V < at.Entry; !t.ledger.Valid || t.last.Ledger != t.ledger.V || isPast {
		if t.last.Ledger == math.MaxInt64 {
			return segments.None, errors.New("the topic has reached the last ledger there can be")
		}
		t.ledger = segments.Some(t.last.Ledger + 1)
		at = segments.At(t.ledger.V, 0)
	}
	if offset.Valid {
		at.Entry = offset.V
	}
	t.advance(at)
	return at, nil
}

func (t *tail) advance(entry segments.Position) {
	t.before, t.last, t.row = t.last, entry, segments.None
}

// opensEntry reports whether rec begins an entry, so that a segment may end before it.
func (t *tail) opensEntry(rec *Record) bool {
	return !rec.ID.Valid || !t.continues(rec.ID.V)
}

// edit is the append of what the tail has learned since the last commit, which ended at a position.
func (t *tail) edit(after segments.Position) manifest.Append {
	return manifest.Append{
		After:          after,
		Producers:      t.producers.changed(),
		ProducerCutoff: t.cutoff,
		Transactions:   t.txns.Changed(),
		Aborts:         t.txns.Aborts,
	}
}

// continued returns what tells Ledger.Continued of the rows so far.
func (t *tail) continued() func(ledger int64) bool {
	all, last := t.continuesLedgers, t.through.Ledger
	return func(ledger int64) bool { return all || ledger == last }
}

// settle goes on after what is being committed. An entry ends with its segment.
func (t *tail) settle() {
	for _, p := range t.producers {
		p.changed = false
	}
	t.txns.Settle()
	t.row = segments.None
}

// learn looks up the producers and transactions that a record names in m, which is the topic as t
// has it.
func (t *tail) learn(ctx context.Context, m *manifest.Manifest, rec *Record) error {
	if rec.Kind.IsMarker() {
		return t.learnTransaction(ctx, m, rec, rec.Txn)
	}
	for i := range rec.Messages {
		message := &rec.Messages[i]
		if message.Producer.Valid && hasProducers(rec) {
			if err := t.learnProducer(ctx, m, message.Producer.V); err != nil {
				return err
			}
		}
		if message.Txn.Valid {
			if err := t.learnTransaction(ctx, m, rec, message.Txn.V); err != nil {
				return err
			}
		}
	}
	return nil
}

// learnProducer looks up a producer. One that is not forgotten keeps all its epochs, however old.
func (t *tail) learnProducer(ctx context.Context, m *manifest.Manifest, name string) error {
	if t.producers[name] != nil {
		return nil
	}
	known, ok, err := m.Producer(ctx, name)
	p := &producer{Producer: manifest.Producer{Name: name}}
	if ok && known.Added() >= t.cutoff {
		p.Producer = known
		p.Epochs = slices.Clone(known.Epochs)
	}
	t.producers[name] = p
	return err
}

// learnTransaction looks up what the topic knows around a transaction that a record names, and
// around the mark of the record.
func (t *tail) learnTransaction(ctx context.Context, m *manifest.Manifest, rec *Record, id segments.TxnID) error {
	around := func(id segments.TxnID) error {
		if t.looked[id] {
			return nil
		}
		known, err := m.Transactions(ctx, id)
		for _, v := range known {
			t.txns.Learn(v)
		}
		t.looked[id] = err == nil
		return err
	}
	if rec.Offset.Valid {
		if err := around(segments.TxnID{Most: id.Most}); err != nil {
			return err
		}
		id = t.current(id)
	}
	if err := around(id); err != nil {
		return err
	}
	if first := t.txns.Next(id.Most); rec.Mark.Valid && first <= rec.Mark.V {
		open, err := m.OpenThrough(ctx, segments.TxnID{Most: id.Most, Least: first}, rec.Mark.V)
		for _, v := range open {
			t.txns.Learn(v)
		}
		if err := cmp.Or(err, around(segments.TxnID{Most: id.Most, Least: rec.Mark.V})); err != nil {
			return err
		}
	}
	return nil
}
