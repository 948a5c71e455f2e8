package catalog

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
	"github.com/ledgerfold/ledgerfold/internal/util/shell"
)

// refusalOf returns Table.Refusal.
func refusalOf(root *relation, leaves []*relation) string {
	if root.HidesRows && !root.ShowsAll {
		return fmt.Sprintf("row security may hide rows of %s from the snapshot. If no restrictive policy applies to the role, run: "+
			"CREATE POLICY ledgerfold ON %[1]s FOR SELECT TO %[2]s USING (true); otherwise: ALTER ROLE %[2]s BYPASSRLS;", root.SQLName, root.Role)
	}
	for _, leaf := range leaves {
		switch {
		case leaf.IsDistributed:
			return fmt.Sprintf("%s is a table of Citus, whose rows and changes are those of its shards; read it with the method select", leaf.SQLName)
		case leaf.Kind == "f":
			return fmt.Sprintf("the partition %s is a foreign table, whose changes Postgres does not log; publish the other partitions one by one", leaf.SQLName)
		case !leaf.IsLogged:
			return fmt.Sprintf("%s is unlogged, so Postgres does not send its changes. Run: ALTER TABLE %[1]s SET LOGGED;", leaf.SQLName)
		}
	}
	return ""
}

// unsentColumn returns Table.Refusal if the changes of a leaf lack a column that only the leaf generates. Postgres 14 and 15 allow that.
func (r *reader) unsentColumn(t *Table, leaves []*relation) string {
	if r.publication.IsViaRoot {
		return ""
	}
	for _, leaf := range leaves {
		for _, a := range r.attributes[leaf.OID] {
			if a.Generated == "" {
				continue
			}
			if t.publishes(a.Name) && t.attributes[t.NumberOf(a.Name)-1].Generated == "" {
				return fmt.Sprintf("the partition %s generates the column %q, so its changes lack it. Run: ALTER PUBLICATION %s SET (publish_via_partition_root = true);",
					leaf.SQLName, a.Name, server.Quote(r.publication.Name))
			}
		}
	}
	return ""
}

// checkConversion returns a server.ErrSetup if Postgres 14 would have to rearrange the rows of a partition to send them as those of its table.
// If the partition's catalog entry changes meanwhile, it can read them with the wrong columns, and crash. The stream has the whole
// publication, so it does not help to leave the table out.
func (r *reader) checkConversion(root *relation, leaves []*relation) error {
	if r.version > 14 || !r.publication.IsViaRoot {
		return nil
	}
	own := r.attributes[root.OID]
	isMoved := func(a attribute) bool {
		if a.Number > len(own) {
			return !a.IsDropped
		}
		same := own[a.Number-1]
		if a.IsDropped { // older rows still have its value
			return !same.IsDropped || same.Width != a.Width
		}
		return same.Name != a.Name
	}
	for _, leaf := range leaves {
		if slices.ContainsFunc(r.attributes[leaf.OID], isMoved) {
			return fmt.Errorf("%w: the partition %s stores its columns at other positions than %s, and Postgres 14 can crash when it sends such rows under the name of their table. "+
				"Changes that were made so far can cause that, too, so drop the slot if there is one, with %w. "+
				"Then use Postgres 15 or later, make the partition again with PARTITION OF if its table has no dropped column, or run: ALTER PUBLICATION %s SET (publish_via_partition_root = false);",
				server.ErrSetup, leaf.SQLName, root.SQLName, dropSlotOf(r.publication.Name), server.Quote(r.publication.Name))
		}
	}
	return nil
}

// breaks returns Table.Breaks for a leaf whose changes have the columns and the filter of sender.
func (rel *relation) breaks(sender *relation) string {
	identity := rel.identity()
	switch isFull := rel.Identity == "f"; {
	case isFull && sender.Published != nil:
		return fmt.Sprintf("%s has a column list and REPLICA IDENTITY FULL; remove one of them", rel.SQLName)
	case isFull:
	case identity == nil:
		return fmt.Sprintf("%s has no replica identity; give it a primary key that is not deferrable, or run: ALTER TABLE %[1]s REPLICA IDENTITY FULL;", rel.SQLName)
	case sender.Published != nil && !ContainsAll(sender.Published, identity):
		return fmt.Sprintf("the column list of %s lacks a part of its replica identity (%s); add it", sender.SQLName, strings.Join(identity, ", "))
	case !ContainsAll(identity, sender.FilterUses):
		return fmt.Sprintf("the row filter of %s uses columns outside of its replica identity; run: ALTER TABLE %s REPLICA IDENTITY FULL;", sender.SQLName, rel.SQLName)
	}
	return ""
}

// unpublishedIdentity returns Table.Breaks if the replica identity of a leaf has a generated column that is not published.
func (r *reader) unpublishedIdentity(root, leaf *relation) string {
	if r.version < 18 {
		return ""
	}
	for _, a := range r.attributes[leaf.OID] {
		isInIdentity := leaf.Identity == "f" || slices.Contains(leaf.identity(), a.Name)
		if a.Generated != "" && !a.IsDropped && isInIdentity && !r.publishes(root, []*relation{leaf}, a) {
			return fmt.Sprintf("the replica identity of %s has the generated column %q, which is not published; "+
				"choose another identity, or set publish_generated_columns = stored in the publication", leaf.SQLName, a.Name)
		}
	}
	return ""
}

// Setup is what a server and a role need before anything can be replicated.
type Setup struct {
	Role         string // with quotes where they are needed
	IsLogical    bool   // wal_level
	MayReplicate bool   // by its attributes; hosted services grant this in other ways
	Started      string // when the server was started, which tells it from a clone
}

// ReadSetup asks for it.
func ReadSetup(ctx context.Context, c *server.Conn) (Setup, error) {
	rows, err := server.Select[Setup](ctx, c, `
		select quote_ident(current_user) as role, current_setting('wal_level') = 'logical' as isLogical, pg_postmaster_start_time() as started,
			(select rolreplication or rolsuper from pg_roles where rolname = current_user) as mayReplicate`)
	if err != nil {
		return Setup{}, err
	}
	return rows[0], nil
}

// Candidate is a table that a new publication could have.
type Candidate struct {
	Name, SQLName string
	Lacking       []string // SQL names of the table or its partitions that have no replica identity
	IsReadable    bool
	SQLSchema     string
}

// ReadCandidates returns the logged tables of users, without partitions.
func ReadCandidates(ctx context.Context, c *server.Conn) ([]Candidate, error) {
	return server.Select[Candidate](ctx, c, `
		with recursive tree as (
			select oid as root, oid from pg_class where relkind in ('r', 'p') and relpersistence = 'p' and not relispartition and oid >= 16384
			union select root, inhrelid from tree join pg_inherits on inhparent = tree.oid join pg_class c on c.oid = inhrelid where relispartition
		), lacking as (
			select root, array_agg(c.oid::regclass::text order by c.oid) as names from tree join pg_class c using (oid)
			where relkind = 'r' and relreplident <> 'f' and not exists (select from pg_index where indrelid = c.oid and indimmediate
				and (relreplident = 'd' and indisprimary or relreplident = 'i' and indisreplident))
			group by root
		)
		select nspname || '.' || relname as name, c.oid::regclass::text as sqlName, quote_ident(nspname) as sqlSchema, names as lacking,
			has_table_privilege(c.oid, 'select') and has_schema_privilege(n.oid, 'usage') as isReadable
		from tree join pg_class c using (oid) join pg_namespace n on n.oid = relnamespace left join lacking using (root)
		where root = c.oid order by 1`)
}

// Grant returns the statements that let a role read a table.
func Grant(role, schema, table string) string {
	return fmt.Sprintf("GRANT USAGE ON SCHEMA %s TO %s; GRANT SELECT ON %s TO %[2]s;", schema, role, table)
}

// WasUpgraded reports whether pg_upgrade has made the cluster. It updates the catalog rows of all system tables in one statement,
// whereas initdb writes those of pg_catalog and of information_schema in different transactions.
func WasUpgraded(ctx context.Context, c *server.Conn) (bool, error) {
	rows, err := server.Select[struct{}](ctx, c, `
		select from pg_class a, pg_class b join pg_namespace n on n.oid = b.relnamespace
		where a.oid = 'pg_am'::regclass and nspname = 'information_schema' and b.relkind = 'r' and a.xmin = b.xmin`)
	return len(rows) > 0, err
}

// FindTable returns the SQL name of the table that has a name, as Table.Name spells it, or else of the one with an OID. It returns ""
// if there is neither.
func FindTable(ctx context.Context, c *server.Conn, name string, oid uint32) (sqlName string, hasName bool, _ error) {
	type table struct {
		SQLName string
		HasName bool
	}
	rows, err := server.Select[table](ctx, c, `
		select c.oid::regclass::text as sqlName, nspname || '.' || relname = $1 as hasName
		from pg_class c join pg_namespace n on n.oid = relnamespace
		where relkind in ('r', 'p') and (nspname || '.' || relname = $1 or c.oid = $2::oid) order by 2 desc limit 1`, name, fmt.Sprint(oid))
	if len(rows) == 0 {
		return "", false, err
	}
	return rows[0].SQLName, rows[0].HasName, nil
}

// dropSlotOf returns the command that drops the slot of a publication, for the verb %w.
func dropSlotOf(publication string) error {
	return commandline.Run("compact unsubscribe --from ADDRESS --publication "+shell.Quote(publication), "")
}
