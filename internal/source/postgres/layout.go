package postgres

import (
	"bytes"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgoutput"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgtype"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

// layout makes the key and the value of a message from the columns of a row. A value is a JSON object with the columns in the order of
// the table. A key is spelled as that of a file: the bare value of its one column, or an object with several in order of name.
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
	member := jsonvalue.AppendText([]byte(","), name)
	return field{name: name, member: append(member, ':'), typ: typ, at: at}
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

// layoutOfRelation returns the layout of the changes that follow a Relation message. These can be older than the table's definition.
// was is what the topic remembers of the table, or nil.
func layoutOfRelation(m *pgoutput.Message, t *catalog.Table, was *catalog.Record, types pgtype.Definitions, drop []string) *layout {
	place := make(map[string]int, len(t.Columns))
	for i, c := range t.Columns {
		place[c.Name] = i
	}
	var all []field
	var names []string
	fits := true
	for at, c := range m.Columns {
		i, isKnown := place[c.Name]
		fits = fits && isKnown && i < len(m.Columns) && types.Family(t.Columns[i].TypeOID) == types.Family(c.Type)
		all = append(all, newField(c.Name, types.Of(c.Type, c.Modifier, 0), at))
		all[at].typeOID = c.Type
		names = append(names, c.Name)
	}
	if fits { // a partition can have its columns in another order
		slices.SortFunc(all, func(a, b field) int { return place[a.name] - place[b.name] })
	}
	numbers := t.NumbersOf(m.Table, names, was)
	key, isTableKey := keyOfChanges(m, numbers, t, was)
	if slices.ContainsFunc(key, func(name string) bool { return slices.Contains(drop, name) }) {
		key, isTableKey = nil, false
	}
	l := newLayout(all, key, drop)
	l.hasTableKey = isTableKey
	isOtherIdentity := func(c pgoutput.Column) bool { return c.IsIdentity != slices.Contains(key, c.Name) }
	l.isKeyUnique = isTableKey && !m.HasFullIdentity && !slices.ContainsFunc(m.Columns, isOtherIdentity)
	l.fits = fits && isTableKey && slices.Equal(key, t.Key) && t.IsInOrder(m.Table, names)
	for at, name := range names {
		if now := t.NameOf(numbers[at]); now != name {
			l.misnamed = append(l.misnamed, name, now)
		}
	}
	return l
}

// keyOfChanges returns the names that the columns of the table's key have in a Relation message, whose columns have some numbers.
// If the changes do not tell that key, it returns the key that they had, or nil.
func keyOfChanges(m *pgoutput.Message, numbers []int, t *catalog.Table, was *catalog.Record) (key []string, isTableKey bool) {
	if t.Key == nil {
		return nil, true
	}
	var identity []string
	for _, c := range m.Columns {
		if c.IsIdentity {
			identity = append(identity, c.Name)
		}
	}
	namesOfKey := func(key []int) (names []string) {
		for _, number := range key {
			at := slices.Index(numbers, number)
			if at < 0 {
				return nil
			}
			names = append(names, m.Columns[at].Name)
		}
		slices.Sort(names)
		return names
	}
	hasOnlyInserts := len(identity) == 0
	if key = namesOfKey(t.KeyNumbers()); key != nil && (hasOnlyInserts || catalog.ContainsAll(identity, key)) {
		return key, true
	}
	if m.HasFullIdentity {
		return namesOfKey(was.KeyNumbers()), false
	}
	slices.Sort(identity)
	return identity, false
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
	return closeObject(dst, from)
}

// closeObject makes an object of the members from an offset on, each of which begins with a comma.
func closeObject(dst []byte, from int) []byte {
	if len(dst) == from {
		return append(dst, "{}"...)
	}
	dst[from] = '{' // in place of the first comma
	return append(dst, '}')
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
		return closeObject(dst, from)
	}
	dst = l.key[0].typ.AppendKey(dst, row[l.key[0].at].Text)
	if dst[from] != '"' {
		return dst
	}
	var room []byte
	return append(dst[:from], jsonscan.Unquote(&room, dst[from:])...)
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
