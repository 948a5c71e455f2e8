package appender

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/append/appender/doubt"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/topic/segmentsize"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Appender is one run. It holds two segments in memory, a few more while the store is slow and they are small when
// sealed, and a copy during a rebase.
// It is not safe for concurrent use.
type Appender struct {
	topic    *manifest.Topic
	settings manifest.Settings // as the run found them
	now      time.Time         // for all that the run adds
	job      manifest.JobID
	mostTime time.Duration // for which a segment grows; 0: no limit
	deadline time.Time     // of the run, if it has a mostTime

	memory          limits.Memory
	hasWarnedOfSize bool

	base   *manifest.Manifest
	baseAt time.Time // when it was the latest version
	tail   *tail

	segment segment
	pair    pair
	types   rowTypes
	reading manifest.Reading // that the next commit stores
	doubts  *doubt.Pending   // likewise
	stage   Stage

	upload      *upload    // of the segment before, until it is settled
	lost        []string   // objects of tries that met a conflict
	earlyPuts   []*objects // of parts
	sawConflict bool       // so uploads no longer overlap with reading

	hasDatedEvents bool // see HasDatedEvents

	input *input
}

// input is the part of a run that belongs to one Reader.
type input struct {
	Reader
	Options

	isBatched bool  // its rows must stay in the current segment; see Batch
	isAtEnd   bool  // all its records were taken
	line      int64 // the highest Record.Line that was read
	rejects   *Rejects
	paths     record.PathCounter
	result    Result
}

// Run adds the records of an input to the latest version of a topic, one segment after the other. Its errors,
// beside those of the store and of the Reader, are:
//
//   - record.ErrBadInput: what was not committed by then is not added.
//   - manifest.ErrConflict: other writers were faster too often.
//   - *UnknownError: the last segment may have been added or not.
//   - manifest.ErrTopicNotFound and ErrFenced, as Topic.Commit says.
func Run(ctx context.Context, t *manifest.Topic, in Reader, o Options) (Result, error) {
	base, err := t.Recent(ctx)
	if err != nil {
		return Result{First: segments.None, Last: segments.None}, err
	}
	result, err := RunAfter(ctx, t, base, in, o)
	return result, t.Diagnose(ctx, err)
}

// RunAfter is Run for a caller that has just read a version.
func RunAfter(ctx context.Context, t *manifest.Topic, base *manifest.Manifest, in Reader, o Options) (Result, error) {
	a := newAppender(t, base)
	a.setInput(in, o)
	if deadline, ends := ctx.Deadline(); ends {
		a.deadline, a.mostTime = deadline, max(1, time.Until(deadline)/16)
	}
	err := base.CheckWritable()
	if err == nil {
		err = a.rebase(ctx, base)
	}
	if err == nil {
		err = a.read(ctx)
	}
	if err == nil {
		err = a.commitLast(ctx)
	}
	a.reportProgress()
	err = cmp.Or(a.awaitCommit(ctx), err) // an error of the earlier records comes first
	a.discardParts(ctx)
	return a.result(), err
}

func newAppender(t *manifest.Topic, base *manifest.Manifest) *Appender {
	return &Appender{topic: t, settings: base.Settings, now: t.Now(), job: t.NewJobID(base), base: base, memory: limits.Memory(t.Env().MaxMemory)}
}

func (a *Appender) setInput(in Reader, o Options) {
	o.Events = o.Events.withDefaults()
	a.doubts = cmp.Or(o.Doubts, a.doubts, &doubt.Pending{Warn: o.Events.Warn})
	a.stage = cmp.Or(o.Stage, a.stage)
	a.input = &input{
		Reader: in, Options: o, rejects: NewRejects(a.topic.Name(), a.now, o.Reject, o.MaxRejects),
		result: Result{First: segments.None, Last: segments.None, Version: a.base.Version},
	}
	a.input.paths.Paths = o.Paths
	a.input.paths.Because(RunRefusal(a.settings, &o))
}

func (a *Appender) result() Result {
	r := a.input.result
	r.Rejected = a.input.rejects.Kept()
	return r
}

// reportEvery is after how many records a run reports its progress, and checks its context.
const reportEvery = 4096

// read takes the records of the input, to the last.
func (a *Appender) read(ctx context.Context) error {
	in := a.input
	batches, _ := in.Reader.(BatchReader)
	if BatchBytesOf(a) == 0 {
		batches = nil
	}
	var rec Record
	for {
		if batches != nil {
			isTaken, err := a.nextBatch(ctx, batches)
			if err != nil {
				return err
			}
			if isTaken {
				continue
			}
		}
		err := in.Next(ctx, &rec)
		if err == io.EOF {
			return nil
		}
		in.result.Records++
		if in.result.Records%reportEvery == 0 {
			a.reportProgress()
			if err := ctx.Err(); err != nil {
				return err
			}
		}
		if err == nil {
			err = a.Take(ctx, &rec)
		}
		if err != nil {
			err = a.reject(ctx, &rec, err)
		}
		if err != nil {
			return err
		}
	}
}

func (a *Appender) reportProgress() {
	in := a.input
	in.paths.Flush()
	messages := in.result.Messages + a.segment.messages
	if a.upload != nil {
		messages += a.upload.segment.messages
	}
	in.Events.Progress(in.line, messages, in.result.Duplicates)
}

// Take adds a record as if Next had returned it. A segment may end before it.
func (a *Appender) Take(ctx context.Context, rec *Record) error {
	in := a.input
	if in.isBatched && (rec.ID.Valid || rec.Offset.Valid) {
		return ErrNeedsOwnCommit
	}
	if in.IsSplit && needsEarlier(rec) {
		return fmt.Errorf("%w: they have positions, producers or transactions, or empty a table", ErrNeedsEarlier)
	}
	if rec.Event == record.SnapshotEnd && record.MayBeAborted(rec) {
		rec.Event = record.OtherEvent // an abort would not bring back the doubts that a complete snapshot ends
	}
	if CopiesFromEarlier(a, rec) {
		if err := a.lookAheadForStage(ctx, rec); err != nil {
			return err
		}
	}
	if err := a.makeRoom(ctx, rec, &a.pair); err != nil {
		return err
	}
	if err := a.makeRoomInMemory(ctx, rec); err != nil {
		return err
	}
	for _, guard := range in.Guards {
		if err := a.ask(ctx, guard, rec); err != nil {
			return err
		}
	}
	if err := in.Admit(ctx, rec); err != nil {
		return err
	}
	if in.Omit != nil {
		if err := a.omit(ctx, rec); err != nil {
			return err
		}
	}
	var tooLarge error
	if in.IsOfSource {
		tooLarge = CheckSize(a.memory, in.Unit, rec)
	}
	err := a.addOrRefuse(ctx, rec, tooLarge)
	if a.upload != nil && errors.Is(err, record.ErrBadRecord) {
		// The refusal assumes that the upload succeeds. If that meets a conflict, the record may be a duplicate.
		if err = a.awaitCommit(ctx); err == nil {
			err = a.addOrRefuse(ctx, rec, tooLarge)
		}
	}
	if err == nil {
		in.paths.AddOne()
		in.line = max(in.line, rec.Line)
	}
	return err
}

// needsEarlier reports whether the tail or the cursor compares a record with those before it.
func needsEarlier(rec *Record) bool {
	if rec.ID.Valid || rec.Offset.Valid || rec.Kind.IsMarker() || rec.Truncates != nil {
		return true
	}
	for i := range rec.Messages {
		if m := &rec.Messages[i]; m.Txn.Valid || (m.Producer.Valid && m.Sequence.Valid) {
			return true
		}
	}
	return false
}

// omit empties the messages of a record that Options.Omit chooses.
func (a *Appender) omit(ctx context.Context, rec *Record) error {
	for i := range rec.Messages {
		omits, err := a.input.Omit(ctx, rec, i)
		if err != nil {
			return err
		}
		if m := &rec.Messages[i]; omits {
			m.Key, m.Value, m.OrderingKey, m.Properties, m.Kind = nil, nil, nil, nil, segments.KindMessage
			m.Change, m.Exactness = segments.ChangeID{}, segments.Exact
			rec.Unsent = nil
			rec.Omissions = slices.DeleteFunc(slices.Clone(rec.Omissions), func(o record.Omission) bool { return len(rec.Messages) == 1 || int(o.Batch) == i })
		}
	}
	return nil
}

// makeRoom ends the segment before a record if it is full, or if the record needs the topic to be up to date.
func (a *Appender) makeRoom(ctx context.Context, rec *Record, pair *pair) error {
	isFull := a.isFull()
	goesOn := isFull && a.mayGoOn()
	if a.upload != nil && !goesOn && (isFull || a.upload.isOver.Load()) {
		if err := a.awaitCommit(ctx); err != nil {
			return err
		}
		isFull = a.isFull() // a rebase makes the segment again
	}
	staysInSegment := pair.holds(rec, isFull)
	if rec.Truncates != nil && (a.upload != nil || a.segment.hasRows() || a.input.isBatched) {
		return a.commit(ctx) // Draft.Truncate must see all that came before, and the next input of a batch would replace what it notes
	}
	if rec.IsChange && len(a.tail.txns.Aborts) > 0 && a.tail.opensEntry(rec) {
		return a.commit(ctx) // the stage looks up earlier rows in the topic, which must hide the aborted ones
	}
	if !isFull || staysInSegment || rec.Line <= a.input.line || !a.tail.opensEntry(rec) {
		return nil
	}
	if err := a.tail.learn(ctx, a.base, rec); err != nil || a.tail.has(rec) {
		return err // a duplicate needs no room, and the commit can count it
	}
	if goesOn {
		a.putPart(ctx)
		return nil
	}
	return a.beginCommit(ctx)
}

// Add adds what is new of a record to the current segment, without Cursor.Admit.
func (a *Appender) Add(ctx context.Context, rec *Record) error { return a.addOrRefuse(ctx, rec, nil) }

// addOrRefuse is Add, except that it returns ifNew instead of adding a new record, unless that is nil.
func (a *Appender) addOrRefuse(ctx context.Context, rec *Record, ifNew error) error {
	in := a.input
	verdict, err := in.Lookup(ctx, rec)
	switch {
	case err != nil:
		return err
	case verdict.IsStored && rec.Missing != nil:
		in.result.Duplicates++
		return nil
	case verdict.IsStored:
		in.result.Duplicates += int64(len(rec.Messages))
		return nil
	case verdict.Skip != nil:
		a.countSkipped(rec, 1, verdict.Skip)
		return nil
	case rec.Skip != nil && len(rec.Messages) == 0:
		a.countSkipped(rec, max(rec.Skipped, 1), rec.Skip)
		a.doubtIfUnsure(rec)
		return nil
	}
	if err := a.tail.learn(ctx, a.base, rec); err != nil {
		return err
	}
	for i := range rec.Messages {
		a.noteUndated(&rec.Messages[i])
	}
	if rec.Truncates != nil && !a.tail.has(rec) {
		return a.truncate(ctx, rec)
	}
	if in.Skip != nil && !a.tail.has(rec) {
		if skip, err := in.Skip(ctx, a.base, &rec.Messages[0]); skip || err != nil {
			return err
		}
	}
	if ifNew != nil && !a.tail.has(rec) {
		return ifNew
	}
	if rec.IsChange && !a.tail.has(rec) {
		if err := a.segment.draft.Filter(ctx, rec); err != nil {
			return err
		}
	}
	if rec.ID.Valid {
		a.segment.noteTimes(rec, a.tail.now)
	}
	sum, err := a.tail.add(rec, a.segment.writer)
	if err != nil {
		if _, isRefusal := errors.AsType[refusal](err); isRefusal {
			return in.Unit.BadRecord(rec, err)
		}
		return in.Unit.Bad(rec, err)
	}
	a.segment.note(rec, sum)
	a.types.add(rec)
	if rec.Types == nil && a.settings.Fold == manifest.FoldPartial {
		a.types.distinct.add(rec)
	}
	in.result.Duplicates += sum.duplicates
	if rec.IsChange && (sum.rows > 0 || sum.duplicates == 0) {
		a.followStale(rec)
	}
	if sum.rows == 0 {
		return nil
	}
	a.doubtIfUnsure(rec)
	a.segment.draft.Note(rec, a.tail.last)
	if rec.Skip != nil {
		a.countSkipped(rec, rec.Skipped, rec.Skip)
	}
	return nil
}

// countSkipped counts messages of a record that are left out.
func (a *Appender) countSkipped(rec *Record, messages int, reason error) {
	at := segments.None
	if rec.ID.Valid {
		at = rec.ID.V
	}
	a.input.result.Skipped += int64(messages)
	a.input.Events.Skipped(at, reason)
}

// Refuse treats a record as if Next had returned it with an error. It returns the error unless the record was rejected.
func Refuse(ctx context.Context, a *Appender, rec *Record, err error) error {
	return a.reject(ctx, rec, err)
}

// reject goes on after an error of a record. It returns the error if that is not possible.
func (a *Appender) reject(ctx context.Context, rec *Record, err error) error {
	in := a.input
	if !errors.Is(err, record.ErrBadRecord) {
		return err
	}
	isOld, cursorErr := in.Reader.Reject(ctx, rec)
	if cursorErr != nil {
		return cursorErr
	}
	if isOld {
		in.result.Duplicates++
	} else {
		if err := in.rejects.Add(ctx, rec, err); err != nil {
			return err
		}
		a.Doubt(manifest.DoubtRejects, "%s", RejectReason(in.Name, err))
	}
	in.line = max(in.line, rec.Line)
	return nil
}

// doubtIfUnsure raises the doubt of a record that is new to the topic, if it has one.
func (a *Appender) doubtIfUnsure(rec *Record) {
	if rec.Unsure != "" {
		a.doubtUnsure(rec)
	}
}

// doubtUnsure is apart from doubtIfUnsure, so that the test is inlined for each record.
func (a *Appender) doubtUnsure(rec *Record) {
	a.Doubt(manifest.DoubtInput, "%s", UnsureReason(a.input.Name, a.input.Unit, rec))
}

// isFull reports whether the segment takes no more rows. That of a large topic grows beyond SegmentBytes, see segmentsize.Limit, unless the stage
// holds something of each row, or the run must commit soon.
func (a *Appender) isFull() bool {
	s := &a.segment
	if s.withLargeValue == s.writer && s.writer.Bytes() > limits.AlwaysFits { // unless that was a duplicate
		return true
	}
	if s.writer.Bytes() < a.SegmentBytes() {
		return false
	}
	if a.input.isBatched || !s.draft.MayGrow() || (a.mostTime > 0 && s.timeLeft-time.Until(a.deadline) > a.mostTime) {
		return true
	}
	return s.writer.Reaches(s.limit.Bytes, s.limit.StoredBytes)
}

// limit returns that of a segment which begins now.
func (a *Appender) limit() segmentsize.Limit {
	const usualRatio = 5 // of an input to its columns
	topicBytes := max(a.base.OriginalTotals().Bytes, a.base.CompactedTotals().Bytes, a.input.ExpectedBytes/usualRatio)
	return segmentsize.For(a.settings.Layout, a.SegmentBytes(), topicBytes)
}

// SegmentBytes is the size at which a segment is full.
func (a *Appender) SegmentBytes() int64 { return segmentBytes(a.settings, a.input.MaxMemory) }

func segmentBytes(s manifest.Settings, maxMemory int64) int64 {
	if maxMemory <= 0 {
		return s.SegmentBytes
	}
	return min(s.SegmentBytes, max(maxMemory/8, 1<<20))
}

// Warn tells the user something about the input.
func (a *Appender) Warn(text string, args ...any) { a.input.Events.Warn(fmt.Sprintf(text, args...)) }

// Doubt raises a doubt, which the next commit stores. It may be called from any goroutine.
func (a *Appender) Doubt(kind manifest.DoubtKind, reason string, args ...any) {
	a.doubts.Raise(kind, reason, args...)
}
