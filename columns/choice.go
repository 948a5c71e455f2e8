package columns

import (
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/value/colname"
)

// Choice is a column that a Selector builds. Programs make their choices through package scan.
type Choice struct {
	Name string // of a column or of its field
	Type Type   // None is the type that the schema has for it
	Form Form

	// IsLoose says that the name prefers no spelling, as that of a Go field. So a row with two spellings of it does not fit.
	IsLoose bool
}

// Form says whether a chosen column has values of its type, or strings with their JSON.
type Form uint8

// The forms.
const (
	Converted    Form = iota
	EqualJSON         // may have other escapes than the message, and fewer zeros after decimals
	VerbatimJSON      // as the message has it
)

// Matches reports whether the choice names a field, in any spelling: UnitPrice finds unit_price.
func (c Choice) Matches(field string) bool {
	return c.IsNameOf(field) || colname.Same(c.Name, field)
}

// IsNameOf reports whether the choice has the very name of a field, or of the column that a table makes for it.
func (c Choice) IsNameOf(field string) bool { return c.Name == field || c.Name == columnName(field) }

// IsMetadata reports whether a name is that of a column that is no field of the values, such as _key.
func (s *Schema) IsMetadata(name string) bool {
	return name == strings.ToLower(name) && (slices.Contains(reserved, name) || s.isOffsetColumn(name) || s.isOpColumn(name))
}

// Lookup returns the type of the column of a choice, and what inputs have declared or detection has found of it.
func (s *Schema) Lookup(c Choice) (_ Type, _ declared.Type, ok bool) {
	i := s.chosen(c)
	switch {
	case i < 0:
		return None, declared.Type{}, false
	case s.columns[i].Type == Nested:
		return Nested, s.structure(i), true
	}
	return s.columns[i].Type, s.origins[i].hint, true
}

// chosen returns the number of the column of a choice, or -1.
func (s *Schema) chosen(c Choice) int {
	if i := s.named(c); i >= 0 {
		return i
	}
	return slices.IndexFunc(s.origins, func(o origin) bool { return c.Matches(o.member) && (c.IsLoose || o.member != keyColumn) })
}

// named returns the number of the column that has the very name of a choice, or whose field has it, or -1.
func (s *Schema) named(c Choice) int {
	if i := s.find([]byte(c.Name)); i >= 0 {
		return i
	}
	if i := s.exact([]byte(c.Name)); i >= 0 {
		return i
	}
	return s.given([]byte(c.Name))
}

// isAmbiguous reports whether several columns could be meant by a choice.
func (s *Schema) isAmbiguous(c Choice) bool {
	return !c.IsLoose && s.named(c) < 0 && s.byKey[colname.Key(c.Name)] == ambiguous
}

// withChoices returns s with a column for the key and for each chosen field, with the chosen types.
func (s *Schema) withChoices(choices []Choice) Schema {
	var distinct []string // whoever chooses two spellings means two fields
	for _, c := range choices {
		isOther := func(d Choice) bool {
			return !d.IsLoose && !c.IsNameOf(d.Name) && !d.IsNameOf(c.Name) && colname.Same(c.Name, d.Name)
		}
		if !c.IsLoose && !s.IsMetadata(c.Name) && s.named(c) < 0 && slices.ContainsFunc(choices, isOther) {
			distinct = append(distinct, c.Name)
		}
	}
	all := s.WithOwnColumns(distinct)
	all = all.WithKey()
	for _, c := range choices {
		i := all.chosen(c)
		switch {
		case i < 0 && s.IsMetadata(c.Name):
		case i < 0:
			all.add(Column{c.Name, c.Type.shown(), true})
		case c.Type.isImpliedBy(all.columns[i].Type):
		case c.Type != None:
			all.columns[i].Type, all.columns[i].IsGiven = c.Type, true
			if hint := all.origins[i].hint; hint.Kind != declared.Cell && hint.Kind != declared.Base64 && !hasBytes(hint) {
				all.origins[i].hint = declared.Type{} // it describes another type
			}
		}
	}
	return all
}

// isImpliedBy reports whether u is the date or timestamp t with a unit for numbers.
func (t Type) isImpliedBy(u Type) bool {
	return t == Date && u == DateDays || t == Timestamp && TimestampSeconds <= u && u <= TimestampNanos
}

// WithColumnsOf returns s with the columns of a schema that was widened from it, and then encoded and decoded.
func (s *Schema) WithColumnsOf(wide *Schema) Schema {
	all := s.only(func(Column) bool { return false })
	for n, c := range wide.columns {
		o := wide.origins[n]
		if i := s.exact([]byte(o.member)); i >= 0 {
			c.IsGiven, o.isFixed = s.columns[i].IsGiven, s.origins[i].isFixed
		}
		all.insert(c, o)
	}
	return all
}

// nameCache remembers something about the names of members, which repeat in each row.
type nameCache[T any] map[string]T

func (c nameCache[T]) get(name []byte, find func(name string) T) T {
	found, isKnown := c[string(name)]
	if isKnown {
		return found
	}
	found = find(string(name))
	if len(c) < 4*MaxColumns && len(name) <= longestSpelling { // names can be data
		c[string(name)] = found
	}
	return found
}
