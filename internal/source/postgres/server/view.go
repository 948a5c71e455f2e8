package server

import (
	"context"
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgtype"
)

// A view computes its values under the settings of the session: a cast can depend on the time zone or the order of a date, and a function
// may name a table without its schema. So it is read under those that the role has by default. Only the text of its values needs ours.

// UseRoleSettings gives them to the transaction, until ScanView ends.
func (c *Conn) UseRoleSettings(ctx context.Context) error {
	var statements string
	for _, name := range slices.Sorted(maps.Keys(pgtype.Settings())) {
		if name != "client_encoding" {
			statements += "set local " + name + " to default; "
		}
	}
	return c.Exec(ctx, statements)
}

// printsAlike has a row if the settings give values the same text as ours.
const printsAlike = `select where current_setting('timezone') in ('UTC', 'Etc/UTC', 'GMT') and current_setting('datestyle') like 'ISO%'
	and current_setting('intervalstyle') = 'postgres' and current_setting('bytea_output') = 'hex' and current_setting('extra_float_digits')::int > 0`

// ScanView is Scan for the query of a view, after UseRoleSettings. It can be called once in a transaction.
func (c *Conn) ScanView(ctx context.Context, sql string, isBinary []bool, use UseRows) error {
	alike, err := Select[struct{}](ctx, c, printsAlike)
	if err != nil {
		return err
	}
	ours := c.setAll("local", pgtype.Settings())
	if len(alike) == 0 { // a cursor that can scroll keeps the rows of a query with a window function, so they are computed only once
		compute := "declare computed scroll cursor for " + sql + "; move all in computed; move absolute 0 in computed; " + ours
		if err := c.Scan(ctx, compute, nil, nil); err != nil { // unlike Exec, it may take any time
			return err
		}
		sql = "fetch all from computed"
	}
	if err := c.Scan(ctx, sql, isBinary, use); err != nil {
		return err
	}
	return c.Exec(ctx, ours)
}
