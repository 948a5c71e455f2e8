package catalog

import (
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
)

// A column keeps its number through renames, and no other column gets that number. Each partition numbers its columns by itself.

// OIDs returns those of the table and of its parts, sorted.
func (t *Table) OIDs() []uint32 { return slices.Sorted(maps.Keys(t.layouts)) }

// NumberOf returns the number of a column, published or not, or 0 if the table lacks it.
func (t *Table) NumberOf(name string) int { return t.NumberIn(t.OID, name) }

// NumberIn is NumberOf for the table or its partition with an OID.
func (t *Table) NumberIn(oid uint32, name string) int {
	return 1 + slices.IndexFunc(t.layouts[oid], func(a attribute) bool { return a.Name == name })
}

// NameOf returns the name of the column with a number, published or not, or "" if the table lacks it.
func (t *Table) NameOf(number int) string { return t.NameIn(t.OID, number) }

// NameIn is NameOf for the table or its partition with an OID.
func (t *Table) NameIn(oid uint32, number int) string {
	own := t.layouts[oid]
	if number < 1 || number > len(own) || own[number-1].IsDropped {
		return ""
	}
	return own[number-1].Name
}

func (t *Table) publishes(name string) bool {
	return slices.ContainsFunc(t.Columns, func(c Column) bool { return c.Name == name })
}

// IsInOrder reports whether the table, or its partition with an OID, has some columns in this order.
func (t *Table) IsInOrder(oid uint32, columns []string) bool {
	own, isKnown := t.layouts[oid]
	for _, a := range own {
		if len(columns) > 0 && a.Name == columns[0] {
			columns = columns[1:]
		}
	}
	return !isKnown || len(columns) == 0
}

// Locate finds the column with a number among the columns that the table, or its partition with an OID, has published at an earlier time.
// Columns that are removed or unpublished now may or may not be among those, so there can be several candidates, or one that is not certain.
// A column that the table has and does not publish is not searched for.
func (t *Table) Locate(oid uint32, number int, earlier []string) (candidates []string, isCertain bool) {
	if number < 1 || number > len(t.attributes) {
		return nil, false
	}
	own, wanted := t.layouts[oid], t.attributes[number-1]
	if !wanted.isPublished && !wanted.IsDropped {
		return nil, false
	}
	published := 0 // of the columns before own[i]
	for i, a := range own {
		// A removed column has lost its name, so any removed column of a partition may be the wanted one.
		if a.Name == wanted.Name || oid != t.OID && a.IsDropped && wanted.IsDropped {
			first := max(published, len(earlier)-(len(own)-i))
			for at := first; at <= min(i, len(earlier)-1); at++ {
				candidates = append(candidates, earlier[at])
			}
		}
		if t.publishes(a.Name) {
			published++
		}
	}
	if len(candidates) != 1 {
		return candidates, false
	}
	isRenamed := wanted.isPublished && len(earlier) >= t.NumberIn(oid, wanted.Name) && t.NumberOf(candidates[0]) == 0
	return candidates, isRenamed || len(earlier) == len(own)
}

// Origin returns what a query should find behind the name of a column, in the table or its partition with an OID.
func (t *Table) Origin(oid uint32, name string) server.Origin {
	number := t.NumberIn(oid, name)
	if number == 0 {
		return server.Origin{}
	}
	return server.Origin{Table: oid, Number: number, Type: t.types.Base(t.layouts[oid][number-1].Type)}
}

// NumbersOf identifies the columns that the table, or its partition with an OID, has published at an earlier time. It returns the
// number that each of them has in the table, or 0 if the column is gone or cannot be told. was may be nil.
//
// Changes have their columns in the order of their numbers, and a new column gets the highest number. So a position tells the column,
// unless columns before it were dropped: those may or may not have been there. Names then decide, as they are now or were in was.
func (t *Table) NumbersOf(oid uint32, earlier []string, was *Record) []int {
	numbers := make([]int, len(earlier))
	own, isKnown := t.layouts[oid]
	if !isKnown || t.isRemembered { // the catalog no longer has its columns
		for i, name := range earlier {
			numbers[i] = t.NumberOf(name)
		}
		return numbers
	}
	columns := t.possibleColumns(oid, own, was)
	next := 0 // the first of columns that can be at the position
	for at, name := range earlier {
		last := min(nextCertain(columns, next), len(columns)-(len(earlier)-at))
		if last < next {
			return make([]int, len(earlier))
		}
		found := next
		if last > next {
			hasName := func(c possibleColumn) bool { return c.name == name || c.formerName == name }
			i := slices.IndexFunc(columns[next:last+1], hasName)
			if i < 0 {
				return numbersByName(numbers[:at], earlier, columns[next:])
			}
			found = next + i
		}
		numbers[at] = columns[found].number
		next = found + 1
	}
	return numbers
}

// numbersByName completes NumbersOf from a column on that has an unknown name, and may be one that was dropped since. It trusts the
// later names if they are in the order of the table. The unknown names before such a name are identified too, if there are just enough
// of them for the columns that must be there. known has the numbers before that column, and columns are those from it on.
func numbersByName(known []int, earlier []string, columns []possibleColumn) []int {
	numbers := make([]int, len(earlier))
	copy(numbers, known)
	next, unknownFrom := 0, len(known)
	for at := len(known); at < len(earlier); at++ {
		i := slices.IndexFunc(columns, func(c possibleColumn) bool { return c.name == earlier[at] || c.formerName == earlier[at] })
		if i < 0 {
			continue
		}
		var certain []int // between the last known name and this one
		for _, c := range columns[min(next, i):i] {
			if c.isCertain {
				certain = append(certain, c.number)
			}
		}
		if i < next || len(certain) > at-unknownFrom { // columns have swapped their names
			clear(numbers[len(known):])
			return numbers
		}
		if len(certain) == at-unknownFrom {
			copy(numbers[unknownFrom:], certain)
		}
		numbers[at] = columns[i].number
		next, unknownFrom = i+1, at+1
	}
	return numbers
}

// possibleColumn is a column that earlier changes may have.
type possibleColumn struct {
	number           int // in the table; 0 if it is gone
	name, formerName string
	isCertain        bool // changes that have a later column have this one, too
}

func (t *Table) possibleColumns(oid uint32, own []attribute, was *Record) (columns []possibleColumn) {
	inTable := make(map[string]*attribute, len(t.attributes))
	for i := range t.attributes {
		inTable[t.attributes[i].Name] = &t.attributes[i]
	}
	for _, a := range own {
		var c possibleColumn
		var recorded *RecordedColumn
		if a.IsDropped && oid == t.OID {
			recorded = was.column(a.Number)
		} else if same := inTable[a.Name]; !a.IsDropped && same != nil {
			recorded = was.column(same.Number)
			if !same.isPublished && recorded == nil {
				continue
			}
			wasUnpublished := was != nil && recorded == nil && same.Number <= was.ColumnCount
			c = possibleColumn{number: same.Number, name: a.Name, isCertain: same.isPublished && !wasUnpublished}
		}
		if recorded != nil {
			c.formerName = recorded.Name
		}
		columns = append(columns, c)
	}
	return columns
}

// nextCertain returns the index of the first certain column from an index on, or else the number of columns.
func nextCertain(columns []possibleColumn, from int) int {
	for from < len(columns) && !columns[from].isCertain {
		from++
	}
	return from
}
