package compact

import (
	"context"
	"iter"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/ingest/ndjson"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// The files deprecated*.go have the flags, JSON fields and metrics that only scripts for release 0.1.0
// need. Answers embed the fields. docs/reference/upgrading.md lists them with their successors.

// describedTopics is how many topics without new messages a run over all topics opens, only to print their
// versions. If there are more, the requests would cost too much, and it opens none of them.
const describedTopics = 32

type deprecatedRun struct {
	Adopted  compactor.Moved `json:"adopted"`
	Estimate compactor.Cost  `json:"estimate"`
	Tries    int             `json:"tries"`
}

func deprecatedRunOf(r *compactor.Result) deprecatedRun {
	return deprecatedRun{r.Moved, r.Planned, r.Overtaken + 1}
}

type deprecatedPlan struct {
	Now        time.Time        `json:"now"`
	Reclaim    []segments.Range `json:"reclaim"`
	ShareBytes int64            `json:"share_bytes"`
	Estimate   compactor.Cost   `json:"estimate"`
}

// addDeprecated completes a plan and its price. A segment that cannot be read does not make a plan fail,
// so what needs one is left out then.
func (a *planAnswer) addDeprecated(ctx context.Context, s *program.Session, policy compactor.Policy) {
	forecast, err := a.Forecast(ctx, a.topic, a.from, policy, a.Price != nil)
	a.deprecatedPlan = deprecatedPlan{s.Now(), forecast.Reclaim, a.TaskBytes, a.Cost}
	if err != nil {
		s.Log.Info("the size after the run is not known", "topic", a.Topic, "err", err)
	}
	if a.Price != nil {
		a.Price.Before, a.Price.After = compactor.FootprintOf(a.from), forecast.After
	}
}

type deprecatedSegment struct {
	Adopted bool `json:"adopted,omitempty"`
}

type deprecatedPastRun struct {
	Planned *int64 `json:"planned_write_bytes,omitempty"` // if the version before is kept, too
}

func deprecatedPastRunOf(ctx context.Context, before, m *manifest.Manifest) (deprecatedPastRun, error) {
	cost, err := compactor.PlannedCost(ctx, before, m)
	return deprecatedPastRun{&cost.WriteBytes}, err
}

func sampleFlag() cli.Flag {
	return program.FlagGroup(program.RareOptions, boolFlag("sample", "deprecated: the demo always uses the sample that comes with the program"))[0]
}

type deprecatedDemo struct {
	History    string `json:"history"`
	Commits    int    `json:"commits"`     // that added the messages
	InputBytes int64  `json:"input_bytes"` // of the messages as message lines
	Requests   int64  `json:"requests"`
}

// count counts the messages of a commit.
func (d *deprecatedDemo) count(all iter.Seq[segments.Message]) iter.Seq[segments.Message] {
	d.History, d.Commits = "the orders of a sample shop", d.Commits+1
	return func(yield func(segments.Message) bool) {
		var line []byte
		for m := range all {
			line = ndjson.Append(line[:0], &m, []ndjson.Field{ndjson.Key, ndjson.Value})
			if d.InputBytes += int64(len(line)) + 1; !yield(m) {
				return
			}
		}
	}
}
