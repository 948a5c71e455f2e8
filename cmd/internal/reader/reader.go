// Package reader has the commands of the program reader.
package reader

import (
	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
)

// Program returns the program.
func Program() *program.Program {
	return &program.Program{
		Name:  "reader",
		Usage: "read topics in object storage",
		Other: "compact",
		OtherCommands: []string{
			"sync", "create", "console", "ingest", "plan", "run", "task", "commit", "publish", "status", "report", "restore", "rebuild", "rewrite", "erase", "trim", "set", "defaults", "tag", "gc", "verify", "quarantine", "acknowledge", "unsubscribe",
			"upgrade", "delete", "doctor", "demo", "lambda", "serve",
		},
		Commands: []program.Command{
			read(),
			lastMessageID(),
			hasMessage(),
			get(),
			fetchRange(),
			changes(),
			consumeTopic(),
			groups(),
			group(),
			deadLetters(),
			program.ListCommand(),
			versions(),
			stats(),
		},
	}
}
