package format

// ColumnRule says what the columns of a change event tell about its table.
type ColumnRule uint8

// The rules.
const (
	FreeColumns    ColumnRule = iota // each row has its own fields, as a document has, or the record does not tell
	FixedColumns                     // each row has all columns of the table
	OrderedColumns                   // these also keep their order, and a new one comes last
)

// columnRule classifies an event by its source and its row.
func (e *envelope) columnRule(t *table) ColumnRule {
	switch connector := string(e.Source.Connector); {
	case connector == `"mongodb"` || !isObject(e.After):
		return FreeColumns
	case connector == `"postgresql"`:
		return OrderedColumns
	case t != nil && t.Name != "":
		return FixedColumns
	}
	return FreeColumns
}
