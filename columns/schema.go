// Package columns turns messages into rows of typed columns: one for each field of their
// JSON values. Tables and files for other tools are made of them.
//
//	{"id":7,"amount":1.5}  becomes  _key  id  amount  _rest  _ledger  _entry ...
//
// A Schema has the columns. It is given, or inferred from messages, and then it only
// widens: it gets new columns, and a column gets a type that holds more. A field that does
// not fit the schema goes into the column _rest as JSON, so that nothing is lost.
//
// To read the code: schema.go decides what fits, declared.go adds the types that inputs declare, detect.go those that columns=detect infers,
// respelled.go decides which names share a column, fields.go splits a message into fields, values.go, numbers.go, spelling.go and nested.go read them,
// shredded.go and arrays.go take whole columns of a segment instead, and builder.go and vector.go build Arrow columns.
package columns

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/util/lazy"
	"github.com/ledgerfold/ledgerfold/internal/value/colname"
)

// Where to find it in this package:
//
//   - How a segment's columns reach a table without JSON: shredded.go, arrays.go, structs.go.

// Column is a column of a schema. One that is given never gets another type. It also reads texts
// that have a value of its type, as "17" for a long.
type Column struct {
	Name    string
	Type    Type
	IsGiven bool
}

// MaxColumns is how many columns a schema can have. Objects whose field names are ids would
// make a column for each id.
const MaxColumns = 1000

// Schema is a list of columns. The zero value has none, and can get any. A copy can be changed
// independently of the original only after Clone.
type Schema struct {
	columns  []Column
	origins  []origin       // of the columns
	byMember map[string]int // by the names of their fields
	byName   map[string]int // also has names in lower case, since most engines ignore case
	byKey    map[string]int // by the colname.Key of their fields
	taken    nameSet
	isClosed bool // it gets no other columns

	hasOffsets bool // see WithOffsets
	hasOp      bool // see WithOp
	isMerged   bool // see WithMerged
	isTyped    bool // see WithDeclared

	isTwoFields map[uint32]bool // by declared.SpellingID; see takesNewest

	hasOnlyDeclared bool // see OnlyDeclared
	detects         bool // see WithDetection
	copiesKey       bool // see WithKeyCopy
}

// The names of the columns that don't come from a value. See Schema.Arrow.
const (
	keyColumn     = "_key"
	restColumn    = "_rest"
	eventColumn   = "_event_time"
	publishColumn = "_publish_time"
	ledgerColumn  = "_ledger"
	entryColumn   = "_entry"
	batchColumn   = "_batch_index"
)

var reserved = []string{keyColumn, restColumn, eventColumn, publishColumn, ledgerColumn, entryColumn, batchColumn}

// canBeColumn reports whether a field can have a column of its own. Delta tables and Spark
// allow no others of these characters in names.
func canBeColumn(name string) bool {
	return name != "" && len(name) <= 255 && !strings.ContainsFunc(name, isForbidden) && !isReserved(name)
}

func isForbidden(r rune) bool { return strings.ContainsRune(" ,;{}()=", r) || unicode.IsControl(r) }

func isReserved(name string) bool { return slices.Contains(reserved, strings.ToLower(name)) }

// Columns returns the columns, which must not be changed.
func (s *Schema) Columns() []Column { return s.columns }

// CanWiden reports whether s can get other columns, and its columns other types.
func (s *Schema) CanWiden() bool { return !s.isClosed }

// Clone returns a copy of s.
func (s *Schema) Clone() Schema { return s.only(func(Column) bool { return true }) }

// only returns a copy of s with some of its columns.
func (s *Schema) only(keeps func(Column) bool) Schema {
	c := Schema{isClosed: s.isClosed, hasOffsets: s.hasOffsets, hasOp: s.hasOp, isTyped: s.isTyped, hasOnlyDeclared: s.hasOnlyDeclared, detects: s.detects}
	c.copiesKey, c.isMerged, c.isTwoFields = s.copiesKey, s.isMerged, s.isTwoFields
	for i, column := range s.columns {
		if keeps(column) {
			c.insert(column, s.origins[i])
		}
	}
	return c
}

// Equal reports whether s and t have the same columns in the same order.
func (s *Schema) Equal(t *Schema) bool {
	if !slices.Equal(s.columns, t.columns) {
		return false
	}
	for i := range s.columns {
		if !s.readsLike(i, t, i) {
			return false
		}
	}
	return true
}

// readsLike reports whether column i of s and column j of t read the same field in the same way.
func (s *Schema) readsLike(i int, t *Schema, j int) bool {
	return s.origins[i].equal(t.origins[j]) && s.structure(i).Equal(t.structure(j))
}

// find returns the number of a column, or -1.
func (s *Schema) find(name []byte) int {
	if i, ok := s.byName[string(name)]; ok && s.columns[i].Name == string(name) {
		return i
	}
	return -1
}

// add adds a column for the field of the same name.
func (s *Schema) add(c Column) { s.insert(c, origin{member: c.Name}) }

// insert adds a column: the key as the first one, and others as the last one.
func (s *Schema) insert(c Column, o origin) {
	first := len(s.columns)
	if c.Name == keyColumn {
		first = 0
	}
	s.columns, s.origins = slices.Insert(s.columns, first, c), slices.Insert(s.origins, first, o)
	if s.byName == nil {
		s.byName, s.byMember, s.taken = make(map[string]int), make(map[string]int), make(nameSet)
	}
	if first == 0 {
		s.byKey = make(map[string]int)
	}
	s.taken.add(c.Name)
	for i := first; i < len(s.columns); i++ {
		name := s.columns[i].Name
		s.byName[name], s.byName[strings.ToLower(name)], s.byMember[s.origins[i].member] = i, i, i
		s.indexSpelling(i)
	}
}

// widen makes s hold a field whose column is i, if that is possible. It reports whether s has changed.
func (s *Schema) widen(f *field, i int, d *detector) bool {
	if f.typ == None || f.hasNoColumn || s.isClosed {
		return false
	}
	if i < 0 {
		if s.hasOnlyDeclared && string(f.name) != keyColumn {
			return false
		}
		if !s.addFor(origin{member: string(f.name)}, None) {
			return false
		}
		i = s.exact(f.name)
	}
	switch {
	case s.columns[i].IsGiven, s.origins[i].isFixed:
		return false
	case s.isDetected(i):
		t, structure, holds := d.needs(s, i, f)
		return !holds && s.include(i, t, structure)
	}
	return s.include(i, needs(s.origins[i].hint.Kind, f), declared.Type{})
}

// CanRead reports whether rows that were written with the schema old are right for s. hasRest says
// that some of them have something in _rest.
func (s *Schema) CanRead(old *Schema, hasRest bool) bool {
	if s.hasOp != old.hasOp || hasRest && old.isClosed && !s.isClosed {
		return false
	}
	for n, c := range s.columns {
		i := old.find([]byte(c.Name))
		if i < 0 && (hasRest || old.respelled([]byte(s.origins[n].member)) >= 0) {
			return false // the rows may have the field in _rest, or in the column of another spelling
		}
		if i >= 0 && (!old.columns[i].Type.isLike(c.Type) || !old.readsLike(i, s, n)) {
			return false
		}
	}
	return !slices.ContainsFunc(old.columns, func(c Column) bool { return s.find([]byte(c.Name)) < 0 })
}

// Join returns a schema that holds all that s and t hold: the columns of s, and after them
// those that only t has.
func (s *Schema) Join(t *Schema) Schema {
	all := s.Clone()
	for n, c := range t.columns {
		o := t.origins[n]
		switch i := all.exact([]byte(o.member)); {
		case i < 0 && all.given([]byte(o.member)) < 0:
			all.addFor(o, c.Type)
		case i >= 0 && !all.isClosed && !all.columns[i].IsGiven && all.origins[i].equal(o):
			all.include(i, c.Type, t.structure(n))
		}
	}
	return all
}

// ErrSchema says that a text is no schema.
var ErrSchema = errors.New("not a schema")

// columnText is a column at the beginning of a schema's text, with the comma after it.
var columnText = lazy.Regexp(`^\s*([^\s,]+|"[^"]+"|\x60[^\x60]+\x60)\s+(\w+\s*(?:\([^()]*\))?)\s*(,|$)`)

// others stands for the columns that are inferred, at the end of a schema's text.
const others = "*"

// Parse reads the text form of a schema, as in "id long, amount decimal(10,2)". With ", *" at the
// end, it can get other columns. A name with spaces is in quotes; its column has underscores instead.
func Parse(text string) (s Schema, err error) {
	for isLast := false; !isLast; {
		if strings.TrimSpace(text) == others {
			return s, nil
		}
		parts := columnText().FindStringSubmatch(text)
		if parts == nil {
			part, _, _ := strings.Cut(text, ",")
			return Schema{}, fmt.Errorf("%w: %q is no column; want a name and a type, as in \"id long, amount double\"", ErrSchema, strings.TrimSpace(part))
		}
		text, isLast = text[len(parts[0]):], parts[3] == ""
		name := parts[1]
		if quote := name[0]; (quote == '"' || quote == '`') && name[len(name)-1] == quote && strings.ContainsFunc(name, isForbidden) {
			name = columnName(name[1 : len(name)-1])
		}
		t, ok := parseType(parts[2])
		if !ok {
			return Schema{}, fmt.Errorf("%w: column %q: unknown type %q; want %s", ErrSchema, name, parts[2], wantTypes)
		}
		if name != keyColumn && !canBeColumn(name) {
			return Schema{}, fmt.Errorf("%w: %q can't be the name of a column", ErrSchema, name)
		}
		if _, isTaken := s.byName[strings.ToLower(name)]; isTaken {
			return Schema{}, fmt.Errorf("%w: there are two columns %q, where case makes no difference", ErrSchema, name)
		}
		if len(s.columns) == MaxColumns {
			return Schema{}, fmt.Errorf("%w: it has more than %d columns", ErrSchema, MaxColumns)
		}
		s.add(Column{name, t, true})
	}
	s.isClosed = true
	return s, nil
}

// ParseInferred reads the text form of a schema whose columns were all inferred.
func ParseInferred(text string) (Schema, error) {
	s, err := Decode(text)
	s.isClosed = false
	return s, err
}

// Inferred returns the columns of s that are not given.
func (s *Schema) Inferred() Schema {
	inferred := s.only(func(c Column) bool { return !c.IsGiven })
	inferred.isClosed = false
	return inferred
}

// Given returns the columns of s that are given.
func (s *Schema) Given() Schema { return s.only(func(c Column) bool { return c.IsGiven }) }

// WithKey returns s with a column for the key. If s has none, it is one of strings.
func (s *Schema) WithKey() Schema {
	all := s.Clone()
	if s.find([]byte(keyColumn)) < 0 {
		all.add(Column{keyColumn, String, true})
	}
	return all
}

// String returns the text form of s.
func (s Schema) String() string {
	var parts []string
	for _, c := range s.columns {
		parts = append(parts, c.Name+" "+c.Type.String())
	}
	if !s.isClosed {
		parts = append(parts, others)
	}
	return strings.Join(parts, ", ")
}

// SpellsOtherwise reports whether t has a field, at any depth, for whose name s has only other spellings. Join would keep both.
func (s *Schema) SpellsOtherwise(t *Schema) bool {
	return spellsOtherwise(s.fields(), t.fields())
}

// fields returns the members of the columns, each with its parts.
func (s *Schema) fields() []declared.Field {
	fields := make([]declared.Field, len(s.columns))
	for i := range fields {
		fields[i] = declared.Field{Name: s.origins[i].member, Type: s.structure(i)}
	}
	return fields
}

func spellsOtherwise(known, other []declared.Field) bool {
	byName, keys := make(map[string]declared.Type), make(map[string]bool)
	for _, f := range known {
		byName[f.Name], keys[colname.Key(f.Name)] = f.Type, true
	}
	return slices.ContainsFunc(other, func(f declared.Field) bool {
		if same, isKnown := byName[f.Name]; isKnown {
			return spellsOtherwise(same.Fields, f.Type.Fields)
		}
		return keys[colname.Key(f.Name)]
	})
}
