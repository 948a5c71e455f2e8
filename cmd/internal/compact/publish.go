package compact

import (
	"context"
	"errors"

	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/output"
	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/cmd/internal/query"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/publish"
)

// TableFormat is a format of tables that a program publishes.
type TableFormat struct {
	Kind   manifest.PlaceKind
	Flags  []cli.Flag
	Detail string // of the help

	// Open returns where the table of a topic is, if the user has chosen at, and its log.
	Open func(ctx context.Context, s *program.Session, t *manifest.Topic, at TablePlace) (TablePlace, publish.Log, error)

	// Catalog names the catalog that the flags choose, without secrets, or returns "". Try logs in there.
	// Both can be nil.
	Catalog func(*program.Session) string
	Try     func(context.Context, *program.Session) error
}

// TablePlace is the folder of a table.
type TablePlace = jobs.TablePlace

var deltaTables = TableFormat{
	Kind: manifest.PlaceDelta,
	Detail: `Example:
  compact publish orders

Compacts the topic, and then writes the changes to its Delta table. The table has a row for each
key, and a column for each field of the JSON values.

compact sync does this in every cycle. To also publish after each compact run, use compact set
orders publish=true.`,
}

// runner returns the jobs of a command, with tables of this format.
func (f TableFormat) runner(s *program.Session) *jobs.Runner {
	j := runner(s)
	j.Tables.Kind = f.Kind
	if f.Open != nil {
		j.Tables.Open = func(ctx context.Context, t *manifest.Topic, at TablePlace) (TablePlace, publish.Log, error) {
			return f.Open(ctx, s, t, at)
		}
	}
	return j
}

// PublishCommand returns the command that publishes tables of a format.
func PublishCommand(format TableFormat) program.Command {
	return program.Command{
		Name:  "publish",
		Usage: "update a topic's table for DuckDB, Polars, Spark and others",
		Args:  "[TOPIC...]",
		Flags: append([]cli.Flag{
			allFlag(),
			memoryFlag(),
			boolFlag("purge", "immediately delete the files that only older table versions need; queries of those versions will fail"),
			boolFlag("rebuild", "rewrite the whole table; also takes over a table from before the store was restored or copied"),
			boolFlag("reset-types", "determine the column types again: inferred types from the current rows, declared types from the next import"),
			stringFlag("to", "folder or bucket URL of the table; by default the folder "+manifest.TableFolder(format.Kind, "TOPIC")+" of the store"),
		}, format.Flags...),
		Detail: format.Detail,
		Run: func(ctx context.Context, s *program.Session) error {
			table := output.NewTable(s.Out, "topic", "state", "rows", "written rows", "written bytes", "table")
			if s.Flags.IsSet("to") && len(s.Args) != 1 {
				return program.Usagef("--to is the table of one topic, and %d are named", len(s.Args))
			}
			o := jobs.PublishOptions{To: s.Flags.String("to"), Purge: s.Flags.Bool("purge"), Rebuild: s.Flags.Bool("rebuild"), ResetTypes: s.Flags.Bool("reset-types")}
			var err error
			if o.Policy.Memory, err = memory(s); err != nil {
				return err
			}
			s.MaxMemory = o.Policy.Memory
			err = eachTopic(ctx, s, s.Args, func(t *manifest.Topic) (outcomes, error) {
				result, err := format.runner(s).Publish(ctx, t, o)
				if errors.Is(err, manifest.ErrUntyped) {
					return nil, program.Usagef("--reset-types: %w", err)
				}
				if err != nil {
					return nil, err
				}
				if s.JSON() {
					return nil, s.Out.JSON(result)
				}
				return nil, table.Row(result.Topic, result.State, result.Rows, result.Wrote.Rows, result.Wrote.Bytes, query.Address(result.Table))
			})
			if closeErr := table.Close(); err == nil {
				err = closeErr
			}
			return err
		},
	}
}
