package postgres

import (
	"bytes"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgoutput"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgtype"
)

// layout makes the key and the value of a message from the columns of a row. Package database says how they are spelled.
type layout struct {
	fields []field
	key    []field // empty: the rows have no key
	width  int     // columns of a row, with the dropped ones

	nameBytes int // of the members of a value, with their punctuation

	// fits says that the columns and the key are those of the table, but for columns that were added later.
	fits bool

	hasTableKey bool // the key has the columns of the table's key, perhaps under other names
	isKeyUnique bool // the replica identity is an index on just these columns

	// misnamed has the names that stand for another column than they do now, and the names that those columns have now.
	misnamed []string
}

type field struct {
	name   string
	member []byte // `,"name":`
	typ    pgtype.Type
	at     int // index in the row

	typeOID  uint32 // only of a change
	isBinary bool   // a scan fetches it in the binary form of its type
}

func newField(name string, typ pgtype.Type, at int) field {
	return field{name: name, member: database.Member(name), typ: typ, at: at}
}

// newLayout returns the layout of rows with some columns. The dropped ones are left out of values.
func newLayout(all []field, key, drop []string) *layout {
	l := &layout{width: len(all), fits: true, hasTableKey: true}
	for _, name := range key {
		l.key = append(l.key, all[slices.IndexFunc(all, func(f field) bool { return f.name == name })])
	}
	l.fields = slices.DeleteFunc(all, func(f field) bool { return slices.Contains(drop, f.name) })
	for _, f := range l.fields {
		l.nameBytes += len(f.member)
	}
	return l
}

// layoutOfColumns returns the layout of a query that selects the columns for which takes is true.
func layoutOfColumns(t *catalog.Table, takes func(name string) bool) *layout {
	var all []field
	for _, c := range t.Columns {
		if takes(c.Name) {
			all = append(all, newField(c.Name, c.Type, len(all)))
		}
	}
	return newLayout(all, t.Key, nil)
}

// appendValue adds the object of a row. Unsent columns are left out.
func (l *layout) appendValue(dst []byte, row []pgoutput.Value) []byte {
	return appendObject(dst, l.fields, row)
}

func appendObject(dst []byte, fields []field, row []pgoutput.Value) []byte {
	from := len(dst)
	for i := range fields {
		if f := &fields[i]; !row[f.at].IsUnsent {
			dst = append(dst, f.member...)
			dst = f.typ.AppendJSON(dst, row[f.at].Text)
		}
	}
	return database.CloseObject(dst, from)
}

// keyAmong returns those of the fields of a scan that make the key.
func (l *layout) keyAmong(fetched []field) (key []field) {
	for _, f := range l.key {
		key = append(key, fetched[f.at])
	}
	return key
}

// hasKey reports whether a row has all columns of the key.
func (l *layout) hasKey(row []pgoutput.Value) bool {
	for i := range l.key {
		if row[l.key[i].at].Text == nil {
			return false
		}
	}
	return true
}

// appendKey adds the key of a row that has one. The result is not nil.
func (l *layout) appendKey(dst []byte, row []pgoutput.Value) []byte {
	from := len(dst)
	if len(l.key) > 1 {
		for i := range l.key {
			if f := &l.key[i]; !row[f.at].IsUnsent {
				dst = f.typ.AppendKey(append(dst, f.member...), row[f.at].Text)
			}
		}
		return database.CloseObject(dst, from)
	}
	dst = l.key[0].typ.AppendKey(dst, row[l.key[0].at].Text)
	return database.BareKey(dst, from)
}

// unsent returns the fields that a row lacks.
func (l *layout) unsent(row []pgoutput.Value) (fields []field) {
	for i := range l.fields {
		if row[l.fields[i].at].IsUnsent {
			fields = append(fields, l.fields[i])
		}
	}
	return fields
}

// essence returns a value without the null columns at its end, and without its closing brace. So a row has the same essence before
// and after a column without a default was added.
func (l *layout) essence(value []byte) []byte {
	value = bytes.TrimSuffix(value, []byte("}"))
	for i := len(l.fields) - 1; i >= 0; i-- {
		rest, isNull := bytes.CutSuffix(value, []byte("null"))
		if !isNull {
			break
		}
		if rest, isField := bytes.CutSuffix(rest, l.fields[i].member); isField {
			value = rest
		}
	}
	return value
}

func (l *layout) names() []string { return namesOf(l.fields) }

func namesOf(fields []field) []string {
	names := make([]string, len(fields))
	for i := range fields {
		names[i] = fields[i].name
	}
	return names
}

// declared returns the type of the values.
func (l *layout) declared() declared.Type {
	row := declared.Type{Kind: declared.Struct}
	for _, f := range l.fields {
		row.Fields = append(row.Fields, declared.Field{Name: f.name, Type: f.typ.Declared})
	}
	return row.Bounded()
}
