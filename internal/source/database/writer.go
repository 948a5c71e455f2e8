// Package database has what the sources of all databases share. A source decides which rows and changes a topic needs, and this package
// gets them into the topic.
//
//	writer.go     one import as one transaction of the topic
//	erased.go     keeps erased rows out for as long as the database has them
//	compare.go    pairs the rows of a topic with those of a table; twins.go does that for a table without a key
//	chunks.go     works on chunks of rows on other cores, and takes them in order
//	spool.go      keeps the changes of one log until the topics take their turns
//	spelling.go   keys and values
//	ingest.go     "compact ingest" for one table of a group
//
// Package internal/test/databases has the contract that every such source must keep.
package database

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/internal/value/primarykey"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
	"github.com/ledgerfold/ledgerfold/txnfilter"
)

// Writer adds the messages of one import of a table. An importer embeds it, and adds the methods of appender.Cursor that know its database.
//
// Nobody may see half of a transaction of the database, or half of a snapshot. A small import is therefore one commit. Any other is one
// transaction of the topic, which stays open through kills and across cycles, until an import reaches a state that the table has had.
type Writer struct {
	appender.NoCursor
	To *source.Import

	TableName string           // for errors
	EventTime *segments.Millis // of the next message; it points into the importer's cursor

	// Remedy adds to the error of a bad row what users can do about it. It is not called if the row goes to the rejects.
	Remedy func(key []byte, cause error) error

	UsesTxn bool // the messages belong to Txn
	IsSplit bool // the import is a task of a backfill, which opens no transaction

	// After Begin.
	Run    *appender.Appender
	Start  *manifest.Manifest // the version that the import began with
	Memory limits.Memory
	Txn    Txn

	latentGaps    manifest.LatentGaps
	endedErasures digestList

	line     int64
	bytes    int64
	steps    int
	record   format.Record
	messages [2]segments.Message
}

// Txn is the open transaction that a source has in a topic, or else its next one.
type Txn struct {
	ID     segments.TxnID
	IsOpen bool
}

// coordinator is the first half of the ids of these transactions. It spells "postgres", which was the first such source.
const coordinator = 0x706f737467726573

// TxnOf returns the Txn of a version.
func TxnOf(ctx context.Context, m *manifest.Manifest) (Txn, error) {
	var known txnfilter.State
	id := segments.TxnID{Most: coordinator}
	for range 2 { // the ended ones tell the next id, and those around that id whether it is open
		around, err := m.Transactions(ctx, id)
		if err != nil {
			return Txn{}, err
		}
		for _, interval := range around {
			known.Learn(interval)
		}
		id.Least = known.Next(coordinator)
	}
	return Txn{id, known.IsOpen(id)}, nil
}

// Begin belongs at the start of Cursor.Load. An import cannot go on behind another writer, since what it has compared may have changed. So a
// second call returns ingest.ErrSourceMoved, and the caller starts again with a new Writer.
func (w *Writer) Begin(ctx context.Context, a *appender.Appender) (err error) {
	if w.Run != nil {
		return ingest.ErrSourceMoved
	}
	w.Run, w.Start, w.Memory = a, a.Version(), limits.Memory(w.To.Env.Topics.MaxMemory)
	w.Txn, err = TxnOf(ctx, w.Start)
	return err
}

// ErrPaused ends an import whose time is over, or whose snapshot is of no use. What it has added is committed.
var ErrPaused = errors.New("the import continues later")

// IsLarge reports whether changes of so many bytes, as the database sends them, are too many for one commit.
func (w *Writer) IsLarge(bytes int64) bool {
	return bytes > min(1<<20, w.Run.Settings().SegmentBytes/2)
}

// stepsPerCheck is after how many steps an import asks whether to pause. So each import takes at least about so many.
const stepsPerCheck = 1024

// NextStep begins a change or a copied row. A segment, and the import, can end between two steps of a transaction of the topic.
func (w *Writer) NextStep(ctx context.Context, mayPause bool) error {
	w.steps++
	if w.maySplit() || w.line == 0 {
		w.line++
	}
	if w.steps%stepsPerCheck != 0 {
		return nil
	}
	if mayPause && w.IsTimeToPause() {
		return ErrPaused
	}
	return ctx.Err()
}

// maySplit reports whether the import may take several commits.
func (w *Writer) maySplit() bool { return w.UsesTxn || w.IsSplit }

// IsTimeToPause reports whether the time of the cycle is over, and the import has made some progress that it can commit.
func (w *Writer) IsTimeToPause() bool {
	return w.maySplit() && w.steps >= stepsPerCheck && w.IsTimeOver()
}

// IsTimeOver reports whether the time of the cycle is over.
func (w *Writer) IsTimeOver() bool { return w.To.Env.Stop != nil && w.To.Env.Stop() }

// Message returns the message of a row, or a delete if value is nil.
func (w *Writer) Message(key, value []byte) segments.Message {
	return segments.Message{
		BatchSize: 1, Key: key, Value: value, PublishTime: format.Untimed, EventTime: segments.Some(*w.EventTime),
		Txn: segments.Null[segments.TxnID]{V: w.Txn.ID, Valid: w.UsesTxn},
	}
}

// WhyBad returns why a row cannot be added, or nil.
func (w *Writer) WhyBad(key, value []byte) *format.Error {
	m := w.Message(key, value)
	if err := appender.CheckMessage(w.Memory, &m); err != nil {
		return &format.Error{Place: "a row of " + w.TableName, Err: err, IsRecord: true}
	}
	return nil
}

// Refuse stops the import at a bad row, or gives the row to the rejects, which leaves the topic in doubt.
func (w *Writer) Refuse(ctx context.Context, key, value []byte, bad *format.Error) error {
	if !w.Run.KeepsRejects() {
		bad = &format.Error{Place: bad.Place, Err: w.Remedy(key, bad.Err), IsRecord: true}
	}
	rejected := format.Record{Line: w.line, Messages: []segments.Message{{BatchSize: 1, Key: key, Value: value, PublishTime: format.Untimed}}}
	return appender.Refuse(ctx, w.Run, &rejected, bad)
}

// Add adds a row. omission may be nil. With a nil value it adds a delete that does not prove that the database has deleted the row.
func (w *Writer) Add(ctx context.Context, key, value []byte, omission *format.Omission) error {
	return w.take(ctx, append(w.messages[:0], w.Message(key, value)), omission)
}

// AddDelete adds the delete of a row that the database has deleted.
func (w *Writer) AddDelete(ctx context.Context, key []byte) error {
	m := w.Message(key, nil)
	m.Producer = segments.Some(primarykey.Deleter)
	return w.take(ctx, append(w.messages[:0], m), nil)
}

// AddMove adds an update that gives a row another key. As in a re-keying, the delete of the old key and the value share an entry,
// by which an erasure follows the row.
func (w *Writer) AddMove(ctx context.Context, oldKey, key, value []byte, omission *format.Omission) error {
	move := append(w.messages[:0], w.Message(oldKey, nil), w.Message(key, value))
	move[0].Producer = segments.Some(primarykey.Updater)
	for i := range move {
		move[i].Position.Batch, move[i].BatchSize = int32(i), int32(len(move))
	}
	if omission != nil {
		omission.Batch = 1
	}
	return w.take(ctx, move, omission)
}

// take adds the messages of one entry. Only the last can have a value.
func (w *Writer) take(ctx context.Context, messages []segments.Message, omission *format.Omission) error {
	rec := &w.record
	rec.Line, rec.Messages, rec.Batch, rec.Omissions = w.line, messages, len(messages) > 1, nil
	rec.Event = w.event()
	if omission != nil {
		rec.Omissions = []format.Omission{*omission}
	}
	w.Txn.IsOpen = w.UsesTxn
	w.bytes += int64(len(messages[len(messages)-1].Value))
	err := w.Run.Take(ctx, rec) // it may commit the earlier messages, and their mark must lack these
	for i := 0; err == nil && w.Start.ErasedIn > 0 && i < len(messages); i++ {
		if m := &messages[i]; m.Value != nil || m.Producer.Valid {
			err = w.EndErasure(ctx, m.Key)
		}
	}
	return err
}

// event returns the kind of event that makes a row replace the older one under every fold. For fold=partial that takes a look at the
// older row. A split needs none: if it has a key twice, the changes of that row follow.
func (w *Writer) event() format.EventKind {
	if w.IsSplit && w.Start.Settings.Fold == manifest.FoldPartial {
		return format.NoEvent
	}
	return format.OtherEvent
}

// LeastBatchRows is how many rows are worth a batch.
const LeastBatchRows = 1024

// Batching returns the batches that the appender takes. Their MostBytes is 0 if it takes none.
func (w *Writer) Batching() rows.Batching {
	return rows.Batching{Setting: w.Run.Settings().BatchBytes, MostBytes: appender.BatchBytesOf(w.Run), SkipsJSON: w.Run.Version().ColumnChecksums != ""}
}

// Because says why the next rows are added one by one, unless the appender takes no batches at all.
func (w *Writer) Because(why record.Reason) {
	if appender.BatchBytesOf(w.Run) > 0 {
		appender.Because(w.Run, why)
	}
}

// BatchTxn returns the transaction of the messages of a batch, or nil.
func (w *Writer) BatchTxn() *[2]uint64 {
	if !w.UsesTxn {
		return nil
	}
	return &[2]uint64{w.Txn.ID.Most, w.Txn.ID.Least}
}

// AddBatch adds so many steps at once, whose values have so many bytes. It takes over the batch. If it reports false, the caller must add
// the rows one by one. The caller ends the erasures of their keys.
func (w *Writer) AddBatch(ctx context.Context, batch *segments.Batch, count, valueBytes int) (isTaken bool, _ error) {
	b := record.ColumnBatch{Rows: batch, Event: w.event()}
	if w.maySplit() {
		b.Lines = rows.LinesFrom(w.line+1, count)
	} else {
		b.Lines = slices.Repeat([]int64{max(w.line, 1)}, count)
	}
	w.Txn.IsOpen = w.UsesTxn
	isTaken, err := appender.TakeBatch(ctx, w.Run, appender.Offer{ColumnBatch: &b})
	if err != nil {
		return false, err
	}
	if !isTaken {
		batch.Release()
		return false, nil
	}
	w.line = b.LastLine()
	w.steps += count
	w.bytes += int64(valueBytes)
	return true, nil
}

// EndTxn commits the transaction of the topic, if one is open.
func (w *Writer) EndTxn(ctx context.Context) error {
	if !w.Txn.IsOpen {
		return nil
	}
	w.Because(record.CommitMarker)
	w.line++
	marker := format.Record{Line: w.line, Kind: segments.KindCommit, Txn: w.Txn.ID}
	marker.Mark = segments.Some(w.Txn.ID.Least) // so the topic keeps one interval for all that have ended
	return w.Run.Take(ctx, &marker)
}

// The uses that a flaw in the log can affect.
var (
	ForAllUses     = []manifest.LogUse{manifest.ForHistory, manifest.ForEvents, manifest.ForFirstValues}
	ForEachChange  = []manifest.LogUse{manifest.ForHistory, manifest.ForEvents}
	ForEvents      = []manifest.LogUse{manifest.ForEvents}
	ForFirstValues = []manifest.LogUse{manifest.ForFirstValues}
)

// DoubtLog reports that the log may be wrong for some uses, although the latest rows are correct. That is a doubt if the topic
// has one of these uses, and otherwise a latent gap.
func (w *Writer) DoubtLog(uses []manifest.LogUse, reason string) {
	if slices.ContainsFunc(uses, w.Start.UsesLog) {
		w.To.Doubts.Raise(manifest.DoubtLogGap, "%s", reason)
		return
	}
	w.latentGaps = w.latentGaps.With(reason, uses...)
}

// Findings is what a commit stores beside the cursor.
type Findings struct {
	latentGaps    manifest.LatentGaps
	endedErasures []segments.Digest
}

// Findings returns those through the last message, for Cursor.Mark.
func (w *Writer) Findings() Findings { return Findings{w.latentGaps, slices.Clip(w.endedErasures.all)} }

// SaveFindings belongs into Cursor.Save.
func (w *Writer) SaveFindings(to *manifest.Append, f Findings) {
	to.LatentGaps, to.EndedErasures = f.latentGaps, f.endedErasures
	if w.UsesTxn || len(to.EndedErasures) > 0 {
		to.CopiedFrom = segments.Some(w.Start.Version) // a copy knows only of the erasures through that version
	}
}

// KeepsOlderRows reports whether the topic's fold shows rows that the table has replaced, so that they keep their types.
func (w *Writer) KeepsOlderRows() bool {
	fold := w.Start.Settings.Fold
	return fold == manifest.FoldFirst || fold == manifest.FoldAll
}

// Bytes is that of ingest.Live.
func (w *Writer) Bytes() int64 { return w.bytes }

// KeySpelling is that of ingest.Live.
func (w *Writer) KeySpelling() string { return "" }

// BadRow returns the error for a row with a key, and the words that follow it if the remedy is to change that row in the database.
func BadRow(key []byte, cause error) (correct string, _ error) {
	correct = "; correct the row"
	if errors.As(cause, new(limits.NeedsMemory)) {
		correct = ". Without more memory, delete or shrink the row"
	}
	return correct, fmt.Errorf("in the row with the key %.100q, %w", key, cause)
}
