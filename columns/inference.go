package columns

import (
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/value/colname"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
	"github.com/ledgerfold/ledgerfold/segments"
	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

// Reading calls add for some rows of excerpts that have the parts of a projection. Each call reads the same rows.
type Reading func(p *segments.Projection, add func(e *segments.Excerpt, rows []int) error) error

// Infer returns s, widened so that the choices without a type hold all values of some rows. Without choices, it widens all
// columns. It reads only these fields, and nothing if their types cannot change.
func (s *Schema) Infer(choices []Choice, read Reading) (Schema, error) {
	in := inference{Widener: Widener{Schema: s.Clone()}, isAll: len(choices) == 0, wanted: make(nameCache[bool])}
	for _, c := range choices {
		i := s.chosen(c)
		switch {
		case c.Type != None || i >= 0 && s.isSettled(i):
		case c.Name == keyColumn:
			in.hasKey = true
		case !s.IsMetadata(c.Name):
			in.stems = append(in.stems, stemOf(c.Name))
			in.Schema.isClosed, in.Schema.hasOnlyDeclared = false, false // a field that tables keep in _rest can be chosen
		}
	}
	in.hasKey = in.hasKey || in.isAll
	if in.Schema.isClosed || !in.hasKey && len(in.stems) == 0 {
		return in.Schema, nil
	}
	p := &segments.Projection{Keys: in.hasKey, TakesLeaves: in.takesLeaves, SkipsLeaves: in.cannotWiden}
	if in.isAll || len(in.stems) > 0 {
		p.Member = in.wants
	}
	err := read(p, in.add)
	if err == nil && in.needsSpelling {
		p.TakesLeaves = nil
		err = read(p, in.add)
	}
	return in.Schema, err
}

// isSettled reports whether no value can widen column i.
func (s *Schema) isSettled(i int) bool {
	c, o := s.columns[i], s.origins[i]
	canBeBinary := c.Name == keyColumn || o.member == declared.ValueName
	return c.IsGiven || o.isFixed || c.Type == Binary || c.Type == String && !canBeBinary
}

// stemOf is the same for all fields that can share a column, or compete for its name.
func stemOf(name string) string {
	return strings.TrimRight(colname.Key(strings.TrimSuffix(name, jsonvalue.BinarySuffix)), "_0123456789")
}

type inference struct {
	Widener
	isAll, hasKey bool
	stems         []string
	wanted        nameCache[bool]

	// needsSpelling is set by a large whole number among decimals, which is a double only if it was written with a point.
	needsSpelling bool

	value []byte
	field field
}

func (in *inference) wants(name string) bool {
	return in.isAll || slices.Contains(in.stems, stemOf(name))
}

// takesLeaves leaves new columns and fields of structs to JSON, which has their order, and so the question whether 3.0 was written as 3.
func (in *inference) takesLeaves(leaves []segments.Leaves) bool {
	return !slices.ContainsFunc(leaves, func(l segments.Leaves) bool {
		i := in.Schema.exact([]byte(l.Member))
		if i < 0 || isReserved(l.Member) {
			return true
		}
		mayAddFields := l.Kind == shred.JSON && in.Schema.isDetected(i)
		return !in.Schema.isSettled(i) && (mayAddFields || l.IsDecimal() && in.Schema.columns[i].Type != Double)
	})
}

// cannotWiden reports whether the type of some leaves proves that their column holds them. That stays true if the column widens later.
func (in *inference) cannotWiden(l segments.Leaves) bool {
	const int32Width = 4
	i := in.Schema.exact([]byte(l.Member))
	return in.Schema.isSettled(i) || in.holdsShortNumbers(i, l) && l.Width <= int32Width
}

// holdsShortNumbers reports whether the leaves are numbers, and column i holds those of at most exactDigits digits.
func (in *inference) holdsShortNumbers(i int, l segments.Leaves) bool {
	t := in.Schema.columns[i].Type
	return l.Kind == shred.Number && (t == Int53 || t == Long || t == Double)
}

func (in *inference) add(e *segments.Excerpt, rows []int) error {
	for i := 0; i < len(rows) && (in.hasKey || e.HasValues()); i++ {
		if in.hasKey {
			in.Add(&segments.Message{Key: e.Headers.Key(rows[i])})
		}
		value, err := valueAt(e, rows[i], &in.value)
		if err != nil {
			return err
		}
		in.addValue(value)
	}
	for _, l := range e.Leaves {
		if err := in.addLeaves(e, l, rows); err != nil {
			return err
		}
	}
	return nil
}

func (in *inference) addValue(value []byte) {
	members, isScalar := in.split(value)
	in.claims.reset()
	if isScalar && in.wanted.get(valueName, in.wants) {
		in.field = in.scalar(value)
		in.widen(nil)
	}
	for _, m := range members {
		if name := in.unquote(in.json[m.NameFrom:m.NameTo]); in.wanted.get(name, in.wants) {
			in.set(&in.field, name, m.Value(in.json))
			in.widen(members)
		}
	}
}

// widen makes the schema hold in.field, which is one of some members unless it has a column of its own.
func (in *inference) widen(members []jsonscan.Member) {
	in.Schema.widen(&in.field, in.claims.columnOf(&in.Schema, &in.splitter, members, &in.field), &in.detector)
}

func (in *inference) addLeaves(e *segments.Excerpt, l segments.Leaves, rows []int) error {
	name := []byte(l.Member)
	i := in.Schema.exact(name)
	if in.Schema.isSettled(i) {
		return nil
	}
	holdsShortNumbers := in.holdsShortNumbers(i, l)
	for _, row := range rows {
		if !l.IsValid(row) {
			continue
		}
		if holdsShortNumbers {
			if n, ok := l.Scaled(row); ok && hasExactDigits(n) {
				continue
			}
		}
		json, ok := in.leafJSON(l.Array, row, &in.value)
		if !ok {
			return e.Corrupt(row)
		}
		in.set(&in.field, name, json)
		if l.IsDecimal() && (in.field.typ == Long || in.field.typ == String) {
			in.needsSpelling = true
		} else {
			in.widen(nil)
		}
	}
	return nil
}
