package manifest

import (
	"context"
)

// Reading is what a topic remembers of how its inputs are read. The zero value is no change.
type Reading struct {
	Text string // as package internal/append/reading writes it

	// Binding says which entry of a sync file fills the topic, as package internal/source writes it. It is stored apart from Text.
	Binding string

	// IsOutOfOrder says that the rows come from a late file, which is harmless only as long as the topic orders by event time.
	IsOutOfOrder bool

	// IsByHand says that these rows are not of a sync, although one may fill the topic; see Manifest.EditedIn.
	IsByHand bool

	// HasDeleteRule says that some rows delete their key. A program that does not know it would add them as values.
	HasDeleteRule bool

	// HasMapping says that paths or conditions apply to the values of messages, or that a condition tests for null.
	HasMapping bool

	// HasDrop says that columns are dropped. A program that does not know it would store them.
	HasDrop bool

	// HasSchemaRules says that values keep the branches of unions, or follow a JSON Schema, or the aliases and defaults of Avro. A program that
	// does not know it would store other values.
	HasSchemaRules bool

	// HasMovedColumns says that a column was added in the middle of files without a header. A program that does not know it would shift
	// the cells of the older files in a resync.
	HasMovedColumns bool

	// HasCellRules says that cells of CSV are null by their text, or have a decimal mark. A program that does not know it
	// would store other values.
	HasCellRules bool

	// HasTimeUnit says that an event time was read in the unit of the topic, although its size suggests another one. A
	// program that does not know it would let smaller numbers win.
	HasTimeUnit bool

	// HasChangedKeys says that keys were given the spelling of the topic. A program that does not know it would give their rows second keys.
	HasChangedKeys bool

	// IsRekeying says that only some rows have got their new primary key. A program that does not know it would add
	// events that miss the others.
	IsRekeying bool
}

var deleteRule = feature{name: "delete_when", need: byWriters}

var valueMapping = feature{name: "value_mapping", need: byWriters}

var dropColumns = feature{name: "drop_columns", need: byWriters}

var cellRules = feature{name: "csv_cells", need: byWriters}

var schemaRules = feature{name: "schema_rules", need: byWriters}

var movedColumns = feature{name: "moved_columns", need: byWriters}

var timeUnit = feature{name: "time_unit", need: byWriters}

var keySpelling = feature{name: "key_spelling", need: byWriters}

var rekeying = feature{name: "rekeying", need: byWriters}

// Reading returns the text of the last Reading that was appended, or "".
func (m *Manifest) Reading(ctx context.Context) (string, error) {
	text, err := readingRecord.Load(m.hiddenItems(ctx), ErrUnsupported)
	return text.V, err
}

// BindingSource returns the source that stores a Reading.Binding.
func BindingSource(text string) Source { return textSource(bindingRecord, text) }

// Binding returns the last Reading.Binding that was appended, or "".
func (m *Manifest) Binding(ctx context.Context) (string, error) {
	text, err := bindingRecord.Load(m.hiddenItems(ctx), ErrUnsupported)
	return text.V, err
}

// changes returns what stores the reading in m.
func (r Reading) changes(m *Manifest) (all []change[Source]) {
	if r.Binding != "" {
		all = append(all, put(BindingSource(r.Binding)))
	}
	if r.IsOutOfOrder {
		all = append(all, put(textSource(outOfOrderRecord, "")))
	}
	if r.Text == "" {
		return all
	}
	m.required.set(deleteRule, r.HasDeleteRule)
	m.required.set(valueMapping, r.HasMapping)
	m.required.set(dropColumns, r.HasDrop)
	m.required.set(cellRules, r.HasCellRules)
	m.required.set(schemaRules, r.HasSchemaRules)
	m.required.set(movedColumns, r.HasMovedColumns)
	m.required.set(timeUnit, r.HasTimeUnit)
	m.required.set(rekeying, r.IsRekeying)
	if r.HasChangedKeys {
		m.require(keySpelling)
	}
	return append(all, put(textSource(readingRecord, r.Text)))
}
