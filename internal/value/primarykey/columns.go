package primarykey

import (
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/declared"
)

// Layout is what a topic remembers of the columns of one table, in order to notice that a name is used again.
//
// ALTER TABLE changes no stored row. So after DROP COLUMN and ADD COLUMN with the same name, the rows that have had no event
// since show the values of the old column under the name of the new one. A Layout is not changed after it is made.
type Layout struct {
	Columns []string `json:"columns"`           // of the newest event, in order
	Dropped []string `json:"dropped,omitempty"` // that older events had, the latest last

	// Unplaced are new columns that may come before an unsent one, although Columns has them behind it. The next whole row tells.
	Unplaced []string `json:"unplaced,omitempty"`

	// Returns counts, up to OptionalAfter, how often a column has come back after events had lacked it.
	Returns map[string]int `json:"returns,omitempty"`

	// Since is the Sighting.At of the first event with these columns. Older events are replays, and show no change.
	Since [2]int64 `json:"since,omitzero"`
}

// maxDropped bounds Layout.Dropped, for tables that get a column for each day.
const maxDropped = 256

// OptionalAfter is how often a column returns before it counts as one that rows have only at times. Its loss is then no news.
const OptionalAfter = 2

// Sighting is what an event shows of the columns of its table.
type Sighting struct {
	Columns []string
	Unsent  []string // columns whose place is unknown
	At      [2]int64 // the time of the change and its place in the log of the database; what is unknown is 0

	KeepsOrder bool // the database cannot move a column, so one that has moved was dropped and added
}

// After returns the layout after an event, and the names that now belong to another column.
func (l Layout) After(s Sighting) (next Layout, reused []string) {
	columns := l.withUnsent(s)
	unplaced := l.unplacedIn(columns, s.Unsent)
	if slices.Equal(columns, l.Columns) && slices.Equal(unplaced, l.Unplaced) || l.IsAfter(s.At) {
		return l, nil
	}
	latest := -1 // the last of the old places so far
	for _, name := range columns {
		place := slices.Index(l.Columns, name)
		if slices.Contains(l.Unplaced, name) {
			place = -1
		}
		hasMoved := s.KeepsOrder && place >= 0 && place < latest && !slices.Contains(s.Unsent, name)
		if hasMoved || slices.Contains(l.Dropped, name) {
			reused = append(reused, name)
		}
		if !slices.Contains(s.Unsent, name) {
			latest = max(latest, place)
		}
	}
	dropped := slices.DeleteFunc(slices.Concat(l.Dropped, l.Columns), func(name string) bool { return slices.Contains(columns, name) })
	next = Layout{Columns: columns, Dropped: dropped[max(0, len(dropped)-maxDropped):], Unplaced: unplaced, Since: s.At}
	next.Returns = l.returnsIn(next)
	return next, reused
}

// returnsIn returns the Returns of the next layout.
func (l Layout) returnsIn(next Layout) (returns map[string]int) {
	for _, name := range slices.Concat(next.Columns, next.Dropped) {
		count := l.Returns[name]
		if slices.Contains(l.Dropped, name) && !slices.Contains(next.Dropped, name) {
			count = min(count+1, OptionalAfter)
		}
		if count == 0 {
			continue
		}
		if returns == nil {
			returns = make(map[string]int)
		}
		returns[name] = count
	}
	return returns
}

// LostIn returns the columns that the next layout no longer has, apart from the optional ones.
func (l Layout) LostIn(next Layout) []string {
	return slices.DeleteFunc(slices.Clone(l.Columns), func(name string) bool {
		return slices.Contains(next.Columns, name) || l.Returns[name] >= OptionalAfter
	})
}

// IsAfter reports whether the columns are newer than an event. The time comes first, because MySQL counts each file of its
// log from 0.
func (l Layout) IsAfter(at [2]int64) bool {
	for i := range at {
		if at[i] != 0 && l.Since[i] != 0 && at[i] != l.Since[i] {
			return at[i] < l.Since[i]
		}
	}
	return false
}

// withUnsent returns the columns of an event, with each unsent one behind the column that it has followed so far. One that is
// new waits for an event that shows its place.
func (l Layout) withUnsent(s Sighting) []string {
	columns, next := slices.Clone(s.Columns), 0
	for _, name := range l.Columns {
		if at := slices.Index(columns, name); at >= 0 {
			next = at + 1
		} else if slices.Contains(s.Unsent, name) {
			columns = slices.Insert(columns, next, name)
			next++
		}
	}
	return columns
}

// unplacedIn returns Layout.Unplaced for the result of withUnsent. A new name behind an unsent column is either an added
// column, or the renamed one before it.
func (l Layout) unplacedIn(columns, unsent []string) (unplaced []string) {
	followsUnsent := false
	for _, name := range columns {
		switch {
		case slices.Contains(unsent, name):
			followsUnsent = true
		case slices.Contains(l.Columns, name) && !slices.Contains(l.Unplaced, name):
			followsUnsent = false
		case followsUnsent:
			unplaced = append(unplaced, name)
		}
	}
	return unplaced
}

// Equal reports whether two layouts are stored alike.
func (l Layout) Equal(other Layout) bool {
	hasSameColumns := slices.Equal(l.Columns, other.Columns) && slices.Equal(l.Dropped, other.Dropped) && slices.Equal(l.Unplaced, other.Unplaced)
	return hasSameColumns && l.Since == other.Since && maps.Equal(l.Returns, other.Returns)
}

// ColumnsOf returns the columns of a row in order, or nil if they are unknown. The schema and the row may be nil.
func ColumnsOf(schema *declared.Type, row []byte) (names []string) {
	if schema != nil {
		for _, f := range schema.Fields {
			names = append(names, f.Name)
		}
		return names
	}
	for _, m := range new(Parser).members(row) {
		if m.name != nil {
			names = append(names, string(m.column()))
		}
	}
	return names
}

// HasColumns reports whether a row has just these columns in this order, apart from the unsent ones. It allocates nothing.
func (p *Parser) HasColumns(row []byte, columns, unsent []string) bool {
	members := p.members(row)
	for _, name := range columns {
		if len(members) > 0 && string(members[0].column()) == name {
			members = members[1:]
		} else if !slices.Contains(unsent, name) {
			return false
		}
	}
	return len(members) == 0
}

// FirstValued returns one of some columns that is not null in a row, or "".
func (p *Parser) FirstValued(row []byte, columns []string) string {
	for _, m := range p.members(row) {
		if name := string(m.column()); m.name != nil && m.kind() != "" && slices.Contains(columns, name) {
			return name
		}
	}
	return ""
}
