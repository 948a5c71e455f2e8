package appender

import (
	"context"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// The methods in this file are what a Cursor or a Stage may know of its run.

// Topic returns the topic that the run adds to.
func (a *Appender) Topic() *manifest.Topic { return a.topic }

// Version returns the last version that the run has read or committed.
func (a *Appender) Version() *manifest.Manifest { return a.base }

// Settings returns those that the topic had when the run began. Later changes are for the next run.
func (a *Appender) Settings() manifest.Settings { return a.settings }

// Now returns the start of the run, which is the publish time of the messages that bring none.
func (a *Appender) Now() time.Time { return a.now }

// HasDatedEvents reports whether a run has given its start as the publish time to a message with a change id. Until then, such a message
// with that time has brought it itself, as one of a busy broker may well do.
func HasDatedEvents(a *Appender) bool { return a.hasDatedEvents }

// noteUndated takes a message before it gets its publish time.
func (a *Appender) noteUndated(m *segments.Message) {
	if m.PublishTime == record.Untimed && m.Change.LSN != 0 {
		a.hasDatedEvents = true
	}
}

// Line returns the highest Record.Line that was added, found to be a duplicate, or rejected.
func (a *Appender) Line() int64 { return a.input.line }

// LastCommitted returns the last entry that the run has committed of the input, or None.
func (a *Appender) LastCommitted() segments.Position { return a.input.result.Last }

// KeepsRejects reports whether the run goes on after a bad record.
func (a *Appender) KeepsRejects() bool { return a.input.Options.Reject != nil }

// MaySkip reports whether Options.Skip may leave messages out.
func (a *Appender) MaySkip() bool { return a.input.Skip != nil }

// ContinueLedger makes records with offsets go on in a ledger of an earlier run, if that is still the last one.
// A cursor of such records calls it in Load, with -1 if there is none.
func (a *Appender) ContinueLedger(ledger int64) {
	a.tail.continuesLedgers = true
	a.tail.ledger = segments.Null[int64]{V: ledger, Valid: ledger >= 0 && ledger == a.base.Last.Ledger}
}

// HasRoomAt reports whether the next record can have a position.
func (a *Appender) HasRoomAt(at segments.Position) bool {
	return a.tail.continues(at) || at.EntryPosition().After(a.tail.last)
}

// CommitSoFar commits the records before the next one. A Reader may call it in Next.
func (a *Appender) CommitSoFar(ctx context.Context) error { return a.commit(ctx) }

// Ledger returns the ledger in which the run assigns positions, or null before its first row.
func (a *Appender) Ledger() segments.Null[int64] { return a.tail.ledger }

// Producer returns what is known of a producer, including the rows that are not committed yet. It has no epochs if
// the producer is new or has expired.
func (a *Appender) Producer(ctx context.Context, name string) (manifest.Producer, error) {
	err := a.tail.learnProducer(ctx, a.base, name)
	return a.tail.producers[name].Producer, err
}

// Transaction reports the state of a transaction that a record names, including the rows that are not committed yet.
// One that has neither messages nor a marker is neither open nor ended.
func (a *Appender) Transaction(ctx context.Context, rec *Record, id segments.TxnID) (isOpen, hasEnded bool, err error) {
	err = a.tail.learnTransaction(ctx, a.base, rec, id)
	return a.tail.txns.IsOpen(id), a.tail.txns.HasEnded(id), err
}

// HasPendingDoubt reports whether the next commit raises a doubt of a kind. It may be called from any goroutine.
func (a *Appender) HasPendingDoubt(kind manifest.DoubtKind) bool { return a.doubts.Has(kind) }
