package compact

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// worker compacts topics on request, for serve and lambda. It processes one request at a time,
// because each may use all the memory. A repeated request does no harm: its run finds nothing
// to do.
type worker struct {
	s           *program.Session
	store       objstore.Store
	maxMemory   int64
	maxDuration manifest.Duration
	metrics     *metrics
	busy        chan struct{} // has an element during a request
	page        http.Handler  // shows the store in a browser; nil: nothing does
	guard       guard
	syncer      *syncer // nil: there is no file
}

func workerFlags() []cli.Flag {
	every := boolFlag("every-topic", "when compacting all topics, include those that appear idle; use once after restoring a backup")
	return slices.Concat([]cli.Flag{every}, limitFlags(), metricsFlags())
}

func newWorker(ctx context.Context, s *program.Session) (_ *worker, err error) {
	w := &worker{s: s, metrics: newMetrics(s, "run"), busy: make(chan struct{}, 1)}
	w.metrics.latest = map[string]figures{}
	if name := s.Flags.String("sync"); name != "" {
		if w.syncer, err = newSyncer(ctx, s, name, deltaTables); err != nil {
			return nil, err
		}
		w.syncer.metrics.latest = map[string]figures{}
		w.store, w.maxMemory, w.maxDuration = w.syncer.store, w.syncer.limits.Memory, manifest.Duration(w.syncer.limits.Duration)
		return w, nil
	}
	if w.maxMemory, w.maxDuration, err = limits(s); err != nil {
		return nil, err
	}
	w.store, err = s.Store(ctx)
	return w, err
}

// event is the body of a request. Other fields are ignored, so that an event of AWS
// EventBridge can be used as it is.
type event struct {
	ID     string   `json:"id,omitempty"`     // for the log
	Topics []string `json:"topics,omitempty"` // absent: all topics

	Sync json.RawMessage `json:"sync,omitempty"` // for Lambda; see synced.go

	// One of these, for machines that share a run; see planned.go.
	Plan   *planEvent   `json:"plan,omitempty"`
	Task   *taskEvent   `json:"task,omitempty"`
	Commit *commitEvent `json:"commit,omitempty"`
}

// failure is the answer for a topic that could not be run, or, without a topic, for a
// request.
type failure struct {
	Topic string       `json:"topic,omitempty"`
	State string       `json:"state"`
	Code  program.Code `json:"exit_code"` // of compact run for the same error
	Error string       `json:"error"`
}

// do compacts the topics of an event, and returns an answer for each. It also prints the answers
// and logs failures, because the client may not wait.
//
// It commits what is complete and ends before the deadline of ctx, or when lifetime ends because
// the process has to end. If the client disconnects, it continues.
func (w *worker) do(ctx, lifetime context.Context, body []byte) ([]any, *program.Failures) {
	return w.alone(ctx, func() ([]any, *program.Failures) {
		maxDuration := w.maxDuration
		if end, ends := ctx.Deadline(); ends {
			if isOfPlan(body) { // such a step keeps little of its work if it stops, so each retry would stop again
				maxDuration = manifest.Forever
			}
			maxDuration = min(maxDuration, manifest.Duration(time.Until(end)))
		}
		ctx, until, stop := jobs.Deadline(context.WithoutCancel(ctx), lifetime, maxDuration)
		defer stop()
		defer w.metrics.publish(ctx)
		return w.run(ctx, body, jobs.TopicsOptions{Until: until, Memory: w.maxMemory})
	})
}

// alone answers a request when no other is under way.
func (w *worker) alone(ctx context.Context, answer func() ([]any, *program.Failures)) ([]any, *program.Failures) {
	select {
	case w.busy <- struct{}{}:
		defer func() { <-w.busy }()
		return answer()
	case <-ctx.Done():
		return refused(ctx.Err())
	}
}

func (w *worker) run(ctx context.Context, body []byte, o jobs.TopicsOptions) ([]any, *program.Failures) {
	s := *w.s
	answers, failures := []any{}, new(program.Failures)
	add := func(topic string, answer any, err error) {
		if err != nil {
			failures.Add(err)
			f := failure{topic, "failed", program.CodeOf(err), program.Redact(err)}
			s.Log.Error("failed", "topic", f.Topic, "exit_code", int(f.Code), "err", f.Error)
			if a, isRun := answer.(runAnswer); isRun && a.State != "" {
				a.Code, a.Error = f.Code, f.Error
				answer = a
			} else {
				answer = f
			}
		}
		answers = append(answers, answer)
		_ = s.Out.JSON(answer) // the client gets the answer, too
		_ = s.Out.Flush()
	}

	var e event
	if err := json.Unmarshal(body, &e); err != nil && len(body) > 0 {
		add("", nil, program.Usagef(`want an event like {"topics":["name"]}: %w`, err))
		return answers, failures
	}
	if e.ID != "" {
		s.Log = s.Log.With("event", e.ID)
	}
	if e.isPlanned() {
		answer, err := w.planned(ctx, &s, &e)
		if err != nil {
			err = &errPlanned{err}
		}
		add("", answer, err)
		return answers, failures
	}
	if e.Topics == nil {
		o.Listed, o.Every, o.Describe = true, s.Flags.Bool("every-topic"), describedTopics
	}
	for answer, err := range runs(ctx, &s, w.store, e.Topics, o, w.metrics) {
		add(answer.Topic, answer, err)
	}
	return answers, failures
}
