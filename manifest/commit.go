package manifest

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/objstore"
)

// Change is one attempt to change a topic. Zero fields are filled in by Commit.
type Change struct {
	Commit CommitID // of this attempt, also if Commit is called again with it
	Job    JobID    // whose folder holds the new objects that Edit names

	// Now is the time of the version. Jobs leave it zero: Commit then reads the topic's clock anew for each
	// try. A time from the start of a job would let time travel show the version before any reader could see it.
	Now time.Time

	// Base is a version that was the latest a moment ago. It saves the requests that read the
	// latest one. If other changes were committed since, Commit reads it after all.
	Base *Manifest
	Edit Edit

	// Try counts the attempts to append the same segment, from 1. 0 is 1. Only the first one
	// waits for other appends.
	Try int

	// Noticed is the result of a call of PutNotice for this change, or 0.
	Noticed Version
}

// Commit makes the next version of the topic from its latest by c. If other
// changes are committed meanwhile that do not conflict with c, it applies c to
// their result. It returns the version that c made or, where that is no longer
// kept, a later one. Its errors are
//
//	ErrConflict, ErrFenced, ErrTopicNotFound    c was not committed and never will
//	                                            be; its objects may be deleted
//	ErrUnknown                                  c may have been committed, or may be
//	                                            later; nothing may be deleted
//	ErrBehind                                   the store does not list its versions;
//	                                            c was not committed
//	others                                      the store's own; nothing was written
//
// With ErrConflict it returns the version that c conflicts with, which was just the latest,
// or nil if there is no such version, as when Commit gives up. An append of a segment may
// wait for others that were overtaken before it, see turn.go.
//
// A version is the object of its number in a chain, so of all writers that want a
// number one gets it. The others apply their edits again to what that one made.
//
// There is one way to get a false success. A collection frees the numbers of old
// versions, and a writer that stalled may create such a version again:
//
//	writer               collection
//	reads version 4
//	(stalls)             other writers commit versions 5 to 9
//	                     writes floor/6, then deletes m/5
//	creates m/5
//
// So the writer reads the floor after each success. The collection has written
// it before it freed any number below it. A version below the floor does not count.
func (t *Topic) Commit(ctx context.Context, c Change) (*Manifest, error) {
	if t.stage != nil {
		return t.commitToStage(ctx, c)
	}
	base := c.Base
	if base == nil {
		var err error
		if base, err = t.latest(ctx); err != nil {
			return nil, err
		}
	}
	if c.Commit == "" {
		c.Commit = t.NewCommitID()
	}
	if c.Job == "" {
		c.Job = t.NewJobID(base)
	}
	followsClock := c.Now.IsZero()
	stored := make(map[string][]byte) // nodes, by object
	for n := max(1, c.Try); ; n++ {
		if base.contains(c.Commit) {
			return t.committed(ctx, base, c)
		}
		if followsClock {
			c.Now = t.Now()
		}
		began := time.Now()
		next, err := apply(ctx, base, c)
		if errors.Is(err, ErrMissing) {
			// A collection may have deleted base meanwhile, and what it named.
			if now, latestErr := t.latest(ctx); latestErr == nil && now.Version > base.Version {
				base = now
				continue
			}
		}
		if errors.Is(err, ErrConflict) {
			return base, err
		}
		if err != nil {
			return nil, err
		}
		asked := t.Tick()
		created, err := t.createVersion(ctx, next, stored, c.Noticed)
		if err != nil {
			return nil, fmt.Errorf("commit topic %q: %w", t.Name(), err)
		}
		if created {
			if err := t.checkFloor(ctx, next); err != nil {
				return nil, fmt.Errorf("commit topic %q: %w", t.Name(), err)
			}
			t.saw(next, asked)
			return next, nil
		}
		var latest *Manifest
		var pauseErr error
		if e, ok := c.Edit.(Append); ok && len(e.Segments) > 0 && n == 1 {
			latest, pauseErr = t.awaitTurn(ctx, base, c.Commit, time.Since(began)/2)
		} else {
			pauseErr = t.env.Pause(ctx, n)
		}
		if latest == nil {
			if latest, err = t.latest(ctx); err != nil {
				return nil, err
			}
		}
		base = latest
		t.saw(base, asked)
		// Another writer's version is there, which does not prove that c lost: c may
		// have been there before, and the number may have been freed.
		switch {
		case base.contains(c.Commit):
		case base.ExpiredBefore > next.Version && !base.remembers(next.Version):
			return nil, fmt.Errorf("commit topic %q: %w: version %d is no longer kept", t.Name(), ErrUnknown, next.Version)
		case pauseErr != nil && base.Version < next.Version:
			return nil, fmt.Errorf("commit topic %q: %w: version %d exists and is not listed: %w", t.Name(), ErrBehind, next.Version, pauseErr)
		case pauseErr != nil:
			return nil, fmt.Errorf("commit topic %q: overtaken %d times: %w: %w", t.Name(), n, ErrConflict, pauseErr)
		}
	}
}

// createVersion writes m. Before, it writes a new notice unless that is noticed, and the new nodes of its lists that are not
// in stored, to which it adds them. It reports false if another commit has the number of m.
func (t *Topic) createVersion(ctx context.Context, m *Manifest, stored map[string][]byte, noticed Version) (bool, error) {
	g, gctx := errgroup.WithContext(ctx)
	g.SetLimit(maxSmallRequests)
	for _, object := range slices.Sorted(maps.Keys(m.nodes.fresh)) {
		if node := m.nodes.fresh[object]; !bytes.Equal(node, stored[object]) {
			g.Go(func() error { return t.Put(gctx, object, bytes.NewReader(node)) })
		}
	}
	// New settings or a rebuild may change the table, so the next run over all topics must open this one.
	mayChangeTable := m.Kind == (Set{}).kind() || m.Kind == (Rebuild{}).kind()
	if m.Notice == m.Version && m.Version != noticed || mayChangeTable && m.Settings.Publish {
		g.Go(func() error { return t.putNotice(gctx, m.Version) })
	}
	if err := g.Wait(); err != nil {
		return false, err
	}
	maps.Copy(stored, m.nodes.fresh)
	body, err := encode(m)
	if err != nil {
		return false, err
	}
	there, err := t.versions().create(ctx, uint64(m.Version), body)
	return bytes.Equal(there, body) || commitOf(there) == m.Commit, err
}

// commitOf returns the commit id of an encoded manifest, or "".
func commitOf(body []byte) CommitID {
	var m struct{ Commit CommitID }
	_ = json.Unmarshal(body, &m)
	return m.Commit
}

// contains reports whether commit c made m or one of its last ancestors.
func (m *Manifest) contains(c CommitID) bool { return slices.Contains(m.Recent, c) }

// follows reports whether m knows that before is an ancestor.
func (m *Manifest) follows(before *Manifest) bool {
	return before.Version <= m.Version && m.remembers(before.Version) && m.Recent[len(m.Recent)-1-int(m.Version-before.Version)] == before.Commit
}

// remembers reports whether m knows which commit made version v, an ancestor.
func (m *Manifest) remembers(v Version) bool { return m.Version-v < Version(len(m.Recent)) }

// committed returns the version that commit c made, which is latest or an ancestor
// that it remembers. Where that is no longer kept it returns latest.
func (t *Topic) committed(ctx context.Context, latest *Manifest, c Change) (*Manifest, error) {
	v := latest.Version - Version(len(latest.Recent)-1-slices.Index(latest.Recent, c.Commit))
	m := latest
	if v < latest.ExpiredBefore {
		return latest, nil
	}
	if v < latest.Version {
		var err error
		m, err = t.load(ctx, v)
		if errors.Is(err, ErrVersionNotFound) || err == nil && m.Commit != c.Commit {
			return latest, nil // it has just expired
		}
		if err != nil {
			return nil, err
		}
	}
	if e, ok := c.Edit.(Append); ok && len(e.Segments) > 0 {
		if named, err := m.names(ctx, e.Segments[0].Object); !named {
			return nil, cmp.Or(err, fmt.Errorf("commit id %s was used before, for something else: %w", c.Commit, objstore.ErrExists))
		}
	}
	// A try that was late may have made it under a number that was free by then.
	if err := t.checkFloor(ctx, m); err != nil {
		return nil, fmt.Errorf("commit topic %q: %w", t.Name(), err)
	}
	return m, nil
}

// floorOfDeleted is the floor of a deleted topic, of which no version counts.
const floorOfDeleted Version = math.MaxUint64

// raiseFloor writes the floor. It must have succeeded before a version below v is
// deleted.
func (t *Topic) raiseFloor(ctx context.Context, v Version) error {
	body, err := seal(struct{}{})
	if err == nil {
		_, err = t.chain("floor/").create(ctx, uint64(v), body)
	}
	return err
}

// checkFloor returns nil if made, which was just created, is a version of the
// topic.
func (t *Topic) checkFloor(ctx context.Context, made *Manifest) error {
	floor, err := t.chain("floor/").list(ctx, uint64(made.Version)+1)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrUnknown, err)
	}
	if len(floor) == 0 {
		return nil
	}
	if floor[len(floor)-1].n == uint64(floorOfDeleted) {
		return t.withdraw(ctx, made, ErrTopicNotFound)
	}
	latest, err := t.latest(ctx)
	switch {
	case errors.Is(err, ErrTopicNotFound):
		return t.withdraw(ctx, made, err)
	case err != nil:
		return fmt.Errorf("%w: %w", ErrUnknown, err)
	case latest.Version == made.Version && latest.Commit == made.Commit:
		// The topic was deleted with all its versions, so this is the only one.
		return t.withdraw(ctx, made, ErrTopicNotFound)
	case latest.contains(made.Commit):
		return nil // an earlier try of the same commit was in time
	case !latest.remembers(made.Version):
		return fmt.Errorf("%w: version %d is no longer kept", ErrUnknown, made.Version)
	}
	return t.withdraw(ctx, made, fmt.Errorf("%w: version %d is no longer kept", ErrConflict, made.Version))
}

// withdraw deletes made, which does not count, and returns why. Readers ignore
// versions below the floor, so it does no harm if this fails.
//
// The end of a topic stays: other processes may have seen it and have begun to
// delete the topic, for which it must be there (see remove).
func (t *Topic) withdraw(ctx context.Context, made *Manifest, why error) error {
	if !made.Deleted {
		_ = t.store.Delete(ctx, t.versions().key(uint64(made.Version)))
	}
	return why
}
