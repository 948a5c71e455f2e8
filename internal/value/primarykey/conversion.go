package primarykey

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/internal/value/keyspell"
)

// Mover is the producer of the delete with which a row leaves its old key. The value in the same entry has the new key, so an
// erasure can get from one to the other.
const Mover = "ledgerfold.rekey"

// Updater is Mover for a single row whose key the database has updated.
const Updater = "ledgerfold.update"

// Deleter is the producer of a delete for a row that a table of Postgres no longer has. Other deletes stand for a row that a filter hides,
// that a person has deleted from the topic, or that is about to be copied again.
const Deleter = "ledgerfold.delete"

// Conversion gives stored rows the key that the first event after a change has. It knows three ways to a new key column:
//
//   - The row has the column. That is all it takes if the key has more, fewer or other columns.
//   - The column is a key column that was renamed. The events do not say so, and the old column might as well have been
//     dropped and another one added. But an added column comes last, and a renamed one keeps its place.
//   - The type has changed, and the cast has only one result: between integers and their texts, and between exact numbers
//     without rounding. A timestamp does not qualify, because its cast depends on the time zone of the session.
//
// ALTER TABLE ... USING can compute any value, so the last two ways are assumptions, which the caller should test with the
// event: see HasAssumed. A Conversion is not safe for concurrent use.
type Conversion struct {
	from, to Shape
	event    []member // of its key
	columns  []string // of its row, in order; nil if they are unknown

	// HasAssumed says that a column was renamed or cast. If the event changes an existing row, one of the new keys must be its key.
	HasAssumed bool

	keys, rows Parser
	key, row   []byte
}

// NewConversion returns the conversion to the key of an event. from has no columns if the earlier shape is unknown. The row
// may be nil.
func NewConversion(from Shape, key, row []byte, schema keyspell.Schema) *Conversion {
	return &Conversion{from: from, to: Of(key, schema), event: new(Parser).members(key), columns: ColumnsOf(schema.Row, row)}
}

// Apply returns the new key of a row, and the row with the new names and types of its key columns. Both are valid until the
// next call. An error says why they cannot be known, and names no value.
func (c *Conversion) Apply(key, row []byte) (newKey, newRow []byte, _ error) {
	old, members := c.keys.members(key), c.rows.members(row)
	if len(c.event) == 0 || c.event[0].name == nil {
		return nil, nil, errors.New("the new keys do not name their columns")
	}
	if len(members) == 0 || members[0].name == nil {
		return nil, nil, errors.New("a stored row is no JSON object")
	}
	c.key = append(c.key[:0], '{')
	isRewritten := false
	for i, column := range c.to.Columns {
		name := column.Name
		if find(old, name) < 0 && find(members, name) < 0 {
			name = c.formerName(column.Name, old, members)
			if name == "" {
				return nil, nil, fmt.Errorf("stored rows lack the column %q", column.Name)
			}
		}
		var stored member
		inRow := find(members, name)
		if inKey := find(old, name); inKey >= 0 {
			stored = old[inKey]
		} else if !column.Type.Is(keyspell.Bytes) {
			stored = members[inRow]
		} else {
			return nil, nil, fmt.Errorf("rows and keys can write the bytes of the column %q differently", column.Name)
		}
		value, err := c.cast(stored, column, c.event[i].value)
		if err != nil {
			return nil, nil, err
		}
		c.key = appendMember(c.key, []byte(column.Name), canonical(value))
		if name == column.Name && bytes.Equal(value, stored.value) {
			continue
		}
		c.HasAssumed = true
		if inRow >= 0 {
			members[inRow], isRewritten = member{[]byte(column.Name), value}, true
		}
	}
	c.key[len(c.key)-1] = '}'
	if !isRewritten {
		return c.key, row, nil
	}
	c.row = append(c.row[:0], '{')
	for _, m := range members {
		c.row = appendMember(c.row, m.name, m.value)
	}
	c.row[len(c.row)-1] = '}'
	return c.key, c.row, nil
}

// appendMember adds a member and a comma.
func appendMember(dst, name, value []byte) []byte {
	dst, _ = jsonscan.AppendQuote(dst, name)
	return append(append(append(dst, ':'), value...), ',')
}

// canonical returns a value as keys have it. Rows can have other escapes.
func canonical(value []byte) []byte {
	if value[0] != '"' || bytes.IndexByte(value, '\\') < 0 {
		return value
	}
	quoted, _ := jsonscan.AppendQuote(nil, jsonscan.Unquote(new([]byte), value))
	return quoted
}

// formerName returns the key column of a stored row that has a new name now, or "". It is gone from the event, the new name
// is in its place, and that place is not behind all stored columns.
func (c *Conversion) formerName(name string, key, row []member) string {
	at := slices.Index(c.columns, name)
	if at < 0 || !slices.ContainsFunc(c.columns[at+1:], func(later string) bool { return find(row, later) >= 0 }) {
		return ""
	}
	place := 0
	if at > 0 {
		place = find(row, c.columns[at-1]) + 1
		if place == 0 || place == len(row) {
			return ""
		}
	}
	former := string(row[place].name)
	isKeyColumn := find(key, former) >= 0 || c.from.column(former) != nil
	if !isKeyColumn || slices.Contains(c.columns, former) {
		return ""
	}
	return former
}

// cast returns a stored value in the type of a column. sample is the value of that column in the event.
func (c *Conversion) cast(stored member, to Column, sample []byte) ([]byte, error) {
	value, kind, was := stored.value, stored.kind(), keyspell.Type("")
	if column := c.from.column(string(stored.name)); column != nil {
		was = column.Type
	}
	isCastable := func(typ keyspell.Type) bool { return typ == "" || typ == keyspell.Text || typ.IsExact() }
	switch {
	case kind == "" || kind == kindNested || to.Kind == "":
		return nil, fmt.Errorf("the column %q is null or nested in some rows", to.Name)
	case to.fits(stored) && !differ(was, to.Type):
		return value, nil
	case !isCastable(was) || !isCastable(to.Type):
	case kind == kindNumber && to.Kind == kindText:
		if isInteger(value) && isInteger(sample[1:len(sample)-1]) {
			return slices.Concat([]byte(`"`), value, []byte(`"`)), nil
		}
	case to.Kind != kindNumber:
	case kind == kindText && isInteger(value[1:len(value)-1]) && (to.Type != "" || isInteger(sample)):
		value = value[1 : len(value)-1]
		fallthrough
	case kind == kindNumber:
		if scaled, isLossless := withScale(value, to); isLossless {
			return scaled, nil
		}
	}
	return nil, fmt.Errorf("the stored rows do not tell what the database has made of the column %q", to.Name)
}

// isInteger reports whether a text is a whole number as a database writes it.
func isInteger(text []byte) bool { return jsonscan.IsNumber(text) && !bytes.ContainsAny(text, ".eE") }

// withScale returns a number with the scale of a column, unless that would round it.
func withScale(number []byte, to Column) ([]byte, bool) {
	whole, fraction, _ := bytes.Cut(number, []byte("."))
	fraction = bytes.TrimRight(fraction, "0")
	look := cmp.Or(to.look, "."+strings.Repeat("0", len(fraction)))
	switch {
	case bytes.ContainsAny(number, "eE") || len(fraction) >= len(look):
		return nil, false
	case look == ".":
		return whole, true
	}
	return slices.Concat(whole, []byte("."), fraction, []byte(look[1+len(fraction):])), true
}
