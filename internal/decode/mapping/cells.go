package mapping

import (
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
)

// Table gives access to the rows of a batch by paths. It looks a path up once for each outline, with the code that does so for a row.
type Table struct {
	Values   *shred.Batch
	outlines *shred.Outlines // nil until they are needed
	finder   finder
}

// NewTable returns the table of some values. outlines may be nil. Otherwise they are those of the values, in which one can be repeated.
func NewTable(values *shred.Batch, outlines *shred.Outlines) *Table {
	return &Table{Values: values, outlines: outlines}
}

// Outlines returns those of the values.
func (t *Table) Outlines() *shred.Outlines {
	if t.outlines == nil {
		t.outlines = t.Values.Outlines()
	}
	return t.outlines
}

// objectOf returns an outline as a row.
func objectOf(o *shred.Outline) *rows.Object {
	var scanner jsonscan.Scanner
	_, _ = scanner.Value(o.JSON) // it is valid
	return &rows.Object{JSON: o.JSON, Members: scanner.Members}
}

// Cells are what the rows of a table have at one path.
type Cells struct {
	Leaves []*shred.Leaf // by outline; nil where the path is missing
	ofRow  []int32       // nil if one leaf is that of all rows
}

// At returns the leaf of a row, or nil if it has none.
func (c *Cells) At(row int) *shred.Leaf {
	switch {
	case c.ofRow == nil:
		return c.Leaves[0]
	case c.ofRow[row] < 0:
		return nil
	}
	return c.Leaves[c.ofRow[row]]
}

// Find returns the cells at a path. It reports false if a row has an object or bytes there, or if the path has several meanings.
func (t *Table) Find(p Path) (Cells, bool) {
	if leaf := t.Values.LeafAt(p); leaf != nil {
		return Cells{Leaves: []*shred.Leaf{leaf}}, true
	}
	return t.FindEach(func(int) Path { return p })
}

// FindEach is Find for a path that depends on the outline.
func (t *Table) FindEach(pathOf func(outline int) Path) (Cells, bool) {
	o := t.Outlines()
	cells := Cells{Leaves: make([]*shred.Leaf, len(o.All)), ofRow: o.OfRow}
	for i := range o.All {
		p := pathOf(i)
		v, err := t.finder.find(objectOf(&o.All[i]), p, false)
		if err != nil || v.isBase64 || t.hides(p) {
			return cells, false
		}
		if v.json == nil {
			continue
		}
		cells.Leaves[i] = o.All[i].LeafOf(v.json)
		if cells.Leaves[i] == nil {
			return cells, false
		}
	}
	return cells, true
}

// hides reports whether a path may lead into a list or an object that has no columns, and so is one leaf of an outline.
func (t *Table) hides(p Path) bool {
	if len(p) < 2 {
		return false
	}
	return slices.ContainsFunc(t.Values.Columns, func(c *shred.Column) bool {
		isOnPath := func(name string) bool { return isAlike(name, c.Path[len(c.Path)-1]) }
		return c.Kind == shred.JSON && slices.ContainsFunc(p[:len(p)-1], isOnPath)
	})
}

// Edit returns a view in which each row is what a function makes of it, or nil. The function gets each outline once, and returns nil for no
// value. It reports false if the rows must be read one by one.
func (t *Table) Edit(isLeftOut []bool, edit func(*shred.Outline) ([]byte, bool)) *shred.Batch {
	o, ok := t.Outlines(), true
	view := o.Reshape(func(i int) []byte {
		json, isDone := edit(&o.All[i])
		ok = ok && isDone
		return json
	}, isLeftOut)
	if !ok {
		return nil
	}
	return view
}
