package query

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/ledgerfold/ledgerfold/delta"
	"github.com/ledgerfold/ledgerfold/internal/jobs/icebergmeta"
	"github.com/ledgerfold/ledgerfold/objstore"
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

func deltaColumns(ctx context.Context, folder objstore.Store) ([]Column, error) {
	state, err := (&delta.Table{Objects: folder}).Latest(ctx)
	if err != nil || state.SchemaJSON() == "" {
		return nil, err
	}
	return parseDeltaSchema(state.SchemaJSON())
}

func parseDeltaSchema(text string) ([]Column, error) {
	var schema struct{ Fields []Column }
	err := json.Unmarshal([]byte(text), &schema)
	return schema.Fields, err
}

func icebergColumns(ctx context.Context, folder objstore.Store) ([]Column, error) {
	head, err := icebergmeta.ReadHead(ctx, folder)
	if err != nil || head.Version == 0 {
		return nil, err
	}
	if len(head.Damage) > 0 {
		return nil, fmt.Errorf("%s: %s", head.Damage[0].Object, head.Damage[0].Cause)
	}
	var metadata struct {
		Current int `json:"current-schema-id"`
		Schemas []struct {
			ID     int `json:"schema-id"`
			Fields []Column
		}
	}
	if err := json.Unmarshal(head.Body, &metadata); err != nil {
		return nil, err
	}
	for _, schema := range metadata.Schemas {
		if schema.ID == metadata.Current {
			return schema.Fields, nil
		}
	}
	return nil, errors.New("its metadata has no current schema")
}
