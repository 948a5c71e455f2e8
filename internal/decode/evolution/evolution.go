// Package evolution reads rows that were written with an earlier schema of Avro as its newest schema does: a field takes the value of its
// alias, and one that a row lacks gets its default. It works on the JSON of the rows, because a topic keeps nothing else of them.
package evolution

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"hash/crc32"
	"reflect"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

// Schema is what a topic remembers of a schema.
type Schema struct {
	Name  string `json:"name,omitempty"` // of its record
	ID    int    `json:"id,omitzero"`    // in its registry or its Pulsar topic, where later schemas have higher ones; 0: it has none
	Rules *Rules `json:"rules,omitzero"` // nil: it has neither aliases nor defaults other than null

	// Origin identifies the source that has shown this schema and all that it has replaced. Another source may have other schemas, and
	// other ids. It is empty if there were several sources, or if no sync has read one of the schemas.
	Origin string `json:"origin,omitempty"`

	// Digest covers the name, the types and the rules. It is the same in any registry, and whichever fields are dropped.
	Digest uint32 `json:"digest,omitzero"`

	// Fields are the names of those that the topic stores, and Dropped those of the others; see Restrict.
	Fields  []string `json:"fields,omitempty"`
	Dropped []string `json:"dropped,omitempty"`

	// FormerNames are the aliases of the record, and its names in the schemas that this one has replaced.
	FormerNames []string `json:"former_names,omitempty"`

	// Replaced has the checksums of the rules of the schemas that were the newest before this one.
	Replaced []uint32 `json:"replaced,omitempty"`

	// Earlier has those schemas for a move to another registry. IsUnnumbered says that this one has no id there yet; see registries.go.
	Earlier      []Version `json:"earlier,omitempty"`
	IsUnnumbered bool      `json:"unnumbered,omitzero"`

	// Renames has the aliases of those schemas, the oldest first.
	Renames []Rename `json:"renames,omitempty"`

	// AllAliases has the aliases as they would apply if no field were dropped. It is nil if no dropped field has one.
	AllAliases *Rules `json:"all_aliases,omitzero"`

	// WithBranches returns the paths of the fields that the path of an option means, with the names of the branches of unions that it
	// leaves out. It is nil if no union has such names, and in a stored schema.
	WithBranches func(path []string) [][]string `json:"-"`

	// DigestAt returns the Digest that the registry or the Pulsar topic of this schema has under an id, or 0 if it has no schema of Avro
	// there. It is nil in a stored schema.
	DigestAt func(id int) (uint32, error) `json:"-"`
}

// IsLike reports whether two schemas are versions of one record.
func (s *Schema) IsLike(other *Schema) bool {
	return s.Name == other.Name || slices.Contains(s.FormerNames, other.Name) || slices.Contains(other.FormerNames, s.Name)
}

// Follows reports whether s is a later version than another one. An alias of the other's field shows that, and else the ids do. Without
// these, it is later if its rules are new. A schema that was replaced stays older, even if a new field has the name of its alias.
//
// A topic may never have had the older schema as its newest. Its alias can still name a new field of a later one, so an alias overrules
// the ids only if nothing else speaks for them. The ids also win if schemas with higher ones have already used the new name.
// Dropped fields count as the others do.
func (s *Schema) Follows(other *Schema) bool {
	own, others := s.whole(), other.whole()
	renames, isRenamed := own.renames(others), others.renames(own)
	replaced, _ := other.versionOf(s)
	switch {
	case replaced.IsForeign:
		return false
	case other.IsUnnumbered:
		return s.seemsLaterThan(other)
	case s.ID <= other.ID && slices.Contains(other.Replaced, s.Rules.checksum()):
		return false
	case s.ID < other.ID && (!own.mayRenameAll(others) || others.knowsNewNameOf(own)):
		return false
	case s.ID > other.ID && (!others.mayRenameAll(own) || own.knowsNewNameOf(others)):
		return true
	case renames != isRenamed:
		return renames
	case s.ID != other.ID:
		return s.ID > other.ID
	}
	return s.Rules != nil && !s.Rules.Equal(other.Rules)
}

// SetDigest takes the type of the records, before any field is dropped.
func (s *Schema) SetDigest(whole declared.Type) {
	text, _ := json.Marshal([]any{s.Name, whole, s.Rules}) // its defaults are valid JSON
	s.Digest = crc32.ChecksumIEEE(text)
}

// whole returns the schema with all its fields and their aliases. It may lack its defaults.
func (s *Schema) whole() *Schema {
	whole := *s
	whole.Fields, whole.Rules = slices.Concat(s.Fields, s.Dropped), cmp.Or(s.AllAliases, s.Rules)
	return &whole
}

// Replace notes that s has become the newest schema after another one, which may be nil. skipped are the renames of schemas between them.
func (s *Schema) Replace(other *Schema, skipped ...Rename) {
	s.Renames, s.Earlier = skipped, nil
	if other == nil {
		return
	}
	if other.IsUnnumbered {
		other = other.Numbered(s.ID)
	}
	if s.Origin != other.Origin {
		s.Origin = ""
	}
	s.Renames = slices.Concat(other.allRenames(), skipped)
	s.AddNamesOf(other)
	s.Earlier = append(slices.Clone(other.Earlier), Version{Digest: other.Digest, Renames: len(other.allRenames())})
	s.Earlier = slices.DeleteFunc(s.Earlier, func(v Version) bool { return v.Digest == s.Digest })
	s.Replaced = other.Replaced
	if sum := other.Rules.checksum(); !other.Rules.Equal(s.Rules) && !slices.Contains(s.Replaced, sum) {
		s.Replaced = append(slices.Clip(s.Replaced), sum)
	}
}

// AddNamesOf makes the names of another version of the record former names of s.
func (s *Schema) AddNamesOf(other *Schema) {
	names := slices.Concat(s.FormerNames, other.FormerNames, []string{other.Name})
	slices.Sort(names)
	s.FormerNames = slices.DeleteFunc(slices.Compact(names), func(name string) bool { return name == s.Name })
}

// Rules describe a record, a list or a map. They have only what changes anything.
type Rules struct {
	Fields []Field `json:"fields,omitempty"`
	Each   *Rules  `json:"each,omitzero"` // for the elements of a list, or the values of a map
	IsMap  bool    `json:"map,omitzero"`  // a path then has a key before the names of Each
}

// Field is a member of an object.
type Field struct {
	Name    string         `json:"name"`
	Aliases []string       `json:"aliases,omitempty"`
	Default jsontext.Value `json:"default,omitzero"`
	Inner   *Rules         `json:"inner,omitzero"`

	// Reused are further aliases that are now the names of other fields. They rename nothing, since a row does not show which field it has.
	Reused []string `json:"reused,omitempty"`

	// IsSimilar says that the name is another spelling of an alias. An option with this name means this field first.
	IsSimilar bool `json:"similar,omitzero"`

	// IsDropped says that the topic does not store the field. Its aliases rename nothing, or they would bring its column back.
	IsDropped bool `json:"dropped,omitzero"`
}

// takes reports whether the field takes the value of a former name.
func (f *Field) takes(alias string) bool { return !f.IsDropped && slices.Contains(f.Aliases, alias) }

// Equal takes nil, too.
func (r *Rules) Equal(other *Rules) bool { return reflect.DeepEqual(r, other) }

func (r *Rules) checksum() uint32 {
	text, _ := json.Marshal(r) // its defaults are valid JSON
	return crc32.ChecksumIEEE(text)
}

// renames reports whether the other schema has an alias of a field in place of its name.
func (s *Schema) renames(other *Schema) bool {
	return slices.ContainsFunc(other.Fields, func(name string) bool {
		return !slices.Contains(s.Fields, name) && !slices.Contains(other.Fields, s.Rules.newName(name))
	})
}

// mayRenameAll reports whether s can be another schema with new names: it has a separate field for each field of the other, under its name
// or an alias, and the other has no alias for a field that only s has.
func (s *Schema) mayRenameAll(other *Schema) bool {
	unused := slices.Clone(s.Fields)
	for _, name := range other.Fields {
		at := slices.Index(unused, s.Rules.newName(name))
		if at < 0 {
			return false
		}
		unused = slices.Delete(unused, at, at+1)
	}
	return !slices.ContainsFunc(s.Fields, func(name string) bool {
		return !slices.Contains(other.Fields, name) && other.Rules.newName(name) != name
	})
}

// knowsNewNameOf reports whether another schema would give a field of s a name that appears in a rename with a higher id than its own.
func (s *Schema) knowsNewNameOf(other *Schema) bool {
	isNewName := func(name string) bool {
		return !slices.Contains(s.Fields, name) && slices.ContainsFunc(s.Fields, func(was string) bool { return other.Rules.newName(was) == name })
	}
	for _, rules := range s.ChainFrom(other, false) {
		if slices.ContainsFunc(rules.Fields, func(f Field) bool { return isNewName(f.Name) || slices.ContainsFunc(f.Aliases, isNewName) }) {
			return true
		}
	}
	return false
}

// newName returns the name of the field that takes an alias, and any other name as it is. r may be nil.
func (r *Rules) newName(name string) string {
	if r == nil || r.placeOf(name) >= 0 {
		return name
	}
	if at := slices.IndexFunc(r.Fields, func(f Field) bool { return f.takes(name) }); at >= 0 {
		return r.Fields[at].Name
	}
	return name
}

// withEach returns rules without fields for the same list or map. each may be nil.
func (r *Rules) withEach(each *Rules) *Rules { return &Rules{Each: each, IsMap: r.IsMap} }

// ForUpdates returns the rules for a value whose missing fields keep their older values, and so get no defaults. r may be nil.
func (r *Rules) ForUpdates() *Rules {
	if r == nil {
		return nil
	}
	updates := r.withEach(r.Each)
	updates.Fields = slices.Clone(r.Fields)
	for i := range updates.Fields {
		updates.Fields[i].Default = nil
	}
	return updates
}

// Effective returns the rules that can change a row, or nil if there are none. r may be nil.
func (r *Rules) Effective() *Rules {
	if r == nil {
		return nil
	}
	left := r.withEach(r.Each.Effective())
	for _, f := range r.Fields {
		f.Inner = f.Inner.Effective()
		if !f.IsDropped && (f.Aliases != nil || f.Default != nil || f.Inner != nil) {
			left.Fields = append(left.Fields, f)
		}
	}
	if left.Each == nil && left.Fields == nil {
		return nil
	}
	return left
}

// AddsTo reports whether the rules have an alias or a default that those of the schema before them lack. Both may be nil.
func (r *Rules) AddsTo(earlier *Rules) bool {
	if r == nil {
		return false
	}
	earlier = cmp.Or(earlier, new(Rules))
	for _, f := range r.Fields {
		var was Field
		if at := earlier.placeOf(f.Name); at >= 0 {
			was = earlier.Fields[at]
		}
		hasNewAlias := slices.ContainsFunc(f.Aliases, func(alias string) bool { return !slices.Contains(was.Aliases, alias) })
		hasNewDefault := f.Default != nil && was.Default == nil
		if !f.IsDropped && (hasNewAlias || hasNewDefault || f.Inner.AddsTo(was.Inner)) {
			return true
		}
	}
	return r.Each.AddsTo(earlier.Each)
}

// Apply returns a value as the rules read it. It is the same slice if nothing changes. r may be nil.
func (r *Rules) Apply(value []byte) []byte {
	var scanner jsonscan.Scanner
	if r == nil || len(value) < 2 {
		return value
	}
	if _, err := scanner.Value(value); err != nil {
		return value
	}
	var out []byte
	switch value[0] {
	case '[':
		out = r.applyToList(value)
	case '{':
		out = r.applyToObject(value, scanner.Members)
	}
	if out == nil || bytes.Equal(out, value) {
		return value
	}
	return out
}

func (r *Rules) applyToList(list []byte) []byte {
	d := jsontext.NewDecoder(bytes.NewReader(list))
	_, err := d.ReadToken()
	out := []byte{'['}
	for err == nil && d.PeekKind() != ']' {
		var element jsontext.Value
		if element, err = d.ReadValue(); len(out) > 1 {
			out = append(out, ',')
		}
		out = append(out, r.Each.Apply(element)...)
	}
	if err != nil {
		return nil
	}
	return append(out, ']')
}

func (r *Rules) applyToObject(object []byte, members []jsonscan.Member) []byte {
	names := make([]string, len(members))
	for i, m := range members {
		var room []byte
		names[i] = string(jsonscan.Unquote(&room, object[m.NameFrom:m.NameTo]))
	}
	out := []byte{'{'}
	add := func(quotedName, value []byte) {
		if len(out) > 1 {
			out = append(out, ',')
		}
		out = append(append(append(out, quotedName...), ':'), value...)
	}
	for i, m := range members {
		name, inner := object[m.NameFrom:m.NameTo], r.Each
		if f := r.fieldOf(names[i], names); f != nil {
			inner = f.Inner
			if f.Name != names[i] {
				name, names[i] = jsonvalue.AppendText(nil, f.Name), f.Name
			}
		}
		add(name, inner.Apply(m.Value(object)))
	}
	for _, f := range r.Fields {
		if f.Default != nil && !slices.Contains(names, f.Name) {
			add(jsonvalue.AppendText(nil, f.Name), f.Default)
		}
	}
	return append(out, '}')
}

// fieldOf returns the field that reads one of the names of an object, or nil. A field that finds its own name takes no alias.
func (r *Rules) fieldOf(name string, names []string) *Field {
	for i := range r.Fields {
		f := &r.Fields[i]
		if f.Name == name || (f.takes(name) && !slices.Contains(names, f.Name)) {
			return f
		}
	}
	return nil
}

// ApplyToType returns the type of values after Apply, apart from the fields that get their defaults. r may be nil.
func (r *Rules) ApplyToType(t declared.Type) declared.Type {
	if r == nil {
		return t
	}
	var names []string
	for _, f := range t.Fields {
		names = append(names, f.Name)
	}
	t.Fields = slices.Clone(t.Fields)
	for i := range t.Fields {
		f, inner := &t.Fields[i], r.Each
		if rule := r.fieldOf(f.Name, names); rule != nil && t.Kind == declared.Struct {
			f.Name, names[i], inner = rule.Name, rule.Name, rule.Inner
		}
		f.Type = inner.ApplyToType(f.Type)
	}
	return t
}

// Within limits the rules to the fields that a type has, so that no default or alias brings back a column that is dropped. r may be nil.
func (r *Rules) Within(t declared.Type) *Rules {
	if r == nil || (len(t.Fields) == 0 && t.Kind != declared.Struct) {
		return nil
	}
	within := r.withEach(nil)
	if len(t.Fields) > 0 {
		within.Each = r.Each.Within(t.Fields[len(t.Fields)-1].Type)
	}
	for _, f := range r.Fields {
		isField := func(d declared.Field) bool { return d.Name == f.Name || d.Name+jsonvalue.BinarySuffix == f.Name }
		if at := slices.IndexFunc(t.Fields, isField); at >= 0 {
			f.Inner = f.Inner.Within(t.Fields[at].Type)
			within.Fields = append(within.Fields, f)
		} else if f.Aliases != nil || f.Reused != nil || f.IsSimilar { // older rows may have the field under one of these names
			within.Fields = append(within.Fields, Field{Name: f.Name, Aliases: f.Aliases, Reused: f.Reused, IsSimilar: f.IsSimilar, IsDropped: true})
		}
	}
	if within.Each == nil && within.Fields == nil {
		return nil
	}
	return within
}
