// Package reader has the commands of the program reader.
package reader

import (
	"slices"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
)

// Program returns the program.
func Program() *program.Program {
	return &program.Program{
		Name:  "reader",
		Usage: "read topics in object storage",
		Other: "compact",
		OtherCommands: []string{
			"init", "sync", "status", "repair", "acknowledge", "console", "audit", "erase", "set", "delete", "unsubscribe", "ingest", "run", "publish",
			"trim", "gc", "create", "defaults", "tag", "restore", "demo", "doctor", "verify", "report", "rebuild", "quarantine", "rewrite", "upgrade", "serve",
			"lambda", "plan", "task", "commit",
		},
		Detail: `Get started:
  reader read orders           print every message
  reader read orders --latest  print the latest value of each key
  reader get orders 42         print the value of one key`,
		Commands: slices.Concat(
			program.Group(program.Everyday, read(), get(), changes(), program.ListCommand()),
			program.Group("Inspect a topic", versions(), stats(), lastMessageID(), hasMessage(), fetchRange()),
			program.Group("Process messages with workers", consumeTopic(), groups(), group(), deadLetters()),
		),
	}
}
