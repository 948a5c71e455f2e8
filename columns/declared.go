package columns

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

// origin says where the values of a column come from.
type origin struct {
	member string // name of its field

	// hint is the declared type of the field, if the JSON of its values does not tell it. Else it is Any.
	hint declared.Type

	// detected has the parts of a Nested column without a hint. Read it with Schema.structure.
	detected declared.Type

	isFixed bool // no value widens the column; see OnlyDeclared. It is not stored
}

func (o origin) equal(p origin) bool { return o.member == p.member && o.hint.Equal(p.hint) }

// WithDeclared returns s with a column for each field of the rows that the inputs of a topic have declared;
// row can be the zero Type. From then on, a field whose name no column can have gets one under a similar name.
// Given columns stay as they are. manifest.Manifest.TableColumns calls this.
func (s *Schema) WithDeclared(row declared.Type) Schema {
	all := s.Clone()
	all.isTyped = true
	isClaimed := make(map[string]bool, len(row.Fields)) // by the members of columns
	for _, f := range row.Fields {
		isClaimed[f.Name] = true
	}
	for _, f := range row.Fields {
		if isReserved(f.Name) {
			continue
		}
		first, hint := startOf(f.Type)
		i := all.exact([]byte(f.Name))
		if i < 0 {
			i = all.given([]byte(f.Name))
		}
		if other := all.respelled([]byte(f.Name)); i < 0 && other >= 0 && !isClaimed[all.origins[other].member] {
			i = other
			isClaimed[all.origins[i].member] = true
		}
		switch {
		case i < 0:
			all.addFor(origin{member: f.Name, hint: hint}, first)
		case declared.IsTimestamp(hint.Kind) && declared.IsTimestamp(all.origins[i].hint.Kind):
			// Only the zone can differ. The declaration decides that, even for a field that has had no value.
			all.columns[i].Type, all.origins[i].hint = first, hint
		case all.columns[i].IsGiven:
			if first == Binary && all.columns[i].Type == Binary {
				all.origins[i].hint = hint
			}
		case f.IsEmpty && all.columns[i].Type != None && (hint.Kind == declared.Any || hint.Kind != all.origins[i].hint.Kind):
			// The values of other inputs count more than a guess.
		case all.columns[i].Type == String && isInferred(all.columns[i], all.origins[i].hint.Kind) && hint.Kind > declared.Cell && hint.Kind != declared.Binary:
			// Another type would change the texts that the table has shown, such as +49.
		case all.columns[i].Type == Nested && all.origins[i].hint.Kind == declared.Any && hint.Kind == declared.Cell:
			all.columns[i].Type, all.origins[i].hint = String, hint // a cell is never nested
		case all.origins[i].hint.Equal(hint), all.origins[i].hint.Kind == declared.Any && hint.Kind == declared.Cell:
			all.columns[i].Type, all.origins[i].hint = wider(all.columns[i].Type, first), hint
		default: // what was inferred does not hold for another reading of the values
			all.columns[i].Type, all.origins[i].hint = first, hint
		}
	}
	return all
}

// OnlyDeclared returns a schema that has exactly the columns and types of row, besides the key and the given columns
// of s. Other fields, and values of other types, go into _rest. Only a column whose type the declaration leaves open,
// such as a decimal without a precision, keeps the type that it has in s and can still widen.
func (s *Schema) OnlyDeclared(row declared.Type) Schema {
	all := s.only(func(c Column) bool { return c.IsGiven || c.Name == keyColumn })
	all = all.WithDeclared(row)
	all.hasOnlyDeclared = true
	for _, f := range row.Fields {
		i := all.exact([]byte(f.Name))
		if i < 0 || isReserved(f.Name) || all.columns[i].IsGiven {
			continue
		}
		c, was := &all.columns[i], s.exact([]byte(f.Name))
		all.origins[i].isFixed = !isOpen(f.Type)
		switch {
		case c.Type == Int53:
			c.Type = Long
		case isOpen(f.Type) && was >= 0 && s.origins[was].equal(all.origins[i]):
			all.include(i, s.columns[was].Type, s.structure(was))
		}
	}
	return all
}

// HasOnlyDeclared reports whether s comes from OnlyDeclared.
func (s *Schema) HasOnlyDeclared() bool { return s.hasOnlyDeclared }

// isOpen reports whether the values of a declared field decide the type of its column.
func isOpen(t declared.Type) bool {
	return t.Kind == declared.Any || t.Kind == declared.Cell || t.Kind == declared.Decimal && !isFixed(t)
}

// WithoutTypes returns s as if the columns of some fields had had no value yet. They keep their names and places.
func (s *Schema) WithoutTypes(isMeant func(field string) bool) Schema {
	all := s.Clone()
	for i, o := range all.origins {
		if o.member != keyColumn && !all.columns[i].IsGiven && isMeant(o.member) {
			all.columns[i].Type, all.origins[i].hint = None, declared.Type{}
		}
	}
	return all
}

// Surprises describes the columns of s that can break a query that was written for old, or for the names of
// the fields: those with another type, new ones whose name was taken, and those of old that s lacks.
func (s *Schema) Surprises(old *Schema) (all []string) {
	for n, c := range s.columns {
		switch i, member := old.find([]byte(c.Name)), s.origins[n].member; {
		case i < 0 && c.Name != cmp.Or(columnName(member), "_"):
			all = append(all, fmt.Sprintf("%s has the field %q, whose name is taken", c.Name, member))
		case i >= 0 && !c.IsGiven && old.columns[i].Type != None && old.typeName(i) != s.typeName(n):
			all = append(all, fmt.Sprintf("%s was %s and is %s", c.Name, old.typeName(i), s.typeName(n)))
		case i >= 0 && c.Type == Nested:
			all = appendChangedParts(all, c.Name, old.structure(i), s.structure(n))
		}
	}
	for _, c := range old.columns {
		if s.find([]byte(c.Name)) < 0 {
			all = append(all, c.Name+" is gone")
		}
	}
	return all
}

func (s *Schema) typeName(i int) string { return s.columns[i].Type.nameWith(s.origins[i].hint.Kind) }

// appendChangedParts describes the parts of a nested column that have another type now.
func appendChangedParts(all []string, path string, was, now declared.Type) []string {
	if was.Kind == declared.Any {
		return all
	}
	if from, to := partType(was).nameWith(was.Kind), partType(now).nameWith(now.Kind); from != to {
		return append(all, fmt.Sprintf("%s was %s and is %s", path, from, to))
	}
	for n, f := range now.Fields {
		inner := path + "[]"
		if now.Kind == declared.Struct {
			inner = path + "." + f.Name
		}
		if i := fieldIndex(was, []byte(f.Name), n); i >= 0 {
			all = appendChangedParts(all, inner, was.Fields[i].Type, f.Type)
		}
	}
	return all
}

// IsTyped reports whether s comes from WithDeclared.
func (s *Schema) IsTyped() bool { return s.isTyped }

// startOf returns the type with which the column of a declared field starts, and its hint.
func startOf(t declared.Type) (first Type, hint declared.Type) {
	switch t.Kind {
	case declared.Any, declared.Cell:
		return None, t
	case declared.Boolean:
		return Boolean, hint
	case declared.Int, declared.Long:
		return Int53, hint
	case declared.Float:
		return Float, t
	case declared.Double:
		return Double, t
	case declared.Binary, declared.Base64:
		return Binary, t
	case declared.Date:
		return Date, t
	case declared.Timestamp, declared.LocalTimestamp:
		return Timestamp, declared.Type{Kind: declared.Timestamp}
	case declared.Zoneless:
		return Timestamp, t
	case declared.Decimal:
		if t.Precision > MaxDigits && 0 <= t.Scale && t.Scale <= MaxDigits/2 {
			return Decimal(MaxDigits, t.Scale), t
		}
		if !isFixed(t) {
			return Decimal(18, 2), t // and as wide as its values need
		}
		return Decimal(t.Precision, t.Scale), t
	}
	if n := len(t.Fields); t.Kind == declared.Struct && n > 0 || t.Kind == declared.List && n == 1 || t.Kind == declared.Map && n == 2 {
		return Nested, t
	}
	return String, hint
}

// isFixed reports whether tables have a declared type of decimals.
func isFixed(t declared.Type) bool {
	return 1 <= t.Precision && t.Precision <= MaxDigits && 0 <= t.Scale && t.Scale <= t.Precision
}

// needs returns the lowest type that a column with the hint must have for a field. It is None if the
// column keeps its type: one "unknown" must not make text of numbers or times that were declared.
func needs(hint declared.Kind, f *field) Type {
	switch hint {
	case declared.Any:
		return f.typ
	case declared.Cell:
		return cellType(f)
	case declared.Float, declared.Double, declared.Decimal:
	default:
		return None
	}
	number := *f
	if !number.isNumber() && !number.respellNumber() {
		return None
	}
	switch {
	case hint == declared.Decimal:
		digits, exponent := decimal(number.json, new(digitRoom))
		if exponent < -MaxDigits {
			return String
		}
		return decimalOf(max(0, exponent), max(0, len(digits)-exponent))
	case hint == declared.Float && isFloat(number.json, 32):
		return Float
	case Double.holds(number.typ) || isFloat(number.json, 64):
		return Double
	}
	return String
}

// wider is Type.Join, also for the types of declared columns.
func wider(t, u Type) Type {
	if t == u {
		return t
	}
	tDigits, tScale, tIsDecimal := t.decimal()
	uDigits, uScale, uIsDecimal := u.decimal()
	switch {
	case tIsDecimal && uIsDecimal:
		return decimalOf(max(tDigits-tScale, uDigits-uScale), max(tScale, uScale))
	case min(t, u) == Date && max(t, u) == Timestamp:
		return Timestamp
	case min(t, u) == Double && max(t, u) == Float:
		return Double
	}
	return t.Join(u)
}

// decimalOf returns the type of numbers with so many digits before and after the point.
func decimalOf(whole, scale int) Type {
	switch {
	case whole > MaxDigits-scale:
		return String
	case whole+scale == 0:
		return None
	}
	return Decimal(whole+scale, scale)
}

// addFor adds an inferred column for a field, if s can get one. It reports whether it did.
func (s *Schema) addFor(o origin, t Type) bool {
	name, room := o.member, MaxColumns
	if s.isTyped && name != keyColumn && s.find([]byte(keyColumn)) < 0 {
		room-- // declared columns come before the first key
	}
	if s.isClosed || len(s.columns) >= room {
		return false
	}
	if s.isTyped {
		name = freeName(name, s.taken.has)
	}
	if s.taken.has(name) || s.isOffsetColumn(name) || s.isOpColumn(name) || o.member != keyColumn && !canBeColumn(name) {
		return false
	}
	s.insert(Column{Name: name, Type: t}, o)
	return true
}

// columnName returns a name without the characters that no column can have: Weight_kg for "Weight (kg)".
func columnName(member string) string {
	return strings.Join(strings.FieldsFunc(member, isForbidden), "_")
}

// freeName is columnName, with a number at the end if that is taken.
func freeName(member string, isTaken func(string) bool) string {
	first := cmp.Or(columnName(member), "_")
	name := first
	for n := 2; isTaken(name); n++ {
		name = first + "_" + strconv.Itoa(n)
	}
	return name
}

// exact returns the number of the column that was made for a field, or -1.
func (s *Schema) exact(member []byte) int {
	if i, ok := s.byMember[string(member)]; ok {
		return i
	}
	return -1
}

// expected is exact for a field that mostly has the column i: fields come in the order of the columns.
func (s *Schema) expected(member []byte, i int) int {
	if i < len(s.origins) && s.origins[i].member == string(member) {
		return i
	}
	return s.exact(member)
}

// given returns the number of the given column that stands for a field whose name it can't have, or -1.
func (s *Schema) given(member []byte) int {
	if bytes.ContainsFunc(member, isForbidden) {
		if i := s.find([]byte(columnName(string(member)))); i >= 0 && s.columns[i].IsGiven && s.columns[i].Name != keyColumn {
			return i
		}
	}
	return -1
}

// columnOf returns the number of the column of a field, or -1. It sets f.isBase64 and f.isRespelled.
func (s *Schema) columnOf(f *field) int {
	f.isRespelled = false
	if f.hasNoColumn {
		return -1
	}
	if i := s.exact(f.name); i >= 0 {
		return i
	}
	if i := s.given(f.name); i >= 0 || !s.isTyped {
		return i
	}
	if name, ok := bytes.CutSuffix(f.name, []byte(jsonvalue.BinarySuffix)); ok {
		i := s.exact(name)
		if i < 0 {
			i = s.respelled(name)
		}
		if i >= 0 && hasBytes(s.origins[i].hint) {
			f.isBase64 = true
			return i
		}
	}
	i := s.respelled(f.name)
	f.isRespelled = i >= 0
	return i
}

// hasBytes reports whether the name of a field says if its values are base64.
func hasBytes(t declared.Type) bool {
	return t.Kind == declared.Binary || t.Kind != declared.Struct && slices.ContainsFunc(t.Fields, func(f declared.Field) bool { return hasBytes(f.Type) })
}
