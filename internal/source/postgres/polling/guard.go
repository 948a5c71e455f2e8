package polling

import (
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/tables"
)

// checkExclusions returns an error if an import could store what the user has kept out of the topic so far. A resync says that it may.
func (t *selectedTable) checkExclusions(s *tables.State, drop []string) error {
	if s.Cursor == nil || (t.Session.Pass.IsResync && !t.Session.Pass.IsAudit) {
		return nil
	}
	const resync = "`compact sync FILE --resync TOPIC`"
	if s.Definition == nil {
		return source.Usagef("an earlier release has replicated the topic, and has not recorded which rows and columns the publication leaves out").
			WithHint("run one cycle with replication first, or run %s to store all of them", resync)
	}
	was, d := &s.Definition.Record, t.Definition
	isSameTable := s.Cursor.Table.OID == d.OID
	leavesReplication := s.Cursor.Select == nil && isSameTable
	if leavesReplication && was.HasFilter {
		return source.Usagef("the publication has filtered the rows of %s, and the method select would store all of them", d.Name).
			WithHint("read a view with that filter, or run %s to store them", resync)
	}
	isGone := func(name string) bool {
		return d.NumberOf(name) == 0 && slices.ContainsFunc(was.Columns, func(c catalog.RecordedColumn) bool { return c.Name == name })
	}
	gone := slices.IndexFunc(drop, isGone)
	for _, name := range d.ColumnNames() {
		number := d.NumberOf(name)
		isKnown := func(c catalog.RecordedColumn) bool { return c.Name == name || (isSameTable && c.Number == number) }
		switch {
		case slices.Contains(drop, name), slices.ContainsFunc(was.Columns, isKnown):
		case leavesReplication && number <= was.ColumnCount:
			return source.Usagef("replication has not sent the column %q of %s, and the method select would store it", name, d.Name).
				WithHint("put it into {drop}, or leave it to store it; then run %s", resync)
		case !isSameTable && gone >= 0:
			return source.Usagef("%s was created again without the column %q of {drop}, and its new column %q may have those values", d.Name, drop[gone], name).
				WithHint("put the new column into {drop} if it does; then run %s", resync)
		}
	}
	return nil
}
