package mysql

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/zeebo/xxh3"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/source/mysql/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/mysql/values"
	"github.com/ledgerfold/ledgerfold/segments"
)

// layout makes the key and the value of a message from the cells of a row. Package database says how they are spelled.
type layout struct {
	table     string
	fields    []field // that are stored
	key       []*field
	nameBytes int // of the members of a value, with their punctuation
}

type field struct {
	name   string
	member []byte
	typ    values.Column
	at     int // in layout.fields, and in a row of a scan
	column int // in a row image
}

// newLayout returns the layout of those columns of a definition for which takes is true. They include the key.
func (t *table) newLayout(ctx context.Context, d *catalog.Definition, takes func(name string) bool) (*layout, error) {
	l := &layout{table: t.name.String()}
	for i, c := range d.Columns {
		if !takes(c.Name) && !slices.Contains(d.Key, c.Name) {
			continue
		}
		typ, err := values.Parse(c.Type, c.Charset)
		if err == nil {
			typ.Decoder, err = t.feed.decoder(ctx, typ.Charset)
		}
		if err != nil {
			return nil, err
		}
		l.fields = append(l.fields, field{c.Name, database.Member(c.Name), typ, len(l.fields), i})
		l.nameBytes += len(c.Name) + len(`,"":""`)
	}
	for _, name := range d.Key {
		l.key = append(l.key, &l.fields[slices.IndexFunc(l.fields, func(f field) bool { return f.name == name })])
	}
	return l, nil
}

// hasName reports whether some names have that of a column, whose case the server ignores.
func hasName(names []string, column string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, column) })
}

// speller spells rows with a layout. It is for one goroutine.
type speller struct {
	*layout

	// The current row is the cells of a scan, or the values of an image.
	row   [][]byte
	image *values.Image
	room  []byte

	bad *format.Error // what was wrong with a column since the caller has reset it, or nil
}

func (s *speller) appendField(dst []byte, f *field) []byte {
	var cell []byte
	var cellErr error
	if s.image == nil {
		cell = s.row[f.at]
	} else {
		cell, cellErr = s.image.Cell(f.column, &f.typ, s.row[f.column], &s.room)
	}
	dst, err := f.typ.AppendJSON(dst, cell)
	if (err != nil || cellErr != nil) && s.bad == nil {
		s.bad = &format.Error{Place: fmt.Sprintf("column %q of %s", f.name, s.table), Err: cmp.Or(cellErr, err), IsRecord: true}
	}
	return dst
}

func (s *speller) appendValue(dst []byte) []byte {
	from := len(dst)
	for i := range s.fields {
		f := &s.fields[i]
		dst = s.appendField(append(dst, f.member...), f)
	}
	return database.CloseObject(dst, from)
}

func (s *speller) appendKey(dst []byte) []byte {
	from := len(dst)
	if len(s.key) == 1 {
		return database.BareKey(s.appendField(dst, s.key[0]), from)
	}
	for _, f := range s.key {
		dst = s.appendField(append(dst, f.member...), f)
	}
	return database.CloseObject(dst, from)
}

// hasKey reports false if a column of the key is null.
func (s *speller) hasKey() bool {
	for _, f := range s.key {
		at := f.at
		if s.image != nil {
			at = f.column
		}
		if s.row[at] == nil {
			return false
		}
	}
	return true
}

// declared returns the type of the values.
func (l *layout) declared() declared.Type {
	row := declared.Type{Kind: declared.Struct}
	for _, f := range l.fields {
		row.Fields = append(row.Fields, declared.Field{Name: f.name, Type: f.typ.Declared})
	}
	return row.Bounded()
}

// digestOf returns the digest by which a value is compared. It leaves out the nulls, so a new column without a default changes no row.
// It may use *room.
func digestOf(value []byte, room *[]byte) segments.Digest {
	const null = `":null`
	if len(value) < len("{}") {
		return xxh3.Hash128(value).Bytes()
	}
	kept := append((*room)[:0], ',')
	for rest := value[1:]; ; {
		at := bytes.Index(rest, []byte(null))
		if at < 0 {
			*room = append(kept, rest...)
			return xxh3.Hash128(*room).Bytes()
		}
		kept, rest = append(kept, rest[:at]...), rest[at+len(null):]
		name := bytes.LastIndex(kept, []byte(`,"`))
		if last := kept[len(kept)-1]; last == '\\' || last == ':' || name < 0 { // the quote is in a string, or begins one
			kept = append(kept, null...)
		} else {
			kept = kept[:name]
		}
	}
}
