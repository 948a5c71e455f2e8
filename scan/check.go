package scan

import (
	"bytes"
	"context"
	"errors"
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
// A topic need not have a schema, and its table keeps the columns that the source has renamed or dropped. So the rows decide: a
// field exists if a row of the scan has it, even as null. A field that they all lack may be rare, and must not fail a short
// range or a split. It exists if a later row has it, or a current one. Superseded rows and other versions do not count, or a
// renamed column would read as nulls. The search ends as soon as all fields are found, which is usually in the last row.
//
// Types count only for fields that no row has had yet. If there is no field at all in some place, any name is accepted there.
func (s *Scan) checkFields(ctx context.Context, row *shape) error {
	for _, f := range row.fields {
		_, hint, _ := s.table.Lookup(f.Choice)
		f.isFound = s.table.IsMetadata(f.Name)
		f.hasBytes = slices.Contains([]declared.Kind{declared.Binary, declared.List, declared.Map}, hint.Kind)
	}
	if s.hasExactTypes { // the source keeps them up to date, and older rows lack a column that it has added
		row.searchType(s.declared)
	}
	for _, search := range []func(context.Context, *shape) error{s.searchLastRow, s.searchRange, s.searchOtherRows, s.searchAnnounced} {
		if row.isComplete() {
			return nil
		}
		if err := search(ctx, row); err != nil {
			return err
		}
	}
	return s.unknownField(row)
}

// searchLastRow looks for the fields in the last row of the view, which costs a single block.
func (s *Scan) searchLastRow(ctx context.Context, row *shape) error {
	err := s.reader.Seek(ctx, readerlib.Last(1))
	if errors.Is(err, ErrExpired) {
		return nil // the next search replays the version
	}
	if err != nil {
		return err
	}
	last := s.reader.Bounds()
	last.After = s.reader.Place()
	return s.search(ctx, row, last)
}

// searchRange looks for the fields in the rows of the scan, and in those after them.
func (s *Scan) searchRange(ctx context.Context, row *shape) error {
	onward := s.reader.Bounds()
	onward.After, onward.Published.Since, onward.Event.Since = s.start, s.bounds.Published.Since, s.bounds.Event.Since
	return s.search(ctx, row, onward)
}

// searchOtherRows looks for the fields in the rows before the scan that are still current.
func (s *Scan) searchOtherRows(ctx context.Context, row *shape) error {
	m, whole := s.reader.Snapshot(), s.reader.Bounds()
	isFromStart := s.start.IsNone() && s.bounds.Published.Since.IsZero() && s.bounds.Event.Since.IsZero()
	switch {
	case isFromStart:
		return nil
	case s.view == readerlib.Latest, len(row.seen) == 0:
		return s.search(ctx, row, whole)
	case !m.IsEventTable() && m.OriginalTotals().Counts.Keyless == 0:
		return s.searchView(ctx, row, readerlib.Latest, readerlib.Recalled(s.Version()))
	}
	// Events are never superseded, so all earlier ones count, but only for a field that was rare among them.
	var ended []*field
	for _, f := range row.fields {
		if f.isFound || f.isOptional {
			continue
		}
		wasUsual, err := s.wasInEveryRow(ctx, f)
		if err != nil {
			return err
		}
		if wasUsual {
			ended = append(ended, f)
		}
	}
	err := s.search(ctx, row, whole)
	for _, f := range ended {
		f.isFound, f.isFormer = false, true
	}
	return err
}

// wasInEveryRow reports whether a field was a regular column, as far as the first rows of the view tell. A column of CSV always
// is. For other declared fields few rows are enough, since only Protobuf leaves them out.
func (s *Scan) wasInEveryRow(ctx context.Context, f *field) (bool, error) {
	const enoughRows = 100
	known, isDeclared := s.declaredField(f)
	if known.Type.Kind == declared.Cell {
		return true, nil
	}
	var room []byte
	var walker jsonWalker
	count := 0 // of the rows before the first one that lacks the field
	err := s.read(ctx, s.reader.Bounds(), &segments.Projection{Member: func(string) bool { return false }}, func(part readerlib.Projected) error {
		for _, i := range part.Rows {
			value, err := part.Value(i, &room)
			if err != nil {
				return err
			}
			one := shapeOfField(f)
			isObject := len(value) > 0 && one.searchJSON(&walker, value)
			if count == enoughRows || (isObject && !one.isComplete()) {
				return errStop
			}
			if isObject {
				count++
			}
		}
		return nil
	})
	return count == enoughRows || (isDeclared && count > 1), err
}

// shapeOfField returns a row that has only the name of a field, for a search of its own.
func shapeOfField(f *field) *shape {
	return &shape{kind: reflect.Struct, fields: []*field{{Choice: f.Choice}}}
}

// searchAnnounced accepts the missing fields that the setting schema or the type of an input announces, unless the topic has had
// them before. In a place where the rows have no members at all, any field of the log or the table is accepted.
func (s *Scan) searchAnnounced(ctx context.Context, row *shape) error {
	var missing, former []*field
	row.eachMissing("", map[*shape]bool{}, func(_ string, in *shape, f *field) {
		if len(in.seen) > 0 {
			missing = append(missing, f)
		}
	})
	isEmpty := len(row.seen) == 0
	if isEmpty || len(missing) > 0 {
		if err := s.searchView(ctx, row, readerlib.Raw, readerlib.Newest()); err != nil {
			return err
		}
	}
	for _, f := range missing {
		if f.isFound || f.isFormer || (slices.Contains(row.fields, f) && s.hadValue(f)) { // the types also know the trimmed messages
			former = append(former, f)
		}
	}
	for _, c := range s.table.Columns() {
		if c.Name != keyColumn && (isEmpty || c.IsGiven) {
			row.note(c.Name)
		}
	}
	for _, f := range row.fields {
		_, hint, isColumn := s.table.Lookup(f.Choice)
		known, isDeclared := s.declaredField(f)
		f.isFound = f.isFound || isColumn || isDeclared
		if isDeclared {
			hint = known.Type
		}
		if isDeclared || (f.shape != nil && len(f.shape.seen) == 0) {
			f.shape.searchType(hint)
		}
	}
	for _, f := range former {
		f.isFound, f.isFormer = false, true
	}
	return nil
}

// hadValue reports whether the types of the topic show that a field of the row has had a value.
func (s *Scan) hadValue(f *field) bool {
	if known, isDeclared := s.declaredField(f); isDeclared {
		return !known.IsEmpty
	}
	inferred := s.table.Inferred()
	t, _, _ := inferred.Lookup(f.Choice)
	return t != columns.None
}

// searchView looks for the fields of a row in a whole view of the topic.
func (s *Scan) searchView(ctx context.Context, row *shape, view readerlib.View, version readerlib.Version) error {
	whole := &Scan{topic: s.topic}
	if err := whole.open(ctx, view, version); err != nil {
		return err
	}
	return whole.search(ctx, row, whole.bounds)
}

// declaredField returns the type that inputs have declared for a field of the row.
func (s *Scan) declaredField(f *field) (declared.Field, bool) {
	i := slices.IndexFunc(s.declared.Fields, func(d declared.Field) bool { return d.Name == f.Name })
	if i < 0 {
		i = slices.IndexFunc(s.declared.Fields, func(d declared.Field) bool { return f.Matches(d.Name) })
	}
	if i < 0 {
		return declared.Field{}, false
	}
	return s.declared.Fields[i], true
}

// search looks for the fields of a row in the messages within some bounds.
func (s *Scan) search(ctx context.Context, row *shape, in readerlib.Bounds) error {
	if row.isComplete() {
		return nil
	}
	// Shapes have the names of all members. Only the names inside lists and deep objects are in columns.
	isNested := func(name string) bool {
		return slices.ContainsFunc(row.fields, func(f *field) bool { return f.Matches(name) && !f.shape.isComplete() })
	}
	var room, last []byte
	var walker jsonWalker
	return s.read(ctx, in, &segments.Projection{Member: isNested}, func(part readerlib.Projected) error {
		for n, i := range part.Rows {
			value, err := part.Value(i, &room)
			if err != nil {
				return err
			}
			if len(value) > 0 && !bytes.Equal(value, last) && !row.searchJSON(&walker, value) {
				row.note(declared.ValueName)
				row.hasScalars = true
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
	own := s.named(name)
	for _, f := range s.fields {
		isOfAnother := own != nil && !f.IsNameOf(name) && !own.IsLoose && !f.IsLoose
		if (f.Matches(name) && !isOfAnother) || f.isBase64(name) {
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

// isBase64 reports whether a member has the bytes of a field in base64.
func (f *field) isBase64(member string) bool {
	name, hasSuffix := strings.CutSuffix(member, jsonvalue.BinarySuffix)
	return hasSuffix && (f.isNested || f.hasBytes) && f.Matches(name)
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
		known := slices.DeleteFunc(slices.Sorted(maps.Keys(in.seen)), f.Matches)
		advice := fmt.Sprintf("the fields are %.300s", strings.Join(known, ", "))
		if in == row {
			known = append(append(known, keyColumn), slices.DeleteFunc(s.table.Names(), func(name string) bool { return !s.table.IsMetadata(name) })...)
		}
		if nearest := names.Nearest(f.Name, known); nearest != "" {
			advice = fmt.Sprintf("did you mean %q?", path+nearest)
		}
		if f.isFormer {
			advice = "no current row has it, as after it was renamed or dropped; " + advice
		}
		if f.Name == columns.OpColumn {
			advice = "only the log and event tables have it"
		}
		err = fmt.Errorf("%w %q (not marked as optional); %s", ErrUnknownField, path+f.Name, advice)
	})
	return err
}
