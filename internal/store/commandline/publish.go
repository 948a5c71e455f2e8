package commandline

import (
	"github.com/ledgerfold/ledgerfold/internal/util/shell"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// Publish returns the command that publishes a topic to the table at a place, with one more flag.
func Publish(topic string, table manifest.Place, flag string) string {
	command := ProgramFor(table.Kind) + " publish " + shell.Quote(topic) + " " + flag
	switch {
	case table.Catalog != "":
		return command + " " + table.Catalog
	case table.Kind == manifest.PlaceTable:
		return command + " --to ADDRESS"
	case table.Address != "":
		return command + " --to " + shell.Quote(table.Address)
	}
	return command
}

// ProgramFor returns the program that writes a kind of table.
func ProgramFor(kind manifest.PlaceKind) string {
	if kind == manifest.PlaceIceberg {
		return "compact-iceberg"
	}
	return "compact"
}
