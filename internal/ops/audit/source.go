package audit

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/append/reading"
	"github.com/ledgerfold/ledgerfold/internal/ops/resync"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/internal/topic/reconcile"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// whyNoSource says why a new import of the source cannot be expected to give the rows of the topic, or returns "".
func (r *run) whyNoSource() string {
	if r.Match == nil {
		return r.NoMatch
	}
	m := r.seen
	hasOnlyCurrentRows := m.Database() != nil || r.Match.Options.Snapshot
	departing, _ := r.Match.Source.(source.Departing)
	switch {
	case departing != nil && departing.IsGone():
		return "the source is gone"
	case hasOnlyCurrentRows && (m.IsEventTable() || m.Settings.Fold == manifest.FoldFirst):
		return "the source has only its current rows, and the topic's fold keeps earlier ones"
	case m.ExpiredRows() > 0 && !hasOnlyCurrentRows && !fold.Of(m.Settings).IsPlain():
		return "values have expired, which the topic's fold would take from the source again"
	case m.Database().IsKeyless() && m.ErasedIn > 0:
		return "rows were erased, and without a key they cannot be told from missing ones"
	case m.HasDoubt(manifest.DoubtRestored):
		return "a restore has undone changes of the source"
	}
	return ""
}

// compareWithSource does that, unless it sets the reason why that is not possible.
func (r *run) compareWithSource(ctx context.Context) error {
	now, err := r.catchUp(ctx)
	if err != nil {
		return err
	}
	followed := now
	hasGap := func(d manifest.Doubt) bool { return d.Kind == manifest.DoubtLogGap && d.Version > r.seen.Version }
	table := now.Database()
	isFollowedWhole := table != nil && (table.HoldsLog() || table.IsPolled) // elsewhere, some ordinary changes arrive by a comparison
	if isFollowedWhole && slices.ContainsFunc(now.Doubts, hasGap) {         // the catch-up has repaired what the log had missed
		followed = r.seen
	}
	r.seen = now
	pending, err := r.pendingKeys(ctx, followed)
	if err != nil {
		return err
	}
	env, count := r.Env, new(secondCount)
	env.Miscounted = count.addFile
	wanted, err := resync.NewCopy(ctx, env, r.Match, r.Topic, now.Version, r.isStopped)
	if err != nil {
		return err
	}
	defer wanted.Close()
	r.result.Reason = wanted.Incomplete
	if wanted.Topic == nil {
		return nil
	}
	changing, err := r.changingKeys(ctx, now)
	if err != nil {
		return err
	}
	copied, err := r.compactCopy(ctx, wanted.Topic)
	if err != nil {
		return err
	}
	t := r.table
	inSource := without(t.compacted(wanted.Topic, copied), changing)
	caughtUp := func(published side) side {
		return without(join(without(published, pending.digests), t.messages(r.pendingRows(ctx, followed, pending.keys))), changing)
	}
	c, err := r.compareRows(ctx, caughtUp(t.files), inSource)
	if counter, isCounter := r.Match.Source.(source.Counter); isCounter && err == nil {
		err = count.addTable(ctx, counter, c.wantedRows+wanted.ErasedKeys+wanted.Rejected)
	}
	count.addTo(&c.Differences)
	r.result.Rows, r.result.Differences = c.rows, c.Differences
	r.result.PendingKeys, r.result.ChangingKeys = pending.count, int64(len(changing))
	r.result.ErasedKeys, r.result.ExpiredRows, r.result.Rejected = max(wanted.ErasedKeys, c.excuses.erasedKeys), c.excuses.expired, wanted.Rejected
	if err != nil || (!c.any() && c.excuses.erasedKeys+c.excuses.expired == 0) {
		return err
	}

	if c.any() && r.isVolatile(ctx) {
		r.result = Result{Topic: r.result.Topic, Table: r.result.Table, TableVersion: r.result.TableVersion}
		r.result.Reason = "the source gives other rows each time that it is read"
		return nil
	}

	// The log tells whose fault the differences are, and whether the topic lacks the rows that were excused.
	inLog, err := r.compareWithView(ctx)
	switch {
	case err != nil:
		return err
	case !c.any():
		r.result.Differences = inLog.Differences
		return nil
	case inLog.any():
		c, err = r.compareRows(ctx, caughtUp(t.compacted(r.Topic, t.basis)), inSource)
		count.addTo(&c.Differences)
	}
	if c.any() {
		r.wrongRows = &c.Differences
	}
	return err
}

// isVolatile reports whether a second import of the same snapshot finds changes, as it does for a view with now().
func (r *run) isVolatile(ctx context.Context) bool {
	if table := r.seen.Database(); table == nil || !table.IsPolled {
		return false
	}
	if CheckNoBackfill(ctx, r.Topic) != nil {
		return false
	}
	added, _ := r.Match.Import(ctx, r.Env, r.Topic) // after an error the differences count
	return added.Messages > 0
}

// compareRows compares what a source has in common with its topic. Positions and times are assigned by each import, and so are the keys
// of a database table that has none.
func (r *run) compareRows(ctx context.Context, actual, wanted side) (*comparison, error) {
	hasOwnKeys := !r.seen.Database().IsKeyless()
	c := r.newComparison(func(name string) bool {
		if name == keyColumn {
			return hasOwnKeys
		}
		return name == restColumn || name == columns.OpColumn || !r.table.schema.IsMetadata(name)
	})
	c.excuses = &excuses{topic: r.Topic, version: r.seen}
	return c, c.run(ctx, actual, wanted)
}

// catchUp imports the backlog as a cycle does, and returns the version that has it.
func (r *run) catchUp(ctx context.Context) (*manifest.Manifest, error) {
	if err := CheckNoBackfill(ctx, r.Topic); err != nil { // one may have been planned since the audit began
		return nil, err
	}
	added, err := r.Match.Import(ctx, r.Env, r.Topic)
	positioned, hasPosition := r.Match.Source.(source.Positioned)
	switch {
	case errors.Is(err, source.ErrEmpty):
	case errors.Is(err, ingest.ErrRejected):
		r.Env.Log.Warn("the audit has imported the backlog, and has rejected some of its records", "topic", r.Topic.Name(), "rejected", added.Rejected)
	case !hasPosition && isStopped(err): // what a sync cannot import is not pending
		r.isStopped = true
		r.Env.Log.Warn("the import of the topic has stopped, so later changes count as differences; deal with that first", "topic", r.Topic.Name(), "err", err)
	case err != nil:
		return nil, err
	case added.IsUnfinished:
		return nil, fmt.Errorf("%w: the topic cannot be brought to the position of the source", manifest.ErrConflict)
	}
	m, err := r.Topic.Latest(ctx)
	if err == nil && hasPosition && !positioned.IsAt(m) {
		return nil, fmt.Errorf("%w: a cycle has brought the topic beyond the snapshot of the audit", manifest.ErrConflict)
	}
	return m, err
}

// isStopped reports whether an import will fail again until a person acts.
func isStopped(err error) bool {
	causes := []error{source.ErrRebound, source.ErrKeyChanged, reading.ErrContradicts, ingest.ErrBadInput, ingest.ErrDeletes}
	return !errors.Is(err, manifest.ErrConflict) && slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}

// changedKeys are those that the log has after some position.
type changedKeys struct {
	keys    [][]byte
	digests keySet
	count   int64 // of the keys, or of the new rows of an event table
}

// pendingKeys returns the keys whose rows have changed since the table was published. An event table only gets further rows.
func (r *run) pendingKeys(ctx context.Context, now *manifest.Manifest) (changedKeys, error) {
	was := r.table.basis
	hasOtherRows := now.ValuesSince != was.ValuesSince || now.RebuiltIn != was.RebuiltIn || now.ErasedIn > was.Version
	if hasOtherRows || now.RetainedAfter.After(was.Horizon) || now.IsEventTable() != r.table.schema.HasOp() {
		return changedKeys{}, errStale
	}
	if !now.IsEventTable() {
		return r.keysAfter(ctx, now, was.Horizon)
	}
	var c changedKeys
	for _, err := range r.pendingRows(ctx, now, nil) {
		if err != nil {
			return c, err
		}
		c.count++
	}
	return c, nil
}

// pendingRows yields the rows that a publish would add to the table.
func (r *run) pendingRows(ctx context.Context, now *manifest.Manifest, keys [][]byte) iter.Seq2[segments.Message, error] {
	version := readerlib.Numbered(now.Version)
	if now.IsEventTable() {
		return source.Read(ctx, r.Topic, readerlib.Options{View: readerlib.Compacted, Version: version, Start: readerlib.After(r.table.basis.Horizon.EndOfEntry())})
	}
	return func(yield func(segments.Message, error) bool) {
		for some := range slices.Chunk(keys, 4096) {
			for m, err := range source.ReadKeys(ctx, r.Topic, version, some) {
				if !yield(m, err) {
					return
				}
			}
		}
	}
}

// changingKeys returns the keys that a source without a position may have changed while it was read again.
func (r *run) changingKeys(ctx context.Context, before *manifest.Manifest) (keySet, error) {
	if before.Database() != nil || r.isStopped {
		return nil, nil
	}
	after, err := r.catchUp(ctx)
	if err != nil || after.MaxRead == before.MaxRead {
		return nil, err
	}
	changed, err := r.keysAfter(ctx, after, before.MaxRead)
	return changed.digests, err
}

// keysAfter returns the keys that follow an entry. It returns errStale if they are too many for the memory, or if the table has no
// column that would find their rows.
func (r *run) keysAfter(ctx context.Context, m *manifest.Manifest, after segments.Position) (c changedKeys, err error) {
	const entryBytes = 128
	room := reconcile.SorterBytes(r.Memory)
	seen := make(map[string]bool)
	for message, err := range source.Read(ctx, r.Topic, readerlib.Options{Version: readerlib.Numbered(m.Version), Start: readerlib.After(after.EndOfEntry()), HeadersOnly: true}) {
		switch {
		case err != nil:
			return c, err
		case room < 0, message.Key == nil && m.IsEventTable():
			return c, errStale
		case message.Key != nil && !seen[string(message.Key)]:
			seen[string(message.Key)] = true
			c.keys = append(c.keys, bytes.Clone(message.Key))
			room -= entryBytes + 2*int64(len(message.Key))
		}
	}
	c.count = int64(len(c.keys))
	c.digests, err = r.table.digestKeys(ctx, c.keys)
	return c, err
}

// compactCopy compacts all of the scratch topic. Nothing expires in it.
func (r *run) compactCopy(ctx context.Context, t *manifest.Topic) (*manifest.Manifest, error) {
	m, err := t.Latest(ctx)
	if err != nil {
		return nil, err
	}
	settings := m.Settings
	settings.MinLag, settings.ValueRetention, settings.MaxDeadShare = 0, manifest.Forever, 1
	if _, err := t.Commit(ctx, manifest.Change{Edit: manifest.Set{Was: m.Settings, Now: settings}}); err != nil {
		return nil, err
	}
	if _, err := compactor.Run(ctx, t, compactor.Job{Policy: compactor.Policy{Memory: r.Memory}}); err != nil {
		return nil, err
	}
	m, err = t.Latest(ctx)
	if err == nil && m.Horizon != m.MaxRead {
		err = fmt.Errorf("the copy of the source is compacted only through %s of %s", m.Horizon, m.MaxRead)
	}
	return m, err
}
