package jobs

import (
	"context"

	"github.com/ledgerfold/ledgerfold/internal/util/shell"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/file"
)

// Update is Run for a caller that decides by itself whether there is a table, and where. A quarantined segment
// is an error, after all before it is compacted and published.
func (j *Runner) Update(ctx context.Context, t *manifest.Topic, o PublishOptions, hasTable bool) (r RunResult, err error) {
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
		j.log().Warn("the new fold and order do not apply to the rows that are compacted already; run `compact rebuild "+shell.Quote(t.Name())+"`", "topic", t.Name())
	}
	return m, changes, nil
}
