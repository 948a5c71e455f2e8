package compact

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Several machines share a run: an event makes a plan, each of its tasks is an event, and the last one
// commits it. The answer for a plan has all these events, so that a state machine of AWS Step Functions
// needs no code: see deploy/step-functions.json.

// planEvent asks for a plan.
type planEvent struct {
	Topic string `json:"topic"`
	Tasks int    `json:"tasks"` // of each kind; 0: as many as the memory requires

	Backfill bool `json:"backfill,omitempty"` // of the topic's source in the sync file

	Through *segments.Position `json:"through,omitempty"` // the goal of the first plan, if this is a later one
}

// taskEvent is a task of a plan.
type taskEvent struct {
	Plan  manifest.JobID `json:"plan"`
	Index int            `json:"index"`
}

// commitEvent commits a plan.
type commitEvent struct {
	Plan manifest.JobID `json:"plan"`
}

// events are what is left to do of a plan: all of Import, of Hash, which are optional, of Resolve and of Write, and then Commit.
// Next asks for another plan, if the memory was not enough for all that the topic had at the first one.
type events struct {
	Topic   string  `json:"topic"`
	State   string  `json:"state"` // planned, or nothing_to_do
	Import  []event `json:"import"`
	Hash    []event `json:"hash"`
	Resolve []event `json:"resolve"`
	Write   []event `json:"write"`
	Commit  *event  `json:"commit,omitempty"`
	Next    *event  `json:"next,omitempty"`
}

// errPlanned is the error of an event about a plan.
type errPlanned struct{ error }

func (e *errPlanned) Unwrap() error { return e.error }

// isPlanned reports whether e is about a plan.
func (e *event) isPlanned() bool { return e.Plan != nil || e.Task != nil || e.Commit != nil }

// isOfPlan is isPlanned for the body of a request.
func isOfPlan(body []byte) bool {
	var e event
	return json.Unmarshal(body, &e) == nil && e.isPlanned()
}

// planned answers an event about a plan.
func (w *worker) planned(ctx context.Context, s *program.Session, e *event) (any, error) {
	if e.Plan != nil && e.Plan.Backfill {
		y, err := w.syncerOfBackfill()
		if err != nil {
			return nil, err
		}
		p, err := y.planBackfill(ctx, e.Plan.Topic, e.Plan.Tasks)
		if err != nil {
			return nil, err
		}
		return eventsOfBackfill(p), nil
	}
	if e.Plan != nil {
		policy := compactor.Policy{Memory: w.maxMemory, Tasks: e.Plan.Tasks}
		p, err := makePlan(ctx, s, w.store, e.Plan.Topic, policy, true)
		if err != nil {
			return nil, err
		}
		return eventsOf(p, *e.Plan), nil
	}
	id := ""
	if e.Task != nil {
		id = string(e.Task.Plan)
	} else {
		id = string(e.Commit.Plan)
	}
	p, err := openPlan(ctx, s, w.store, id, w.maxMemory, w.syncerOfBackfill)
	if err != nil {
		return nil, err
	}
	if e.Task != nil {
		return p.do(ctx, s, e.Task.Index)
	}
	if p.syncer == nil {
		return p.commit(ctx, s)
	}
	answers, err := p.syncer.commitBackfill(ctx, p, true)
	if err != nil {
		return nil, err
	}
	return answers[0], nil
}

func (w *worker) syncerOfBackfill() (*syncer, error) {
	if w.syncer == nil {
		return nil, program.Missing(errors.New("a backfill needs its sync file; name it with --sync or LEDGERFOLD_SYNC"))
	}
	return w.syncer, nil
}

func noEvents(topic string) events {
	return events{Topic: topic, State: "nothing_to_do", Import: []event{}, Hash: []event{}, Resolve: []event{}, Write: []event{}}
}

func eventsOfBackfill(p backfillAnswer) events {
	all := noEvents(p.Topic)
	if p.Planned == nil {
		return all
	}
	all.State, all.Commit = "planned", &event{Commit: &commitEvent{p.ID}}
	for round, list := range []*[]event{&all.Import, &all.Hash, &all.Resolve, &all.Write} {
		for _, index := range p.Rounds[round] {
			*list = append(*list, event{Task: &taskEvent{p.ID, index}})
		}
	}
	return all
}

func eventsOf(p planAnswer, asked planEvent) events {
	all := noEvents(p.Topic)
	if p.ID == "" {
		return all
	}
	all.State, all.Commit = "planned", &event{Commit: &commitEvent{p.ID}}
	if p.Left != nil {
		if asked.Through = cmp.Or(asked.Through, &p.Left.Through); p.To.Before(*asked.Through) {
			all.Next = &event{Plan: &asked}
		}
	}
	for i := range p.HashTasks {
		all.Hash = append(all.Hash, event{Task: &taskEvent{p.ID, len(p.Tasks) + i}})
	}
	for i, task := range p.Tasks {
		e := event{Task: &taskEvent{p.ID, i}}
		if task.Kind == compactor.TaskResolve {
			all.Resolve = append(all.Resolve, e)
		} else {
			all.Write = append(all.Write, e)
		}
	}
	return all
}
