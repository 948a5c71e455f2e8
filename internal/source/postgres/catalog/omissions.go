package catalog

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
	"github.com/ledgerfold/ledgerfold/internal/util/names"
)

// Omission is something that SELECT * returns of a table, and that its changes do not have.
type Omission struct {
	Column string // "" if it is about rows
	Text   string // says what is missing, and how to add it
}

// child is a table that inherits from another one without being its partition.
type child struct {
	Ancestor uint32
	SQLName  string
}

const childrenQuery = `
	with recursive family as (
		select oid as ancestor, oid from pg_class where oid = any($1::oid[]) and relkind = 'r' and relhassubclass
		union select ancestor, inhrelid from family join pg_inherits on inhparent = oid
	)
	select ancestor::int8, quote_ident(nspname) || '.' || quote_ident(relname) as sqlName
	from family join pg_class c using (oid) join pg_namespace n on n.oid = relnamespace
	where c.oid <> ancestor and relpersistence <> 't' order by c.oid`

func (r *reader) readChildren(ctx context.Context, c *server.Conn) error {
	children, err := server.Select[child](ctx, c, childrenQuery, server.Array(slices.Collect(maps.Keys(r.relations))))
	r.children = make(map[uint32][]child)
	for _, one := range children {
		r.children[one.Ancestor] = append(r.children[one.Ancestor], one)
	}
	return err
}

// omissions returns Table.Omissions. A column list leaves columns out on purpose, so they are not named.
func (r *reader) omissions(root *relation, t *Table) (list []Omission) {
	publication := server.Quote(r.publication.Name)
	for _, a := range t.attributes {
		if a.Generated == "" || a.IsDropped || a.isPublished || root.Published != nil {
			continue
		}
		remedy := fmt.Sprintf("To add it, run: ALTER PUBLICATION %s SET (publish_generated_columns = stored);", publication)
		if a.Generated != "s" {
			remedy = "Postgres never sends a virtual column, so compute it in your queries"
		} else if r.version < 18 {
			remedy = "Compute it in your queries, or upgrade to Postgres 18 and run: " + strings.TrimPrefix(remedy, "To add it, run: ")
		}
		list = append(list, Omission{Column: a.Name, Text: fmt.Sprintf("the table lacks the generated column %q. %s", a.Name, remedy)})
	}

	if t.HasFilter() { // the text is stored, and the condition can have keys
		list = append(list, Omission{Text: names.RowFilterNote(publication)})
	}

	return list
}

// Inheriting returns the table with or without the rows of the tables that inherit from it, which SELECT * shows. Only a query can read them
// together: they may have other columns, and neither a key nor the storage of the parent. So with them, the table is read like a view,
// and replication refuses it.
func (t *Table) Inheriting(omitsRows, isQueried bool) *Table {
	if len(t.children) == 0 {
		return t
	}
	with := *t
	names, more := firstNames(t.children)
	switch {
	case omitsRows:
		note := Omission{Text: fmt.Sprintf("the table lacks the rows of %s%s, which inherit from it", names, more)}
		with.Omissions = append(slices.Clip(t.Omissions), note)
	case isQueried:
		with.From, with.HasGivenKey = t.SQLName, t.Key != nil
		with.readAsOne()
	default:
		with.Refusal = cmp.Or(t.Refusal, fmt.Sprintf("replication does not send the rows of %s%s as those of %s, from which they inherit. "+
			"Read it with the method select, or add the option inherited-rows with the value omit for only its own rows", names, more, t.SQLName))
	}
	return &with
}

// firstNames joins the beginning of a list, and says how many more there are.
func firstNames(names []string) (first, more string) {
	const most = 20
	if len(names) > most {
		more = fmt.Sprintf(" and %d more", len(names)-most)
	}
	return strings.Join(names[:min(len(names), most)], ", "), more
}
