package appender

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// upload is one try to add a segment: it is sealed, put and committed. It has all that it needs of the run,
// so another goroutine can do that while the next segment fills:
//
//	run     | fill 1 | fill 2     | fill 3     |
//	upload           | commit 1 | | commit 2 | | commit 3 |
//
// The run goes on as if the commit had succeeded. After a conflict, the rows of both segments are added
// again. There is one upload at a time, so commits keep their order.
type upload struct {
	segment segment
	covers  segments.Range
	first   manifest.CommitID // of its tries
	change  manifest.Change
	edit    manifest.Append // without the segment and its ledgers
	began   time.Time

	line int64 // of the last record that it covers

	isContinued func(ledger int64) bool

	sending sync.WaitGroup // of what follows
	isOver  atomic.Bool
	sealed  *segments.Sealed
	made    manifest.Segment
	version *manifest.Manifest // that Commit has returned
	lost    []string           // objects that no version names, nor will
	err     error
}

// cut takes the segment for an upload, and begins the next one behind it.
func (a *Appender) cut(ctx context.Context, line int64, first manifest.CommitID, try int) (*upload, error) {
	if err := a.input.rejects.Flush(ctx); err != nil {
		return nil, err
	}
	u := &upload{
		segment: a.segment, covers: segments.Range{After: a.base.Last, Through: a.tail.last}, line: line,
		first: first, change: a.change(first.Again(try), nil), edit: a.tail.edit(a.base.Last), began: a.topic.Now(),
		isContinued: a.tail.continued(),
	}
	u.change.Try = try
	u.edit.Reading, u.edit.Types = a.reading, a.types.all()
	u.edit.Snapshots = a.segment.snapshots
	a.input.Save(&u.edit, true)
	a.tail.settle()
	a.beginSegment()
	return u, nil
}

// mayOverlap reports whether the next segment can fill during an upload. Its records then look into the
// version before the upload. The tail has all that differs, but for the transactions around those that changed.
func (a *Appender) mayOverlap(u *upload) bool {
	return len(u.edit.Transactions) == 0 && !a.MaySkip() && !a.sawConflict
}

// send does an upload. Of the run it reads only what never changes.
func (a *Appender) send(ctx context.Context, u *upload) {
	defer u.isOver.Store(true)
	own, err := a.put(ctx, u)
	if err != nil {
		u.lost, u.err = own, err
		return
	}
	u.edit.Segments, u.edit.Ledgers = []manifest.Segment{u.made}, u.sealed.Ledgers
	for i, l := range u.edit.Ledgers {
		u.edit.Ledgers[i].Continued = u.isContinued(l.Ledger)
	}
	u.version, u.err = a.commitWithDoubts(ctx, u.change, u.edit)
	switch {
	case errors.Is(u.err, manifest.ErrUnknown):
	case errors.Is(u.err, manifest.ErrConflict), errors.Is(u.err, manifest.ErrFenced), errors.Is(u.err, manifest.ErrTopicNotFound):
		u.lost = own
	}
}

// put seals the segment, and puts its objects. A put that failed may have created the object, or found that of
// another writer. So it returns what was certainly created here, and may be deleted; a collection finds the rest.
func (a *Appender) put(ctx context.Context, u *upload) (own []string, err error) {
	if u.sealed, err = u.segment.writer.Seal(u.covers); err != nil {
		return nil, err
	}
	stored, err := a.timeDeletes(ctx, u)
	if err != nil {
		return nil, err
	}
	object, index := manifest.SegmentKeys(a.job, string(u.change.Commit), u.covers.After) // new for each try, also if a job id comes twice
	u.made = manifest.Segment{Range: u.covers, Object: object, Index: index, Info: stored.Info, RowBytes: u.segment.writer.Bytes()}
	u.edit.HasEventNanos = stored.HasEventNanos
	var putting sync.WaitGroup
	var ownsObject bool
	putting.Go(func() { ownsObject, err = a.topic.PutOwn(ctx, object, stored.Data) })
	ownsIndex, indexErr := a.topic.PutOwn(ctx, index, stored.Index)
	putting.Wait()
	if ownsIndex {
		own = append(own, index)
	}
	if ownsObject {
		own = append(own, object)
	}
	return own, cmp.Or(indexErr, err)
}

// settle waits for an upload, and returns its error. Without one, the run counts the segment as added.
func (a *Appender) settle(ctx context.Context, u *upload) error {
	u.sending.Wait()
	a.upload, a.lost = nil, append(a.lost, u.lost...)
	result := &a.input.result
	if errors.Is(u.err, manifest.ErrUnknown) {
		return &UnknownError{Records: a.input.Unit.Range(result.Lines+1, u.line), Err: u.err}
	}
	if u.err != nil {
		return u.err
	}
	m, made := u.version, &u.made
	if first := u.sealed.Ledgers[0]; !result.HasRows() {
		result.First = segments.At(first.Ledger, first.First)
	}
	result.Last = made.Range.Through
	result.Messages += u.segment.messages
	result.Gaps += u.segment.gaps
	if latest := made.Info.MaxPublish; latest > m.LatestPublish(a.now) {
		result.Ahead = max(result.Ahead, latest)
	}
	result.Lines, result.Version = u.line, m.Version
	a.base, a.baseAt = m, u.began
	a.input.Committed(ctx)
	a.input.Events.Committed(made, u.line, m.Version)
	a.doubts.Tell(u.edit.Doubts, m)
	a.checkUnsent(ctx, m, u.segment.unsent)
	return nil
}

// discard deletes the objects of tries that failed. A collection finds those that stay.
func (a *Appender) discard(ctx context.Context) {
	_ = a.topic.Discard(ctx, a.lost)
	a.lost = nil
}
