package schema

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
)

// Confluent's converter for JSON Schema writes the values of Kafka Connect as its JSON converter does: a date is a number, and a decimal
// is base64. The schema in the registry has the name of such a type as its title. So it is translated into a schema of Kafka Connect.

// jsonSchema is the decoder for a JSON Schema with such types.
type jsonSchema struct{ root *connectType }

// newJSONSchema returns plain for any other JSON Schema, and for one that it does not understand: JSON can be read without its schema.
func newJSONSchema(text string) decoder {
	var root map[string]any
	if json.Unmarshal([]byte(text), &root) != nil {
		return plain{}
	}
	t := (&translation{root: root}).translate(root, 0)
	if t.prepare(0) != nil || t.isPlain {
		return plain{}
	}
	return jsonSchema{t}
}

func (s jsonSchema) decode(w *writer, data []byte, _ []int) *declared.Type {
	if (plain{}).decode(w, data, nil); w.IsFormer || w.err != nil {
		return nil
	}
	connect := Connect{Keep: w.IsUnsent}
	out, err := connect.append(nil, s.root, w.out)
	if err != nil {
		w.fail("%w", err)
	}
	w.out = out
	return &s.root.declared
}

// translation is that of one schema.
type translation struct {
	root  map[string]any
	nodes int // references can make a tree endless, or huge
}

var connectTypesOfJSON = map[string]string{
	"object": "struct", "array": "array", "string": "string", "boolean": "boolean", "integer": "int64", "number": "float64",
}

func (tr *translation) translate(node map[string]any, depth int) *connectType {
	text := func(name string) string {
		s, _ := node[name].(string)
		return s
	}
	child := func(value any) *connectType {
		inner, _ := value.(map[string]any)
		return tr.translate(inner, depth+1)
	}
	if tr.nodes++; depth > maxConnectDepth/2 || tr.nodes > limits.Columns {
		return new(connectType)
	}
	if path, isLocal := strings.CutPrefix(text("$ref"), "#/"); isLocal {
		return child(tr.at(path))
	}
	if choices, ok := node["oneOf"].([]any); ok { // an optional value, or else a union, whose values stay as they are
		choices = slices.DeleteFunc(slices.Clone(choices), func(choice any) bool {
			object, _ := choice.(map[string]any)
			return object["type"] == "null"
		})
		if len(choices) == 1 {
			return child(choices[0])
		}
		return new(connectType)
	}

	t := &connectType{Name: text("title"), Type: connectTypesOfJSON[text("type")]}
	if own := text("connect.type"); own != "" {
		t.Type = own
	}
	if parameters, ok := node["connect.parameters"].(map[string]any); ok {
		t.Parameters.Scale, t.Parameters.Precision = fmt.Sprint(parameters["scale"]), parameters["connect.decimal.precision"]
	}
	properties, _ := node["properties"].(map[string]any)
	switch {
	case t.Type == "map" && text("type") == "object":
		t.Keys, t.Values = &connectType{Type: "string"}, child(node["additionalProperties"])
	case text("type") == "array":
		t.Type, t.Items = "array", child(node["items"])
	case t.Type == "struct" && len(properties) == 0:
		t.Type = ""
	case t.Type == "struct":
		for _, name := range inConnectOrder(properties) {
			field := child(properties[name])
			field.Field = name
			t.Fields = append(t.Fields, field)
		}
	}
	return t
}

// at returns what a reference within the schema names, or nil.
func (tr *translation) at(path string) (node any) {
	node = tr.root
	for name := range strings.SplitSeq(path, "/") {
		object, _ := node.(map[string]any)
		node = object[name]
	}
	return node
}

// inConnectOrder returns the names of properties in the order of the table's columns.
func inConnectOrder(properties map[string]any) []string {
	index := func(name string) int {
		property, _ := properties[name].(map[string]any)
		at, _ := property["connect.index"].(float64)
		return int(at)
	}
	names := slices.Sorted(maps.Keys(properties))
	slices.SortStableFunc(names, func(a, b string) int { return index(a) - index(b) })
	return names
}
