package columns

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Selector builds record batches that have only some columns of a schema. It is the engine of package scan.
//
// It converts values as a Builder does for given types. But unless _rest is among the choices, a value that does not fit has no place
// to go, and is an UnfitError. Fields are taken from the typed columns of a segment where that is possible, and else from JSON.
type Selector struct {
	schema Schema
	fields *arrow.Schema

	selected []*selected // by choice; nil for a column of builder
	routes   nameCache[[]route]

	hasOtherSpellings bool

	// builder makes the columns of metadata, and all columns if _rest is chosen. It is nil if there are none.
	builder *Builder
	built   map[string]int // the chosen ones of its columns

	splitter
	field field
	json  []byte
}

// route leads the members with one name to a chosen column.
type route struct {
	to       *selected
	match    match
	isBase64 bool
}

// match says why a member belongs to a column.
type match uint8

const (
	byName        match = iota
	bySimilarName       // it gives way to a member that matches byName, as in Builder.columnOf
	byLooseName         // it must be the only member of its row for the column
)

// UnfitError says that a row has something that a chosen column cannot hold.
type UnfitError struct {
	Row    int // in its excerpt
	Reason string
}

func (e *UnfitError) Error() string { return e.Reason }

// NewSelector returns a selector for some columns of a schema. A chosen field that the schema lacks has its chosen type, or is a string.
func NewSelector(table Schema, choices []Choice) (*Selector, error) {
	s := &Selector{schema: table.withChoices(choices), routes: make(nameCache[[]route]), built: make(map[string]int)}
	hasRest := slices.ContainsFunc(choices, func(c Choice) bool { return c.Name == restColumn })
	var fields []arrow.Field
	for _, c := range choices {
		if s.schema.isAmbiguous(c) {
			return nil, fmt.Errorf("column %q could be several fields, which differ only in their spelling; write it as the rows do", c.Name)
		}
		f := arrow.Field{Name: c.Name, Nullable: true}
		if !hasRest && !table.IsMetadata(c.Name) {
			column := s.newSelected(c)
			f.Type = column.to.typ
			s.selected, fields = append(s.selected, column), append(fields, f)
			continue
		}
		if s.builder == nil {
			s.builder = NewBuilder(s.schema.only(func(c Column) bool { return hasRest || c.Name == keyColumn }))
		}
		i := s.builder.schema.chosen(c)
		if i < 0 {
			i = s.builder.fields.FieldIndices(c.Name)[0]
		}
		f.Type, s.built[c.Name] = s.builder.fields.Field(i).Type, i
		if c.Type != None && !arrow.TypeEqual(f.Type, c.Type.arrowType(declared.Any)) {
			return nil, fmt.Errorf("column %q has the type %s, and cannot be read as %s", c.Name, f.Type, c.Type)
		}
		s.selected, fields = append(s.selected, nil), append(fields, f)
	}
	s.fields = arrow.NewSchema(fields, nil)
	return s, nil
}

// Arrow returns the schema of the batches.
func (s *Selector) Arrow() *arrow.Schema { return s.fields }

// HasOtherSpellings reports whether a chosen field has been taken from a member with another spelling of its name. That is wrong if
// some row has both, and the schema does not know it yet; see Schema.WithOwnColumns. It is false if _rest is chosen.
func (s *Selector) HasOtherSpellings() bool { return s.hasOtherSpellings }

func (s *Selector) builds(name string) bool {
	_, ok := s.built[name]
	return ok
}

// Projection returns what must be read of segments. If it is nil, Batch needs excerpts of whole rows.
func (s *Selector) Projection() *segments.Projection {
	if s.builds(restColumn) {
		return nil
	}
	p := &segments.Projection{
		Headers:     func(segments.Block) bool { return s.builder != nil },
		Keys:        s.builds(keyColumn),
		Properties:  slices.ContainsFunc(offsetFields, func(f arrow.Field) bool { return s.builds(f.Name) }),
		TakesLeaves: s.takesLeaves,
	}
	if slices.ContainsFunc(s.selected, func(c *selected) bool { return c != nil }) {
		p.Member = func(name string) bool { return len(s.routesOf([]byte(name))) > 0 }
	}
	return p
}

func (s *Selector) routesOf(name []byte) []route { return s.routes.get(name, s.findRoutes) }

func (s *Selector) findRoutes(name string) (routes []route) {
	f := field{name: []byte(name)}
	column := s.schema.columnOf(&f)
	for _, c := range s.selected {
		if c == nil {
			continue
		}
		isOwn := c.column == column
		switch {
		case isOwn && (f.isBase64 || s.schema.origins[column].member == name || s.schema.takesFirstSpelling(column, f.name)):
			routes = append(routes, route{c, byName, f.isBase64})
		case c.IsLoose && c.Matches(name) && (!isOwn || f.isRespelled):
			routes = append(routes, route{c, byLooseName, false})
		case isOwn, column < 0 && !s.schema.isTyped && c.Matches(name):
			routes = append(routes, route{c, bySimilarName, false})
			s.hasOtherSpellings = true
		}
	}
	return routes
}

// takesLeaves reports whether neither the spelling of some leaves nor the order of their members matters.
func (s *Selector) takesLeaves(leaves []segments.Leaves) bool {
	members := make(map[*selected]string)
	for _, l := range leaves {
		for _, r := range s.routesOf([]byte(l.Member)) {
			if r.match == byName && s.schema.takesNewest(r.to.column) {
				return false // a null in another spelling may hide the leaf, and has none itself
			}
			if other, has := members[r.to]; has && other != l.Member || r.to.needsSpelling(l.Type) {
				return false
			}
			members[r.to] = l.Member
		}
	}
	return true
}

// Batch returns the batch of some rows of an excerpt, which ascend. It shares no memory with the excerpt, and needs no Release.
// The error is an UnfitError or a segments.CorruptError, after which the selector is of no use.
func (s *Selector) Batch(e *segments.Excerpt, rows []int) (arrow.RecordBatch, error) {
	var built arrow.RecordBatch
	if s.builder != nil {
		if err := s.build(e, rows); err != nil {
			return nil, err
		}
		built = s.builder.Batch()
	}
	if slices.ContainsFunc(s.selected, func(c *selected) bool { return c != nil }) {
		if err := s.addFields(e, rows); err != nil {
			return nil, err
		}
	}
	arrays := make([]arrow.Array, len(s.selected))
	for i, c := range s.selected {
		if c == nil {
			arrays[i] = built.Column(s.built[s.fields.Field(i).Name])
		} else {
			arrays[i] = array.MakeFromData(c.to.take())
		}
	}
	return array.NewRecordBatch(s.fields, arrays, int64(len(rows))), nil
}

func (s *Selector) build(e *segments.Excerpt, rows []int) error {
	hasRest, hasKey, hasEvent, hasPublish := s.builds(restColumn), s.builds(keyColumn), s.builds(eventColumn), s.builds(publishColumn)
	if hasRest {
		return s.builder.AddBlock(e.Headers, rows)
	}
	var r segments.Row
	for _, row := range rows {
		e.Headers.Row(row, &r)
		// What is not chosen must not be found unfit.
		r.Value, r.EventTime.Valid = nil, r.EventTime.Valid && hasEvent
		if !hasKey {
			r.Key = nil
		}
		if !hasPublish {
			r.PublishTime = 0
		}
		s.builder.Add(&r.Message)
		if s.builder.Unfit() > 0 {
			return &UnfitError{row, fmt.Sprintf("the type of the column cannot hold %.100s", s.builder.rest)}
		}
	}
	return nil
}

// addFields adds rows that have JSON one by one, and the runs between them column by column.
func (s *Selector) addFields(e *segments.Excerpt, rows []int) error {
	s.bind(e.Leaves)
	for len(rows) > 0 {
		run := -1
		if e.HasValues() {
			run = slices.IndexFunc(rows, e.HasValue)
		}
		if run < 0 {
			return s.addLeaves(e, rows)
		}
		if err := s.addLeaves(e, rows[:run]); err != nil {
			return err
		}
		if err := s.addValue(e, rows[run]); err != nil {
			return err
		}
		rows = rows[run+1:]
	}
	return nil
}

// valueAt returns the value of a row. A tombstone has none, even if it was sent as an empty value.
func valueAt(e *segments.Excerpt, row int, room *[]byte) ([]byte, error) {
	if e.Headers != nil && e.Headers.Kind(row) == segments.KindTombstone {
		return nil, nil
	}
	return e.Value(row, room)
}

func (s *Selector) addValue(e *segments.Excerpt, row int) error {
	value, err := valueAt(e, row, &s.json)
	if err != nil {
		return err
	}
	members, isScalar := s.split(value)
	if isScalar {
		return s.addScalar(value, row)
	}
	object := s.splitter.json
	for _, m := range members {
		name, json := s.unquote(object[m.NameFrom:m.NameTo]), m.Value(object)
		for _, r := range s.routesOf(name) {
			switch first := &r.to.member; {
			case json[0] == 'n' && (r.match != byName || !s.schema.takesNewest(r.to.column)):
			case first.json == nil, first.match == bySimilarName && r.match == byName:
				*first = routedMember{r, name, json}
			case max(first.match, r.match) == byLooseName && !bytes.Equal(first.name, name):
				return &UnfitError{row, fmt.Sprintf("%s could be the field %q or %q; name one of them in a tag", r.to.Name, first.name, name)}
			}
		}
	}
	for _, c := range s.selected {
		switch {
		case c == nil:
			continue
		case c.member.json == nil, c.member.json[0] == 'n':
			c.to.addNull()
		case !s.addJSON(c, c.member.json, c.member.isBase64):
			return c.unfit(row, c.member.json)
		}
		c.member.json = nil
	}
	return nil
}

// addScalar adds a value that is no object.
func (s *Selector) addScalar(value []byte, row int) error {
	routes := s.routesOf(valueName)
	if len(routes) == 0 && bytes.HasPrefix(jsonscan.TrimStart(value), []byte("{")) {
		return &UnfitError{row, fmt.Sprintf("the value %.100q is not valid JSON; also choose the column value to get such values whole", value)}
	}
	for _, c := range s.selected {
		if c == nil {
			continue
		}
		switch {
		case !slices.ContainsFunc(routes, func(r route) bool { return r.to == c }):
			s.field = field{}
		case c.takesBytes:
			s.field = textField(valueName, value)
		default:
			s.field = s.scalar(value)
		}
		if !c.addField(&s.field) {
			return c.unfit(row, fmt.Appendf(nil, "%.100q", value))
		}
	}
	return nil
}

// addJSON adds a member that is not null, and reports whether it fits.
func (s *Selector) addJSON(c *selected, json []byte, isBase64 bool) bool {
	s.set(&s.field, nil, json)
	s.field.isBase64 = isBase64
	return c.addField(&s.field)
}
