package compact

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"os"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/output"
	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/ops/health/lag"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

func report() program.Command {
	return program.Command{
		Name:  "report",
		Usage: "show a topic's segments and its past and next compactions",
		Args:  "[TOPIC...]",
		Flags: []cli.Flag{
			allFlag(),
			stringFlag("html", "save a static copy of the web console to this file; - is standard output"),
			memoryFlag(),
		},
		Detail: `Examples:
  compact report orders
  compact report --all --html report.html

It lists past compactions until compact gc deletes their versions.`,
		Run: func(ctx context.Context, s *program.Session) error {
			if file := s.Flags.String("html"); file != "" {
				return writePage(ctx, s, file)
			}
			return eachTopic(ctx, s, s.Args, func(t *manifest.Topic) (outcomes, error) {
				r, err := reportOn(ctx, s, t)
				switch {
				case err != nil:
				case s.JSON():
					err = s.Out.JSON(r)
				default:
					err = r.print(s.Out, s.Now())
				}
				return nil, err
			})
		},
	}
}

// writePage writes the page of the console for the topics that the arguments name.
func writePage(ctx context.Context, s *program.Session, file string) error {
	store, err := s.Store(ctx)
	if err != nil {
		return err
	}
	names, err := chosenTopics(ctx, s, store, s.Args)
	if err != nil {
		return err
	}
	page, err := newConsole(s, store).Report(ctx, names)
	switch {
	case page == nil:
	case file == "-":
		_, writeErr := s.Out.Write(page)
		err = errors.Join(err, writeErr)
	default:
		err = errors.Join(err, os.WriteFile(file, page, 0o644))
	}
	return err
}

// topicReport is the answer of report.
type topicReport struct {
	*topicStatus
	Footprint compactor.Footprint `json:"footprint"` // of the compacted tier
	Segments  []reportSegment     `json:"segments"`  // of each tier by position
	Runs      []pastRun           `json:"runs"`      // oldest first
	Next      planAnswer          `json:"next"`
}

type reportSegment struct {
	Tier      string         `json:"tier"` // original or compacted
	Range     segments.Range `json:"range"`
	Rows      int64          `json:"rows"`
	LiveRows  int64          `json:"live_rows"`
	DeadShare float64        `json:"dead_share"` // of the rows
	Bytes     int64          `json:"bytes"`
	Moved     bool           `json:"moved,omitempty"` // it shares its file with an original
	Object    string         `json:"object"`
	deprecatedSegment
}

// pastRun is a compaction whose version is kept.
type pastRun struct {
	Version manifest.Version  `json:"version,string"`
	Time    time.Time         `json:"time"`
	Horizon segments.Position `json:"horizon"`
	*manifest.Report
	deprecatedPastRun
	Footprint compactor.Footprint `json:"footprint"`             // after the run
	Wrote     *int64              `json:"wrote_bytes,omitempty"` // if the version before is kept, too
}

func reportOn(ctx context.Context, s *program.Session, t *manifest.Topic) (*topicReport, error) {
	memory, err := memory(s)
	if err != nil {
		return nil, err
	}
	r := &topicReport{Runs: []pastRun{}, Segments: []reportSegment{}}
	var m *manifest.Manifest
	for next, err := range t.Versions(ctx) {
		if err != nil {
			return nil, err
		}
		if next.Report != nil {
			run, err := runOf(ctx, m, next)
			if err == nil && run.Wrote != nil && s.JSON() {
				run.deprecatedPastRun, err = deprecatedPastRunOf(ctx, m, next)
			}
			if err != nil {
				return nil, err
			}
			r.Runs = append(r.Runs, run)
		}
		m = next
	}
	reports, err := lag.Read(ctx, t.Objects())
	if err != nil {
		return nil, err
	}
	if r.topicStatus, err = statusOf(ctx, s, t, m, reports); err != nil {
		return nil, err
	}
	r.Footprint = compactor.FootprintOf(m)
	if err := errors.Join(r.add("original", m.Originals(ctx, manifest.All)), r.add("compacted", m.Compacted(ctx, manifest.All)), r.add("base", m.BaseOnly(ctx))); err != nil {
		return nil, err
	}

	p, err := compactor.NewPlan(ctx, t, m, compactor.Job{Policy: compactor.Policy{Memory: memory}})
	if err != nil {
		return nil, err
	}
	r.Next = planAnswer{Topic: m.Name, Plan: p, Price: priceOf(p.Cost), topic: t, from: m}
	if s.JSON() {
		r.Next.addDeprecated(ctx, s, compactor.Policy{Memory: memory})
	}
	return r, nil
}

func (r *topicReport) add(tier string, list iter.Seq2[*manifest.Segment, error]) error {
	for s, err := range list {
		if err != nil {
			return err
		}
		if s.Object == "" {
			continue
		}
		rows, live := s.Info.Counts.Rows(), s.LiveRows()
		r.Segments = append(r.Segments, reportSegment{
			tier, s.Range, rows, live, rounded(1 - float64(live)/float64(rows)), s.Info.Bytes, s.Moved, s.Object, deprecatedSegment{s.Moved},
		})
	}
	return nil
}

// runOf describes the compaction that made version m. before is the newest kept version below
// m, or nil.
func runOf(ctx context.Context, before, m *manifest.Manifest) (pastRun, error) {
	r := pastRun{
		Version:   m.Version,
		Time:      m.Time.UTC().Truncate(time.Second),
		Horizon:   m.Horizon,
		Report:    m.Report,
		Footprint: compactor.FootprintOf(m),
	}
	if before == nil || before.Version+1 != m.Version {
		return r, nil
	}
	wrote, err := m.BytesSince(ctx, before)
	r.Wrote = &wrote
	return r, err
}

// Other counts the new rows that are not in the view for another reason than a later message.
func (r *pastRun) Other() int64 {
	return r.Rows.Aborted + r.Rows.Markers + r.Rows.Expired + r.Rows.KeylessDropped
}

// OlderDeleted counts the rows of earlier compactions that the run deleted.
func (r *pastRun) OlderDeleted() int64 {
	return r.Older.Superseded + r.Older.Deleted + r.Older.Expired
}

func (r *topicReport) print(out *output.Writer, now time.Time) error {
	l := output.NewList(out).At(now)
	if err := l.AddFields(r.topicStatus); err != nil {
		return err
	}
	if err := l.Close(); err != nil {
		return err
	}
	fmt.Fprintf(out, "\nSegments (compacted: %.2f bytes stored for each live byte)\n", r.Footprint.Amplification)
	table := output.NewTable(out, "tier", "covers", "rows", "live", "dead", "size")
	for _, s := range r.Segments {
		if err := table.Row(s.Tier, s.Range, humanize.Comma(s.Rows), humanize.Comma(s.LiveRows), percent(s.DeadShare), size(s.Bytes)); err != nil {
			return err
		}
	}
	if err := table.Close(); err != nil {
		return err
	}
	fmt.Fprintln(out, "\nCompactions whose versions are kept")
	table = output.NewTable(out, "version", "age", "horizon", "rows", "kept", "superseded", "deleted", "other", "older", "stored")
	for _, run := range r.Runs {
		rows := run.Rows
		if err := table.Row(run.Version, output.Ago(run.Time, now), run.Horizon, rows.In, rows.Kept, rows.Superseded, rows.Deleted, run.Other(),
			run.OlderDeleted(), size(run.Footprint.Bytes)); err != nil {
			return err
		}
	}
	if err := table.Close(); err != nil {
		return err
	}
	fmt.Fprintln(out, "\nThe next run")
	return listPlan(out, "", r.Topic, r.Next.Plan, r.Next.Price)
}

func size(n int64) string { return humanize.IBytes(uint64(n)) }

func percent(share float64) string { return fmt.Sprintf("%.0f %%", 100*share) }
