package snapshot

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
)

// A scan reads the storage of each part, by the ids of its rows. An extension or a policy can make that differ from what SELECT * shows.
// The queries in this file ask the table as a person would, so they do not share that assumption.

// usePolicies lets the policies of row security apply, which otherwise fail a query. A view shows what its policies let through. Those of
// a table showed all rows in the snapshot, but a query has today's. So it locks the table, and makes sure that its plan has no condition.
func (s *ServerScans) usePolicies(ctx context.Context) error {
	if err := s.conn.Exec(ctx, "set local row_security = on"); err != nil || !s.table.UsesPolicies {
		return err
	}
	var plan strings.Builder
	err := s.conn.Scan(ctx, "explain (format json) select from "+s.table.From, nil, func(rows server.Rows, _ int) error {
		cells, err := rows.AppendCells(nil, 1)
		if err == nil {
			plan.Write(rows.Value(cells[0]))
		}
		return err
	})
	hasCondition := strings.Contains(plan.String(), ` Cond":`) || strings.Contains(plan.String(), `Filter":`)
	if err == nil && hasCondition && len(s.table.Parts) > 0 { // without partitions, the condition is false
		return database.ErrPaused
	}
	return PauseAfterDDL(err)
}

// checkEmpty follows a scan of a part that has found no row. It returns an error if a plain query finds one.
func (s *ServerScans) checkEmpty(ctx context.Context, part catalog.Part) error {
	isWhole := slices.ContainsFunc(s.table.Parts, func(p catalog.Part) bool { return p.ID == part.ID && p.Filter == part.Filter })
	if !isWhole || part.FromOID != part.OID {
		return nil
	}
	rows, err := server.Select[struct{}](ctx, s.conn, fmt.Sprintf("select from %s where %s limit 1", part.From, part.Filter))
	if len(rows) > 0 {
		return source.Usagef("%s has rows that a scan of its storage does not find, as if an extension kept them elsewhere", s.table.SQLName).
			WithHint("read a view of it with {method select} and {key}")
	}
	return err
}

// CountAll names the table as a user would, so it also counts rows that the scans have left out.
func (s *ServerScans) CountAll(ctx context.Context, omitsInherited bool) (n int64, err error) {
	if err := s.enter(ctx); err != nil {
		return 0, err
	}
	if s.table.IsComputed {
		if err := s.conn.UseRoleSettings(ctx); err != nil {
			return 0, err
		}
	}
	from := s.table.SQLName
	if omitsInherited {
		from = s.table.From
	}
	query := fmt.Sprintf("select pg_catalog.count(*) from %s where %s", from, s.table.Filter())
	err = s.conn.Scan(ctx, query, nil, func(rows server.Rows, _ int) error {
		cells, err := rows.AppendCells(nil, 1)
		if err == nil {
			_, err = fmt.Sscan(string(rows.Value(cells[0])), &n)
		}
		return err
	})
	if err != nil {
		return 0, err
	}
	if err := s.checkLocked(ctx); err != nil || s.table.LacksRowIDs || strings.HasPrefix(s.table.From, "only ") {
		return n, err
	}

	// A query has today's partitions, and so has this function.
	type leaf struct{ OID uint32 }
	leaves, err := server.Select[leaf](ctx, s.conn, "select relid::oid::int8 as oid from pg_partition_tree($1::oid) "+
		"where isleaf and relid not in (select inhrelid from pg_inherits where inhdetachpending)", fmt.Sprint(s.table.OID))
	isNew := func(l leaf) bool { return !s.table.HasPart(l.OID) }
	if err == nil && (len(leaves) < len(s.table.Parts) || slices.ContainsFunc(leaves, isNew)) {
		return 0, database.ErrPaused
	}
	return n, err
}
