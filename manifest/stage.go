package manifest

import (
	"context"
	"slices"
	"sync"

	"github.com/ledgerfold/ledgerfold/objstore"
)

// stage takes the place of the chain of versions in a staged topic.
type stage struct {
	job JobID // see Stage

	mu     sync.Mutex
	latest *Manifest
	edits  []Edit
}

// Stage is for the jobs of this module. It returns a view of the topic whose latest version is base, and whose commits stay in memory.
// All other objects are read from and written to a store, which is that of t or a wrapper of it. So an ordinary job can prepare
// work that is committed later, together with the work of other processes. Unless job is empty, it is the id of all jobs on the view.
func (t *Topic) Stage(base *Manifest, job JobID, store objstore.Store) *Topic {
	return &Topic{
		store: store, env: t.env, name: t.name, slot: t.slot, id: t.id, hasher: t.hasher, isUpgraded: t.isUpgraded,
		stage: &stage{job: job, latest: base},
	}
}

// StagedEdits returns the edits that were committed to a result of Stage, in order. They are shared, and must not be changed.
func (t *Topic) StagedEdits() []Edit {
	t.stage.mu.Lock()
	defer t.stage.mu.Unlock()
	return slices.Clip(t.stage.edits)
}

func (s *stage) version() *Manifest {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.latest
}

// commitToStage is Commit for a staged topic.
func (t *Topic) commitToStage(ctx context.Context, c Change) (*Manifest, error) {
	s := t.stage
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.Commit == "" {
		c.Commit = t.NewCommitID()
	}
	if c.Job == "" {
		c.Job = t.NewJobID(s.latest)
	}
	c.Now = t.Now()
	next, err := apply(ctx, s.latest, c)
	if err != nil {
		return s.latest, err
	}
	next.nodes.isStaged = true
	s.latest, s.edits = next, append(s.edits, c.Edit)
	return next, nil
}
