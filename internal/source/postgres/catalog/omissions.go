package catalog

import (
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
	Ancestor, OID uint32
	SQLName       string
}

const childrenQuery = `
	with recursive family as (
		select oid as ancestor, oid from pg_class where oid = any($1::oid[]) and relkind = 'r' and relhassubclass
		union select ancestor, inhrelid from family join pg_inherits on inhparent = oid
	)
	select ancestor::int8, c.oid::int8, quote_ident(nspname) || '.' || quote_ident(relname) as sqlName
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

	var published, unpublished []string
	for _, c := range r.children[root.OID] {
		if r.relations[c.OID] != nil {
			published = append(published, c.SQLName)
		} else {
			unpublished = append(unpublished, c.SQLName)
		}
	}
	if len(unpublished) > 0 {
		names, more := firstNames(unpublished)
		list = append(list, Omission{Text: fmt.Sprintf("the table lacks the rows of %s%s, which inherit from it and are not published. "+
			"To replicate them as tables of their own, run: ALTER PUBLICATION %s ADD TABLE %[1]s;", names, more, publication)})
	}
	if len(published) > 0 {
		how := "published"
		if r.readsAll {
			how = "read"
		}
		names, more := firstNames(published)
		list = append(list, Omission{Text: fmt.Sprintf("the table lacks the rows of %s%s, which inherit from it and are %s as tables of their own", names, more, how)})
	}
	return list
}

// firstNames joins the beginning of a list, and says how many more there are.
func firstNames(names []string) (first, more string) {
	const most = 20
	if len(names) > most {
		more = fmt.Sprintf(" and %d more", len(names)-most)
	}
	return strings.Join(names[:min(len(names), most)], ", "), more
}
