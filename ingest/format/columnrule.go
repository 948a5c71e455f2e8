package format

import "encoding/json/jsontext"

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

// tableName returns the JSON string with which an unwrapped row names its table, or nil. Such a row has FixedColumns. Any
// other may be a document, or of one of several tables that share the topic.
func (a *addedMembers) tableName() jsontext.Value {
	for _, name := range [...]jsontext.Value{a.Table, a.SourceTable} {
		if name.Kind() == '"' {
			return name
		}
	}
	return nil
}
