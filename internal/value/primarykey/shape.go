// Package primarykey notices that the primary key of a table has changed, and computes the new keys of its rows.
//
// Debezium sends no event for ALTER TABLE. The change shows only in the next event, whose key has other columns, names or
// types. That key matches none of the stored ones, so an update would double its row, and a delete would miss it.
//
//	Shape        the columns of a key                                 shape.go
//	Tables       the shapes that a topic remembers                    tables.go
//	Conversion   the new key of a stored row, if it can be known      conversion.go
//	Layout       the other columns, whose names can be used again     columns.go
//
// The package reads nothing. rekey.go and columnguard.go in internal/source act on its answers.
package primarykey

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/internal/value/keyspell"
	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

// Shape is what the keys of a table have in common. It has names and types, and no values.
type Shape struct {
	Columns []Column `json:"columns"` // in the order of the key; a key that is no JSON object has one without a name

	// IsRespelled says that the keys get the spelling of a file with which the topic began. That spelling hides
	// whether a value is a number or a text, so the columns have no Kind.
	IsRespelled bool `json:"respelled,omitzero"`
}

// Column is a column of a key.
type Column struct {
	Name string        `json:"name,omitempty"`
	Kind string        `json:"kind,omitempty"` // of its JSON; empty while it was only null
	Type keyspell.Type `json:"type,omitempty"` // that the schema of the rows declares; empty without a schema

	look string // of the value from which the column was taken; see lookOf
}

// The kinds.
const (
	kindNumber  = "number"
	kindText    = "text"
	kindBoolean = "boolean"
	kindNested  = "JSON"
	kindBare    = "unquoted" // a whole key that is no JSON object or string; 17 may be followed by abc
	kindAny     = "any"      // the _id of MongoDB can have another type in each document
)

// Of returns the shape of the key of an event.
func Of(key []byte, schema keyspell.Schema) (s Shape) {
	for _, m := range new(Parser).members(key) {
		c := Column{Name: string(m.column()), Kind: m.kind()}
		c.Type = schema.TypeOf(c.Name)
		c.look = lookOf(c.Type, m.value)
		s.Columns = append(s.Columns, c)
	}
	return s
}

// Respelled returns the shape of keys that get the spelling of a file with some key columns. Without a schema, the row of an
// event still shows booleans. It may be nil.
func Respelled(names []string, schema keyspell.Schema, row []byte) Shape {
	s, members := Shape{IsRespelled: true}, new(Parser).members(row)
	for _, name := range names {
		c := Column{Name: name, Type: schema.TypeOf(name)}
		if i := find(members, name); i >= 0 && members[i].kind() == kindBoolean {
			c.Type = keyspell.Boolean
		}
		s.Columns = append(s.Columns, c)
	}
	return s
}

// TypeOf returns the type in which the keys have a column, for keyspell.Spelling.WithTypes. A key without a schema may have it
// in another form than its row, and then the type is unknown.
func (s Shape) TypeOf(name string) keyspell.Type {
	switch c := s.column(name); {
	case c == nil || c.Kind == kindAny:
		return ""
	case c.Kind == kindBoolean:
		return keyspell.Boolean
	case s.IsRespelled || c.Kind == kindNumber && c.Type.IsNumber() || c.Kind == kindText && !c.Type.IsNumber():
		return c.Type
	}
	return ""
}

// HasManySpellings reports whether a few keys of an export cannot show that all of them are written as the events have them.
func (s Shape) HasManySpellings() bool {
	return slices.ContainsFunc(s.Columns, func(c Column) bool {
		return !slices.Contains([]keyspell.Type{"", keyspell.Integer, keyspell.Text, keyspell.Date}, c.Type)
	})
}

// lookOf returns what a value shows of a type that JSON does not have: the scale of a decimal, or the parts of a time.
// It returns "" if the value shows nothing, as "infinity" does.
func lookOf(typ keyspell.Type, value []byte) string {
	switch {
	case typ.IsExact() && typ != keyspell.Decimal && jsonscan.IsNumber(value):
		_, fraction, _ := bytes.Cut(value, []byte("."))
		return "." + strings.Repeat("0", len(fraction))
	case !typ.IsTime() || len(value) < len(`"2026-01-02"`) || value[0] != '"' || value[1] < '0' || value[1] > '9':
		return ""
	}
	_, clock, hasClock := bytes.Cut(value, []byte("T"))
	switch {
	case !hasClock && !bytes.Contains(value, []byte(" ")):
		return "date"
	case !hasClock:
		return "date clock"
	case bytes.ContainsAny(clock, "Z+-"):
		return "dateTclock zone"
	}
	return "dateTclock"
}

// String returns the columns as in "(id integer, region text)".
func (s Shape) String() string {
	var columns []string
	for _, c := range s.Columns {
		typ := cmp.Or(string(c.Type), c.Kind)
		if c.Kind == kindNumber && c.Type.IsTime() || c.Kind == kindText && c.Type.IsExact() { // the key has no schema
			typ += " as " + c.Kind
		}
		columns = append(columns, strings.TrimSpace(c.Name+" "+typ))
	}
	return "(" + strings.Join(columns, ", ") + ")"
}

// Names returns the names of the columns.
func (s Shape) Names() (names []string) {
	for _, c := range s.Columns {
		names = append(names, c.Name)
	}
	return names
}

func (s Shape) column(name string) *Column {
	if i := slices.IndexFunc(s.Columns, func(c Column) bool { return c.Name == name }); i >= 0 {
		return &s.Columns[i]
	}
	return nil
}

// Join returns what two shapes of one key know together, or false if they are of different keys. An event need not show
// all of a shape: a tombstone has no schema, and a column can be null.
func (s Shape) Join(next Shape) (Shape, bool) {
	if s.IsRespelled != next.IsRespelled || len(s.Columns) != len(next.Columns) {
		return Shape{}, false
	}
	joined := Shape{IsRespelled: s.IsRespelled, Columns: slices.Clone(next.Columns)}
	for i, c := range s.Columns {
		other := &joined.Columns[i]
		if c.Name != other.Name || c.Kind != kindAny && (differ(c.Kind, other.Kind) || differ(c.Type, other.Type)) {
			return Shape{}, false
		}
		other.Kind, other.Type = cmp.Or(c.Kind, other.Kind), cmp.Or(c.Type, other.Type)
	}
	return joined, true
}

// differ reports whether two kinds or types are known, and not the same.
func differ[T ~string](a, b T) bool { return a != "" && b != "" && a != b }

// Equal reports whether two shapes are stored alike.
func (s Shape) Equal(other Shape) bool {
	return s.IsRespelled == other.IsRespelled && slices.EqualFunc(s.Columns, other.Columns, func(a, b Column) bool {
		return a.Name == b.Name && a.Kind == b.Kind && a.Type == b.Type
	})
}

// MayKeep reports whether a key of an earlier shape can still be right if it fits s. That is not so after most changes of
// a type: the text of a timestamp, for example, is a text, but not the one that the database makes of the timestamp.
func (s Shape) MayKeep(earlier Shape) bool {
	return !slices.ContainsFunc(s.Columns, func(c Column) bool {
		was := earlier.column(c.Name)
		if was == nil || !differ(was.Type, c.Type) {
			return false
		}
		if s.IsRespelled { // other values are the same key in both types, or are rewritten without a loss
			return was.Type.IsTime() && c.Type.IsTime()
		}
		losesZeros := c.Type == keyspell.Decimal && was.Type != keyspell.Integer // Debezium sends 1.50 as 1.5 without a fixed scale
		return !was.Type.IsExact() || !c.Type.IsExact() || losesZeros
	})
}

// OfDocuments returns the shape for keys of any type if a row is a document of MongoDB with such a key, or else false.
func (s Shape) OfDocuments(row []byte) (Shape, bool) {
	if len(s.Columns) != 1 || s.IsRespelled || !slices.Contains([]string{"id", "_id", ""}, s.Columns[0].Name) {
		return s, false
	}
	if find(new(Parser).members(row), "_id") < 0 {
		return s, false
	}
	return Shape{Columns: []Column{{Name: s.Columns[0].Name, Kind: kindAny}}}, true
}

// Parser compares keys with shapes. It reuses its memory, and the zero value is ready to use.
type Parser struct {
	scanner jsonscan.Lenient // rows can have the NaN of Python
	list    []member
	names   []byte
}

// member is a member of a key or a row.
type member struct {
	name  []byte // nil if the value is a whole key
	value []byte
}

// members returns those of a JSON object, which are valid until the next call. Anything else is one member without a name.
func (p *Parser) members(text []byte) []member {
	p.list, p.names = p.list[:0], p.names[:0]
	if len(text) > 0 && text[0] == '{' {
		if n, err := p.scanner.Value(text); err == nil && n == len(text) {
			for _, m := range p.scanner.Members {
				p.list = append(p.list, member{jsonscan.Unquote(&p.names, text[m.NameFrom:m.NameTo]), m.Value(text)})
			}
			return p.list
		}
	}
	p.list = append(p.list, member{value: text})
	return p.list
}

func find(members []member, name string) int {
	return slices.IndexFunc(members, func(m member) bool { return m.name != nil && string(m.name) == name })
}

// column returns the name of a key's member without the suffix that Avro's bytes have if they are not UTF-8.
func (m member) column() []byte { return bytes.TrimSuffix(m.name, []byte(jsonvalue.BinarySuffix)) }

func (m member) kind() string {
	switch {
	case m.name == nil && !bytes.HasPrefix(m.value, []byte(`"`)):
		return kindBare
	case m.value[0] == '"':
		return kindText
	case m.value[0] == 'n':
		return ""
	case m.value[0] == 't' || m.value[0] == 'f':
		return kindBoolean
	case m.value[0] == '{' || m.value[0] == '[':
		return kindNested
	}
	return kindNumber
}

// Fits reports whether a key looks like those of a shape.
func (p *Parser) Fits(s Shape, key []byte) bool {
	return s.IsRespelled || slices.EqualFunc(s.Columns, p.members(key), func(c Column, m member) bool {
		return c.Name == string(m.column()) && c.fits(m)
	})
}

func (c Column) fits(m member) bool {
	if c.Kind == kindAny {
		return true
	}
	return !differ(c.Kind, m.kind()) && (c.look == "" || !differ(c.look, lookOf(c.Type, m.value)))
}

// Shows reports whether a key has the names and the kinds of a shape, and tells nothing new about it. It is the test for
// each event, and allocates nothing.
func (p *Parser) Shows(s Shape, key []byte) bool {
	return slices.EqualFunc(s.Columns, p.members(key), func(c Column, m member) bool {
		kind := m.kind()
		return c.Name == string(m.column()) && (kind == c.Kind || kind == "" || c.Kind == kindAny)
	})
}

// AppendForm adds all of a key that Shows and Route look at. Keys with the same form get the same answers from them.
func (p *Parser) AppendForm(dst, key []byte) []byte {
	if key == nil {
		return dst
	}
	route := p.Route(key)
	dst = append(binary.AppendUvarint(dst, uint64(len(route))), route...)
	for _, m := range p.members(key) {
		dst = binary.AppendUvarint(dst, uint64(len(m.name)))
		dst = append(append(append(dst, m.name...), m.kind()...), ',')
	}
	return dst
}

// HasNames reports whether a key has the columns of a shape, with whatever types.
func (p *Parser) HasNames(s Shape, key []byte) bool {
	return slices.EqualFunc(s.Columns, p.members(key), func(c Column, m member) bool { return c.Name == string(m.column()) })
}

// Route returns the table that a transform for topic routing has named in a key, or nil.
func (p *Parser) Route(key []byte) []byte {
	if !bytes.Contains(key, []byte(`"__dbz__`)) {
		return nil
	}
	for _, m := range p.members(key) {
		if name := string(m.name); name == "__dbz__sourceIdentifier" || name == "__dbz__physicalTableIdentifier" {
			return bytes.Trim(m.value, `"`)
		}
	}
	return nil
}
