package manifest

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"slices"
	"strings"
)

// unknown has the members of JSON objects that a newer program wrote and this one does not know,
// by the place of their object. They are put back when the object is written again, so that no
// commit drops them. They go when their object goes, as with a segment that is trimmed.
//
// A place is the path of member names from the top. An element of an array is known by its first
// member and by the object that it names, not by its index. An item of a list has the same place in
// the manifest and in any node:
//
//	/settings
//	/sources/name="orders"/log
type unknown map[string][]member

// member is a member of a JSON object, or without a name an element of an array.
type member struct {
	name  string
	value jsontext.Value
}

// readKnown reads stored, which is at a place, into v, and returns the members that v has no field for.
func readKnown[T any](stored []byte, place string, v *T) (unknown, error) {
	// With legacy errors, the text would be read twice. Any error leads to the second way below.
	if jsonv2.Unmarshal(stored, v, json.DefaultOptionsV1(), json.ReportErrorsWithLegacySemantics(false), jsonv2.RejectUnknownMembers(true)) == nil {
		lenient, ok := any(v).(interface{ hasSkipped() bool })
		if !ok || !lenient.hasSkipped() {
			return nil, nil
		}
	}
	*v = *new(T)
	if err := json.Unmarshal(stored, v); err != nil {
		return nil, err
	}
	known, err := json.Marshal(v)
	u := make(unknown)
	u.note(place, stored, known)
	return u, err
}

// note adds what stored has and known lacks.
func (u unknown) note(place string, stored, known jsontext.Value) {
	if stored.Kind() != known.Kind() {
		return
	}
	knownMembers := membersOf(known)
	for i, m := range membersOf(stored) {
		if stored.Kind() == '{' {
			i = indexOf(knownMembers, m.name)
		}
		if i < 0 {
			u[place] = append(u[place], m)
		} else if i < len(knownMembers) {
			u.note(knownMembers[i].placeIn(place), m.value, knownMembers[i].value)
		}
	}
}

// restore returns value, which is at a place, with the unknown members of all objects in it.
func (u unknown) restore(place string, value jsontext.Value) jsontext.Value {
	if len(u) == 0 || value.Kind() != '{' && value.Kind() != '[' {
		return value
	}
	members := membersOf(value)
	for i, m := range members {
		members[i].value = u.restore(m.placeIn(place), m.value)
	}
	isObject := value.Kind() == '{'
	for _, m := range u[place] {
		if isObject && indexOf(members, m.name) < 0 {
			members = append(members, m)
		}
	}
	text := []byte{value[0]}
	for i, m := range members {
		if i > 0 {
			text = append(text, ',')
		}
		if isObject {
			text, _ = jsontext.AppendQuote(text, m.name) // it was read as a name
			text = append(text, ':')
		}
		text = append(text, m.value...)
	}
	return append(text, value[len(value)-1])
}

// mentions reports whether an unknown member has the key of an object. A collection keeps that one.
func (u unknown) mentions(object string) bool {
	for _, members := range u {
		if slices.ContainsFunc(members, func(m member) bool { return bytes.Contains(m.value, []byte(object)) }) {
			return true
		}
	}
	return false
}

// placeIn returns the place of m, if its object or array is at parent.
func (m member) placeIn(parent string) string {
	if m.name != "" {
		return parent + "/" + m.name
	}
	place := strings.TrimSuffix(parent, "/items")
	for strings.HasSuffix(place, "/nodes") {
		place = strings.TrimSuffix(place, "/nodes")
	}
	for i, id := range membersOf(m.value) {
		if i == 0 || id.name == "object" {
			place += "/" + id.name + "=" + string(id.value)
		}
	}
	return place
}

// membersOf returns the members of a valid object or array, in order. Other values have none.
func membersOf(value jsontext.Value) (members []member) {
	d := jsontext.NewDecoder(bytes.NewBuffer(value), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	for _, err := d.ReadToken(); err == nil && d.StackDepth() == 1 && d.PeekKind() != '}' && d.PeekKind() != ']'; {
		var m member
		if value.Kind() == '{' {
			name, _ := d.ReadToken() // an error is that of the value, too
			m.name = name.String()
		}
		if m.value, err = d.ReadValue(); err == nil {
			members = append(members, member{m.name, m.value.Clone()})
		}
	}
	return members
}

func indexOf(members []member, name string) int {
	return slices.IndexFunc(members, func(m member) bool { return m.name == name })
}
