package scan

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/util/names"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

// checkFields returns ErrUnknownField if the topic lacks a field, at any depth.
//
// A topic need not have a schema, so a field exists if the table of the version has it, or any row of the whole view. A rare
// field therefore does not fail a short range or a split. Superseded rows and other versions do not count, or a renamed
// column would read as nulls. The search ends as soon as all fields are found, which is usually without reading a row, or in
// the first block. If the view has no field at all in some place, any name is accepted there.
func (s *Scan) checkFields(ctx context.Context, row *shape) error {
	for _, f := range row.fields {
		f.isFound = s.table.IsMetadata(f.Name)
	}
	if err := s.search(ctx, row); err != nil {
		return err
	}
	if row.isComplete() || len(row.seen) > 0 && s.unknownField(row) == nil {
		return nil
	}
	if err := s.searchView(ctx, row, s.view, readerlib.Recalled(s.Version())); err != nil {
		return err
	}
	if len(row.seen) == 0 { // the view is empty, but the log can still reveal a misspelling
		if err := s.searchView(ctx, row, readerlib.Raw, readerlib.Newest()); err != nil {
			return err
		}
	}
	return s.unknownField(row)
}

// searchView looks for the fields of a row in a whole view of the topic.
func (s *Scan) searchView(ctx context.Context, row *shape, view readerlib.View, version readerlib.Version) error {
	whole := &Scan{topic: s.topic}
	if err := whole.open(ctx, view, version); err != nil {
		return err
	}
	return whole.search(ctx, row)
}

// search looks for the fields of a row in the table and the messages of s.
func (s *Scan) search(ctx context.Context, row *shape) error {
	for _, c := range s.table.Columns() {
		if c.Name != keyColumn {
			row.note(c.Name)
		}
	}
	for _, f := range row.fields {
		if _, hint, ok := s.table.Lookup(f.Choice); ok {
			f.isFound = true
			f.shape.searchType(hint)
		}
	}
	if row.isComplete() {
		return nil
	}
	// Shapes have the names of all members. Only the names inside lists and deep objects are in columns.
	isNested := func(name string) bool {
		return slices.ContainsFunc(row.fields, func(f *field) bool { return f.Matches(name) && !f.shape.isComplete() })
	}
	var room, last []byte
	var walker jsonWalker
	return s.read(ctx, s.bounds, &segments.Projection{Member: isNested}, func(part readerlib.Projected) error {
		for n, i := range part.Rows {
			value, err := part.Value(i, &room)
			if err != nil {
				return err
			}
			if len(value) > 0 && !bytes.Equal(value, last) && !row.searchJSON(&walker, value) {
				row.note(declared.ValueName)
			}
			last = append(last[:0], value...)
			if n%64 == 0 && row.isComplete() {
				return errStop
			}
		}
		return stopUnless(!row.isComplete())
	})
}

// note records that the topic has a member in the place of a struct, and returns the fields for it.
func (s *shape) note(name string) []*field {
	fields, isSeen := s.seen[name]
	if isSeen {
		return fields
	}
	for _, f := range s.fields {
		if f.Matches(name) || f.isBase64(name) {
			f.isFound = true
			fields = append(fields, f)
		}
	}
	if s.seen == nil {
		s.seen = make(map[string][]*field)
	}
	if len(s.seen) < 4*columns.MaxColumns { // names can be data
		s.seen[strings.Clone(name)] = fields
	}
	return fields
}

// isBase64 reports whether a member has the bytes of a nested field, which are not UTF-8.
func (f *field) isBase64(member string) bool {
	name, hasSuffix := strings.CutSuffix(member, jsonvalue.BinarySuffix)
	return hasSuffix && f.isNested && f.Matches(name)
}

func (s *shape) searchType(t declared.Type) {
	switch {
	case s == nil:
	case s.kind == reflect.Struct && t.Kind == declared.Struct:
		for _, part := range t.Fields {
			for _, f := range s.note(part.Name) {
				f.shape.searchType(part.Type)
			}
		}
	case s.kind == reflect.Slice && t.Kind == declared.List, s.kind == reflect.Map && t.Kind == declared.Map:
		s.element.searchType(partOf(t, ""))
	}
}

// searchJSON reports whether a value is the object or list that the shape expects.
func (s *shape) searchJSON(w *jsonWalker, value []byte) bool {
	if s == nil || s.kind == reflect.Invalid {
		return false
	}
	err := w.each(value, s.kind == reflect.Slice, func(name, part []byte) error {
		if s.kind != reflect.Struct {
			s.element.searchJSON(w, part)
			return nil
		}
		for _, f := range s.note(string(name)) {
			f.shape.searchJSON(w, part)
		}
		return nil
	})
	return err == nil
}

// eachMissing calls do for each required field that was not found, with the path and the shape of its struct.
func (s *shape) eachMissing(path string, visited map[*shape]bool, do func(path string, in *shape, f *field)) {
	if s == nil || visited[s] {
		return
	}
	visited[s] = true
	s.element.eachMissing(path, visited, do)
	for _, f := range s.fields {
		if !f.isFound && !f.isOptional {
			do(path, s, f)
		}
		f.shape.eachMissing(path+f.Name+".", visited, do)
	}
}

func (s *shape) isComplete() bool {
	isComplete := true
	s.eachMissing("", map[*shape]bool{}, func(string, *shape, *field) { isComplete = false })
	return isComplete
}

// unknownField returns the error for the first field that is missing among others, or nil.
func (s *Scan) unknownField(row *shape) (err error) {
	row.eachMissing("", map[*shape]bool{}, func(path string, in *shape, f *field) {
		if err != nil || len(in.seen) == 0 {
			return
		}
		known := slices.Sorted(maps.Keys(in.seen))
		advice := fmt.Sprintf("the fields are %.300s", strings.Join(known, ", "))
		if in == row {
			known = append(append(known, keyColumn), s.table.Names()...)
		}
		if nearest := names.Nearest(f.Name, known); nearest != "" {
			advice = fmt.Sprintf("did you mean %q?", path+nearest)
		}
		if f.Name == columns.OpColumn {
			advice = "only the log and event tables have it"
		}
		err = fmt.Errorf("%w %q (not marked as optional); %s", ErrUnknownField, path+f.Name, advice)
	})
	return err
}
