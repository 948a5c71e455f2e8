package primarykey

import "slices"

// Tables has the shapes of the keys in a topic. Usually there is one, but tables with different keys can share a topic.
// A value is not changed after it is made.
type Tables []Group

// Group is a shape with the tables that have it.
type Group struct {
	Shape
	Names []string `json:"tables,omitempty"` // empty if the events do not name their table
}

// maxNames bounds the names of a group. A database can have thousands of partitions or shards of one table.
const maxNames = 256

// Find returns the index of the group to which an event belongs, or -1 if it is the first of a table with a key of its own.
// table is "" if the event does not name one, as a tombstone does not.
func (t Tables) Find(table string, s Shape) int {
	if i := slices.IndexFunc(t, func(g Group) bool { return slices.Contains(g.Names, table) }); i >= 0 {
		return i
	}
	if len(t) == 1 && (table == "" || len(t[0].Names) == 0) {
		return 0
	}
	return slices.IndexFunc(t, func(g Group) bool {
		_, isSame := g.Join(s)
		return isSame
	})
}

// Allow reports whether the events of some table can have a key. While no shape is known, they can have any.
func (t Tables) Allow(key []byte) bool {
	var p Parser
	return len(t) == 0 || slices.ContainsFunc(t, func(g Group) bool { return p.Fits(g.Shape, key) })
}

// With returns the tables after a table got a shape. i is what Find has returned for it. The other tables of that group get
// the shape too if all is set, as the partitions of one table do.
func (t Tables) With(i int, table string, s Shape, all bool) Tables {
	t = slices.Clone(t)
	if i >= 0 && !all {
		others := slices.DeleteFunc(slices.Clone(t[i].Names), func(name string) bool { return name == table })
		if len(others) > 0 {
			t[i].Names = others
			i = slices.IndexFunc(t, func(g Group) bool { return g.Equal(s) })
		}
	}
	if i < 0 {
		i, t = len(t), append(t, Group{})
	}
	g := &t[i]
	g.Shape = s
	if table != "" && len(g.Names) < maxNames && !slices.Contains(g.Names, table) {
		g.Names = append(slices.Clip(g.Names), table)
	}
	return t
}
