package history

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
	"github.com/ledgerfold/ledgerfold/internal/store/conflict"
	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Options limit a fill. The zero value has no limits.
type Options struct {
	Writer string          // program and version, which segments record
	Memory int64           // in bytes
	Until  context.Context // once it has ended, the fill stops after its next commit; it can be nil
}

// Result is what a fill has committed, also if it has failed afterwards.
type Result struct {
	Rows       int64
	IsComplete bool // the history has reached the horizon of its origin
	IsRebuilt  bool // its rows were computed again, because the origin was rebuilt

	// StartsAfter is valid if this fill has started the history with the compacted view through that entry.
	StartsAfter segments.Null[segments.Position]
}

// Fill adds to the history of a topic the changes that the topic has compacted. It commits nothing if there are none, or
// if the history is switched off.
func Fill(ctx context.Context, origin *manifest.Topic, o Options) (Result, error) {
	var result Result
	overtaken := []error{manifest.ErrConflict, manifest.ErrFenced, manifest.ErrVersionNotFound, readerlib.ErrSnapshotExpired}
	err := conflict.Policy{On: overtaken, MaxTries: 8}.Retry(ctx, origin, func() error {
		f := &fill{Options: o, result: &result}
		if err := f.open(ctx, origin); err != nil {
			return err
		}
		defer f.discard(ctx)
		return f.history.Diagnose(ctx, f.run(ctx))
	})
	if err != nil {
		return result, fmt.Errorf("fill the history of %q: %w", origin.Name(), err)
	}
	return result, nil
}

// fill is one try, which reads one version of the origin.
type fill struct {
	Options
	result *Result

	log     *log
	history *manifest.Topic
	head    *manifest.Manifest // of the history
	cursor  manifest.Origin    // that the next commit stores

	job         manifest.JobID
	segments    int      // that the job has written
	uncommitted []string // its objects
}

// open reads the history before the origin; see the package comment. The job also begins before, so that an erasure
// counts its objects as older.
func (f *fill) open(ctx context.Context, origin *manifest.Topic) (err error) {
	f.history, f.head, err = open(ctx, origin)
	if err != nil {
		return err
	}
	f.job = f.history.NewJobID(f.head)
	f.log, err = openLog(ctx, origin)
	return err
}

func (f *fill) run(ctx context.Context) (err error) {
	origin := f.log.version
	if origin.History.State != manifest.HistoryOn || origin.AwaitsSnapshot() {
		f.result.IsComplete = true
		return nil
	}
	f.cursor, err = resume(f.head, origin)
	if err != nil {
		return err
	}
	if want := settingsFor(origin.Settings, f.head.Settings.ValueRetention); want != f.head.Settings {
		if err := f.commit(ctx, manifest.Set{Was: f.head.Settings, Now: want}); err != nil {
			return err
		}
	}
	for {
		if err := f.catchUp(ctx); err != nil || f.cursor.Through != origin.Horizon {
			return err
		}
		if f.cursor.RebuiltIn == origin.RebuiltIn {
			f.result.IsComplete = true
			return nil
		}
		if err := f.rebuild(ctx); err != nil {
			return err
		}
	}
}

// resume returns the cursor with which a history goes on, or an ErrRefused if its next rows could be wrong.
func resume(history, origin *manifest.Manifest) (manifest.Origin, error) {
	c, rule := history.Origin, fold.Of(origin.Settings)
	c.HasOffsets = origin.HasOffsets()
	c.HasMerged = c.HasMerged || rule.Merges() || slices.Contains(origin.Folds, manifest.FoldPartial)
	c.LogDoubt = origin.LastLogDoubt()
	switch {
	case rule.NeedsHistory() && history.Settings.ValueRetention != manifest.Forever:
		return c, fmt.Errorf("%w: under fold=%s each row depends on the one before, so rows must not expire; run %w",
			ErrRefused, origin.Settings.Fold, commandline.Run("compact set TOPIC value_retention=forever", history.Name))
	case c.Through.IsNone():
		c.Start = startOf(origin)
		c.CompleteAfter = c.Start
		c.RebuiltIn = origin.RebuiltIn
	case c.Through.After(origin.Horizon):
		return c, mustStartAgain(history.Name, "it is ahead of its topic, as after a backup of the topic was restored")
	case origin.RetainedAfter.After(later(c.Through, c.Start)):
		return c, mustStartAgain(history.Name, fmt.Sprintf("the changes after %s were trimmed while it was switched off", c.Through))
	case c.RebuiltIn != origin.RebuiltIn && !origin.RetainedAfter.IsNone():
		return c, mustStartAgain(history.Name, "its topic was rebuilt and trimmed while it was switched off")
	case c.Through.Before(c.CompleteAfter) && !rule.IsPlain():
		c.CompleteAfter = origin.Horizon // a compaction may have replaced rows that the next messages depend on
	}
	return c, nil
}

// startOf returns the entry after which the log of a topic tells all its changes.
func startOf(m *manifest.Manifest) segments.Position {
	rule := fold.Of(m.Settings)
	lacksEarlierRows := !rule.IsPlain() && !m.RetainedAfter.IsNone() || rule.NeedsHistory() && m.ValuesSince > 0
	if lacksEarlierRows || !m.IsFoldedAsSet() {
		return m.Horizon
	}
	return m.RetainedAfter
}

// catchUp appends the changes through the horizon of the origin, or until the time is over.
func (f *fill) catchUp(ctx context.Context) error {
	horizon := f.log.version.Horizon
	written, err := segmentsOf(ctx, f.head)
	if err != nil {
		return err
	}
	rows := f.newRows(written)
	err = rows.convert(ctx, f.cursor, horizon, func(b batch) error {
		if err := f.appendBatch(ctx, b); err != nil {
			return err
		}
		if f.Until != nil && f.Until.Err() != nil {
			return errTimeOver
		}
		return nil
	})
	if errors.Is(err, errTimeOver) {
		return nil
	}
	return err
}

var errTimeOver = errors.New("the time is over")

// appendBatch commits a batch, unless that would change nothing.
func (f *fill) appendBatch(ctx context.Context, b batch) error {
	origin := f.log.version
	types, err := origin.LogTypes(ctx, later(f.cursor.Through, origin.RetainedAfter))
	if err != nil {
		return f.log.topic.Diagnose(ctx, err)
	}
	f.cursor.Through = b.through
	edit := manifest.AppendHistory{
		Was: f.head, Origin: f.cursor, Segment: b.segment, Ledgers: b.ledgers,
		Types: types, Reading: f.log.reading, NeedsPoints: len(origin.Points) > 0,
		HasColumnChecksums: origin.ColumnChecksums == manifest.ColumnChecksumsUsed,
	}
	if point, ok := origin.PointThrough(b.through); ok && point.Through == b.through {
		edit.Point = &point
	}
	if isNews, err := changesHistory(ctx, edit); err != nil || !isNews {
		return err
	}
	if err := f.commit(ctx, edit); err != nil {
		return err
	}
	if b.segment != nil {
		f.result.Rows += b.segment.LiveRows()
	}
	if f.cursor.CompleteAfter != edit.Was.Origin.CompleteAfter {
		f.result.StartsAfter = segments.Some(f.cursor.CompleteAfter)
	}
	return nil
}

func changesHistory(ctx context.Context, e manifest.AppendHistory) (bool, error) {
	point, hasPoints := e.Was.PointThrough(e.Was.Last)
	reachesPoint := e.Point != nil && point.Through != e.Was.Last
	if e.Origin != e.Was.Origin || e.NeedsPoints != hasPoints || reachesPoint {
		return true, nil
	}
	known, err := e.Was.DeclaredTypes(ctx)
	return !known.Join(e.Types).Bounded().Equal(known), err
}

// rebuild computes all rows of the history again, under the fold with which the origin was rebuilt. That needs the whole log,
// as the rebuild of the origin did, so trims wait for it.
func (f *fill) rebuild(ctx context.Context) error {
	compacted, err := compactor.Run(ctx, f.history, compactor.Job{Writer: f.Writer, Policy: compactor.Policy{Memory: f.Memory}})
	if err != nil {
		return err
	}
	if err := f.advance(compacted.Manifest, f.cursor); err != nil {
		return err
	}
	last := f.head.Last
	if f.head.Horizon != last {
		return fmt.Errorf("it must be compacted before it can follow a rebuild, and its compaction stops at %s: %s", f.head.Horizon, compacted.Stop)
	}
	f.cursor.Through, f.cursor.Start, f.cursor.CompleteAfter = segments.None, segments.None, segments.None
	f.cursor.RebuiltIn = f.log.version.RebuiltIn
	if last.IsNone() {
		return nil // there is no row to replace
	}
	edit, rows := manifest.RebuildHistory{Was: f.head, HasColumnChecksums: f.log.version.ColumnChecksums == manifest.ColumnChecksumsUsed}, f.newRows(nil)
	rows.expiredBefore = f.head.ValuesSince
	err = rows.convert(ctx, f.cursor, last, func(b batch) error {
		if b.segment != nil {
			edit.Outputs = append(edit.Outputs, *b.segment)
			edit.Ledgers = append(edit.Ledgers, b.ledgers...)
		}
		return nil
	})
	if err != nil {
		return err
	}
	if rest := (segments.Range{After: rows.last(), Through: last}); !rest.IsEmpty() {
		edit.Outputs = append(edit.Outputs, manifest.Segment{Range: rest})
	}
	f.cursor.Through = last
	edit.Origin = f.cursor
	if err := f.commit(ctx, edit); err != nil {
		return err
	}
	f.result.IsRebuilt = true
	return nil
}

func (f *fill) commit(ctx context.Context, edit manifest.Edit) error {
	m, err := f.history.Commit(ctx, manifest.Change{Job: f.job, Base: f.head, Edit: edit})
	isLost := errors.Is(err, manifest.ErrConflict) || errors.Is(err, manifest.ErrFenced) || errors.Is(err, manifest.ErrTopicNotFound)
	if !isLost || errors.Is(err, manifest.ErrUnknown) {
		f.uncommitted = nil
	}
	if err != nil {
		return err
	}
	if _, keepsCursor := edit.(manifest.Set); keepsCursor {
		return f.advance(m, f.head.Origin)
	}
	return f.advance(m, f.cursor)
}

// advance goes on from a later version of the history, unless that includes an erasure or the work of another fill.
func (f *fill) advance(m *manifest.Manifest, want manifest.Origin) error {
	if m.ErasedIn != f.head.ErasedIn || m.Origin != want {
		return fmt.Errorf("topic %q: %w", m.Name, manifest.ErrConflict)
	}
	f.head = m
	return nil
}

// discard deletes the objects that no commit can name.
func (f *fill) discard(ctx context.Context) {
	_ = f.history.Discard(ctx, f.uncommitted) // a collection deletes what is left
}

func later(a, b segments.Position) segments.Position {
	if a.After(b) {
		return a
	}
	return b
}
