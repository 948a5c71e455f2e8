package evolution

import (
	"bytes"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"slices"
)

// Recognizes reports whether a stored row can be a value of an older schema, as s or a schema between the two has read it.
// The defaults of those schemas are not known, so the row may have any fields that the value lacks.
func (s *Schema) Recognizes(row, value []byte, older *Schema) bool {
	if !s.Follows(older) {
		return false
	}
	var aliases Chain
	for _, r := range s.ChainFrom(older, false) {
		if only := r.onlyAliases(); only != nil {
			aliases = append(aliases, only)
		}
	}
	for done := range len(aliases) + 1 {
		if includes(row, aliases[:done].Apply(value)) {
			return true
		}
	}
	return false
}

// includes reports whether two JSON values are equal, except that objects of the first may have more members, at any depth.
func includes(whole, part jsontext.Value) bool {
	switch kind := part.Kind(); {
	case bytes.Equal(whole, part):
		return true
	case kind != whole.Kind():
		return false
	case kind == '[':
		var all, some []jsontext.Value
		return json.Unmarshal(whole, &all) == nil && json.Unmarshal(part, &some) == nil && slices.EqualFunc(all, some, includes)
	case kind != '{':
		return false
	}
	var all, some map[string]jsontext.Value
	if json.Unmarshal(whole, &all) != nil || json.Unmarshal(part, &some) != nil {
		return false
	}
	for name, member := range some {
		if !includes(all[name], member) {
			return false
		}
	}
	return true
}
