package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/ops/health"
	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
	"github.com/ledgerfold/ledgerfold/internal/util/ahead"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// TopicsOptions are the settings that the runs of several topics share.
type TopicsOptions struct {
	Listed bool            // the topics are listed, and only those with a notice are opened; nil names are all of them
	Every  bool            // also those are opened that have no notice
	Until  context.Context // its end stops the work; nil: no limit
	Memory int64           // limit of the process in bytes; 0: none

	// If at most so many topics have no notice, their newest versions are read, which takes four requests each.
	Describe int
}

// TopicResult is the result of one of several runs.
type TopicResult struct {
	RunResult
	Actual  Actual             `json:"actual"`
	Damaged []manifest.Damaged `json:"damaged,omitempty"`
	Doubts  []health.Doubt     `json:"doubts,omitempty"`
	IsIdle  bool               `json:"-"` // the topic was not opened, because it has nothing to compact
}

// Actual is what a job has used.
type Actual struct {
	compactor.Cost
	Seconds float64 `json:"seconds"`
}

// MaxTopics is how many topics are compacted at the same time. Runs of small topics mostly wait
// for the store.
const MaxTopics = 16

// RunTopics runs each topic once, and yields the answers and errors in the order of the names. It
// continues after a failure. The answer of a compaction that failed has no state. A topic that is
// damaged, or whose table failed, has both a state and an error.
// No run starts after the end of ctx.
func (j *Runner) RunTopics(ctx context.Context, store objstore.Store, names []string, o TopicsOptions) iter.Seq2[TopicResult, error] {
	return func(yield func(TopicResult, error) bool) {
		isAll, names := names == nil, Unique(names)
		var notices manifest.Notices
		if o.Listed {
			listed, found, err := manifest.NamesAndNotices(ctx, store)
			if err != nil {
				yield(TopicResult{}, WithCause(ctx, err))
				return
			}
			if notices = found; isAll {
				names = listed
			}
			if len(listed) == 0 { // the address of the store may be wrong
				j.log().Warn("the store has no topics", "store", j.Address)
			}
			if err := notices.Forget(ctx, store, listed); err != nil {
				j.log().Info("notices of deleted topics are left", "err", err)
			}
			if o.hasDeadline() && len(names) > 0 {
				names = rotated(names, rand.IntN(len(names)))
			}
		}
		var all []*topicRun
		busy := 0
		for _, name := range names {
			r := &topicRun{j: j, o: &o, name: name, notices: notices}
			r.answer.IsIdle = o.Listed && !o.Every && !notices.HasWork(name) && !notices.IsDue(name, j.now())
			if all = append(all, r); !r.answer.IsIdle {
				busy++
			}
		}
		memory, each := Shares(o.Memory, busy)
		opens := ahead.Reader[*topicRun, *topicRun]{MaxJobs: MaxTopics, Do: func(ctx context.Context, r *topicRun) *topicRun {
			r.open(ctx, store, len(all)-busy <= o.Describe)
			return r
		}}
		works := ahead.Reader[*topicRun, *topicRun]{
			MaxJobs: MaxTopics, MaxBytes: memory, Size: func(r *topicRun) int64 { return r.size(each) },
			Do: func(ctx context.Context, r *topicRun) *topicRun {
				r.run(ctx, each)
				return r
			},
		}
		opened := func(yield func(*topicRun) bool) {
			n, isOver := 0, false
			for r := range opens.Run(ctx, slices.Values(all)) {
				wasOver := isOver
				isOver = o.isOver()
				if wasOver || isOver && r.err == nil { // the first topic that did not answer in time is reported
					j.log().Warn("out of time: topics are left", "topics", len(all)-n, "first", r.name)
					return
				}
				if n++; !yield(r) {
					return
				}
			}
		}
		for r := range works.Run(ctx, opened) {
			if r.isDeleted {
				j.log().Info("topic was deleted", "topic", r.name) // since the topics were listed
				continue
			}
			if !yield(r.answer, r.err) || r.err != nil && ctx.Err() != nil {
				return
			}
		}
	}
}

func (o *TopicsOptions) isOver() bool { return o.Until != nil && o.Until.Err() != nil }

func (o *TopicsOptions) hasDeadline() bool {
	if o.Until == nil {
		return false
	}
	_, has := o.Until.Deadline()
	return has
}

// rotated returns names with the first i at the end. A run with a deadline begins at a random
// topic. Otherwise it might never reach the last ones.
func rotated(names []string, i int) []string { return slices.Concat(names[i:], names[:i]) }

// topicRun is the run of one of several topics.
type topicRun struct {
	j       *Runner
	o       *TopicsOptions
	name    string
	notices manifest.Notices

	store  objstore.Store
	topic  *manifest.Topic
	latest *manifest.Manifest
	used   func() compactor.Cost

	answer    TopicResult
	err       error
	isDeleted bool
}

// open reads the latest version of the topic, unless there is nothing to do, or no time left.
func (r *topicRun) open(ctx context.Context, store objstore.Store, describe bool) {
	r.store, r.used = Counting(store)
	if r.answer.IsIdle && !describe || r.o.isOver() {
		return
	}
	if r.topic, r.err = r.j.openTopic(ctx, r.store, r.name); r.err == nil {
		r.latest, r.err = r.topic.Latest(ctx)
	}
	if m := r.latest; m != nil && (m.Horizon != m.Last || len(m.Quarantined) > 0) {
		r.answer.IsIdle = false // its notice is new, or lost
	}
}

// size is how much memory the run may take, of the most that it is allowed. A small topic cannot
// take much.
func (r *topicRun) size(most int64) int64 {
	const smallTopic = 4 << 20
	switch {
	case r.latest == nil:
		return 0
	case r.latest.OriginalTotals().Bytes+r.latest.CompactedTotals().Bytes <= smallTopic:
		return min(most, SmallMemory)
	}
	return most
}

// run compacts the topic, and sets the answer.
func (r *topicRun) run(ctx context.Context, memory int64) {
	began := time.Now()
	switch {
	case r.err != nil:
	case r.answer.IsIdle:
		r.answer.State, r.answer.Stop = compactor.StateAlreadyCompacted, compactor.StopEnd
		isEmpty := r.notices.IsEmpty(r.name)
		if m := r.latest; m != nil {
			r.answer.Version, r.answer.Horizon, r.answer.IsIdle, isEmpty = m.Version, m.Horizon, false, m.Last.IsNone()
		}
		if isEmpty {
			r.answer.State = compactor.StateNothingToDo
		}
	default:
		r.j.warnOfSegments(r.o.Memory, r.latest)
		r.answer.RunResult, r.err = r.j.Run(ctx, r.topic, RunOptions{Policy: compactor.Policy{Memory: memory}, Until: r.o.Until})
		if r.err == nil && !r.o.isOver() {
			r.answer.Damaged, _, r.err = r.topic.FindDamage(ctx, r.answer.Manifest, r.lookRequests())
		}
		if r.err == nil {
			r.settle(ctx)
		}
	}
	if r.o.Listed {
		r.isDeleted, r.err = Deleted(ctx, r.store, r.name, r.err)
	}
	r.answer.Actual = Actual{r.used(), time.Since(began).Seconds()}
	if m := cmp.Or(r.answer.Manifest, r.latest); m != nil {
		r.answer.Doubts = health.DoubtsOf(m, commandline.Sync{})
	}
	r.store, r.topic, r.latest, r.answer.Manifest = nil, nil, nil, nil // they take memory until all topics are done
	r.answer.Topic = r.name
	if r.err == nil {
		r.err = damageIn(r.answer)
	}
	r.err = WithCause(ctx, r.err)
}

// lookRequests is how many requests the run may take to look for missing objects. A run that finds
// nothing to do takes at most 8 requests in total, unless an earlier one has found damage: then the
// topic has a notice that its latest version does not name (see settle).
func (r *topicRun) lookRequests() int {
	isIdle := r.answer.State == compactor.StateAlreadyCompacted || r.answer.State == compactor.StateNothingToDo
	wasDamaged := r.notices.HasWork(r.name) && r.answer.Manifest.Notice == 0
	if isIdle && !wasDamaged {
		return 8 - int(r.used().Requests())
	}
	return lookRequests
}

// settle updates the notices of the topic. A damaged topic keeps one, so that every run over all
// topics opens it, and reports the damage until the objects are restored.
func (r *topicRun) settle(ctx context.Context) {
	isDamaged := len(r.answer.Damaged) > 0
	if !r.o.Listed && !isDamaged {
		return // a later run does it
	}
	m := *r.answer.Manifest
	if isDamaged && m.Notice == 0 {
		m.Notice = m.Version
	}
	var due time.Time
	if r.answer.Published != nil {
		due = r.answer.Published.Due
	}
	if err := errors.Join(r.topic.Remind(ctx, r.notices, due), r.topic.Settle(ctx, r.notices, &m)); err != nil {
		r.j.log().Info("the notices of the topic are not up to date", "topic", r.name, "err", err)
	}
}

// damageIn returns an error for the quarantined segments that hold back the topic of a run, or else
// for its damaged objects.
func damageIn(a TopicResult) error {
	var errs []error
	if a.State == compactor.StateQuarantined {
		for _, q := range a.Quarantined {
			errs = append(errs, fmt.Errorf("run %s: %w: %s: %s", a.Topic, compactor.ErrQuarantined, q.Object, q.Cause))
		}
		return errors.Join(errs...)
	}
	const most = 10
	for i, d := range a.Damaged {
		if i == most {
			errs = append(errs, fmt.Errorf("run %s: %d more", a.Topic, len(a.Damaged)-most))
			break
		}
		errs = append(errs, fmt.Errorf("run %s: %w: %s: %s", a.Topic, manifest.ErrDamaged, d.Object, d.Cause))
	}
	return errors.Join(errs...)
}
