package columns

import (
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
	"github.com/ledgerfold/ledgerfold/segments"
)

// selected is a chosen field, with the ways to add to its column.
type selected struct {
	Choice // its Type is never None
	target
	column int // in the schema

	mayCut     bool // a declared time may lose its nanoseconds, as it does in tables
	takesBytes bool // a value that is no object is not parsed

	sources []leafSource // in the current excerpt
	member  routedMember // in the current row
}

type routedMember struct {
	route
	name, json []byte
}

// leafSource is a column of a segment that has values of a chosen field.
type leafSource struct {
	*shred.Array
	isBase64 bool
}

func (s *Selector) newSelected(choice Choice) *selected {
	c := &selected{Choice: choice, column: s.schema.chosen(choice)}
	hint := s.schema.origins[c.column].hint.Kind
	// Two choices can have one column of the schema, with different types.
	if known := s.schema.columns[c.column].Type.shown(); choice.Type == None || choice.Type.isImpliedBy(known) {
		c.Type = known
	}
	c.mayCut = choice.Type == None && c.Type != Nested
	switch {
	case c.Form != Converted:
		c.Type, c.to = String, newVector(arrow.BinaryTypes.String)
		c.add = c.addAsJSON
	case c.Type == Nested:
		c.to = newVector(nestedType(s.schema.structure(c.column)))
		c.add = newPart(s.schema.structure(c.column), c.to, new([]step), &s.splitter).adder()
	default:
		c.to = newVector(c.Type.arrowType(hint))
		c.add = leafAdder(c.Type, hint, c.to, &s.splitter)
		c.gatherers = gatherersOf(Column{Type: c.Type, IsGiven: true}, hint)
		c.takesBytes = c.Type == Binary && hint != declared.Base64
	}
	return c
}

func (c *selected) addAsJSON(f *field) bool {
	json, ok := f.json, true
	if json == nil {
		json, ok = jsonscan.AppendQuote(nil, f.bytes)
	}
	c.to.addBytes(json)
	return ok
}

// addField reports whether a field fits. If not, the column is of no further use.
func (c *selected) addField(f *field) bool {
	if f.typ == None {
		c.to.addNull()
		return true
	}
	if f.isBase64 && c.Type != Binary && c.Type != Nested {
		return false
	}
	return c.add(f) && (!f.isCut || c.mayCut)
}

func (c *selected) unfit(row int, json []byte) error {
	return &UnfitError{row, fmt.Sprintf("field %q has %.100s, which the type %s cannot hold", c.Name, json, c.Type)}
}

// needsSpelling reports whether the column depends on how the leaves of a type were written: 1.5 and 1.50 are two strings.
func (c *selected) needsSpelling(t shred.Type) bool {
	if c.Form != Converted {
		return c.Form == VerbatimJSON && t.Kind == shred.Text || t.IsDecimal()
	}
	_, _, isDecimal := c.Type.decimal()
	return t.IsDecimal() && !isDecimal && c.Type != Double && c.Type != Long
}

// bind gives each chosen field its columns of an excerpt.
func (s *Selector) bind(leaves []segments.Leaves) {
	for _, c := range s.selected {
		if c != nil {
			c.sources = c.sources[:0]
		}
	}
	for _, l := range leaves {
		for _, r := range s.routesOf([]byte(l.Member)) {
			r.to.sources = append(r.to.sources, leafSource{l.Array, r.isBase64})
		}
	}
}

// addLeaves adds rows whose members are in the columns that bind has found.
func (s *Selector) addLeaves(e *segments.Excerpt, rows []int) error {
	for _, c := range s.selected {
		for left := rows; c != nil && len(left) > 0; {
			row := left[0]
			i := slices.IndexFunc(c.sources, func(from leafSource) bool { return from.IsValid(row) })
			if i < 0 {
				c.to.addNull()
				left = left[1:]
				continue
			}
			copied := 0
			if g := c.of(c.sources[i].Type); g != nil && !c.sources[i].isBase64 {
				copied = g(c.to, c.sources[i].Array, left)
			}
			left = left[max(copied, 1):]
			if copied > 0 {
				continue
			}
			json, ok := s.leafJSON(c.sources[i].Array, row, &s.json)
			if !ok {
				return e.Corrupt(row)
			}
			if !s.addJSON(c, json, c.sources[i].isBase64) {
				return c.unfit(row, json)
			}
		}
	}
	return nil
}

// leafJSON returns a leaf as JSON in room, and prepares the splitter for it. It reports false if the column is damaged.
func (s *splitter) leafJSON(from *shred.Array, row int, room *[]byte) (json []byte, ok bool) {
	s.room, s.hasEscapes = s.room[:0], true
	*room, ok = from.AppendJSON((*room)[:0], row)
	if ok && from.Kind == shred.JSON {
		n, err := s.scanner.Scanner.Value(*room)
		ok = err == nil && n == len(*room)
	}
	return *room, ok
}
