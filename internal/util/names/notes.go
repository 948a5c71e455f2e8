package names

import "strings"

const renamedTo = " was renamed to "

// RenameNote returns the note that the topic of a Postgres table stores once the table has another name.
func RenameNote(table, newName string) string { return "the table " + table + renamedTo + newName }

// IsRenameNote reports whether RenameNote has made a note.
func IsRenameNote(note string) bool {
	return strings.HasPrefix(note, "the table ") && strings.Contains(note, renamedTo)
}

const rowFilterLacks = "the table lacks the rows that the row filter of the publication "

// RowFilterNote returns the note that the topic of a Postgres table stores while its publication filters rows.
func RowFilterNote(publication string) string { return rowFilterLacks + publication + " leaves out" }

// IsRowFilterNote reports whether RowFilterNote has made a note.
func IsRowFilterNote(note string) bool { return strings.HasPrefix(note, rowFilterLacks) }
