package database

import (
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

// A value is a JSON object with the columns in the order of the table. A key is spelled as that of a file: the bare value of its one column,
// or an object with several in order of name.

// Member returns what comes before the value of a column in an object: a comma, its name and a colon.
func Member(column string) []byte {
	return append(jsonvalue.AppendText([]byte(","), column), ':')
}

// CloseObject makes an object of the members from an offset on.
func CloseObject(dst []byte, from int) []byte {
	if len(dst) == from {
		return append(dst, "{}"...)
	}
	dst[from] = '{' // in place of the first comma
	return append(dst, '}')
}

// BareKey makes a key of the JSON value from an offset on.
func BareKey(dst []byte, from int) []byte {
	if dst[from] != '"' {
		return dst
	}
	var room []byte
	return append(dst[:from], jsonscan.Unquote(&room, dst[from:])...)
}
