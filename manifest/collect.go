package manifest

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"path"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/objstore"
)

// Keep says what a collection must keep.
type Keep struct {
	// The versions that were the newest at or after Since are kept, and so are the
	// newest Versions ones, at least one.
	Since    time.Time
	Versions int

	// Jobs from MinJob on may still commit the objects that they have written. Those
	// below it are shut out.
	MinJob JobID

	// AllJobs looks again for objects of jobs that earlier collections have shut out. Such a
	// job may have been stopped for so long that it wrote something after that.
	AllJobs bool

	// Pins that were made before PinsSince, by the store's clock, are dropped. Zero keeps all.
	PinsSince time.Time
}

// Garbage is an object that a collection deletes.
type Garbage struct {
	Key    string // relative to the topic's folder; that of a notice begins with "../"
	Bytes  int64
	Reason Reason
}

// Reason says why an object is garbage.
type Reason string

// The reasons.
const (
	reasonExpired  Reason = "named by expired versions only"
	reasonFenced   Reason = "named by no version, and its job may not commit any more"
	reasonManifest Reason = "an expired version"
	ReasonUpload   Reason = "an upload that was never finished"
)

// Collection is a garbage collection of one topic. It deletes an object when no
// kept version names it and no later one will:
//
//	an expired version names it    a commit names only what the version before it
//	                               names, and what its own job has written
//	its job is shut out            the job can commit nothing any more
//
// The age of an object proves nothing, since an upload may be slow and a clock wrong.
// Clocks only choose the jobs that are shut out. A wrong choice costs a second run of
// the job, never data.
//
// What a collection reads follows what it deletes. An object is named by all versions from the
// one that adds it to the one before that which drops it. So of an expired version only that
// is looked at which the next one does not name, and it is garbage if neither of the nearest
// kept versions names it, before and after. And of the objects in the folders of jobs, only
// those of jobs are listed that were shut out since the last collection.
//
// What is found at the number of an expired version may be no version: a stalled
// writer may have created it after a collection had freed the number, and may have committed
// the same objects in another version, or be about to. So unless the next one has it as its
// parent, or the latest one remembers it, what it names is garbage only if its job is shut out
// and no kept version at all names it.
//
// A collection can stop anywhere, and be overtaken by others, because of its order.
// The next one finishes it:
//
//  1. Commit: versions expire, and jobs are shut out.
//  2. List the tags and pins. Their writers read the latest version after they wrote
//     them, so they see the commit or are seen here.
//  3. Save the timeline. Write the floor, since the numbers of deleted versions are free.
//  4. Delete of each expired version, the oldest first, the objects that only it names, and
//     then the version.
//  5. Delete what jobs have left that are shut out. Commit that it is gone.
type Collection struct {
	topic  *Topic
	latest *Manifest // at the commit or later
	before Version   // the versions below it have expired
	minJob JobID     // the jobs below it are shut out
	oldest JobID     // Keep.MinJob
	swept  JobID     // jobs below it are not looked at again
	pins   time.Time // Keep.PinsSince, until Commit has dropped the older ones
	change Change    // of Commit
}

// ExpiredBefore returns the first version that has not expired.
func (c *Collection) ExpiredBefore() Version { return c.before }

// PlanCollection decides what a collection would do, and changes nothing.
func (t *Topic) PlanCollection(ctx context.Context, keep Keep) (*Collection, error) {
	latest, err := t.Latest(ctx)
	if err == nil {
		err = latest.CheckWritable()
	}
	if err != nil {
		return nil, err
	}
	before := latest.ExpiredBefore
	newest, err := t.AsOf(ctx, keep.Since)
	if err == nil {
		before = max(before, newest.Version)
	} else if !errors.Is(err, ErrVersionNotFound) { // then all of them are younger
		return nil, err
	}
	// The versions that collections have made do not count: else each collection
	// would expire the version of the one before it, forever.
	content := latest
	for content.Kind == (expire{}).kind() && content.Version > latest.ExpiredBefore {
		if content, err = t.loadParent(ctx, content); err != nil {
			return nil, overtakenBy(err)
		}
	}
	n := Version(max(keep.Versions, 1))
	before = min(before, content.Version, max(content.Version+1, n)-n)
	before = max(before, latest.ExpiredBefore)
	c := &Collection{topic: t, latest: latest, before: before, minJob: max(keep.MinJob, latest.MinJob), oldest: keep.MinJob, pins: keep.PinsSince}
	if !keep.AllJobs {
		c.swept = latest.Swept
	}
	return c, nil
}

// Commit expires the versions and shuts out the jobs, if that changes what Delete
// deletes. It must have succeeded before Delete.
func (c *Collection) Commit(ctx context.Context, change Change) error {
	if !c.pins.IsZero() {
		if err := c.topic.DropPins(ctx, c.pins); err != nil {
			return err
		}
	}
	c.change, c.pins = change, time.Time{}
	changes := c.before > c.latest.ExpiredBefore
	if !changes && c.minJob > c.latest.MinJob {
		s, err := c.survey(ctx)
		if err != nil {
			return err
		}
		for _, err := range s.abandoned(ctx) {
			if err != nil {
				return c.overtaken(ctx, err)
			}
			changes = true
			break
		}
	}
	if !changes {
		c.minJob = c.latest.MinJob
		return nil
	}
	change.Edit = expire{ExpiredBefore: c.before, MinJob: c.minJob}
	m, err := c.topic.Commit(ctx, change)
	if err == nil {
		c.latest = m
	}
	return err
}

// Garbage yields what Delete deletes, in the same order.
func (c *Collection) Garbage(ctx context.Context) iter.Seq2[Garbage, error] {
	return func(yield func(Garbage, error) bool) {
		s, err := c.survey(ctx)
		if err != nil {
			yield(Garbage{}, err)
			return
		}
		s.garbage(ctx)(yield)
	}
}

// garbage yields old markers, what expired versions name, the versions, and what is abandoned.
func (s *survey) garbage(ctx context.Context) iter.Seq2[Garbage, error] {
	return func(yield func(Garbage, error) bool) {
		for _, part := range []iter.Seq2[Garbage, error]{s.replaced(ctx, s.oldSummaries), s.replaced(ctx, s.oldMarkers), s.expired(ctx), s.abandoned(ctx)} {
			for g, err := range part {
				if !yield(g, s.overtaken(ctx, err)) || err != nil {
					return
				}
			}
		}
	}
}

// Delete deletes the garbage, and calls deleted for each object.
func (c *Collection) Delete(ctx context.Context, deleted func(Garbage)) error {
	s, err := c.survey(ctx)
	if err != nil {
		return err
	}
	if err := s.saveTimeline(ctx); err != nil {
		return fmt.Errorf("collect topic %q: %w", c.topic.Name(), err)
	}
	hasFloor := false
	var together []Garbage
	flush := func() error {
		deletes, deletesCtx := errgroup.WithContext(ctx)
		for _, g := range together {
			deletes.Go(func() error { return c.topic.deleteObject(deletesCtx, path.Clean(c.topic.key(g.Key))) })
		}
		if err := deletes.Wait(); err != nil {
			return err
		}
		for _, g := range together {
			deleted(g)
		}
		together = together[:0]
		return nil
	}
	for g, err := range s.garbage(ctx) {
		// What leads to other garbage is deleted after it, so that a later collection finds the rest.
		leads := g.Reason == reasonManifest || strings.HasPrefix(g.Key, "p/")
		if err == nil && (leads || len(together) == maxSmallRequests) {
			err = flush()
		}
		if err == nil && g.Reason == reasonManifest && !hasFloor {
			err = c.topic.raiseFloor(ctx, c.before)
			hasFloor = true
		}
		if err != nil {
			return fmt.Errorf("collect topic %q: %w", c.topic.Name(), err)
		}
		together = append(together, g)
	}
	if err := flush(); err != nil {
		return fmt.Errorf("collect topic %q: %w", c.topic.Name(), err)
	}
	if !s.hasLooked {
		return nil
	}
	_, err = c.topic.Commit(ctx, Change{Job: c.change.Job, Now: c.change.Now, Edit: expire{Swept: c.minJob}})
	return err
}

// overtakenBy makes a conflict of a version that is gone, though it was kept when
// this collection began: another collection has expired it. Plan again.
func overtakenBy(err error) error {
	if errors.Is(err, ErrVersionNotFound) {
		return fmt.Errorf("%w: another collection was faster: %v", ErrConflict, err)
	}
	return err
}

// overtaken is overtakenBy, also for a node that was deleted by another collection, or with the
// topic.
func (c *Collection) overtaken(ctx context.Context, err error) error {
	if errors.Is(err, ErrMissing) {
		latest, latestErr := c.topic.Latest(ctx)
		if errors.Is(latestErr, ErrTopicNotFound) {
			return latestErr
		}
		if latestErr == nil && latest.ExpiredBefore > c.before {
			return fmt.Errorf("%w: another collection was faster: %v", ErrConflict, err)
		}
	}
	return overtakenBy(err)
}

// Abandons reports whether an upload belongs to a job of this topic that is too old
// to be running. If it does run, it must upload the object again: there is no object
// before its upload is finished.
func (c *Collection) Abandons(u objstore.Upload) bool {
	key, ok := strings.CutPrefix(u.Key, c.topic.key(""))
	job, isJob := JobOf(key)
	return ok && isJob && job < c.oldest
}

// survey is what a collection knows of the versions that are there.
type survey struct {
	*Collection
	old  []link      // expired versions that nothing holds
	next []Version   // the version after each of old
	kept []*Manifest // in order: the expired versions that a tag or a pin holds, and the first one that has not expired

	dropped   map[string]bool // see isNamed
	seen      map[string]bool // objects of expired versions whose jobs were not swept yet
	hasLooked bool            // there are jobs to sweep
	isFull    bool            // the store had no room for the timeline
}

func (c *Collection) survey(ctx context.Context) (*survey, error) {
	holds, err := c.topic.holdsSince(ctx, c.pins)
	if err != nil {
		return nil, err
	}
	links, err := c.topic.versions().list(ctx, 0)
	if err != nil {
		return nil, fmt.Errorf("collect topic %q: %w", c.topic.Name(), err)
	}
	if err := c.checkListing(ctx, links, holds); err != nil {
		return nil, err
	}
	s := &survey{Collection: c, seen: make(map[string]bool)}
	for i, l := range links {
		v := Version(l.n)
		if v > c.before {
			break
		}
		if v == c.before || slices.ContainsFunc(holds, func(h hold) bool { return h.Version == v }) {
			m, err := c.topic.load(ctx, v)
			if err == nil && v == c.before && !slices.Contains(holds, holdOf(m)) {
				err = c.topic.proveAncestors(ctx, c.latest, m)
			}
			if err != nil {
				return nil, overtakenBy(err)
			}
			if v == c.before || slices.Contains(holds, holdOf(m)) {
				s.kept = append(s.kept, m)
				continue
			}
		}
		s.old, s.next = append(s.old, l), append(s.next, Version(links[i+1].n))
	}
	return s, nil
}

// expired yields the garbage of each expired version, and then the version.
func (s *survey) expired(ctx context.Context) iter.Seq2[Garbage, error] {
	load := func(v Version) (*Manifest, error) {
		m, err := s.topic.loadWhatIsLeft(ctx, v, v < s.before)
		return m, overtakenBy(err)
	}
	return func(yield func(Garbage, error) bool) {
		var next *Manifest
		for i, l := range s.old {
			m := next
			var err error
			if m == nil || m.Version != Version(l.n) {
				m, err = load(Version(l.n))
			}
			if err == nil {
				next, err = load(s.next[i])
			}
			if err != nil {
				yield(Garbage{}, err)
				return
			}
			isVersion := next.Version == m.Version+1 && next.Parent == m.Commit || s.latest.follows(m)
			for g, err := range m.without(ctx, next) {
				isKept := false
				if err == nil && isVersion {
					isKept, err = s.isHeld(ctx, m.Version, g.Key)
				} else if err == nil {
					isKept = !s.isShutOut(g.Key)
					if !isKept {
						isKept, err = s.isNamed(ctx, g.Key)
					}
				}
				if isKept && err == nil {
					continue
				}
				if job, _ := JobOf(g.Key); err == nil && job >= s.swept {
					s.seen[g.Key] = true
				}
				if !yield(g, err) || err != nil {
					return
				}
			}
			if !yield(Garbage{strings.TrimPrefix(l.Key, s.topic.key("")), l.Bytes, reasonManifest}, nil) {
				return
			}
		}
	}
}

// isHeld reports whether the nearest kept version before or after v names an object of v.
func (s *survey) isHeld(ctx context.Context, v Version, object string) (bool, error) {
	after := slices.IndexFunc(s.kept, func(m *Manifest) bool { return m.Version > v })
	for _, m := range s.kept[max(after-1, 0) : after+1] {
		if named, err := m.names(ctx, object); named || err != nil {
			return named, err
		}
	}
	return false, nil
}

// isNamed reports whether any kept version names an object. It may have to read all of them.
func (s *survey) isNamed(ctx context.Context, object string) (bool, error) {
	for _, m := range append([]*Manifest{s.latest}, s.kept...) {
		if named, err := m.names(ctx, object); named || err != nil {
			return named, err
		}
	}
	if s.dropped != nil {
		return s.dropped[object], nil
	}
	// Neither the first nor the latest one names it, so a version between them drops it.
	dropped := make(map[string]bool)
	for next := s.latest; next.Version > s.before; {
		m, err := s.topic.loadParent(ctx, next)
		if err != nil {
			return false, overtakenBy(err)
		}
		for g, err := range m.without(ctx, next) {
			if err != nil {
				return false, err
			}
			dropped[g.Key] = true
		}
		next = m
	}
	s.dropped = dropped
	return dropped[object], nil
}

// abandoned yields the objects of jobs that are shut out, and that were not when the last
// collection has looked, if no version names them.
func (s *survey) abandoned(ctx context.Context) iter.Seq2[Garbage, error] {
	return func(yield func(Garbage, error) bool) {
		for _, folder := range jobFolders {
			for entry, err := range s.topic.store.List(ctx, s.topic.key(folder), s.topic.key(folder+string(s.swept))) {
				g := Garbage{strings.TrimPrefix(entry.Key, s.topic.key("")), entry.Bytes, reasonFenced}
				if job, ok := JobOf(g.Key); err == nil && !ok {
					continue
				} else if err == nil && job >= s.minJob {
					break
				}
				s.hasLooked = true
				isKept := s.seen[g.Key]
				if err == nil && !isKept && folder != "j/" {
					isKept, err = s.isNamed(ctx, g.Key)
				}
				if isKept {
					continue
				}
				if !yield(g, err) || err != nil {
					return
				}
			}
		}
	}
}

// checkListing returns an error if a version that is kept is not listed. What it
// names would look like garbage.
func (c *Collection) checkListing(ctx context.Context, links []link, holds []hold) error {
	listed := make(map[Version]bool, len(links))
	for _, l := range links {
		listed[Version(l.n)] = true
	}
	for v := c.before; v <= c.latest.Version; v++ {
		if !listed[v] {
			return fmt.Errorf("%w: version %d is gone or is not listed", ErrConflict, v)
		}
	}
	for _, h := range holds {
		v := h.Version
		if listed[v] {
			continue
		}
		// It may really be gone: a process that was killed leaves a tag or a pin that
		// came too late.
		if _, err := c.topic.load(ctx, v); !errors.Is(err, ErrVersionNotFound) {
			return errors.Join(fmt.Errorf("%w: version %d is there but is not listed", ErrConflict, v), err)
		}
	}
	return nil
}

// isShutOut reports whether the job that has written an object may not commit any more.
func (c *Collection) isShutOut(key string) bool {
	job, ok := JobOf(key)
	return ok && job < c.minJob
}

// JobOf returns the job in whose folder an object of the topic lies.
func JobOf(key string) (JobID, bool) {
	folders := strings.Split(key, "/")
	if len(folders) != 3 || !slices.Contains(jobFolders, folders[0]+"/") {
		return "", false
	}
	return JobID(withoutPartition(folders[1])), true
}
