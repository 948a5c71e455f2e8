package appender

import (
	"context"
	"fmt"
	"math"

	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// awaitCommit returns when the segment of the upload is in the topic. If it does not lie where the run has
// expected it, the rows that have come since are added again.
func (a *Appender) awaitCommit(ctx context.Context) error {
	u := a.upload
	if u == nil {
		return nil
	}
	since, expected := a.segment, a.tail
	if err := a.persist(ctx, u); err != nil || a.tail == expected {
		return err
	}
	if since.hasRows() {
		a.endPart(&since, expected.last)
	}
	return a.addAgain(ctx, since)
}

// maxTries is after how many tries a run asks whether to go on, also if each has taken so long
// that another writer had committed before its own commit began.
const maxTries = 30

// persist settles an upload, and tries again after each conflict.
//
// An append is made for the last entry that the topic had. If another writer was faster,
// the rows are added once more, to what that one left. They may come out differently: some
// are duplicates now, positions are others, or one is refused.
//
// The objects of tries that have lost stay until the end. By those of the first one, other
// writers know that this one waits (see manifest/turn.go).
func (a *Appender) persist(ctx context.Context, u *upload) error {
	defer a.discard(ctx)
	for u != nil {
		err := a.settle(ctx, u)
		latest, try := u.version, u.change.Try
		if err == nil && latest.Commit != u.change.Commit {
			// The segment's own version is no longer kept. Others may have added what lies
			// between it and this one.
			return a.rebase(ctx, latest)
		}
		if !IsConflict(err) {
			return err
		}
		a.sawConflict = true
		a.input.Events.Conflict(try, err)
		if latest == nil || try >= maxTries {
			if pauseErr := a.topic.Pause(ctx, try); pauseErr != nil {
				return fmt.Errorf("gave up after %d tries: %w: %w", try, err, pauseErr)
			}
			if latest, err = a.topic.Latest(ctx); err != nil {
				return err
			}
		}
		if err := a.rebase(ctx, latest); err != nil {
			return err
		}
		if err := a.addAgain(ctx, u.segment); err != nil {
			return err
		}
		if u, err = a.tryCommit(ctx, u.line, u.first, try+1); err != nil {
			return err
		}
	}
	return nil
}

// rebase begins a segment behind the topic as it is in version m.
func (a *Appender) rebase(ctx context.Context, m *manifest.Manifest) error {
	a.base, a.baseAt = m, a.topic.Now()
	a.tail = newTail(m, a.settings, segments.MillisOf(a.now))
	a.beginSegment(nil)
	if !a.input.result.HasRows() {
		a.input.result.Version = m.Version
	}
	return a.input.Load(ctx, a)
}

// addAgain adds the rows of a segment that was not committed. It makes records of them, as they came from the input.
func (a *Appender) addAgain(ctx context.Context, lost segment) error {
	addSkipped := func(through int64) error {
		for len(lost.skipped) > 0 && lost.skipped[0].Line <= through {
			if err := a.Add(ctx, &lost.skipped[0]); err != nil {
				return err
			}
			lost.skipped = lost.skipped[1:]
		}
		return nil
	}
	hasDropped := a.input.result.Duplicates > 0
	var messages []segments.Message
	origins := originsOfRows{left: lost.origins}
	for m, err := range messagesOf(ctx, lost.parts, segments.All) {
		from := origins.next()
		if err != nil || from == nil { // a record that has failed may have left rows
			return err
		}
		if from.hasID && m.PublishTime == a.tail.now && !lost.timedNow[m.Position] {
			m.PublishTime = record.Untimed
		}
		messages = append(messages, m.Clone())
		if len(messages) < int(from.rows) {
			continue
		}
		if err := addSkipped(from.line); err != nil {
			return err
		}
		rec := from.record(messages)
		rec.Mark = lost.marks[from.line]
		if len(lost.parts) > 1 && a.isFull() && a.tail.opensEntry(rec) {
			a.endPart(&a.segment, a.tail.last)
		}
		if err := a.Add(ctx, rec); err != nil {
			if err = a.reject(ctx, rec, err); err != nil {
				return err
			}
		}
		if hasDropped {
			if err := a.checkSequences(ctx, rec); err != nil {
				return err
			}
		}
		messages = messages[:0]
	}
	if err := addSkipped(math.MaxInt64); err != nil {
		return err
	}
	return a.addStaleAgain(ctx, &lost)
}

// checkSequences returns an ErrConflict if the producers of a record that was added again do not know its sequences.
// That happens if the record is rejected now, or if another input has put the same message at its position under
// another producer. Later messages may have been dropped as duplicates of this record, and they cannot be had back.
func (a *Appender) checkSequences(ctx context.Context, rec *Record) error {
	for i := range rec.Messages {
		m := &rec.Messages[i]
		if !hasProducers(rec) || !m.Producer.Valid || !m.Sequence.Valid || a.MaySkip() {
			continue
		}
		if err := a.tail.learnProducer(ctx, a.base, m.Producer.V); err != nil {
			return err
		}
		if !a.tail.hasMessage(m) {
			return fmt.Errorf("%s %d: %w, which changes the duplicates of producer %q", a.input.Unit, rec.Line, manifest.ErrConflict, m.Producer.V)
		}
	}
	return nil
}

// record returns the record from which some rows came.
func (o origin) record(rows []segments.Message) *Record {
	at := rows[0].Position
	rec := &Record{Line: o.line, Batch: o.isBatch, IsChange: o.isChange, Timing: o.timing, Event: o.event}
	rec.Copy.Valid = o.isCopy
	if o.omissions != nil {
		rec.Omissions = *o.omissions
	}
	switch {
	case o.hasOffset:
		rec.Offset = segments.Some(at.Entry)
	case o.hasID && o.isBatch:
		rec.ID = segments.Some(at.EntryPosition())
	case o.hasID:
		rec.ID = segments.Some(at)
	}
	if kind := rows[0].Kind; kind.IsMarker() {
		rec.Kind, rec.Txn = kind, rows[0].Txn.V
	} else {
		rec.Messages = rows
	}
	return rec
}
