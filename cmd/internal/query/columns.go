package query

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// Column is a column of a table. It comes from the table's own metadata, because the topic may already have
// columns that are not published yet.
type Column struct {
	Name string   `json:"name"`
	Type TypeName `json:"type"`
}

// TypeName is a type in one line, such as long or array<struct<sku: string>>.
type TypeName string

// UnmarshalJSON reads a type of Delta Lake or Iceberg. Both write a simple type as a string, and a nested one as an object.
func (n *TypeName) UnmarshalJSON(text []byte) error {
	if text[0] == '"' {
		return json.Unmarshal(text, (*string)(n))
	}
	var nested struct {
		Type                            string
		Fields                          []Column
		ElementType, KeyType, ValueType TypeName // Delta Lake
		Element, Key, Value             TypeName // Iceberg
	}
	if err := json.Unmarshal(text, &nested); err != nil {
		return err
	}
	var parts []string
	switch nested.Type {
	case "struct":
		for _, field := range nested.Fields {
			parts = append(parts, fmt.Sprintf("%s: %s", field.Name, field.Type))
		}
	case "map":
		parts = []string{string(cmp.Or(nested.KeyType, nested.Key)), string(cmp.Or(nested.ValueType, nested.Value))}
	default:
		parts = []string{string(cmp.Or(nested.ElementType, nested.Element))}
	}
	*n = TypeName(nested.Type + "<" + strings.Join(parts, ", ") + ">")
	return nil
}

// order says how a snippet puts the user's columns first. It names only ours, so that it stays right when the table gets new ones. The
// zero value keeps the order of the table.
type order struct {
	ours []string // all of them; they are taken out
	last []string // those that come back at the end
}

// ourColumns are those that every table can have, and shownColumns the ones among them that say what a row is. An engine that has no
// room for all columns would hide the user's to show the others.
var (
	ourColumns   = []string{"_key", "_op", "_rest", "_event_time", "_publish_time", "_ledger", "_entry", "_batch_index"}
	shownColumns = []string{"_key", "_op"}
)

func orderOf(columns []Column) (o order) {
	for _, c := range columns {
		if slices.Contains(ourColumns, c.Name) {
			o.ours = append(o.ours, c.Name)
		}
		if slices.Contains(shownColumns, c.Name) {
			o.last = append(o.last, c.Name)
		}
	}
	if len(o.ours) == len(columns) || len(o.last) == 0 {
		return order{}
	}
	return o
}

func (o order) sql() string {
	if o.ours == nil {
		return "*"
	}
	return "* exclude (" + strings.Join(o.ours, ", ") + "), " + strings.Join(o.last, ", ")
}

func (o order) polars() string {
	if o.ours == nil {
		return ""
	}
	return ".select(pl.exclude(" + quoteAll(o.ours) + "), " + quoteAll(o.last) + ")"
}

// spark returns the expression for the data frame that is called table.
func (o order) spark() string {
	if o.ours == nil {
		return "table"
	}
	return "table.select(*[table[i] for i, name in enumerate(table.columns) if name not in [" + quoteAll(o.ours) + "]], " + quoteAll(o.last) + ")"
}

func quoteAll(names []string) string { return `"` + strings.Join(names, `", "`) + `"` }
