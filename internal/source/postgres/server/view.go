package server

import (
	"context"

	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgtype"
)

// A view computes its values under the settings of the session: a cast to date depends on the time zone, and a function may name a table
// without its schema. So it is read under those that the role has by default. Only the text of its values needs ours.

// UseRolePath gives the transaction the search path of the role, until ScanView ends.
func (c *Conn) UseRolePath(ctx context.Context) error {
	return c.Exec(ctx, "set local search_path to default")
}

// ScanView is Scan for the query of a view. It can be called once in a transaction.
func (c *Conn) ScanView(ctx context.Context, sql string, isBinary []bool, use UseRows) error {
	others, err := Select[struct{}](ctx, c, `select from pg_catalog.pg_settings where (name = 'TimeZone' and reset_val not in ('UTC', 'Etc/UTC', 'GMT'))
		or (name = 'DateStyle' and reset_val not like 'ISO%') or (name = 'IntervalStyle' and reset_val <> 'postgres')`)
	if err != nil {
		return err
	}
	ours := c.setAll("local", pgtype.Settings())
	if len(others) > 0 { // a cursor that can scroll keeps the rows of a query with a window function, so they are computed only once
		const theirs = "set local timezone to default; set local datestyle to default; set local intervalstyle to default; "
		if err := c.Exec(ctx, theirs+"declare computed scroll cursor for "+sql+"; move all in computed; move absolute 0 in computed; "+ours); err != nil {
			return err
		}
		sql = "fetch all from computed"
	}
	if err := c.Scan(ctx, sql, isBinary, use); err != nil {
		return err
	}
	return c.Exec(ctx, ours)
}
