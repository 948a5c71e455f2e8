package compact

import (
	"context"
	"encoding/json"
	"errors"
	"iter"

	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/output"
	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/segments"
)

func run() program.Command {
	return program.Command{
		Name:  "run",
		Usage: "compact topics to the latest message of each key",
		Args:  "[TOPIC...]",
		Flags: append([]cli.Flag{allFlag()}, workerFlags()...),
		Detail: `Example:
  compact run --all --max-duration 10m

If you do not use compact sync, run this command regularly, for example every 15 minutes. Runs can
overlap. If a run is killed or reaches its time or memory limit, no message is lost, and the next
run continues.

It prints one line per topic, with the number of rows kept and removed. With --all, topics with new
messages are compacted in parallel, and idle topics are only listed. JSON output includes the
versions of idle topics if there are at most 32.

If one topic fails, the others are still compacted. Missing or damaged objects give exit code 6;
compaction stops just before a damaged segment.`,
		Run: func(ctx context.Context, s *program.Session) error {
			maxMemory, maxDuration, err := limits(s)
			if err != nil {
				return err
			}
			// A signal ends ctx, which stops the whole command.
			requests, until, stop := jobs.Deadline(ctx, context.WithoutCancel(ctx), maxDuration)
			defer stop()
			store, err := s.Store(requests)
			if err != nil {
				return jobs.WithCause(requests, err)
			}
			var names []string
			if !s.Flags.Bool("all") || len(s.Args) > 0 {
				if names, err = chosenTopics(requests, s, store, s.Args); err != nil {
					return jobs.WithCause(requests, err)
				}
			}
			var failures program.Failures
			report, metrics := newRunReport(s), newMetrics(s, "run")
			defer metrics.publish(requests)
			o := jobs.TopicsOptions{Listed: s.Flags.Bool("all"), Every: s.Flags.Bool("every-topic"), Until: until, Memory: maxMemory}
			if s.JSON() {
				o.Describe = describedTopics
			}
			for answer, err := range runs(requests, s, store, names, o, metrics) {
				if err != nil && ctx.Err() != nil {
					return err
				}
				if answer.State != "" {
					if err := report.add(answer); err != nil && !errors.Is(err, output.ErrClosed) {
						failures.Add(err)
					}
				}
				failures.Add(err)
			}
			failures.Add(report.close())
			return failures.Err()
		},
	}
}

// runs runs topics, and adds their figures to m.
func runs(ctx context.Context, s *program.Session, store objstore.Store, names []string, o jobs.TopicsOptions, m *metrics) iter.Seq2[runAnswer, error] {
	return func(yield func(runAnswer, error) bool) {
		for result, err := range runner(s).RunTopics(ctx, store, names, o) {
			a := runAnswer{TopicResult: result}
			if a.Topic != "" {
				f := newFigures(ctx, a.Topic, err, a.Actual, a.outcomes())
				if a.State != "" || len(a.Doubts) > 0 {
					f.doubts = segments.Some(len(a.Doubts))
				}
				m.add(f)
				jobs.WarnOfDoubts(s.Log, a.Topic, a.Doubts)
			}
			if !yield(a, err) {
				return
			}
		}
	}
}

// runAnswer is the result of a run as it is printed.
type runAnswer struct {
	jobs.TopicResult

	// What failed after the compaction, for clients that see neither standard error nor an exit code.
	Code  program.Code `json:"exit_code,omitempty"`
	Error string       `json:"error,omitempty"`
}

// MarshalJSON leaves out what is not known of a topic that was not opened.
func (a runAnswer) MarshalJSON() ([]byte, error) {
	if !a.IsIdle {
		type answer runAnswer
		return json.Marshal(struct {
			answer
			deprecatedRun
		}{answer(a), deprecatedRunOf(&a.Result)})
	}
	return json.Marshal(struct {
		Topic string          `json:"topic"`
		State compactor.State `json:"state"`
		manifest.Report
		Stop   compactor.Stop  `json:"stop"`
		Wrote  compactor.Wrote `json:"wrote"`
		Actual jobs.Actual     `json:"actual"`
		deprecatedRun
	}{a.Topic, a.State, a.Report, a.Stop, a.Wrote, a.Actual, deprecatedRunOf(&a.Result)})
}

func (a *runAnswer) outcomes() outcomes {
	r := a.Rows
	if a.State == "" {
		return nil
	}
	return outcomes{
		"kept": r.Kept, "superseded": r.Superseded, "deleted": r.Deleted, "aborted": r.Aborted,
		"markers": r.Markers, "expired": r.Expired, "keyless_dropped": r.KeylessDropped,
	}
}

// runReport prints the results of runs: each JSON line at once, and a table at the end.
type runReport struct {
	s     *program.Session
	table *output.Table
}

func newRunReport(s *program.Session) *runReport {
	return &runReport{s, output.NewTable(s.Out, "topic", "state", "horizon", "new rows", "kept", "older removed", "requests")}
}

func (r *runReport) add(result runAnswer) error {
	if r.s.JSON() {
		if err := r.s.Out.JSON(result); err != nil {
			return err
		}
		return r.s.Out.Flush()
	}
	rows, older := result.Rows, result.Older
	horizon := output.Text(result.Horizon)
	if result.IsIdle {
		horizon = ""
	}
	return r.table.Row(result.Topic, result.State, horizon, rows.In, rows.Kept,
		older.Superseded+older.Deleted+older.Expired, result.Actual.Requests())
}

func (r *runReport) close() error { return r.table.Close() }
