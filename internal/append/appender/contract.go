// Package appender adds records to a topic, once and in order. It knows positions, producers and transactions, but no
// system that records come from and no format that they are written in.
//
//	source --> decoder --> Reader.Next --> tail --> rows --> segment --> commit
//	(where)    (what)                      (decides)         (when full)
//
// The tail is the state that an append depends on: the topic's last entry, its transactions, and the last sequence
// of each producer. A Cursor is what the topic knows of one input, such as a line count or an offset. Each commit
// stores the cursor together with the rows that it covers. So a run that failed has added a prefix of its input, and
// the next run adds exactly the rest.
//
// If another writer commits first, the appender loads tail and cursor again, and adds the uncommitted rows behind
// what that writer has left. This is called a rebase.
//
// appender.go has the loop, tail.go decides what becomes of a record, columnbatch.go takes many at once, commit.go and upload.go write, parts.go keeps a slow store busy, rebase.go handles
// conflicts, outcomes.go looks ahead for aborts, and batch.go lets small inputs share a commit. Package internal/append/cursor has the cursors. What a record means for the stored rows is
// left to a Stage.
package appender

import (
	"context"
	"errors"
	"iter"

	"github.com/ledgerfold/ledgerfold/internal/append/appender/doubt"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Record is a message, a batch of messages, or a marker that ends a transaction.
type Record = record.Record

// Reader is one input together with its cursor.
type Reader interface {
	Cursor

	// Next sets rec to the next record, which is valid until the next call. It returns io.EOF at the end of the input.
	// After a record.ErrBadRecord it can be called again. Record.Line must not decrease.
	Next(ctx context.Context, rec *Record) error
}

// Cursor is what a topic knows of one input. The appender calls it from one goroutine, in this order:
//
//	Load ( ( Next Admit Lookup )* Mark Save Committed )*
//
// Records of the next segment may arrive between Save and Committed. If the commit meets a conflict, Committed is
// replaced by Load, a Lookup of each uncommitted record, and another Save of the same mark.
//
// Embed NoCursor to get defaults for the methods that a cursor does not need.
type Cursor interface {
	// Load reads the cursor from a.Version(). It returns an error if the input does not continue what is stored.
	Load(ctx context.Context, a *Appender) error

	// Admit moves the cursor past a record that was just read. An error refuses the input. Admit may first add
	// records of its own with Appender.Add, such as the abort of a transaction whose marker is lost.
	Admit(ctx context.Context, rec *Record) error

	// Lookup reports whether the topic has a record already. It returns an error if the topic has a different one
	// in its place.
	Lookup(ctx context.Context, rec *Record) (Verdict, error)

	// Reject moves the cursor past a bad record. It reports whether an earlier run has rejected the record already.
	// If Appender.KeepsRejects is false, any other bad record ends the run.
	Reject(ctx context.Context, rec *Record) (isOld bool, err error)

	// Mark notes where the cursor stands. The next commit ends here.
	Mark()

	// Save puts the marked state into a commit. If the commit has no rows, the result says whether to make it anyway.
	Save(to *manifest.Append, hasRows bool) Urgency

	// Committed is called when everything through the mark is durable. This is where a source acknowledges.
	// The call may be missed after a crash, so only the stored cursor prevents duplicates.
	Committed(ctx context.Context)
}

// Verdict is what a cursor knows of a record. With the zero value, producers and transactions decide.
type Verdict struct {
	IsStored bool  // the topic has the record
	Skip     error // why the record is counted as skipped instead of added; nil if it is not
}

// Urgency says whether a cursor is worth a commit without rows.
type Urgency int

// The urgencies, in ascending order.
const (
	Unchanged Urgency = iota // there is nothing to store
	Optional                 // it saves later runs work; one attempt is made, and a failure is ignored
	Required                 // it is committed like rows
)

// NoCursor is the Cursor of an input of which the topic keeps nothing.
type NoCursor struct{}

func (NoCursor) Load(context.Context, *Appender) error            { return nil }
func (NoCursor) Admit(context.Context, *Record) error             { return nil }
func (NoCursor) Lookup(context.Context, *Record) (Verdict, error) { return Verdict{}, nil }
func (NoCursor) Reject(context.Context, *Record) (bool, error)    { return false, nil }
func (NoCursor) Mark()                                            {}
func (NoCursor) Save(*manifest.Append, bool) Urgency              { return Unchanged }
func (NoCursor) Committed(context.Context)                        {}

// Options say how an input is added. Unit and Stage are required.
type Options struct {
	Unit   record.Unit // names records in errors
	Writer string      // program that writes, which segments record

	// MaxMemory is that of the process, in bytes, or 0 for no limit. Segments end early if the topic's are
	// too large for it.
	MaxMemory int64

	// ExpectedBytes is the size of all inputs that the topic is going to get, as they are in their source, or 0. Segments of a large
	// topic are larger.
	ExpectedBytes int64

	// IsSplit says that the topic lacks the records before the input, because other processes import them. A record
	// whose meaning depends on these is an ErrNeedsEarlier.
	IsSplit bool

	// IsOfSource says that the records are new to the store, so those that cannot fit into the memory are bad records. Jobs that
	// append what the store has already leave it false.
	IsOfSource bool

	Events Events
	Paths  *record.Paths // counts the records of each path; it may be nil

	// Doubts are stored by the next commit. If it is nil, the run keeps its own, and tells them to Events.Warn.
	Doubts *doubt.Pending
	Name   string // of the input in the reasons of doubts; it may be empty

	Stage Stage

	// Keys yields the keys that a record with Record.Truncates may delete. If it is nil, that is all of them.
	Keys KeyList

	// Remember is called before rows are committed behind a version. What it returns is stored with them.
	// An error ends the run. It may be nil.
	Remember func(ctx context.Context, after *manifest.Manifest) (manifest.Reading, error)

	// Closing returns sources that are stored with the last rows of the input, which saves the caller a commit. It gets the result
	// that the run will have. It is not called if the last commit has no rows, and a commit after a conflict does
	// not store them. It may be nil.
	Closing func(ctx context.Context, r Result) []manifest.Source

	// Guards are asked about each record, in order, before its cursor is. Of a batch they must know the samples.
	Guards []Guard

	// Reject keeps bad records, and returns when they are durable. If it is nil, the first one ends the run.
	Reject     func(context.Context, []segments.Message) error
	MaxRejects int64 // with more the run fails; 1000 when 0

	// Omit reports whether a message of a record is stored without its key and its contents. The cursor has seen them. It may be nil.
	Omit func(ctx context.Context, rec *Record, message int) (bool, error)

	// OmitsNone reports whether Omit need not be asked for the records of a batch. If it is nil, a run with Omit admits no batch.
	OmitsNone func(ctx context.Context, b *record.ColumnBatch) (bool, error)

	// Skip reports whether a record of one message is left out. It is asked again after a rebase, and may be nil.
	Skip func(ctx context.Context, after *manifest.Manifest, m *segments.Message) (bool, error)
}

// ErrNeedsEarlier says that records can only be added behind all earlier ones; see Options.IsSplit.
var ErrNeedsEarlier = errors.New("its records depend on earlier ones")

// KeyList yields keys in any order, and may repeat them.
type KeyList func(context.Context) iter.Seq2[[]byte, error]

// Events are told what a run does, on its goroutine. They must not block. Each may be nil.
type Events struct {
	Progress  func(lines, messages, duplicates int64) // every few thousand records, and at the end of the input
	Committed func(s *manifest.Segment, lines int64, v manifest.Version)
	Skipped   func(at segments.Position, reason error)
	Conflict  func(try int, err error)
	Warn      func(text string)
}

func (e Events) withDefaults() Events {
	if e.Progress == nil {
		e.Progress = func(int64, int64, int64) {}
	}
	if e.Committed == nil {
		e.Committed = func(*manifest.Segment, int64, manifest.Version) {}
	}
	if e.Skipped == nil {
		e.Skipped = func(segments.Position, error) {}
	}
	if e.Conflict == nil {
		e.Conflict = func(int, error) {}
	}
	if e.Warn == nil {
		e.Warn = func(string) {}
	}
	return e
}

// Result is what was added of an input. After an error it is what was committed before.
type Result struct {
	First, Last segments.Position // entries; None if nothing was added
	Records     int64             // that were read
	Messages    int64
	Duplicates  int64 // messages that the topic had already
	Skipped     int64
	Rejected    int64
	Gaps        int64            // messages before which sequences of their producer are missing
	Ahead       segments.Millis  // the latest publish time if it lies in the future, else 0; see Manifest.LatestPublish
	Version     manifest.Version // with the last of the rows; the newest if nothing was added
	Lines       int64            // Record.Line through which rows are committed
}

// HasRows reports whether anything was added.
func (r *Result) HasRows() bool { return !r.First.IsNone() }
