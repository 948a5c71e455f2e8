package appender

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/manifest"
)

// commit makes what was added since the last commit a version of the topic.
func (a *Appender) commit(ctx context.Context) error {
	if err := a.beginCommit(ctx); err != nil {
		return err
	}
	return a.awaitCommit(ctx)
}

// commitLast is commit at the end of the input.
func (a *Appender) commitLast(ctx context.Context) error {
	if a.mayGoOn() { // so the last rows are stored during the commit before them
		a.putPart(ctx)
	}
	if err := a.awaitCommit(ctx); err != nil {
		return err
	}
	a.input.isAtEnd = true
	return a.commit(ctx)
}

// beginCommit is commit, but may leave an upload under way.
func (a *Appender) beginCommit(ctx context.Context) error {
	if a.input.isBatched {
		return ErrNeedsOwnCommit
	}
	if err := a.awaitCommit(ctx); err != nil {
		return err
	}
	a.input.Mark()
	u, err := a.tryCommit(ctx, a.input.line, a.topic.NewCommitID(), 1)
	if u == nil || a.mayOverlap(u) {
		return err
	}
	return a.awaitCommit(ctx)
}

// tryCommit begins the upload of the segment, which has the records through a line. If the segment has no rows,
// there is no upload, and only the cursor may be committed.
func (a *Appender) tryCommit(ctx context.Context, line int64, first manifest.CommitID, try int) (*upload, error) {
	if !a.segment.hasRows() {
		return nil, a.commitCursor(ctx)
	}
	if err := a.remember(ctx); err != nil {
		return nil, err
	}
	u, err := a.cut(ctx, line, first, try)
	if err != nil {
		return nil, err
	}
	a.upload = u
	u.sending.Go(func() { a.send(ctx, u) })
	return u, nil
}

// commitCursor commits the cursor alone, if it asks for that.
func (a *Appender) commitCursor(ctx context.Context) error {
	if err := a.input.rejects.Flush(ctx); err != nil {
		return err
	}
	for try := 1; ; try++ {
		edit := a.tail.edit(a.base.Last)
		urgency := a.input.Save(&edit, false)
		if a.segment.draft.CompleteEmpty(a.base, &edit) {
			urgency = Required
		}
		pending := segment{stale: a.segment.stale, hasMoreStale: a.segment.hasMoreStale}
		if urgency == Unchanged && len(pending.stale) == 0 {
			return nil
		}
		if err := a.commitStale(ctx, a.base, &pending, &edit); err != nil {
			return err
		}
		if a.doubts.Any() || len(edit.Doubts) > 0 {
			urgency = Required
		}
		if urgency == Required {
			if err := a.remember(ctx); err != nil {
				return err
			}
			edit.Reading, edit.Types = a.reading, edit.Types.Join(a.types.all())
		}
		m, err := a.commitWithDoubts(ctx, a.change(a.topic.NewCommitID(), nil), edit)
		switch {
		case err == nil:
			a.segment.stale, a.segment.hasMoreStale = nil, false
			a.input.Committed(ctx)
			a.doubts.Tell(edit.Doubts, m)
			a.base, a.baseAt = m, a.topic.Now()
			if !a.input.result.HasRows() {
				a.input.result.Version = m.Version
			}
			if m.Last == edit.After {
				return nil
			}
			return a.rebase(ctx, m) // its own version is no longer kept, and m has the rows of others
		case urgency == Optional:
			return nil
		case m == nil || !IsConflict(err) || try == maxTries:
			return err
		}
		if err := a.rebase(ctx, m); err != nil {
			return err
		}
		if err := a.addStaleAgain(ctx, &pending); err != nil {
			return err
		}
	}
}

// commitWithDoubts commits an append together with the pending doubts.
func (a *Appender) commitWithDoubts(ctx context.Context, change manifest.Change, edit manifest.Append) (*manifest.Manifest, error) {
	taken := a.doubts.Take()
	edit.Doubts = slices.Concat(edit.Doubts, taken)
	change.Edit = edit
	m, err := a.topic.Commit(ctx, change)
	if err != nil {
		a.doubts.PutBack(taken)
	}
	return m, err
}

// remember asks what the topic remembers with the next commit.
func (a *Appender) remember(ctx context.Context) (err error) {
	if err := a.warnOfTypes(ctx); err != nil || a.input.Remember == nil {
		return err
	}
	a.reading, err = a.input.Remember(ctx, a.base)
	return err
}

// freshFor is how long a run commits on the version that it has, without reading the latest one first. This only
// saves requests: a commit on an outdated version finds its number taken, or below the floor.
const freshFor = 10 * time.Second

func (a *Appender) change(id manifest.CommitID, edit manifest.Edit) manifest.Change {
	c := manifest.Change{Commit: id, Job: a.job, Edit: edit}
	if a.topic.Now().Sub(a.baseAt).Abs() < freshFor {
		c.Base = a.base
	}
	return c
}

// IsConflict reports whether a commit has certainly lost to another one.
func IsConflict(err error) bool {
	return errors.Is(err, manifest.ErrConflict) && !errors.Is(err, manifest.ErrUnknown)
}

// UnknownError is a manifest.ErrUnknown of a commit with rows.
type UnknownError struct {
	Records string // that the commit has, as in "lines 1 to 20"
	Err     error
}

func (e *UnknownError) Error() string {
	return fmt.Sprintf("%s may have been added or not: %v", e.Records, e.Err)
}

func (e *UnknownError) Unwrap() error { return e.Err }
