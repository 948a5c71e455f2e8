package parquetrows

import (
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
)

// fitsColumns reports whether some members of an object can go into a batch without the JSON of their rows. That is not so if a value decides
// which columns there are, as that of a map, a variant or a column of JSON does.
func fitsColumns(members []*node, depth int, isInList bool) bool {
	const mostLevels = 64
	return depth < mostLevels && !slices.ContainsFunc(members, func(n *node) bool {
		switch n.kind {
		case isLeaf:
			return n.leaf.Kind == declared.Any && n.leaf.isBytes
		case isVariant:
			return true
		case isMap:
			return !isInList || !fitsColumns(n.fields, depth+1, true)
		}
		return !fitsColumns(n.fields, depth+1, isInList || n.isList)
	})
}

// addMembers adds the members of objects that exist from a definition level on.
func (c *chunk) addMembers(t *shred.Table, members []*node, defined int) {
	for _, n := range members {
		switch {
		case n.isList || n.kind == isWrap:
			c.cells.member = t.AddMember(n.label)
			c.addLists(n, defined)
		case n.kind == isGroup:
			t.BeginObject(n.label, c.rowsBelow(n.begin, n.defined))
			c.addMembers(t, n.fields, n.defined)
			t.EndObject()
		default:
			c.cells.member = t.AddMember(n.label)
			for _, r := range c.runs[n.begin] {
				c.cells.add(r, n)
			}
		}
	}
}

// addLists adds the JSON of each list, which is how segments store it. defined is that of addMembers.
func (c *chunk) addLists(n *node, defined int) {
	w := writer{columns: c.cells.unwritten, end: n.maxBytes}
	for range c.rows {
		if w.skipsBelow(n, defined) {
			c.cells.member.AddNull()
			continue
		}
		c.cells.json = w.append(c.cells.json[:0], n)
		c.cells.spend(len(c.cells.json))
		c.cells.member.AddJSON(c.cells.json)
	}
}

// rowsBelow lists the rows in which a column has a lower definition level than one.
func (c *chunk) rowsBelow(column, defined int) (rows []int) {
	row := 0
	note := func(level int) {
		if level < defined {
			rows = append(rows, row)
		}
		row++
	}
	for _, r := range c.runs[column] {
		if !r.hasNulls {
			row += r.to - r.from
			continue
		}
		for _, level := range r.page.DefinitionLevels()[r.from:r.to] {
			note(int(level))
		}
	}
	if len(c.runs[column]) == 0 {
		for _, v := range c.values[column] {
			if v.RepetitionLevel() == 0 {
				note(v.DefinitionLevel())
			}
		}
	}
	return rows
}
