// Package compact has the commands of the program compact.
package compact

import (
	"os"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
)

// Program returns the program.
func Program() *program.Program {
	var withoutArguments []string
	if os.Getenv("AWS_LAMBDA_RUNTIME_API") != "" {
		withoutArguments = []string{"lambda"} // Lambda starts the bootstrap of a function without arguments
	}
	return &program.Program{
		Default: withoutArguments,
		Name:    "compact",
		Usage:   "keep keyed logs in object storage, and query them as tables",
		Other:   "reader",
		OtherCommands: []string{
			"read", "get", "changes", "versions", "stats", "last-message-id", "has-message", "fetch", "consume", "groups", "group", "dlq",
		},
		Detail: `Get started:
  compact init orders.csv  write ledgerfold.yaml for a source
  compact sync             load the source into a topic and a table
  compact status           see whether all is well`,
		Commands: slices.Concat(
			program.Group(program.Everyday, initCommand(), SyncCommand(deltaTables), status(), RepairCommand(deltaTables), acknowledge(), consoleCommand(),
				AuditCommand(deltaTables), eraseCommand(), set(), deleteTopic(), unsubscribe()),
			program.Group("Run one step of a sync", ingestCommand(), run(), PublishCommand(deltaTables), trim(), gc()),
			program.Group("Manage topics", topics(), create(), defaults(), tag(), restoreCommand(), demo()),
			program.Group("Check and repair in detail", doctorCommand(), verify(), report(), rebuild(), quarantine(), rewrite(), upgrade()),
			program.Group("Run as a service", serve(), lambdaCommand()),
			program.Group("Load and compact on several machines", PlanCommands(deltaTables)...),
		),
	}
}

func boolFlag(name, usage string) cli.Flag   { return &cli.BoolFlag{Name: name, Usage: usage} }
func stringFlag(name, usage string) cli.Flag { return &cli.StringFlag{Name: name, Usage: usage} }
