// Package compact has the commands of the program compact.
package compact

import (
	"os"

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
		Usage:   "store topics in object storage, and compact them by key",
		Other:   "reader",
		OtherCommands: []string{
			"read", "last-message-id", "has-message", "get", "fetch", "changes", "consume", "groups", "group", "dlq", "versions", "stats",
		},
		Commands: []program.Command{
			SyncCommand(deltaTables),
			create(),
			topics(),
			consoleCommand(),
			ingestCommand(),
			plan(),
			run(),
			task(),
			commit(),
			PublishCommand(deltaTables),
			status(),
			report(),
			restoreCommand(),
			rebuild(),
			rewrite(),
			eraseCommand(),
			trim(),
			set(),
			defaults(),
			tag(),
			gc(),
			verify(),
			quarantine(),
			acknowledge(),
			unsubscribe(),
			upgrade(),
			deleteTopic(),
			doctorCommand(),
			demo(),
			lambdaCommand(),
			serve(),
		},
	}
}

func boolFlag(name, usage string) cli.Flag   { return &cli.BoolFlag{Name: name, Usage: usage} }
func stringFlag(name, usage string) cli.Flag { return &cli.StringFlag{Name: name, Usage: usage} }
