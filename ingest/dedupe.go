package ingest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/fold"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
	"github.com/ledgerfold/ledgerfold/txnfilter"
)

// tail is the end of a topic, as far as an append has to know it. It decides what becomes
// of each record: which of its messages are new, where they go, or why they are refused.
// Only learn reads, so the same records added to the same tail always make the same rows.
//
// It checks each record in this order:
//
//  1. Was the record added before? That is known by the count of its source, by the
//     sequences of producers, and for a marker by its transaction. A record of Kafka is known
//     by its offset alone, and one with a position by that. (has)
//  2. Was its producer replaced by one of a later epoch? (producers.fenced)
//  3. Does its position lie above all others? If the input gives none, the tail does. (place)
//  4. Has its transaction ended? (addMessage)
//
// So what was added before is never refused, whatever has happened since. After an error
// the tail is of no more use.
type tail struct {
	now              segments.Millis
	emptyIsTombstone bool
	isPulsar         bool            // records come from ledgers of Pulsar
	skipsLate        bool            // records that come too late are skipped
	cutoff           segments.Millis // producers that added nothing since are forgotten

	source    manifest.Source  // whose first lines were added before
	origin    *manifest.Source // that the next commit adds
	log       *partition       // nil if the records have no offsets
	positions positions
	last      segments.Position
	before    segments.Position // the entry before the last
	txns      txnfilter.State
	looked    map[segments.TxnID]bool // transactions that were looked up
	producers producers
	upgraded  *upgraded // nil unless release 7f1263a has created the topic

	// ledger is where positions are assigned. It is opened by the first row, so that a
	// run without news opens none.
	ledger segments.Null[int64]

	// row is the last row of the last entry, and size that of the entry, if it is a batch
	// whose messages come one by one. Else row is None.
	row  segments.Position
	size int32
}

// newTail is the tail of the topic at a version, for the records of an input. The
// settings are those that the run found when it began: what is set meanwhile is for the
// next.
func newTail(ctx context.Context, m *manifest.Manifest, in Settings, v *view, settings manifest.Settings, now segments.Millis) (t *tail, err error) {
	cutoff := expiryCutoff(settings.ProducerExpiry, now)
	t = &tail{
		now: now, emptyIsTombstone: settings.EmptyIsTombstone, cutoff: cutoff,
		isPulsar: in.Format.Name == format.PulsarOffload, skipsLate: in.Format.AllowIncomplete,
		positions: positions{through: m.Last}, last: m.Last, before: segments.None, row: segments.None,
		looked: make(map[segments.TxnID]bool), producers: make(producers),
	}
	if in.Source != "" {
		if t.source, _, err = m.Source(ctx, in.Source); err != nil {
			return nil, err
		}
	}
	if m.Upgraded {
		if err := t.upgrade(ctx, m, v != nil); err != nil {
			return nil, err
		}
	}
	if v != nil {
		t.log = newPartition(t.source, v)
		t.ledger = segments.Null[int64]{V: t.log.Ledger, Valid: t.log.Ledger >= 0 && t.log.Ledger == m.Last.Ledger}
	}
	t.origin, err = checkOrigin(ctx, m, in.Origin)
	return t, err
}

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
	skipped    error // why a message was not added; nil if none was skipped
}

// has reports whether all of rec was added before.
func (t *tail) has(rec *format.Record) bool {
	switch {
	case rec.Line <= t.source.Lines, t.hadBeforeUpgrade(rec):
		return true
	case rec.Offset.Valid:
		return false
	case rec.Kind.IsMarker():
		// Printed ledgers of Pulsar have no markers. There, only one that ends something would be missed.
		return t.txns.HasEnded(rec.Txn) || t.isPulsar && !t.positions.isAbove(rec.ID.V) && !t.txns.IsOpen(rec.Txn)
	case rec.ID.Valid && t.positions.has(rec.ID.V):
		return true
	}
	for i := range rec.Messages {
		if m := &rec.Messages[i]; !t.isSent(rec, m) || !t.hasMessage(m) {
			return false
		}
	}
	return len(rec.Messages) > 0 || !rec.ID.Valid // a position without a message says which one is missing
}

// isSent reports whether the producer of a message tells whether it is new. A message that comes with its
// position and its publish time is a copy, whose log has left out the duplicates before.
func (t *tail) isSent(rec *format.Record, m *segments.Message) bool {
	return !rec.Offset.Valid && !(rec.ID.Valid && (t.isPulsar || hasTime(m)))
}

// current is the transaction of a producer of Kafka that is open, or the next one: they
// are counted from 0.
func (t *tail) current(id segments.TxnID) segments.TxnID {
	return segments.TxnID{Most: id.Most, Least: t.txns.Next(id.Most)}
}

// hasMessage reports whether m was added before, by its producer and sequence.
func (t *tail) hasMessage(m *segments.Message) bool {
	if !m.Producer.Valid || !m.Sequence.Valid {
		return false
	}
	last := t.producers.last(m)
	return last != nil && m.Sequence.V <= last.Sequence
}

// add adds what is new of rec, and writes its rows to w.
func (t *tail) add(rec *format.Record, w rows) (sum added, err error) {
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
		if sum.skipped = t.skips(rec, m); sum.skipped != nil {
			continue
		}
		if t.isSent(rec, m) {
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
func (t *tail) refuses(rec *format.Record) error {
	for i := range rec.Messages {
		m := &rec.Messages[i]
		hasEnded := m.Txn.Valid && t.txns.HasEnded(m.Txn.V)
		if rec.Offset.Valid || t.isPulsar && hasEnded {
			continue
		}
		if t.isSent(rec, m) {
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

// skips returns the reason if a message of a ledger of Pulsar is not added.
func (t *tail) skips(rec *format.Record, m *segments.Message) error {
	switch {
	case t.isPulsar && m.Txn.Valid && t.txns.HasEnded(m.Txn.V):
		return errEnded
	case t.isPulsar && t.skipsLate && !t.positions.isAbove(rec.ID.V):
		return t.positions.lateError(rec.ID.V)
	}
	return nil
}

func (t *tail) addMarker(rec *format.Record, w rows) (added, error) {
	id := rec.Txn
	if rec.Offset.Valid {
		if id = t.current(id); !t.txns.IsOpen(id) {
			return added{}, nil // Kafka has deleted all messages of the transaction
		}
		t.log.add(rec)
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
func (t *tail) addMessage(rec *format.Record, m *segments.Message, at segments.Position, w rows) (isGap bool, err error) {
	deletes := fold.Deletes(m, t.emptyIsTombstone)
	m.Position, m.Kind = at, segments.KindMessage
	if m.PublishTime == format.Untimed {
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
	if rec.Offset.Valid {
		t.log.add(rec)
		return false, w.Append(m)
	}
	return t.producers.note(m, t.now), w.Append(m)
}

// place finds the place of the next row, whose entry becomes the last one.
func (t *tail) place(rec *format.Record) (segments.Position, error) {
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
	case !t.positions.isAbove(at):
		return at, t.positions.lateError(at)
	case !at.EntryPosition().After(t.last):
		return at, fmt.Errorf("position %s does not lie above %s, which is an entry of its own", at, t.last)
	}
	t.advance(at.EntryPosition())
	if at.Batch >= 0 {
		t.row, t.size = at, size
	}
	return at, nil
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
func (t *tail) opensEntry(rec *format.Record) bool {
	return !rec.ID.Valid || !t.continues(rec.ID.V)
}

// edit is the append that brings what was added after a position, with which the topic is
// as t has it.
func (t *tail) edit(after segments.Position, source *manifest.Source) manifest.Append {
	var sources []manifest.Source
	for _, s := range []*manifest.Source{source, t.origin} {
		if s != nil {
			sources = append(sources, *s)
		}
	}
	return manifest.Append{
		After:          after,
		Producers:      t.producers.changed(),
		ProducerCutoff: t.cutoff,
		Sources:        sources,
		Transactions:   t.txns.Changed(),
		Aborts:         t.txns.Aborts,
	}
}

// continued returns what tells Ledger.Continued of the rows so far.
func (t *tail) continued() func(ledger int64) bool {
	hasOffsets, last := t.log != nil, t.positions.through.Ledger
	return func(ledger int64) bool { return hasOffsets || ledger == last }
}

// settle goes on after what is committed, with so many lines of the source. An entry ends with
// its segment.
func (t *tail) settle(source *manifest.Source) {
	if source != nil {
		t.source = *source
	}
	for _, p := range t.producers {
		p.changed = false
	}
	t.txns.Settle()
	t.origin = nil
	t.row = segments.None
}

// producers has the last sequence of each producer that an input has named: for its name, one
// for each epoch, in order. A sequence at or below it was added before. Epochs only rise: once a
// producer has sent something in one, new sequences of older epochs come from an instance that
// was replaced. Old sequences of older epochs are still recognised, or an input in which an
// epoch rises could not be run twice.
type producers map[string]*producer

type producer struct {
	manifest.Producer
	changed bool // since the last commit
}

// expiryCutoff is the time such that a producer that added nothing since is forgotten.
// What was added now never is, however short the expiry.
func expiryCutoff(expiry manifest.Duration, now segments.Millis) segments.Millis {
	if expiry == manifest.Forever {
		return math.MinInt64
	}
	return min(segments.MillisOf(now.Time().Add(-time.Duration(expiry)))+1, now)
}

// learn looks up the producers and transactions that a record names in m, which is the topic as t
// has it. A line that its source had before needs none.
func (t *tail) learn(ctx context.Context, m *manifest.Manifest, rec *format.Record) error {
	if rec.Line <= t.source.Lines {
		return nil
	}
	if rec.ID.Valid {
		if err := t.positions.learn(ctx, m, rec.ID.V); err != nil || t.positions.has(rec.ID.V) && !rec.Kind.IsMarker() {
			return err
		}
	}
	if name, ok := t.formerProducer(rec); ok {
		if err := t.learnProducer(ctx, m, name); err != nil {
			return err
		}
	}
	if rec.Kind.IsMarker() {
		return t.learnTransaction(ctx, m, rec, rec.Txn)
	}
	for i := range rec.Messages {
		message := &rec.Messages[i]
		if message.Producer.Valid && !rec.Offset.Valid {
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
func (t *tail) learnTransaction(ctx context.Context, m *manifest.Manifest, rec *format.Record, id segments.TxnID) error {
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

// changed lists the producers that have added something since the last commit.
func (p producers) changed() []manifest.Producer {
	var list []manifest.Producer
	for _, name := range slices.Sorted(maps.Keys(p)) {
		if p[name].changed {
			changed := p[name].Producer
			changed.Epochs = slices.Clone(changed.Epochs)
			list = append(list, changed)
		}
	}
	return list
}

func epochIndex(epochs []manifest.Epoch, epoch int32) (int, bool) {
	return slices.BinarySearchFunc(epochs, epoch, func(e manifest.Epoch, epoch int32) int { return cmp.Compare(e.Epoch, epoch) })
}

// last is the last message that the producer of m has added in its epoch, or nil.
func (p producers) last(m *segments.Message) *manifest.Epoch {
	epochs := p[m.Producer.V].Epochs
	if i, found := epochIndex(epochs, m.Epoch.V); found {
		return &epochs[i]
	}
	return nil
}

// latest is the last message of a producer in its latest epoch.
func (p producers) latest(name string) (manifest.Epoch, bool) {
	epochs := p[name].Epochs
	if len(epochs) == 0 {
		return manifest.Epoch{}, false
	}
	return epochs[len(epochs)-1], true
}

// fenced is the error for a message that is new, but comes from a producer that was
// replaced.
func (p producers) fenced(m *segments.Message) error {
	if !m.Producer.Valid || !m.Sequence.Valid {
		return nil
	}
	if latest, known := p.latest(m.Producer.V); known && m.Epoch.V < latest.Epoch {
		return fmt.Errorf("producer %q is fenced: it sends in epoch %d, and epoch %d has begun", m.Producer.V, m.Epoch.V, latest.Epoch)
	}
	return nil
}

// note remembers that m was added. It reports whether sequences are missing between the
// last one of its producer and epoch and this one: a source has compacted them away, or
// they were lost before they came here.
func (p producers) note(m *segments.Message, now segments.Millis) (gap bool) {
	if !m.Producer.Valid || !m.Sequence.Valid {
		return false
	}
	from, last := p[m.Producer.V], p.last(m)
	if from.changed = true; last == nil {
		i, _ := epochIndex(from.Epochs, m.Epoch.V)
		from.Epochs = slices.Insert(from.Epochs, i, manifest.Epoch{Epoch: m.Epoch.V, Sequence: m.Sequence.V - 1, Added: now})
		last = &from.Epochs[i]
	}
	gap = m.Sequence.V-1 > last.Sequence
	last.Sequence, last.Position = m.Sequence.V, m.Position
	last.Added = max(last.Added, now) // a clock that is slow must not make it forgotten
	return gap
}
