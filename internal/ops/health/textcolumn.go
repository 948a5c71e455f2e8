package health

import (
	"cmp"
	"fmt"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
	"github.com/ledgerfold/ledgerfold/segments"
)

// TextColumn is a column of a table that a value has turned into text. Queries that compute with it fail.
type TextColumn struct {
	Column string    `json:"column"`
	Was    string    `json:"was"` // its earlier type
	Since  time.Time `json:"since"`

	// Position is that of the message with the value, or none. The key and the value are read from there, so they are
	// missing after an erasure or a trim.
	Position   segments.Position `json:"position"`
	Key        *string           `json:"key,omitempty"`
	Value      string            `json:"value,omitempty"`    // its beginning, as JSON
	IsReplaced bool              `json:"replaced,omitempty"` // the table no longer has that row

	Remedy string `json:"remedy"`
}

// NoColumn is TextColumn.Was for the column that only values which are no objects need.
const NoColumn = "none"

// Problem describes a column of a topic for people.
func (c TextColumn) Problem(synced commandline.Sync, topic string) Problem {
	p := Problem{Kind: TextColumnKind, Cause: Text, Title: "A column has become text", Text: c.cause(), Action: Repair, Command: synced.Repair(topic)}
	p.Summary = "the column " + c.Column + " is text"
	if c.Was == NoColumn {
		p.Title = "A value is no JSON object"
	}
	if !c.IsReplaced {
		p.Remedy = c.Remedy
	}
	return p
}

func (c TextColumn) cause() string {
	row := "the message at " + c.Position.String()
	if c.Key != nil {
		row = fmt.Sprintf("the row with the key %q", *c.Key)
	}
	value := cmp.Or(c.Value, "a value of another type")
	switch {
	case c.Was == NoColumn && c.IsReplaced:
		return fmt.Sprintf("The table has the column %s because of %s, whose value was replaced since.", c.Column, row)
	case c.Was == NoColumn:
		return fmt.Sprintf("All fields of %s are null, and its value is in the column %s.", row, c.Column)
	case c.Position.IsNone():
		return fmt.Sprintf("%s was %s, and is text because inputs have different types for it.", c.Column, c.Was)
	case c.IsReplaced:
		return fmt.Sprintf("%s was %s, and is text because %s had %s. That value was replaced or deleted since.", c.Column, c.Was, row, value)
	}
	return fmt.Sprintf("%s was %s, and is text because %s has %s.", c.Column, c.Was, row, value)
}
