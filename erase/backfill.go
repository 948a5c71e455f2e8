package erase

import (
	"context"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/append/heldrejects"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// backfillRejects is the rejects that the plans of backfills hold until their commits. The source still has these records, so a plan is
// deleted even if its rejects only mention a key.
type backfillRejects struct {
	judge *judge
	plans []manifest.JobID // that have the keys
}

func (p *backfillRejects) name() Held {
	return Held{By: string(manifest.PlaceRejects), Place: "the plan of a backfill"}
}

func (p *backfillRejects) report(*Result) {}

func (p *backfillRejects) look(ctx context.Context) ([]Held, error) {
	p.plans = nil
	t := p.judge.finder.topic
	m, err := t.Recent(ctx)
	if err != nil || m.Backfill.Plan == "" {
		return nil, err
	}
	for held, err := range heldrejects.All(ctx, t) {
		if err != nil {
			return nil, err
		}
		for i := range held.Messages {
			_, v, err := p.judge.decide(ctx, &held.Messages[i], false)
			if err != nil {
				return nil, err
			}
			if v != unrelated && !slices.Contains(p.plans, held.Plan) {
				p.plans = append(p.plans, held.Plan)
			}
		}
	}
	if len(p.plans) == 0 {
		return nil, nil
	}
	return []Held{p.name().because("its tasks have rejected records of the keys")}, nil
}

func (p *backfillRejects) clear(ctx context.Context) error {
	for _, plan := range p.plans {
		if err := p.judge.finder.topic.DeleteCheckpoints(ctx, plan); err != nil {
			return err
		}
	}
	return nil
}

// forgetBackfill deletes what is left of a committed backfill. Its lists of table files have the bounds of keys and values.
func forgetBackfill(ctx context.Context, t *manifest.Topic) error {
	m, err := t.Recent(ctx)
	if err != nil || m.Backfill.CommittedIn == 0 {
		return err
	}
	return t.DeleteCheckpoints(ctx, m.Backfill.Plan)
}
