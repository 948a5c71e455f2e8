package broker

import (
	"context"
	"fmt"
	"io"
	"reflect"
	"slices"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// merger is the appender.Reader of one pass over a topic of Pulsar. It always takes the earliest of the first records of the
// partitions, so wherever it stops, the next pass goes on in the same order.
//
// A topic without partitions keeps Pulsar's message ids as positions. That is not possible for a message whose id the topic has
// passed, because a restore, a resync or another input has appended there. Such a message gets the next free position, and
// its id as a property, as the messages of merged partitions do.
type merger struct {
	appender.NoCursor
	*topic
	to       *source.Import
	settings ingest.Settings
	unproven []string // the partitions for which the pass before has left that state; see partition.isUnproven

	*progress
	run     *appender.Appender
	through segments.Position // the topic's last entry when the pass began
	entries format.PulsarEntries
	decoder *format.Reader

	lanes   []*lane // by partition
	waiting []*lane // those with records, in order
	taken   *queued // since the last step; it is still the first record of the first lane
	ahead   runAhead
	records int64
	bytes   int64

	isRenumbered bool // the record of the last Next; see batch.go

	marked       manifest.Merged
	markedDoubts []manifest.Doubt
	doubts       []manifest.Doubt // since the mark
}

// Load opens the partitions the first time. Two imports can merge the same records in different orders, and an id is kept only
// if it is free. So the records cannot be rebased behind those of another import, and the pass must begin again.
func (m *merger) Load(ctx context.Context, a *appender.Appender) (err error) {
	version := a.Version()
	if m.progress != nil {
		known, err := m.storedIn(ctx, m.to.Job, version)
		if err != nil {
			return err
		}
		hasGrown := version.Last != m.through && version.Last != a.LastCommitted()
		if known.Turn != m.stored.Turn || hasGrown && m.keepsIDs() {
			return ingest.ErrSourceMoved
		}
	} else if err := m.open(ctx, a); err != nil {
		return err
	}
	if m.keepsIDs() {
		ledger := version.Last.Ledger
		if ledger <= m.lanes[0].cursor.Last.Ledger {
			ledger = -1 // its entries belong to Pulsar
		}
		a.ContinueLedger(ledger)
	}
	return nil
}

func (m *merger) keepsIDs() bool { return !m.state.IsPartitioned }

func (m *merger) open(ctx context.Context, a *appender.Appender) (err error) {
	m.run, m.through, m.ahead.ctx = a, a.Version().Last, ctx
	m.decoder, err = m.settings.OpenDecoder(ctx, &m.entries, a.Version())
	if err != nil {
		return err
	}
	m.progress, err = m.load(ctx, m.to.Job, a.Version())
	if err != nil {
		return err
	}
	m.entries.Schema = m.schemas(ctx, m.to.Job, m.progress, m.settings.Format.Warn)
	m.noteSiblings()
	for number, p := range m.partitions {
		p.doubt, p.isUnproven = m.raise, slices.Contains(m.unproven, p.name)
		if p.awaitsCommit && m.to.Env.ResyncOf == nil { // so that nothing is stored without a subscription to follow
			if err := p.checkSubscription(ctx); err != nil {
				return err
			}
		}
		if err := p.open(ctx); err != nil {
			return err
		}
		m.lanes = append(m.lanes, &lane{partition: p, number: number, goal: later(p.end, p.cursor.Next), eventTime: p.cursor.EventTime})
	}
	if err := m.takeOver(ctx); err != nil {
		return err
	}
	// The ends are not of one instant. A key's message in its old partition must not be left for the next pass while the one
	// in its new partition is taken. So the pass also takes what has come since, if it is earlier than a message that it must take.
	for _, l := range m.lanes {
		if len(m.lanes) > 1 {
			if err := l.extend(ctx); err != nil {
				return err
			}
		}
		if err := m.enter(ctx, l); err != nil {
			return err
		}
	}
	if m.stored.Pulsar == nil {
		return nil
	}
	// The subscription may be new, or have missed a commit. Its backlog must not wait for this import to succeed.
	_ = m.acknowledge(ctx) // the end of the import tries again
	return nil
}

// noteSiblings raises a doubt if the source is one partition, and there are more of them than at the last import.
func (m *merger) noteSiblings() {
	if was := m.state.Siblings; was > 0 && m.siblings > was {
		m.raise(manifest.Doubt{Kind: manifest.DoubtInput, Reason: fmt.Sprintf("Pulsar has grown to %d partitions, so keys that have moved to another "+
			"one keep their old values here; a new topic with the option merge-partitions follows them", m.siblings)})
	}
	m.state.Siblings = m.siblings
}

// takeOver does what is due if the import follows offloaded ledgers, or imports with another subscription.
func (m *merger) takeOver(ctx context.Context) error {
	switch last := m.stored.Pulsar; {
	case m.continuesCopy:
		return m.doubtSchema(ctx)
	case last != nil && last.Subscription != m.state.Subscription && m.to.Env.ResyncOf == nil:
		return m.retire(ctx, last.Subscription)
	}
	return nil
}

// raise notes a doubt, which is committed with the cursor that has passed its cause.
func (m *merger) raise(d manifest.Doubt) {
	if m.ahead.isCollecting {
		m.ahead.doubts = append(m.ahead.doubts, d)
		return
	}
	switch {
	case d.Kind != manifest.DoubtBeginning:
	case len(m.partitions) == 1: // the order of its entries shows whether a snapshot is whole
		d.Resending.NotBefore = 0
	case d.Resending.NotBefore == 0:
		d.Resending.NotBefore = segments.MillisOf(m.run.Now())
	}
	i := slices.IndexFunc(m.doubts, func(known manifest.Doubt) bool { return known.Kind == d.Kind })
	if i < 0 {
		m.doubts = append(m.doubts, d)
		return
	}
	m.doubts[i].Resending.NotBefore = max(m.doubts[i].Resending.NotBefore, d.Resending.NotBefore)
}

// enter gives a lane its place among those that wait, unless it is at its end.
func (m *merger) enter(ctx context.Context, l *lane) error {
	if err := m.fill(ctx, l); err != nil || len(l.queue) == 0 {
		return err
	}
	at, _ := slices.BinarySearchFunc(m.waiting, l, (*lane).compare)
	m.waiting = slices.Insert(m.waiting, at, l)
	return nil
}

// step passes the record that was taken, so that the next one is the first of the first lane. It returns io.EOF at the end of the pass.
func (m *merger) step(ctx context.Context) error {
	if m.taken != nil && !m.taken.passDelete() {
		l := m.waiting[0]
		m.checkTruncation(m.taken)
		m.taken, m.waiting = nil, slices.Delete(m.waiting, 0, 1)
		m.pass(l)
		if stop := m.to.Env.Stop; len(l.queue) == 0 && stop != nil && stop() {
			return io.EOF
		}
		if err := m.enter(ctx, l); err != nil {
			return err
		}
	}
	if !slices.ContainsFunc(m.waiting, (*lane).isBehind) {
		return io.EOF
	}
	return nil
}

func (m *merger) Next(ctx context.Context, rec *appender.Record) error {
	if m.nextOfRun(rec) {
		m.isRenumbered = false
		rec.ID.Valid = m.keepsIDs() && m.run.HasRoomAt(rec.ID.V)
		return nil
	}
	if !m.ahead.hasStep {
		m.ahead.stepErr = m.step(ctx)
	}
	m.ahead.hasStep = false
	if m.ahead.stepErr != nil {
		return m.ahead.stepErr
	}
	l := m.waiting[0]
	if l.needsRoom && m.run.HasRoomAt(l.entry.At) {
		l.needsRoom = false
		if err := m.renumber(ctx, l); err != nil {
			return err
		}
	}
	m.records++
	m.taken, m.isRenumbered = &l.queue[0], l.numbers.size > 0
	*rec = m.taken.Record
	rec.Line = m.records
	if len(m.taken.deletes) > 0 {
		m.taken.nextDelete(rec)
	}
	if m.taken.err == nil {
		l.numbers.place(rec)
	}
	rec.ID.Valid = m.keepsIDs() && !l.losesIDs && !l.needsRoom && m.run.HasRoomAt(rec.ID.V)
	return m.taken.err
}

// checkTruncation raises a doubt if a TRUNCATE and an event of another partition were added in the wrong order. That
// happens if the earlier one had not reached Pulsar when an import read the later one.
func (m *merger) checkTruncation(q *queued) {
	if len(m.lanes) == 1 {
		return
	}
	if q.eventNanos() == 0 {
		if q.Truncates != nil {
			m.raise(manifest.Doubt{Kind: manifest.DoubtInput, Reason: "a TRUNCATE has no time, so its place among the events of other partitions is unknown"})
		}
		return
	}
	s := &m.state
	if q.time.Compare(s.Truncated) < 0 || q.Truncates != nil && q.time.Compare(s.Latest) < 0 {
		m.raise(manifest.Doubt{Kind: manifest.DoubtInput, Reason: "a TRUNCATE and an event in another partition have reached Pulsar in the wrong order"})
	}
	if q.time.Compare(s.Latest) > 0 {
		s.Latest = q.time
	}
	if q.Truncates != nil {
		s.Truncated = s.Latest
	}
}

// Admit decides whether a record keeps its id, when all that came before it has its place.
func (m *merger) Admit(_ context.Context, rec *appender.Record) error {
	rec.ID.Valid = rec.ID.Valid && m.run.HasRoomAt(rec.ID.V) // a guard may have committed a part of its batch
	if rec.ID.Valid {
		return nil
	}
	if m.isRenumbered && len(rec.Messages) > 0 {
		return ingest.ErrSourceMoved // the guard may have changed the keys for which the later deletes of the batch were made
	}
	for i := range rec.Messages {
		message := &rec.Messages[i]
		if !rec.Batch {
			message.BatchSize = 1
		}
		if m.keepsIDs() {
			message.Properties = withID(message.Properties, rec.Copy.V.ID)
		}
	}
	return nil
}

// withID returns the properties of a message that cannot keep its id.
func withID(sent []segments.Property, id segments.Position) []segments.Property {
	return append(slices.Clip(sent), segments.Property{Key: IDProperty, Value: []byte(id.String())})
}

// Mark notes the cursors before the record that Next has returned last, or before the batch that PeekBatch offers.
func (m *merger) Mark() {
	state := m.state
	state.Partitions = m.cursors()
	m.ahead.takeBack(&state)
	m.marked = manifest.Merged{
		Name: m.stored.Name, Turn: m.stored.Turn + 1, Topic: m.name, Pulsar: &state,
		Lag: manifest.Lag{At: m.run.Now().UTC(), Records: m.entriesBeyond(state.Partitions)},
	}
	m.markedDoubts, m.doubts = append(m.markedDoubts, m.doubts...), nil
}

// cursors returns the present cursor of each partition.
func (m *merger) cursors() (all []manifest.PulsarPartition) {
	for _, p := range m.partitions {
		all = append(all, p.cursor)
	}
	return all
}

func (m *merger) Save(to *manifest.Append, hasRows bool) appender.Urgency {
	if !hasRows && len(m.markedDoubts) == 0 && reflect.DeepEqual(m.marked.Pulsar, m.stored.Pulsar) {
		return appender.Unchanged
	}
	to.Merged, to.Doubts = new(m.marked), append(to.Doubts, m.markedDoubts...)
	return appender.Required
}

// Committed acknowledges. If that fails, the next commit or the end of the import tries again.
func (m *merger) Committed(ctx context.Context) {
	m.stored, m.markedDoubts = m.marked, nil
	_ = m.acknowledge(ctx)
}

// acknowledge moves the durable subscription to the stored cursor. The scratch topic of a resync is not durable.
func (m *merger) acknowledge(ctx context.Context) error {
	if m.to.Env.ResyncOf != nil {
		return nil
	}
	hasStoredDoubts := len(m.doubts) == 0 && len(m.markedDoubts) == 0 && len(m.ahead.doubts) == 0
	for number, stored := range m.stored.Pulsar.Partitions {
		if err := m.partitions[number].acknowledge(ctx, stored, hasStoredDoubts); err != nil {
			return fmt.Errorf("the messages are stored, but not acknowledged: %w", err)
		}
	}
	return nil
}

// leftUnproven returns the partitions whose new subscription may have come too late.
func (m *merger) leftUnproven() (names []string) {
	for _, p := range m.partitions {
		if p.isUnproven {
			names = append(names, p.name)
		}
	}
	return names
}

// lacksSubscription reports whether the pass belongs to a first import that has not subscribed to all that it has opened.
func (m *merger) lacksSubscription() bool {
	if m.progress == nil || m.to.Env.ResyncOf != nil {
		return false
	}
	return slices.ContainsFunc(m.partitions, func(p *partition) bool { return p.awaitsCommit && !p.cursor.Next.IsNone() })
}

// isOvertaken reports whether another import has committed since this one did.
func (m *merger) isOvertaken(ctx context.Context) bool {
	latest, err := m.to.Topic.Latest(ctx)
	if err != nil || m.progress == nil {
		return false
	}
	known, err := m.storedIn(ctx, m.to.Job, latest)
	return err == nil && known.Turn != m.stored.Turn
}

func (m *merger) Bytes() int64 { return m.bytes }

func (m *merger) KeySpelling() string { return m.decoder.KeySpelling() }

func (m *merger) close() {
	if m.decoder != nil {
		m.decoder.Close()
	}
	if m.progress != nil {
		m.progress.close()
	}
}
