package compact

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"
	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/output"
	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/internal/ops/audit"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/util/shell"
)

// AuditCommand returns the command that compares the tables of a format with their sources.
func AuditCommand(format TableFormat) program.Command {
	file := &cli.StringFlag{Name: "sync", Usage: "sync file that names the sources", DefaultText: "./" + pipeline.DefaultFile}
	return program.Command{
		Name:    "audit",
		Usage:   "check that a published table equals its source",
		Args:    "[TOPIC]",
		NoStore: true,
		Flags:   append([]cli.Flag{file, memoryFlag()}, format.Flags...),
		Detail: `Examples:
  compact audit
  compact audit public.orders --sync shop.yaml

Reads the source again, and compares it with the files of the table. Without TOPIC, it audits all
tables of the sync file. It first imports pending changes into the topic, so that they are no
differences. The source is not changed. A topic with a running backfill is not audited, and the
exit code is 4.

A table is compared with its topic's log instead if the source is a broker, has lost records, or is
not named by a sync file. The answer says so.

If rows are missing, extra or different, the exit code is 6, and the topic gets a doubt that names
the repair. See docs/audit.md.`,
		Run: func(ctx context.Context, s *program.Session) error {
			y, err := syncerOfAudit(ctx, s, format)
			if err != nil {
				return err
			}
			env, s := y.prepare(pipeline.Env{Lifetime: ctx})
			var failures program.Failures
			err = y.file.Audit(ctx, env, strings.Join(s.Args, ""), func(a pipeline.Audited) {
				failures.Add(a.Err)
				switch {
				case s.JSON():
					_ = s.Out.JSON(auditAnswerOf(a)) // the program reports errors of the output at its end
				case a.State != "":
					printAudit(s.Out, &a.Result)
				}
				_ = s.Out.Flush()
			})
			failures.Add(err)
			return failures.Err()
		},
	}
}

// syncerOfAudit returns one with an empty file if there is no sync file.
func syncerOfAudit(ctx context.Context, s *program.Session, format TableFormat) (*syncer, error) {
	if _, err := os.Stat(pipeline.DefaultFile); s.Flags.String("sync") != "" || !errors.Is(err, fs.ErrNotExist) {
		return syncerOfPlan(ctx, s, format)
	}
	y := &syncer{s: s, format: format, file: pipeline.Empty(), metrics: newMetrics(s, "sync")}
	return y, y.open(ctx)
}

// auditAnswerOf returns the outcome for a topic as it is printed.
func auditAnswerOf(a pipeline.Audited) any {
	if a.State == "" {
		return struct {
			Topic string       `json:"topic"`
			State string       `json:"state"`
			Code  program.Code `json:"exit_code"`
			Error string       `json:"error"`
		}{a.Topic, "failed", program.CodeOf(a.Err), program.Redact(a.Err)}
	}
	return a.Result
}

func printAudit(out *output.Writer, r *audit.Result) {
	detail := func(text string) {
		if out.IsTerminal() {
			out.Paragraph("  ", text)
		} else {
			fmt.Fprintln(out, "  "+output.Escape(text))
		}
	}
	verdict := "equals"
	switch {
	case r.State != "equal":
		verdict = "differs from"
	case r.Against == audit.AgainstLog:
		verdict = "was not checked against its source, but matches"
	}
	subject := "the table"
	if r.PendingKeys > 0 {
		subject = "with its unpublished changes, the table"
	}
	fmt.Fprintf(out, "%s: %s %s its %s (%s %s)\n", output.Escape(r.Topic), subject, verdict, r.Against, humanize.Comma(r.Rows), english.PluralWord(int(r.Rows), "row", ""))
	if r.Reason != "" {
		detail("the source was not read: " + r.Reason)
	}
	if r.Miscount != "" {
		detail(r.Miscount)
	}
	for _, c := range []struct {
		count      int64
		kind, what string
	}{
		{r.Missing, "missing", "missing rows"}, {r.Extra, "extra", "extra rows"}, {r.Different, "different", "different rows"},
		{r.PendingKeys, "", "unpublished changes"}, {r.ChangingKeys, "", "keys that changed meanwhile, not checked"},
		{r.ErasedKeys, "", "erased keys that the source still has"}, {r.ExpiredRows, "", "expired rows"}, {r.Rejected, "", "rejected records"},
	} {
		if c.count > 0 {
			fmt.Fprintf(out, "  %s: %s\n", c.what, humanize.Comma(c.count))
		}
		for _, e := range r.Examples {
			if e.Kind == c.kind && e.Key != "" {
				fmt.Fprintln(out, strings.TrimSuffix(fmt.Sprintf("    key %s in %s", output.Escape(e.Key), output.Escape(strings.Join(e.Columns, ", "))), " in "))
			}
		}
	}
	for _, text := range r.Damage {
		detail("damaged: " + text)
	}
	for _, kind := range r.OpenDoubts {
		detail(fmt.Sprintf("the topic is still suspect (%s), so the table may be wrong", kind))
	}
	for _, kind := range r.Doubts {
		detail(fmt.Sprintf("to repair %s, %s", kind, strings.NewReplacer(" FILE", "", "TOPIC", shell.Quote(r.Topic)).Replace(kind.Remedy())))
	}
}
