package manifest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/segments"
)

type operation struct {
	name    string
	mayMiss bool // an object that it lists or looks for may be gone
	do      func(ctx context.Context, t *Topic) (answer any, err error)
}

// operations are all that can be done with a topic. Each returns an answer, and is
// complete if it is done again after a failure.
var operations = []operation{
	{"names", false, func(ctx context.Context, t *Topic) (any, error) {
		var names []string
		for name, err := range Names(ctx, t.store) {
			if err != nil {
				return nil, err
			}
			names = append(names, name)
		}
		return names, nil
	}},
	{"latest", false, func(ctx context.Context, t *Topic) (any, error) { return version(t.Latest(ctx)) }},
	{"at", false, func(ctx context.Context, t *Topic) (any, error) { return version(t.At(ctx, 3)) }},
	{"at a tagged version", false, func(ctx context.Context, t *Topic) (any, error) { return version(t.At(ctx, 1)) }},
	{"at a pinned version", false, func(ctx context.Context, t *Topic) (any, error) { return version(t.At(ctx, 2)) }},
	{"as of", false, func(ctx context.Context, t *Topic) (any, error) {
		return version(t.AsOf(ctx, epoch.Add(4*time.Hour)))
	}},
	{"producer", false, func(ctx context.Context, t *Topic) (any, error) {
		m, err := t.Latest(ctx)
		if err != nil {
			return nil, err
		}
		p, isKnown, err := m.Producer(ctx, "producer 267") // in the last node
		return fmt.Sprint(p, isKnown), err
	}},
	{"versions", true, func(ctx context.Context, t *Topic) (any, error) {
		var all []Version
		for m, err := range t.Versions(ctx) {
			if err != nil {
				return nil, err
			}
			all = append(all, m.Version)
		}
		return all, nil
	}},
	{"tags", false, func(ctx context.Context, t *Topic) (any, error) { return t.Tags(ctx) }},
	{"tagged", false, func(ctx context.Context, t *Topic) (any, error) { return t.Tagged(ctx, "first") }},
	{"held", false, func(ctx context.Context, t *Topic) (any, error) { return t.Held(ctx) }},
	{"tag", false, func(ctx context.Context, t *Topic) (any, error) { return nil, t.Tag(ctx, "new", 3, false) }},
	{"move a tag", false, func(ctx context.Context, t *Topic) (any, error) { return nil, t.Tag(ctx, "first", 3, true) }},
	{"untag", false, func(ctx context.Context, t *Topic) (any, error) {
		_, err := t.Untag(ctx, "first")
		if errors.Is(err, ErrTagNotFound) {
			err = nil // an earlier try has deleted it
		}
		return nil, err
	}},
	{"pin", false, func(ctx context.Context, t *Topic) (any, error) { return nil, t.Pin(ctx, 4, "another") }},
	{"unpin", false, func(ctx context.Context, t *Topic) (any, error) { return nil, t.Unpin(ctx, 2, "reader") }},
	{"commit", false, func(ctx context.Context, t *Topic) (any, error) {
		return version(t.Commit(ctx, attempt("9", appending(stretch("J9/0", at(2, 0), at(3, 0))))))
	}},
	{"garbage", false, func(ctx context.Context, t *Topic) (any, error) {
		c, err := t.PlanCollection(ctx, Keep{Since: epoch.Add(100 * time.Hour), MinJob: "J0"})
		if err != nil {
			return nil, err
		}
		all := make(map[Garbage]bool) // a listing may repeat some
		for g, err := range c.Garbage(ctx) {
			if err != nil {
				return nil, err
			}
			all[g] = true
		}
		return all, nil
	}},
	{"collect", false, func(ctx context.Context, t *Topic) (any, error) {
		c, err := t.PlanCollection(ctx, Keep{Since: epoch.Add(100 * time.Hour), MinJob: "J0"})
		if err == nil {
			err = c.Commit(ctx, Change{Job: "J9"})
		}
		if err == nil {
			err = c.Delete(ctx, func(Garbage) {})
		}
		return nil, err
	}},
	{"group", false, func(ctx context.Context, t *Topic) (any, error) {
		g, err := t.TakeGroup(ctx, "g", "worker")
		for n := 1; err == nil && n < 4; n++ {
			err = g.Save(ctx, json.RawMessage(fmt.Sprint(n)))
		}
		return nil, err
	}},
	{"groups", false, func(ctx context.Context, t *Topic) (any, error) {
		groups, err := t.Groups(ctx)
		return fmt.Sprint(groups), err
	}},
	{"checkpoints", true, func(ctx context.Context, t *Topic) (any, error) {
		_, err := t.SavePlan(ctx, "J8", note{"plan"})
		if err == nil {
			_, err = t.SaveCheckpoint(ctx, "J8", "task", note{"result"})
		}
		var result note
		if err == nil {
			_, err = t.LoadCheckpoint(ctx, "J8", "task", &result)
		}
		return result, err
	}},
	{"plans", false, func(ctx context.Context, t *Topic) (any, error) {
		jobs, err := t.SavedPlans(ctx)
		return slices.Compact(jobs), err // a listing may repeat some
	}},
	{"resume", true, func(ctx context.Context, t *Topic) (any, error) {
		name, err := TopicOfPlan(ctx, t.store, "J7")
		var plan note
		if err == nil {
			_, err = t.LoadPlan(ctx, "J7", &plan)
		}
		return name + plan.Text, err
	}},
	{"delete checkpoints", false, func(ctx context.Context, t *Topic) (any, error) { return nil, t.DeleteCheckpoints(ctx, "J7") }},
	{"delete", false, func(ctx context.Context, t *Topic) (any, error) { return nil, t.Delete(ctx, Change{}) }},
	{"create", false, func(ctx context.Context, t *Topic) (any, error) {
		_, err := Create(ctx, t.store, NewTopic{Name: "another"}, t.env)
		return nil, err
	}},
}

type note struct{ Text string }

func version(m *Manifest, err error) (any, error) {
	if err != nil {
		return nil, err
	}
	return fmt.Sprint(m.Version, m.Last), nil
}

// sweepStart is a topic with all that operations use: a tag, a pin, a group, a plan, expired
// versions and lists with nodes.
func sweepStart(t *testing.T) *mem.Store {
	s := new(mem.Store)
	ctx := t.Context()
	topic := newUsedTopic(t, s)
	m, err := topic.Latest(ctx)
	if err != nil {
		t.Fatal(err)
	}
	long := appendTo(m, "J6", at(2, 0))
	for i := range 300 {
		long.Producers = append(long.Producers, Producer{Name: fmt.Sprintf("producer %03d", i), Epochs: []Epoch{{}}})
	}
	g, groupErr := topic.TakeGroup(ctx, "old", "worker")
	_, planErr := topic.SavePlan(ctx, "J7", note{"plan"})
	if err := errors.Join(topic.Tag(ctx, "first", 1, false), topic.Pin(ctx, 2, "reader"), groupErr, g.Save(ctx, json.RawMessage("7")), planErr); err != nil {
		t.Fatal(err)
	}
	mustCommit(t, topic, "6", long)
	mustCommit(t, topic, "7", expire{ExpiredBefore: 3})
	return s
}

func copyOf(t *testing.T, s *mem.Store) *mem.Store {
	c := new(mem.Store)
	for e := range s.List(t.Context(), "", "") {
		body, err := s.Get(t.Context(), e.Key, e.Bytes)
		if err == nil {
			err = c.Put(t.Context(), e.Key, bytes.NewReader(body))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return c
}

// contents describes what there is in a store, without ids and numbers that a second try
// changes. It fails if a version has lost an object.
func contents(t *testing.T, s objstore.Store) string {
	t.Helper()
	ctx := t.Context()
	all := names(t, s)
	topic, err := Open(ctx, s, "orders", env())
	if errors.Is(err, ErrTopicNotFound) {
		return fmt.Sprint(all)
	}
	var m *Manifest
	if err == nil {
		m, err = topic.Latest(ctx)
	}
	if err != nil {
		t.Fatal(err)
	}
	for m, err := range topic.Versions(ctx) {
		if err != nil {
			t.Fatal(err)
		}
		for _, object := range namesOf(t, m) {
			if job, _ := JobOf(object); job != "J6" && job != "J9" { // never put
				if _, err := s.Get(ctx, topic.key(object), 1<<20); err != nil {
					t.Fatalf("version %d: %v", m.Version, err)
				}
			}
		}
	}
	tags, err1 := topic.Tags(ctx)
	held, err2 := topic.Held(ctx)
	plans, err3 := topic.SavedPlans(ctx)
	groups, err4 := topic.Groups(ctx)
	if err := errors.Join(err1, err2, err3, err4); err != nil {
		t.Fatal(err)
	}
	data := slices.DeleteFunc(objectsOf(t, topic), func(key string) bool { return key[0] == 'm' || key[0] == 'p' })
	text := fmt.Sprint(all, m.Last, m.ExpiredBefore > 3, tags, held, plans, data)
	for _, g := range groups {
		text += fmt.Sprint(g.Name, string(g.State))
	}
	return text
}

// faultsOf lists the faults that can happen to a call.
var faultsOf = map[fault.Verb][]fault.Fault{
	fault.Put:    {fault.Before, fault.After, fault.Late, fault.Twice, fault.Denied},
	fault.Delete: {fault.Before, fault.After, fault.Late},
	fault.Get:    {fault.Before, fault.Missing, fault.Wrong},
	fault.List:   {fault.Before, fault.Short, fault.Wrong}, // listings are complete or fail
}

// TestNoFaultMakesAWrongAnswer fails each store call of each operation in each way. An
// operation that succeeds has answered and done the same as without a fault. After one that
// fails, the next try succeeds, and the result is the same.
func TestNoFaultMakesAWrongAnswer(t *testing.T) {
	tier.Slow(t)
	start := sweepStart(t)
	for _, op := range operations {
		t.Run(op.name, func(t *testing.T) {
			t.Parallel()
			do := func(s objstore.Store) (string, error) {
				topic, err := Open(t.Context(), s, "orders", env())
				if err != nil {
					return "", err
				}
				answer, err := op.do(t.Context(), topic)
				return fmt.Sprint(answer), err
			}
			calm := copyOf(t, start)
			var mu sync.Mutex
			var calls []fault.Op
			want, err := do(fault.New(calm, func(call fault.Op) fault.Fault {
				mu.Lock()
				defer mu.Unlock()
				calls = append(calls, call)
				return fault.None
			}))
			if err != nil {
				t.Fatal(err)
			}
			wantContents := contents(t, calm)
			for _, call := range calls {
				for _, f := range faultsOf[call.Verb] {
					if f == fault.Missing && op.mayMiss {
						continue
					}
					base := copyOf(t, start)
					faulty := fault.New(base, fault.At(call.N, f))
					got, err := do(faulty)
					if err == nil && got != want {
						t.Errorf("fault %d of %+v: got %s, want %s", f, call, got, want)
					}
					if err := faulty.Deliver(t.Context()); err != nil && !errors.Is(err, objstore.ErrExists) {
						t.Fatal(err)
					}
					if err != nil {
						again, err := do(base)
						if err == nil && again != want || err != nil && !errors.Is(err, ErrTopicNotFound) {
							t.Errorf("fault %d of %+v: the next try got %s, %v, want %s", f, call, again, err, want)
						}
					}
					if got := contents(t, base); got != wantContents {
						t.Errorf("fault %d of %+v: %v; there is\n%s, want\n%s", f, call, err, got, wantContents)
					}
				}
			}
		})
	}
}

// TestDamagedObjectsAreNamed damages the last object of each folder in turn. Operations that
// fail by it say which object is corrupt.
func TestDamagedObjectsAreNamed(t *testing.T) {
	start := sweepStart(t)
	for _, folder := range []string{"topics/", "T1/m/", "T1/p/", "T1/tag/", "T1/group/", "T1/j/", "plans/"} {
		for _, damage := range []string{"", "{", `{"format":1}`, `[]`, "null"} {
			s := copyOf(t, start)
			key := ""
			for entry := range s.List(t.Context(), folder, "") {
				key = entry.Key
			}
			if err := errors.Join(s.Delete(t.Context(), key), s.Put(t.Context(), key, strings.NewReader(damage))); err != nil {
				t.Fatal(err)
			}
			named := false
			for _, op := range operations {
				copied := copyOf(t, s)
				topic, err := Open(t.Context(), copied, "orders", env())
				if err == nil {
					_, err = op.do(t.Context(), topic)
				}
				if err == nil {
					continue
				}
				named = true
				if !errors.Is(err, segments.ErrCorrupt) || !strings.Contains(err.Error(), strings.TrimPrefix(key, "T1/")) {
					t.Errorf("%s is %q: %s says %v", key, damage, op.name, err)
				}
			}
			if !named {
				t.Errorf("%s is %q, and no operation fails", key, damage)
			}
		}
	}
}
