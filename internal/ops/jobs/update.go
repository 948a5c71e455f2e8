package jobs

import (
	"cmp"
	"context"

	"github.com/ledgerfold/ledgerfold/internal/topic/preview"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/file"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Update is Run for a caller that decides by itself whether there is a table, and where. A quarantined segment
// is an error, after all before it is compacted and published.
func (j *Runner) Update(ctx context.Context, t *manifest.Topic, o PublishOptions, hasTable bool) (r RunResult, err error) {
	if hasTable && j.Tables.Open == nil {
		m, err := t.Recent(ctx)
		if err != nil {
			return r, err
		}
		if isShortCompaction(ctx, m) {
			return j.updateAtOnce(ctx, t, o, m)
		}
	}
	if r.Result, err = j.compact(ctx, t, o.RunOptions); err != nil {
		return r, err
	}
	if hasTable {
		table, err := j.publish(ctx, t, o, r.Result)
		if err != nil {
			return r, err
		}
		r.Published = &table
	}
	return r, damageIn(TopicResult{RunResult: r})
}

// isShortCompaction reports whether a compaction of m will soon commit, and change the table. Only then may the publish announce
// itself before, because erasures wait for the announcement of a process that was killed.
func isShortCompaction(ctx context.Context, m *manifest.Manifest) bool {
	const mostSegments, mostBytes = 16, 16 << 20
	if m.Horizon == m.MaxRead || m.Settings.MinLag > 0 || len(m.Quarantined) > 0 || m.AwaitsSnapshot() {
		return false
	}
	count, bytes := 0, int64(0)
	for s, err := range m.Originals(ctx, segments.Range{After: m.Horizon, Through: m.MaxRead}) {
		if err != nil || count == mostSegments || bytes+s.RowBytes > mostBytes {
			return false
		}
		count++
		bytes += s.RowBytes
	}
	return true
}

// updateAtOnce is Update for a Delta table that is read during the compaction of m.
func (j *Runner) updateAtOnce(ctx context.Context, t *manifest.Topic, o PublishOptions, m *manifest.Manifest) (r RunResult, err error) {
	at, options, err := j.OpenTable(ctx, t, o)
	if err != nil {
		var compactErr error
		r.Result, compactErr = j.compact(ctx, t, o.RunOptions) // a broken table must not stop the compaction
		return r, cmp.Or(compactErr, err)
	}
	o.preview = preview.New()
	options.Overlap.Preview = o.preview
	options.Changed = m
	options.Overlap.Meanwhile = func() (err error) {
		r.Result, err = j.compact(ctx, t, o.RunOptions)
		return err
	}
	table, err := j.publishTo(ctx, t, at, options)
	if err != nil {
		return r, err
	}
	r.Published = &table
	return r, damageIn(TopicResult{RunResult: r})
}

// TableAddress returns the address of the table of a topic in the store.
func (j *Runner) TableAddress(topic string) string {
	return j.addressOf(manifest.TableFolder(j.Tables.Kind, topic))
}

// Changes returns settings with assignments of the form name=value, and those of them that change something.
func Changes(s manifest.Settings, assignments []string) (_ manifest.Settings, changes []string, _ error) {
	for _, assignment := range assignments {
		next, err := s.With(assignment)
		if err != nil {
			return s, nil, err
		}
		if next != s {
			s, changes = next, append(changes, assignment)
		}
	}
	return s, changes, s.Validate()
}

// Set changes the settings of a topic. It returns the version that has them, and the assignments that have
// changed something.
func (j *Runner) Set(ctx context.Context, t *manifest.Topic, assignments []string) (*manifest.Manifest, []string, error) {
	var m *manifest.Manifest
	var changes []string
	var was manifest.Settings
	err := j.onConflict().Retry(ctx, t, func() (err error) {
		if m, err = t.Latest(ctx); err != nil {
			return err
		}
		was = m.Settings
		var next manifest.Settings
		next, changes, err = Changes(m.Settings, assignments)
		if err != nil || next == m.Settings {
			changes = nil
			return err
		}
		edit, err := j.prepareSet(ctx, t, m, next)
		if err != nil {
			return err
		}
		m, err = t.Commit(file.WithReserve(ctx), manifest.Change{Edit: edit}) // with a shorter retention, trim frees space
		return err
	})
	if err != nil {
		return nil, nil, err
	}
	if !m.Settings.FoldsAs(was) && m.HasDoubt(manifest.DoubtFold) {
		j.log().Warn("the new fold and order do not apply to the rows that are compacted already; run `"+j.Caller.Repair(t.Name())+"`", "topic", t.Name())
	}
	return m, changes, nil
}
