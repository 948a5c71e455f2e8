package broker

import (
	"context"
	"math"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/decode/plain"
	input "github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// The merge can run ahead of the appender by one run of plain records, which it offers as a column batch.
//
//	appender <- | run | next step <- lanes
//
// A partition reads its next entry only when its cursor has passed the last one, so the cursors run ahead, too. A commit can end before any
// record of the run. So each record has a checkpoint with what passing it has changed, and Mark takes these changes back.

// runAhead is the part of a merger that is ahead of the appender.
type runAhead struct {
	plain.Ahead
	ctx         context.Context // of the import, since PeekBatch has none
	checkpoints []checkpoint    // of the record that Next has returned last, or else of the next one, and of all later ones of the run
	room        []checkpoint    // their memory
	isReturned  bool            // Next has returned the record of the first checkpoint
	losesIDs    bool            // the topic has passed the ids of the run, so these become properties

	// Only the step behind the run can raise doubts, since the run ends there. They count once the appender has come that far.
	isCollecting bool
	doubts       []manifest.Doubt

	// The outcome of that step.
	hasStep bool
	stepErr error
}

// checkpoint is the state before a record, as far as passing the record can change it.
type checkpoint struct {
	lane   int
	cursor manifest.PulsarPartition
	latest manifest.Instant
}

// PeekBatch implements appender.BatchReader.
func (m *merger) PeekBatch() (offer appender.Offer) {
	if m.ahead.Left() == 0 {
		if why := m.collect(); why != "" {
			return appender.Offer{Why: why}
		}
	}
	offer.ColumnBatch, offer.Why = m.ahead.Batch()
	if offer.ColumnBatch != nil && offer.IDs != nil && !m.run.HasRoomAt(offer.IDs[0].At) { // a commit has ended its entry
		return appender.Offer{Why: input.OtherIDs}
	}
	return offer
}

// TakeBatch implements appender.BatchReader.
func (m *merger) TakeBatch(*input.ColumnBatch) {
	m.ahead.TakeBatch()
	m.leaveRun()
}

// collect reads the next run. If that has no records, it may return the reason.
func (m *merger) collect() input.Reason {
	a := &m.ahead
	m.leaveRun()
	a.Begin(rows.Batching{Setting: m.run.Settings().BatchBytes, MostBytes: appender.BatchBytesOf(m.run)})
	if !a.hasStep {
		a.hasStep, a.stepErr = true, m.step(a.ctx)
	}
	a.room, a.isCollecting = a.room[:0], true
	defer func() { a.checkpoints, a.isCollecting = a.room, false }()

	for a.stepErr == nil && len(a.doubts) == 0 {
		l := m.waiting[0]
		q := &l.queue[0]
		// A segment cannot end inside an entry that keeps its id, so a run that began there could be refused.
		if a.IsFull() && (!m.keepsIDs() || len(l.queue) == len(l.slots)) {
			break
		}
		if a.Len() == 0 {
			a.losesIDs = m.keepsIDs() && m.isPassed(q.ID.V.Ledger)
		}
		if !m.placesAlike(l, q) {
			if a.Len() == 0 {
				return input.OtherIDs
			}
			break
		}
		if q.err != nil || len(q.Messages) != 1 || !m.addToRun(q) {
			break
		}
		a.room = append(a.room, checkpoint{l.number, l.cursor, m.state.Latest})
		m.records, m.taken = m.records+1, q
		a.stepErr = m.step(a.ctx)
	}
	return ""
}

// isPassed reports whether the topic has no room for any id of a ledger.
func (m *merger) isPassed(ledger int64) bool {
	return !m.run.HasRoomAt(segments.At(ledger, math.MaxInt64))
}

// placesAlike reports whether it is known that the first record of a lane gets its position as the others of the run do.
func (m *merger) placesAlike(l *lane, q *queued) bool {
	switch {
	case !m.keepsIDs():
		return true
	case l.needsRoom, l.losesIDs, l.numbers.size > 0:
		return false
	case m.ahead.losesIDs:
		return m.isPassed(q.ID.V.Ledger)
	}
	return m.run.HasRoomAt(q.ID.V)
}

// addToRun adds a record of one message as Next and Admit would leave it, and reports whether it has joined the run.
func (m *merger) addToRun(q *queued) bool {
	q.Line, q.ID.Valid = m.records+1, m.keepsIDs() && !m.ahead.losesIDs
	message := &q.Messages[0]
	sent := message.Properties
	if m.ahead.losesIDs {
		message.Properties = withID(sent, q.ID.V)
	}
	isAdded := m.ahead.Add(&q.Record)
	message.Properties = sent
	return isAdded
}

// nextOfRun sets rec to the next record of the run, and reports whether there was one.
func (m *merger) nextOfRun(rec *appender.Record) bool {
	a := &m.ahead
	if !a.Next(rec) {
		m.leaveRun()
		return false
	}
	if message := &rec.Messages[0]; a.losesIDs {
		message.Properties = message.Properties[:len(message.Properties)-1] // Admit adds the id again
	}
	if a.isReturned {
		a.checkpoints = a.checkpoints[1:]
	}
	a.isReturned = true
	return true
}

// leaveRun notes that the appender has passed all records of the run.
func (m *merger) leaveRun() {
	a := &m.ahead
	for _, d := range a.doubts {
		m.raise(d)
	}
	a.checkpoints, a.isReturned, a.doubts = nil, false, nil
}

// takeBack changes the present state to the one before the records that the appender has not passed.
func (a *runAhead) takeBack(state *manifest.Pulsar) {
	for _, c := range slices.Backward(a.checkpoints) {
		state.Partitions[c.lane], state.Latest = c.cursor, c.latest
	}
}
