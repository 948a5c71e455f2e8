package query

import (
	"cmp"
	"encoding/json"
	"fmt"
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
