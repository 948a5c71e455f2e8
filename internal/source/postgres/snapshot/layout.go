package snapshot

import (
	"bytes"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgoutput"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgtype"
)

// Layout makes the key and the value of a message from the columns of a row. Package database says how they are spelled.
type Layout struct {
	Fields []Field
	Key    []Field // empty: the rows have no key
	Width  int     // columns of a row, with the dropped ones

	NameBytes int // of the members of a value, with their punctuation

	// Fits says that the columns and the key are those of the table, but for columns that were added later.
	Fits bool

	HasTableKey bool // the key has the columns of the table's key, perhaps under other names
	IsKeyUnique bool // the replica identity is an index on just these columns

	// Misnamed has the names that stand for another column than they do now, and the names that those columns have now.
	Misnamed []string
}

type Field struct {
	Name   string
	member []byte // `,"name":`
	Type   pgtype.Type
	At     int // index in the row

	TypeOID  uint32 // only of a change
	isBinary bool   // a scan fetches it in the binary form of its type
}

func NewField(name string, typ pgtype.Type, at int) Field {
	return Field{Name: name, member: database.Member(name), Type: typ, At: at}
}

// NewLayout returns the layout of rows with some columns. The dropped ones are left out of values.
func NewLayout(all []Field, key, drop []string) *Layout {
	l := &Layout{Width: len(all), Fits: true, HasTableKey: true}
	for _, name := range key {
		l.Key = append(l.Key, all[slices.IndexFunc(all, func(f Field) bool { return f.Name == name })])
	}
	l.Fields = slices.DeleteFunc(all, func(f Field) bool { return slices.Contains(drop, f.Name) })
	for _, f := range l.Fields {
		l.NameBytes += len(f.member)
	}
	return l
}

// LayoutOfColumns returns the layout of a query that selects the columns for which takes is true.
func LayoutOfColumns(t *catalog.Table, takes func(name string) bool) *Layout {
	var all []Field
	for _, c := range t.Columns {
		if takes(c.Name) {
			all = append(all, NewField(c.Name, c.Type, len(all)))
		}
	}
	return NewLayout(all, t.Key, nil)
}

// AppendValue adds the object of a row. Unsent columns are left out.
func (l *Layout) AppendValue(dst []byte, row []pgoutput.Value) []byte {
	return appendObject(dst, l.Fields, row)
}

func appendObject(dst []byte, fields []Field, row []pgoutput.Value) []byte {
	from := len(dst)
	for i := range fields {
		if f := &fields[i]; !row[f.At].IsUnsent {
			dst = append(dst, f.member...)
			dst = f.Type.AppendJSON(dst, row[f.At].Text)
		}
	}
	return database.CloseObject(dst, from)
}

// keyAmong returns those of the fields of a scan that make the key.
func (l *Layout) keyAmong(fetched []Field) (key []Field) {
	for _, f := range l.Key {
		key = append(key, fetched[f.At])
	}
	return key
}

// HasKey reports whether a row has all columns of the key.
func (l *Layout) HasKey(row []pgoutput.Value) bool {
	for i := range l.Key {
		if row[l.Key[i].At].Text == nil {
			return false
		}
	}
	return true
}

// AppendKey adds the key of a row that has one. The result is not nil.
func (l *Layout) AppendKey(dst []byte, row []pgoutput.Value) []byte {
	from := len(dst)
	if len(l.Key) > 1 {
		for i := range l.Key {
			if f := &l.Key[i]; !row[f.At].IsUnsent {
				dst = f.Type.AppendKey(append(dst, f.member...), row[f.At].Text)
			}
		}
		return database.CloseObject(dst, from)
	}
	dst = l.Key[0].Type.AppendKey(dst, row[l.Key[0].At].Text)
	return database.BareKey(dst, from)
}

// Unsent returns the fields that a row lacks.
func (l *Layout) Unsent(row []pgoutput.Value) (fields []Field) {
	for i := range l.Fields {
		if row[l.Fields[i].At].IsUnsent {
			fields = append(fields, l.Fields[i])
		}
	}
	return fields
}

// essence returns a value without the null columns at its end, and without its closing brace. So a row has the same essence before
// and after a column without a default was added.
func (l *Layout) essence(value []byte) []byte {
	value = bytes.TrimSuffix(value, []byte("}"))
	for i := len(l.Fields) - 1; i >= 0; i-- {
		rest, isNull := bytes.CutSuffix(value, []byte("null"))
		if !isNull {
			break
		}
		if rest, isField := bytes.CutSuffix(rest, l.Fields[i].member); isField {
			value = rest
		}
	}
	return value
}

func (l *Layout) Names() []string { return NamesOf(l.Fields) }

func NamesOf(fields []Field) []string {
	names := make([]string, len(fields))
	for i := range fields {
		names[i] = fields[i].Name
	}
	return names
}

// Declared returns the type of the values.
func (l *Layout) Declared() declared.Type {
	row := declared.Type{Kind: declared.Struct}
	for _, f := range l.Fields {
		row.Fields = append(row.Fields, declared.Field{Name: f.Name, Type: f.Type.Declared})
	}
	return row.Bounded()
}
