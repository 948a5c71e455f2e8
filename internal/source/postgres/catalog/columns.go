package catalog

import (
	"maps"
	"slices"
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
