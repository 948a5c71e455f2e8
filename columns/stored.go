package columns

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/declared"
)

// storedSchema is the JSON of a schema that is not plain.
type storedSchema struct {
	Columns  []storedColumn `json:"columns"`
	IsClosed bool           `json:"closed,omitempty"`
	HasOp    bool           `json:"op,omitempty"`
	Detects  bool           `json:"detect,omitempty"`
}

type storedColumn struct {
	Name   string        `json:"name"`
	Type   string        `json:"type"`
	Member *string       `json:"field,omitempty"` // nil: the name
	Hint   declared.Type `json:"declared,omitzero"`

	Detected declared.Type `json:"detected,omitzero"` // the parts of a nested column that is not declared
}

// IsPlain reports whether String says all about s: each column has the name of its field, and a type
// that is given, or inferred from JSON without detection.
func (s *Schema) IsPlain() bool {
	for i, c := range s.columns {
		if c.Type == None || !s.origins[i].equal(origin{member: c.Name}) {
			return false
		}
	}
	return !s.detects
}

// Encode returns a text for Decode: that of String if s is plain and has no _op, and else JSON.
func (s *Schema) Encode() string {
	if s.IsPlain() && !s.hasOp {
		return s.String()
	}
	stored := storedSchema{IsClosed: s.isClosed, HasOp: s.hasOp, Detects: s.detects}
	for i, c := range s.columns {
		column := storedColumn{Name: c.Name, Type: c.Type.String(), Hint: s.origins[i].hint}
		if s.origins[i].member != c.Name {
			column.Member = &s.origins[i].member
		}
		if column.Hint.Kind == declared.Any {
			column.Detected = s.structure(i)
		}
		stored.Columns = append(stored.Columns, column)
	}
	text, err := json.Marshal(stored)
	if err != nil {
		panic(err) // it has only texts and numbers
	}
	return string(text)
}

// Decode reads what Encode returns. All columns count as inferred. The error is ErrSchema.
func Decode(text string) (s Schema, err error) {
	if !strings.HasPrefix(text, "{") {
		s, err = Parse(text)
		for i := range s.columns {
			s.columns[i].IsGiven = false
		}
		return s, err
	}
	var stored storedSchema
	if err := json.Unmarshal([]byte(text), &stored); err != nil {
		return s, fmt.Errorf("%w: %w", ErrSchema, err)
	}
	s.isClosed, s.isTyped, s.detects = stored.IsClosed, true, stored.Detects
	s.hasOp = stored.HasOp
	for _, c := range stored.Columns {
		t, ok := parseType(c.Type)
		if i := slices.Index(typeNames, c.Type); i >= 0 {
			first, _ := startOf(c.Hint)
			t, ok = Type(i), Type(i) != Nested || first == Nested || c.Detected.Kind != declared.Any
		}
		if !ok {
			return Schema{}, fmt.Errorf("%w: column %q: unknown type %q", ErrSchema, c.Name, c.Type)
		}
		s.insert(Column{Name: c.Name, Type: t}, origin{member: *cmp.Or(c.Member, &c.Name), hint: c.Hint, detected: c.Detected})
	}
	return s, nil
}
