package logical

import (
	"context"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/tables"
)

// A restore of the database discards the end of its log. Positions show that only until the server has written as much again. So the
// first cycle that sees it stores it for all topics of the slot, before it changes anything else: see record.Diverged.

// saveDivergence stores which topics have read another log than the server has now.
func (f *feed) saveDivergence(ctx context.Context) error {
	if f.Pass.IsDryRun || f.Pass.IsAudit || !f.OwnsSlot() {
		return nil
	}
	isNews := false
	for _, t := range f.members {
		s := &t.Loaded
		switch {
		case s.Cursor == nil || f.Progress.IsDiverged(s.Topic, s.Turn()):
		case f.Window.Continues(s.Cursor) && divergesFrom(&f.Window, s):
			f.noteDiverged(s)
			isNews = true
		default:
			delete(f.Progress.Diverged, s.Topic)
			f.Progress.ForgetFrom(s.Topic, s.Cursor.Last.LSN+1) // the record was read first, so these are of another log, too
		}
	}
	if !isNews && !f.Progress.HasFactAfter(f.Window.Flushed) {
		return nil
	}
	if err := f.noteOthersDiverged(ctx, isNews); err != nil {
		return err
	}
	return f.Progress.SaveIfChanged(ctx)
}

// noteDiverged also drops the facts of the topic, which would hide those of the new log.
func (f *feed) noteDiverged(s *tables.State) {
	s.IsDiverged = true
	f.Progress.NoteDiverged(s.Topic, s.Turn())
	f.Progress.ForgetFrom(s.Topic, 0)
}

// noteOthersDiverged notes the topics of the slot that are outside of the pass. No stream shows where the logs part for them, so if a member
// has just diverged, it takes all that the record still knows. Otherwise it takes those beyond the end of the log.
func (f *feed) noteOthersDiverged(ctx context.Context, takesAll bool) error {
	job := source.NewJob(source.Options{}, f.Pass.Env)
	for _, other := range f.Progress.Furthest() {
		isMember := slices.ContainsFunc(f.members, func(t *table) bool { return t.Loaded.Topic == other.Topic })
		if isMember || !takesAll && other.Through <= f.Window.Flushed {
			continue
		}
		m, err := job.LatestOf(ctx, other.Name)
		switch {
		case err != nil: // a topic that cannot be read fails alone, and its facts stay for a later cycle
		case m == nil || m.Topic != other.Topic || m.Postgres == nil:
			f.Progress.ForgetFrom(other.Topic, 0)
		default:
			f.noteDiverged(&tables.State{Topic: m.Topic, Cursor: m.Postgres})
		}
	}
	return ctx.Err()
}
