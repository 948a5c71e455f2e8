package appender

import (
	"cmp"
	"context"
	"sync"

	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Commits follow each other, and each takes three round trips with its upload. If the next segment is full before that, the
// run does not wait. It seals the rows as a part, puts that at once, and goes on. The next commit adds all parts, in order:
//
//	run      | fill 1 | fill 2 | fill 3 | fill 4 | fill 5 ...
//	puts              | 1      | 2      | 3      | 4
//	commits                    | 1               |   | 2, 3, 4
//
// The cursor is marked once for each commit, so to the source the parts are one large segment.

// part is a segment of a commit that takes no more rows.
type part struct {
	seal     func() (*segments.Sealed, error) // does its work once, on the goroutine that first needs it
	first    segments.Position                // the entry of its first row
	covers   segments.Range
	rowBytes int64
	stored   *objects // nil unless it was put before its upload began
}

// objects are the two objects of a segment, while they are put and afterwards.
type objects struct {
	data, index string

	putting sync.WaitGroup // of what follows
	own     []string       // that were certainly created
	err     error

	isTaken bool // by an upload, which owns them then
}

const (
	maxParts = 3 // that wait beside the segment that fills

	// A smaller segment fills in less time than a request takes, whatever the store. Its user has asked for frequent commits.
	minPartBytes = 4 << 20
)

// mayGoOn reports whether the full segment can become a part, because the upload before it is not over.
func (a *Appender) mayGoOn() bool {
	s := &a.segment
	if a.upload == nil || a.upload.isOver.Load() || len(s.parts) == maxParts || s.writer.Bytes() < minPartBytes {
		return false
	}
	var held int64
	for _, p := range s.parts {
		sealed, err := p.seal()
		if err != nil {
			return false // the commit reports it
		}
		held += sealed.Info.Bytes + sealed.Info.Index.Bytes
	}
	return held <= a.SegmentBytes()/2 && s.draft.MayGrow()
}

// endPart makes a part of the rows in the writer, whose last entry is through, and begins the next one.
func (a *Appender) endPart(s *segment, through segments.Position) {
	covers, rowBytes := segments.Range{After: s.after, Through: through}, s.writer.Bytes()
	if n := len(s.parts); n > 0 {
		covers.After = s.parts[n-1].covers.Through
		if s.writer.Rows() == 0 {
			s.parts[n-1].covers.Through = through
			return
		}
	}
	w := s.writer
	seal := sync.OnceValues(func() (*segments.Sealed, error) { return w.Seal(covers) })
	s.parts = append(s.parts, part{seal: seal, first: w.First().EntryPosition(), covers: covers, rowBytes: rowBytes})
	s.writer = a.newWriter()
}

// putPart makes a part of the full segment, and begins to put it.
func (a *Appender) putPart(ctx context.Context) {
	a.endPart(&a.segment, a.tail.last)
	p := &a.segment.parts[len(a.segment.parts)-1]
	name := manifest.ObjectName(string(a.topic.NewCommitID()), 0) // other writers would wait for a plain commit id
	p.stored = a.beginPuts(ctx, *p, name)
	a.earlyPuts = append(a.earlyPuts, p.stored)
}

// beginPuts begins to put the objects of a part. A put that failed may have created the object, or found that of
// another writer. So the run owns only what was certainly created here; a collection finds the rest.
func (a *Appender) beginPuts(ctx context.Context, p part, name string) *objects {
	o := new(objects)
	o.data, o.index = manifest.SegmentKeys(a.job, name, p.covers.After)
	o.putting.Go(func() {
		sealed, err := p.seal()
		if err != nil {
			o.err = err
			return
		}
		var data sync.WaitGroup
		data.Go(func() { a.topic.Env().Pages.Add(sealed) })
		var ownsData bool
		var dataErr error
		data.Go(func() { ownsData, dataErr = a.topic.PutOwn(ctx, o.data, sealed.Data) })
		ownsIndex, indexErr := a.topic.PutOwn(ctx, o.index, sealed.Index)
		data.Wait()
		if ownsIndex {
			o.own = append(o.own, o.index)
		}
		if ownsData {
			o.own = append(o.own, o.data)
		}
		o.err = cmp.Or(indexErr, dataErr)
	})
	return o
}

// discardParts deletes the objects of parts that no upload has taken. No upload may be under way.
func (a *Appender) discardParts(ctx context.Context) {
	for _, o := range a.earlyPuts {
		o.putting.Wait()
		if !o.isTaken {
			a.lost = append(a.lost, o.own...)
		}
	}
	a.earlyPuts = nil
	a.discard(ctx)
}

// ledgersOf returns the ledgers of the rows of some parts.
func ledgersOf(parts []part) (all []segments.Ledger, _ error) {
	for _, p := range parts {
		sealed, err := p.seal()
		if err != nil {
			return nil, err
		}
		next := sealed.Ledgers
		if n := len(all); n > 0 && all[n-1].Ledger == next[0].Ledger {
			l := &all[n-1]
			l.Last, l.LastRow, l.LastAt = next[0].Last, next[0].LastRow, next[0].LastAt
			l.MaxPublish = max(l.MaxPublish, next[0].MaxPublish)
			next = next[1:]
		}
		all = append(all, next...)
	}
	return all, nil
}

func (p *part) open(ctx context.Context) (*segments.File, error) {
	sealed, err := p.seal()
	if err != nil {
		return nil, err
	}
	return segments.Open(ctx, "the segment in memory", sealed.Data.Source(), sealed.Index.Source(), sealed.Info)
}
