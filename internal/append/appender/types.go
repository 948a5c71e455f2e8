package appender

import (
	"bytes"
	"context"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
	"github.com/ledgerfold/ledgerfold/segments"
	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

// rowTypes joins what the inputs of a run declare of their rows, and finds the fields that have no value in any
// of them. Each commit takes that to the topic.
type rowTypes struct {
	earlier declared.Type // of schemas that have left recent
	recent  []*rowType    // records of several schemas can take turns
	last    *rowType
	warned  map[string]bool // names of fields

	distinct distinctSpellings

	scanner jsonscan.Scanner
	room    []byte
}

// rowType is one schema.
type rowType struct {
	source *declared.Type
	row    declared.Type
	empty  map[string]*declared.Field // of row
	nulls  [][]byte                   // how these are written when they are null, in their order
}

func (r *rowTypes) add(rec *Record) {
	if rec.Types == nil || rec.Types.Kind != declared.Struct {
		return
	}
	if r.last == nil || r.last.source != rec.Types {
		r.last = r.find(rec.Types)
	}
	for i := 0; len(r.last.empty) > 0 && i < len(rec.Messages); i++ {
		if value := rec.Messages[i].Value; len(value) > 0 && !r.last.hasNulls(value) {
			r.fill(r.last, value)
		}
	}
}

// addBatch is add for the records of a batch. It looks at their values only if a field that was empty so far may have one.
func (r *rowTypes) addBatch(b *record.ColumnBatch) {
	rec := Record{Types: b.Types}
	r.add(&rec)
	if b.Types == nil || b.Types.Kind != declared.Struct || r.last.staysEmpty(b.Rows.Shredded()) {
		return
	}
	rec.Messages = make([]segments.Message, 1)
	b.Rows.EachValue(func(value []byte) {
		rec.Messages[0].Value = value
		r.add(&rec)
	})
}

// staysEmpty reports whether no empty field has a value that showsType. values is nil if they are not all in columns.
func (t *rowType) staysEmpty(values *shred.Batch) bool {
	for name, f := range t.empty {
		isCell := f.Type.Kind == declared.Cell
		if values == nil || !values.HasOnly(name, isCell) || !values.HasOnly(name+jsonvalue.BinarySuffix, isCell) {
			return false
		}
	}
	return true
}

func (r *rowTypes) find(source *declared.Type) *rowType {
	if i := slices.IndexFunc(r.recent, func(t *rowType) bool { return t.source == source }); i >= 0 {
		return r.recent[i]
	}
	if len(r.recent) == 64 {
		r.earlier, r.recent = r.all(), nil
	}
	t := &rowType{source: source, row: source.Bounded().Emptied(), empty: make(map[string]*declared.Field)}
	for i, f := range t.row.Fields {
		t.empty[f.Name] = &t.row.Fields[i]
	}
	r.recent = append(r.recent, t)
	return t
}

// hasNulls reports, without parsing a flat row, that its empty fields are null in it. It may fail to see that.
func (t *rowType) hasNulls(row []byte) bool {
	if t.nulls == nil || bytes.IndexByte(row[1:], '{') >= 0 {
		return false
	}
	for _, null := range t.nulls {
		i := bytes.Index(row, null[len(`,"`):]) // a search for a comma would stop at each member
		if i < len(`,"`) || !bytes.HasPrefix(row[i-len(`,"`):], null) {
			return false
		}
		row = row[i:]
	}
	return true
}

// fill notes which fields have a value in a row.
func (r *rowTypes) fill(t *rowType, row []byte) {
	before := len(t.empty)
	note := func(f *declared.Field, json []byte) {
		if f != nil && showsType(f.Type.Kind, json) {
			f.IsEmpty = false
			delete(t.empty, f.Name)
		}
	}
	if _, err := r.scanner.Value(row); err != nil || row[0] != '{' {
		note(t.empty[declared.ValueName], row)
		return
	}
	for _, m := range r.scanner.Members {
		r.room = r.room[:0]
		name := jsonscan.Unquote(&r.room, row[m.NameFrom:m.NameTo])
		note(t.empty[string(name)], m.Value(row))
		if plain, ok := bytes.CutSuffix(name, []byte(jsonvalue.BinarySuffix)); ok {
			note(t.empty[string(plain)], m.Value(row))
		}
	}
	if len(t.empty) == before {
		return
	}
	t.nulls = nil
	for _, f := range t.row.Fields {
		if f.IsEmpty {
			if f.Type.Kind == declared.Binary { // its value can have another name
				t.nulls = nil
				return
			}
			t.nulls = append(t.nulls, append(jsonvalue.AppendText([]byte(","), f.Name), ":null"...))
		}
	}
}

// showsType reports whether the writer of a value must have known its type.
func showsType(kind declared.Kind, json []byte) bool {
	switch string(json) {
	case "null", "[]":
		return false
	case `""`:
		return kind != declared.Cell
	}
	return true
}

// forget drops the schemas of the rows so far, so that later commits do not declare them again.
func (r *rowTypes) forget() { r.earlier, r.recent, r.last = declared.Type{}, nil, nil }

// all returns the type of all rows until now.
func (r *rowTypes) all() declared.Type {
	all := r.earlier
	for _, t := range r.recent {
		all = all.Join(t.row).Bounded()
	}
	if len(r.distinct.ids) > 0 {
		all = all.Join(declared.Type{Kind: declared.Struct, Distinct: slices.Sorted(slices.Values(r.distinct.ids))}).Bounded()
	}
	return all
}

// warnOfTypes names each field that the next commit turns into text for tables.
func (a *Appender) warnOfTypes(ctx context.Context) error {
	if a.types.last == nil {
		return nil
	}
	known, err := a.base.DeclaredTypes(ctx)
	for was, now := range known.Conflicts(a.types.all()) {
		if a.types.warned == nil {
			a.types.warned = make(map[string]bool)
		}
		if !a.types.warned[was.Name] {
			a.Warn("the field %q is %s in this input, and was %s before; tables have it as text, as it is stored. After you have replaced the rows of one type, run compact repair", was.Name, now.Type.Kind, was.Type.Kind)
		}
		a.types.warned[was.Name] = true
	}
	return err
}
