package compact

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/output"
	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/cmd/internal/scaffold"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/drivers"
	"github.com/ledgerfold/ledgerfold/internal/util/shell"
)

func initCommand() program.Command {
	return program.Command{
		Name:    "init",
		Usage:   "inspect a source and write a ledgerfold.yaml for it",
		Args:    "SOURCE",
		NoStore: true,
		Text:    true,
		Flags: append([]cli.Flag{
			stringFlag("topic", "name of the topic and its table (default: the name of the source)"),
			boolFlag("dry-run", "print the sync file without saving it"),
		}, program.OptionFlags(initOptions())...),
		Detail: `Examples:
  compact init orders.csv
  compact init exports/ --key region,id
  compact init s3://exports/stock/ --store s3://lake/ledgerfold
  compact init 'kafka://broker:9092/shop.*'
  compact init pulsar://broker:6650/public/default/orders
  compact init postgres://user@host/shop --publication lake
  compact init postgres://user@replica/shop --method select
  compact init mysql://user@host/shop

Reads a sample of the source and writes a sync file for compact sync. It changes nothing in the source
or the store, and never overwrites a file. The store is ./store unless you name another.

The table keeps one row for each key. Without --key, the key is the message key, the primary key, or a
column such as id that is unique in the sample. If there is none, the table keeps every row. Comments
in the file give the evidence; check them before the first sync.

The flags that you give are saved in the file, with environment variables in place of secrets.`,
		Run: runInit,
	}
}

// initOptions returns the options of an import that make sense for a new sync file.
func initOptions() []source.Definition {
	return slices.DeleteFunc(slices.Clone(drivers.Definitions), func(d source.Definition) bool {
		return slices.Contains([]string{"from", "source", "reset-reading", "merge-partitions", "allow-mass-delete"}, d.Name)
	})
}

// isForOtherServer reports whether an option belongs to a kind of broker that the source is not, or to a registry that it lacks.
// Its variable must stay out of the file, or else every sync would need it.
func isForOtherServer(s *program.Session, option string) bool {
	if option == "registry-secret" {
		return !s.Flags.IsSet("registry")
	}
	broker, _, _ := strings.Cut(option, "-")
	scheme, _, isAddress := strings.Cut(strings.ToLower(s.Args[0]), "://")
	return (broker == "kafka" || broker == "pulsar") && (!isAddress || !strings.HasPrefix(scheme, broker))
}

func runInit(ctx context.Context, s *program.Session) error {
	isDryRun := s.Flags.Bool("dry-run")
	if _, err := os.Lstat(pipeline.DefaultFile); err == nil && !isDryRun {
		return program.ErrSyncFileExists
	}
	maxMemory, err := memory(s) // of the container, since init has no flag for it
	if err != nil {
		return err
	}
	request := scaffold.Request{MaxMemory: maxMemory, From: s.Args[0], Store: s.Flags.String("store"), Topic: s.Flags.String("topic")}
	for _, d := range initOptions() {
		if s.IsTyped(d.Name) || s.Flags.IsSet(d.Name) && !isForOtherServer(s, d.Name) {
			request.Options = append(request.Options, scaffold.Option{Name: d.Name, Values: s.OptionValues(d)})
		}
	}
	draft, err := scaffold.New(ctx, request)
	if err != nil {
		return err
	}
	if !isDryRun {
		if err := createSyncFile(draft.Text); err != nil {
			return err
		}
	}
	switch {
	case s.JSON():
		return s.Out.JSON(draft)
	case isDryRun:
		_, err = fmt.Fprint(s.Out, draft.Text)
	default:
		steps := strings.Join(stepsAfterInit(request, draft), "\n  ")
		_, err = fmt.Fprintf(s.Out, "Wrote %s:\n\n%s\nCheck the file, then run:\n  %s\n", pipeline.DefaultFile, draft.Text, steps)
	}
	return err
}

func createSyncFile(text string) error {
	file, err := os.OpenFile(pipeline.DefaultFile, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
	if errors.Is(err, fs.ErrExist) {
		return program.ErrSyncFileExists
	}
	if err != nil {
		return err
	}
	_, err = file.WriteString(text)
	if err := errors.Join(err, file.Close()); err != nil {
		return errors.Join(err, os.Remove(pipeline.DefaultFile)) // half a file could be valid, and lack its key
	}
	return nil
}

func stepsAfterInit(request scaffold.Request, draft *scaffold.Draft) (steps []string) {
	if program.HasEmptyStoreVariable() || program.CheckStoreVariable(request.Store) != nil {
		steps = append(steps, "unset LEDGERFOLD_STORE  # it does not name this store")
	}
	for _, name := range draft.Variables {
		if os.Getenv(name) == "" {
			steps = append(steps, "export "+name+"=...  # secrets are not saved in the file")
		}
	}
	topic := output.Escape(shell.Quote(draft.Topics[0]))
	view := "--latest"
	if draft.IsEventTable[draft.Topics[0]] {
		view = "--compacted"
	}
	return append(steps, "compact sync", "reader read "+topic+" "+view, "compact status "+topic)
}
