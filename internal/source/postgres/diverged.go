package postgres

import (
	"context"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/source"
)

// A restore of the database discards the end of its log. Positions show that only until the server has written as much again. So the
// first cycle that sees it stores it for all topics of the slot, before it changes anything else: see record.Diverged.

// saveDivergence stores which topics have read another log than the server has now.
func (f *feed) saveDivergence(ctx context.Context) error {
	if f.pass.IsDryRun || f.pass.IsAudit || !f.ownsSlot() {
		return nil
	}
	isNews := false
	for _, t := range f.members {
		s := &t.loaded
		switch {
		case s.cursor == nil || f.progress.isDiverged(s.topic, s.turn()):
		case f.window.continues(s.cursor) && divergesFrom(&f.window, s):
			f.noteDiverged(s)
			isNews = true
		default:
			delete(f.progress.Diverged, s.topic)
			f.progress.forgetFrom(s.topic, s.cursor.Last.LSN+1) // the record was read first, so these are of another log, too
		}
	}
	if !isNews && !f.progress.hasFactAfter(f.window.flushed) {
		return nil
	}
	if err := f.noteOthersDiverged(ctx, isNews); err != nil {
		return err
	}
	return f.progress.saveIfChanged(ctx)
}

// noteDiverged also drops the facts of the topic, which would hide those of the new log.
func (f *feed) noteDiverged(s *topicState) {
	s.isDiverged = true
	f.progress.noteDiverged(s.topic, s.turn())
	f.progress.forgetFrom(s.topic, 0)
}

// noteOthersDiverged notes the topics of the slot that are outside of the pass. No stream shows where the logs part for them, so if a member
// has just diverged, it takes all that the record still knows. Otherwise it takes those beyond the end of the log.
func (f *feed) noteOthersDiverged(ctx context.Context, takesAll bool) error {
	job := source.NewJob(source.Options{}, f.pass.Env)
	for _, other := range f.progress.furthest() {
		isMember := slices.ContainsFunc(f.members, func(t *table) bool { return t.loaded.topic == other.Topic })
		if isMember || !takesAll && other.Through <= f.window.flushed {
			continue
		}
		m, err := job.LatestOf(ctx, other.Name)
		switch {
		case err != nil: // a topic that cannot be read fails alone, and its facts stay for a later cycle
		case m == nil || m.Topic != other.Topic || m.Postgres == nil:
			f.progress.forgetFrom(other.Topic, 0)
		default:
			f.noteDiverged(&topicState{topic: m.Topic, cursor: m.Postgres})
		}
	}
	return ctx.Err()
}
