package names

import "strings"

const renamedTo = " was renamed to "

// RenameNote returns the note that the topic of a Postgres table stores once the table has another name.
func RenameNote(table, newName string) string { return "the table " + table + renamedTo + newName }

// IsRenameNote reports whether RenameNote has made a note.
func IsRenameNote(note string) bool {
	return strings.HasPrefix(note, "the table ") && strings.Contains(note, renamedTo)
}
