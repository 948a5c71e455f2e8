package compact

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/output"
	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/internal/ops/health"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/ops/repair"
	"github.com/ledgerfold/ledgerfold/internal/ops/resync"
	"github.com/ledgerfold/ledgerfold/internal/ops/syncfile"
	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
)

// RepairCommand returns the command that repairs topics and their tables of a format.
func RepairCommand(format TableFormat) program.Command {
	name := commandline.ProgramFor(format.Kind)
	return program.Command{
		Name:     "repair",
		Usage:    "choose and run the remedy for a topic that is not healthy",
		Args:     "[TOPIC]",
		NoStore:  true,
		Explicit: []string{"yes", "missing"},
		Flags: slices.Concat([]cli.Flag{
			stringFlag("sync", "sync file with the source of the topic (default: ./"+pipeline.DefaultFile+")"),
			boolFlag("dry-run", "show the steps, and how many rows a resync would change"),
			boolFlag("yes", "do not ask before rows are deleted"),
			stringFlag("missing", "run a resync, and keep or delete the rows that are not in the source"),
			boolFlag("verify", "also read all stored data, to find corrupt key indexes and table files"),
			memoryFlag(),
		}, format.Flags),
		Detail: `Examples:
  ` + name + ` repair
  ` + name + ` repair orders --dry-run

Runs a sync cycle, and then whatever the topic still needs:
  compare  read the source again, which can undo a restore or a manual import
  index    make missing key indexes again
  rebuild  compact the log again after a change of fold or order
  resync   read the source again, and apply the differences
  types    give a column its type back, once no value makes it text
  table    write a damaged table again from its topic

On a terminal, it then offers to acknowledge what no step has ended.

It names each step before it begins. It asks before it undoes a restore or a manual import, before
a resync deletes rows, undoes an overwritten file or returns to the former source, and before a
rebuild ends fold=all. Without a terminal, it stops there unless you add --yes. If only a person
can help, it says how, and exits with a code other than 0. Without a topic, it repairs all of them.`,
		Run: func(ctx context.Context, s *program.Session) error { return runRepair(ctx, s, format) },
	}
}

// repairSyncer returns the syncer of the file that the command should use. Its file is empty if there is none.
func repairSyncer(ctx context.Context, s *program.Session, format TableFormat) (_ *syncer, hasFile bool, _ error) {
	if name := s.Flags.String("sync"); name != "" {
		y, err := newSyncer(ctx, s, name, format)
		return y, true, err
	}
	if _, err := os.Stat(pipeline.DefaultFile); err == nil {
		if err := checkOwnStore(ctx, s); err != nil {
			return nil, false, err
		}
		y, err := defaultSyncer(ctx, s, format)
		return y, true, err
	}
	if _, err := s.StoreAddress(ctx); err != nil {
		return nil, false, err
	}
	y := &syncer{s: s, format: format, file: pipeline.Empty(), metrics: newMetrics(s, "sync")}
	return y, false, y.open(ctx)
}

// checkOwnStore refuses --store if that is not the store of the default file. The file's sources would replace the rows of that store.
func checkOwnStore(ctx context.Context, s *program.Session) error {
	address, err := syncfile.StoreOf(ctx, pipeline.DefaultFile)
	if !s.IsTyped("store") || err != nil || address == "" || program.IsSameStore(address, s.Flags.String("store")) {
		return nil // reading the file reports that error
	}
	return program.Usagef("the store of %s is %s, and not that of --store", pipeline.DefaultFile, address).
		WithHint("name the sync file that fills that store with --sync, or run the repair in a folder without one")
}

func runRepair(ctx context.Context, s *program.Session, format TableFormat) error {
	env := pipeline.Env{DryRun: s.Flags.Bool("dry-run"), Missing: resync.Missing(s.Flags.String("missing")), Lifetime: ctx}
	topic := cmp.Or(s.Args...)
	switch {
	case len(s.Args) > 0 && topic == "":
		return program.Usagef("the topic is empty").WithHint("is a variable not set? Nothing was done")
	case env.Missing != "" && topic == "":
		return program.Usagef("--missing needs a topic").WithHint("name one, as in `%s repair TOPIC --missing %s`", s.Program, env.Missing)
	case env.Missing != "" && env.Missing != resync.Keep && env.Missing != resync.Delete:
		return program.Usagef("--missing is %q, want keep or delete", env.Missing)
	}
	y, hasFile, err := repairSyncer(ctx, s, format)
	if err != nil {
		return err
	}
	y.limits.Duration = 0 // that of the file is for scheduled cycles
	s.Log = slog.New(withoutDoubts{s.Log.Handler()})
	env, _ = y.prepare(env)
	r := repairPrinter{s: s, isDryRun: env.DryRun, verifies: s.Flags.Bool("verify")}
	job := repair.Job{Env: env, Memory: y.limits.Memory, Announce: r.announce, Confirm: func(question string) error { return confirmRepair(ctx, s, question) }}
	job.Choose = func(refusal *resync.Undecided) resync.Missing {
		return chooseMissing(ctx, s, y.file.Hide(refusal.Reason))
	}
	job.Accept = func(p health.Problem) bool { return offerAcknowledgement(ctx, s, p) }
	job.Verifies = r.verifies
	if hasFile {
		job.File = y.file
	}
	err = job.Run(ctx, topic, r.done)
	if errors.Is(err, repair.ErrOtherProgram) {
		return program.Usagef("%w", err)
	}
	r.failures.Add(err)
	if r.healthy > 0 && !s.JSON() {
		subject := cmp.Or(output.Escape(topic), countOf(r.healthy, "topic"))
		switch {
		case r.healthy == r.topics:
		case topic != "": // it has a history, and one of the two is healthy
			subject = output.Escape(r.lastHealthy)
		default:
			subject = countOf(r.healthy, "other topic")
		}
		fmt.Fprintf(s.Out, "%s: nothing to repair.\n", subject)
		if !job.Verifies && r.failures.Err() == nil && r.needPerson == 0 {
			fmt.Fprintln(s.Out, "If a query fails, add --verify, which also reads the stored data.")
		}
	}
	if r.needPerson > 0 && !env.DryRun {
		r.failures.Add(fmt.Errorf("%s cannot be repaired without you", countOf(r.needPerson, r.subject())))
	}
	return r.failures.Err()
}

// withoutDoubts drops the warnings about doubts, which a repair either ends or prints itself.
type withoutDoubts struct{ slog.Handler }

func (h withoutDoubts) Handle(ctx context.Context, r slog.Record) error {
	if r.Message == jobs.DoubtWarning {
		return nil
	}
	return h.Handler.Handle(ctx, r)
}

func confirmRepair(ctx context.Context, s *program.Session, question string) error {
	_ = s.Out.Flush() // the program reports errors of the output at its end
	switch {
	case s.Flags.Bool("yes"):
		return nil
	case !s.Interactive:
		return program.Usagef("the repair needs your consent. %s", question).WithHint("add --yes to go on. That step has changed nothing")
	case !slices.Contains([]string{"yes", "y"}, strings.ToLower(s.Ask(ctx, question+" Type yes to go on: "))):
		return program.Usagef("the answer was not yes").WithHint("that step has changed nothing")
	}
	return nil
}

// chooseMissing lets a person decide about the rows that an incomplete source lacks. --yes does not: the rows may well be right.
func chooseMissing(ctx context.Context, s *program.Session, reason string) resync.Missing {
	if !s.Interactive {
		return ""
	}
	answer := resync.Missing(s.Ask(ctx, "The resync has stopped: "+reason+" choose here. Type keep to keep those rows, delete to delete them, or nothing to stop: "))
	if answer != resync.Keep && answer != resync.Delete {
		return ""
	}
	return answer
}

// offerAcknowledgement asks a person whether to accept a problem. --yes does not answer that: it would hide the problem from everybody.
func offerAcknowledgement(ctx context.Context, s *program.Session, p health.Problem) bool {
	if !s.Interactive || s.Flags.Bool("yes") || s.JSON() {
		return false
	}
	_ = s.Out.Flush() // the program reports errors of the output at its end
	question := p.Topic + ": " + p.Title + ". " + p.Details() + " Type yes to acknowledge it, or nothing to keep it listed: "
	return slices.Contains([]string{"yes", "y"}, strings.ToLower(s.Ask(ctx, question)))
}

// repairPrinter prints the steps of a repair as they begin, and its results.
type repairPrinter struct {
	s        *program.Session
	isDryRun bool
	verifies bool

	topics, healthy, needPerson int
	lastHealthy                 string
	hasOtherProblems            bool // than those of topics
	failures                    program.Failures
}

// subject returns the word for what needPerson counts.
func (p *repairPrinter) subject() string {
	if p.hasOtherProblems {
		return "problem"
	}
	return "topic"
}

func (p *repairPrinter) say(topic, format string, args ...any) {
	p.s.Out.Paragraph(topic+": ", fmt.Sprintf(format, args...))
	_ = p.s.Out.Flush() // the program reports errors of the output at its end
}

func (p *repairPrinter) announce(topic string, step repair.Step) {
	switch {
	case p.s.JSON():
	case p.isDryRun:
		p.say(topic, "would %s.", step.Text)
	default:
		p.say(topic, "going to %s.", step.Text)
	}
}

func (p *repairPrinter) done(r repair.Result) {
	p.failures.AddOnce(r.Err) // all topics of a server that is down have the same
	if len(r.Problems) > 0 && r.Err == nil {
		p.needPerson++
		p.hasOtherProblems = p.hasOtherProblems || r.Topic == ""
	}
	if p.s.JSON() {
		answer := struct {
			repair.Result
			*program.Problem
			IsDryRun bool `json:"dry_run,omitempty"`
		}{Result: r, IsDryRun: p.isDryRun}
		if r.Err != nil {
			answer.Problem = program.ProblemOf(r.Err)
		}
		_ = p.s.Out.JSON(answer)
		_ = p.s.Out.Flush()
		return
	}
	for _, step := range r.Steps {
		switch {
		case step.Resync == nil:
		case p.isDryRun:
			p.say(r.Topic, "that would leave %s.", resyncCounts(step.Resync))
		default:
			p.say(r.Topic, "%s.", resyncCounts(step.Resync))
		}
	}
	if r.WasStale {
		p.say(r.Topic, "no sync had run for too long. Check the schedule, or the topic will be stale again.")
	}
	for _, problem := range slices.Concat(r.Problems, r.Notes) {
		if problem.Action == health.Repair || problem.Action == health.Sync { // this command has done that
			problem.Command = ""
		}
		printProblem(p.s.Out, cmp.Or(r.Topic, problem.Name()), problem)
	}
	wasHealthy := !r.WasFailing && !r.WasStale && !r.WasSuspect && r.Repaired == 0
	hasOnlyChecked := p.verifies && !p.isDryRun && len(r.Steps) == 1
	p.topics++
	switch {
	case r.Err != nil, len(r.Problems)+len(r.Notes) > 0:
	case !p.isDryRun && (r.Health == health.Failing || r.Health == health.Suspect): // a history, whose main topic has the problem
	case wasHealthy && (len(r.Steps) == 0 || hasOnlyChecked):
		p.healthy++
		p.lastHealthy = r.Topic
	case !p.isDryRun:
		p.say(r.Topic, "repaired; its health is %s.", r.Health)
	case len(r.Steps) == 0:
		p.say(r.Topic, "would run a cycle, for which the dry run has found no error.")
	}
}
