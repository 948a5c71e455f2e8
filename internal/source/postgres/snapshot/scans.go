package snapshot

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgoutput"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
)

// Scans reads one table in the snapshot of a cycle. Copies and repairs know the database only through it. Values are text in the
// encoding of the database, and nil for null. If DDL has overtaken the snapshot, the error is database.ErrPaused, or one that PauseAfterDDL knows.
type Scans interface {
	// Scan calls use with the rows of a part after an id, in the order of their ids. They are valid during the call. Each has the
	// fields and then its id; see rowChunk.
	Scan(ctx context.Context, part catalog.Part, after uint64, fields []Field, use server.UseRows) error

	// SendsBinary reports whether the fields of a scan may have isBinary.
	SendsBinary() bool

	HasRows(ctx context.Context, part catalog.Part) (bool, error)

	// Fill sets some fields of a row to those of the row with the same key, and reports whether there is one.
	Fill(ctx context.Context, row []pgoutput.Value, key, fields []Field) (isFound bool, _ error)

	// MayHold reports whether one of some message keys may lie within the bounds of some partitions.
	MayHold(ctx context.Context, parts []uint32, keys [][]byte) (bool, error)

	// Release frees the connection. A later call takes another one.
	Release()
}

// ServerScans is the scans of a server.
type ServerScans struct {
	table    *catalog.Table
	copiers  *Connections
	holder   *server.Conn     // that has exported the snapshot
	snapshot *server.Snapshot // nil: the current state
	isUTF8   bool

	conn              *server.Conn // nil until it is needed
	hasCheckedColumns bool         // on conn, for the whole table
}

// ScansOf returns the scans of a table in a snapshot that holder has exported, or of its current state if s is nil.
func (c *Connections) ScansOf(table *catalog.Table, holder *server.Conn, s *server.Snapshot) *ServerScans {
	return &ServerScans{table: table, copiers: c, holder: holder, snapshot: s, isUTF8: holder.Decoder() == nil}
}

func (s *ServerScans) enter(ctx context.Context) (err error) {
	if s.conn != nil {
		return nil
	}
	s.conn, err = s.copiers.Enter(ctx, s.holder, s.snapshot)
	if err == nil && (s.table.UsesPolicies || s.table.IsComputed) {
		err = s.usePolicies(ctx)
	}
	if err != nil {
		s.Release()
	}
	return err
}

func (s *ServerScans) Release() {
	if s.conn != nil {
		s.copiers.Leave(s.conn)
		s.conn, s.hasCheckedColumns = nil, false
	}
}

func (s *ServerScans) Scan(ctx context.Context, part catalog.Part, after uint64, fields []Field, use server.UseRows) error {
	query, err := s.beginScan(ctx, part, after, selectList(fields))
	if err != nil {
		return err
	}
	s.conn.SetKeyless(s.table.Key == nil)
	var isBinary []bool
	if hasBinary(fields) {
		for _, f := range fields {
			isBinary = append(isBinary, f.isBinary)
		}
		isBinary = append(isBinary, true)
	}
	if !s.table.LacksRowIDs {
		var hasRows atomic.Bool
		err := s.conn.Scan(ctx, query, isBinary, func(rows server.Rows, count int) error {
			hasRows.Store(true)
			return use(rows, count)
		})
		if err != nil || hasRows.Load() || after > 0 {
			return err
		}
		return s.checkEmpty(ctx, part)
	}
	scan := s.conn.Scan
	if s.table.IsComputed {
		scan = s.conn.ScanView
	}
	err = scan(ctx, query, isBinary, use)
	if errors.Is(err, server.ErrUndefined) { // its columns are locked, so no DDL is the cause
		return fmt.Errorf("%s cannot be read: %v", s.table.SQLName, err)
	}
	if err != nil {
		return err
	}
	return s.checkLocked(ctx)
}

// checkLocked returns database.ErrPaused if a table that the transaction has read was created, truncated or rewritten after the snapshot. Only
// the locks tell which tables a view has read.
func (s *ServerScans) checkLocked(ctx context.Context) error {
	overtaken, err := server.Select[struct{}](ctx, s.conn, `
		select from pg_locks left join pg_class c on c.oid = relation
		where pid = pg_backend_pid() and locktype = 'relation' and relation >= 16384
			and (c.oid is null or (relkind in ('r', 'm') and relfilenode <> pg_relation_filenode(relation)))`)
	if len(overtaken) > 0 {
		return database.ErrPaused
	}
	return err
}

// Count returns how many rows a part has, how many of them are candidates, and how many of these meet a further condition.
func (s *ServerScans) Count(ctx context.Context, part catalog.Part, isCandidate, isNew string) (RowCount, error) {
	query, err := s.beginScan(ctx, part, 0, isCandidate+" as is_candidate, xmin")
	if err != nil {
		return RowCount{}, err
	}
	var n RowCount
	counts := "select concat_ws(' ', count(*), count(*) filter (where is_candidate), count(*) filter (where is_candidate and " + isNew + "))"
	err = s.conn.Scan(ctx, counts+" from ("+query+") part", nil, func(rows server.Rows, _ int) error {
		cells, err := rows.AppendCells(nil, 1)
		if err == nil {
			_, err = fmt.Sscan(string(rows.Value(cells[0])), &n.All, &n.Candidates, &n.New)
		}
		return err
	})
	if err == nil && n.All == 0 {
		err = s.checkEmpty(ctx, part)
	}
	return n, PauseAfterDDL(err)
}

type RowCount struct{ All, Candidates, New int64 }

func (s *ServerScans) SendsBinary() bool { return s.isUTF8 }

func (s *ServerScans) HasRows(ctx context.Context, part catalog.Part) (hasRows bool, _ error) {
	query, err := s.beginScan(ctx, part, 0, "")
	if err != nil {
		return false, err
	}
	err = s.conn.Scan(ctx, query+" limit 1", nil, func(server.Rows, int) error {
		hasRows = true
		return nil
	})
	return hasRows, err
}

func (s *ServerScans) Fill(ctx context.Context, row []pgoutput.Value, key, fields []Field) (isFound bool, _ error) {
	if err := s.enter(ctx); err != nil {
		return false, err
	}
	if !s.hasCheckedColumns {
		if err := s.checkColumns(ctx, s.table.From, s.table.OID); err != nil {
			return false, err
		}
		s.hasCheckedColumns = true
	}
	conditions := []string{s.table.Filter()}
	for _, f := range key {
		column := server.Quote(f.Name)
		if !f.Type.IsBuiltIn { // its operators may be outside of the search path
			column = "format('%s', " + column + ")"
		}
		conditions = append(conditions, column+" = "+server.Literal(string(row[f.At].Text)))
	}
	query := fmt.Sprintf("select %s from %s where %s", selectList(fields), s.table.From, strings.Join(conditions, " and "))
	err := s.conn.Scan(ctx, query, nil, func(rows server.Rows, _ int) error {
		cells, err := rows.AppendCells(nil, len(fields))
		if err != nil {
			return err
		}
		isFound = true
		for i, f := range fields {
			row[f.At] = pgoutput.Value{Text: bytes.Clone(rows.Value(cells[len(cells)-len(fields)+i]))}
		}
		return nil
	})
	return isFound, err
}

// MayHold also reports true if Postgres cannot test the keys.
func (s *ServerScans) MayHold(ctx context.Context, parts []uint32, keys [][]byte) (bool, error) {
	if err := s.enter(ctx); err != nil {
		return false, err
	}
	if err := s.conn.Exec(ctx, "savepoint audit"); err != nil {
		return false, err
	}
	test, err := ReadKeyTest(ctx, s.conn, s.table, parts)
	var inside []int
	if err == nil {
		inside, err = test.Inside(ctx, s.conn, parts, keys)
	}
	return len(inside) > 0 || err != nil, s.conn.Exec(ctx, "rollback to audit; release audit")
}

// beginScan returns the query for the rows of a part after an id. Some statements, such as TRUNCATE and a rewrite, make a table look
// empty to older snapshots, and others give a name to another column. So it locks the part against them, and returns database.ErrPaused if one
// has come first.
func (s *ServerScans) beginScan(ctx context.Context, part catalog.Part, after uint64, columns string) (query string, _ error) {
	if err := s.enter(ctx); err != nil {
		return "", err
	}
	if s.table.IsComputed {
		if err := s.conn.UseRoleSettings(ctx); err != nil {
			return "", err
		}
	}
	const inOrder = "set local enable_indexscan = off; set local enable_indexonlyscan = off; set local enable_bitmapscan = off; "
	if err := s.conn.Exec(ctx, inOrder+"select from "+part.From+" limit 0"); err != nil {
		return "", PauseAfterDDL(err)
	}
	if err := s.checkColumns(ctx, part.From, part.FromOID); err != nil {
		return "", PauseAfterDDL(err)
	}
	if columns != "" {
		columns += ", "
	}
	if s.table.LacksRowIDs { // spooledScans keeps the rows, so that these ids stay theirs
		return fmt.Sprintf("select %spg_catalog.format('(%%s,1)', pg_catalog.row_number() over ())::pg_catalog.tid from %s", columns, part.From), nil
	}
	type check struct {
		IsSame bool
		Bounds string
	}
	checks, err := server.Select[check](ctx, s.conn, fmt.Sprintf(`
		select pg_relation_filenode(%d) = %d and to_regclass($1) = %d::oid as isSame, pg_get_partition_constraintdef(%[1]d) as bounds`,
		part.OID, part.File, part.FromOID), strings.TrimPrefix(part.From, "only "))
	if err != nil {
		return "", err
	}
	if !checks[0].IsSame {
		return "", database.ErrPaused
	}
	query = fmt.Sprintf("select %sctid from %s where (%s) and tableoid = %d", columns, part.From, part.Filter, part.OID)
	if after > 0 {
		query += fmt.Sprintf(" and ctid > '(%d,%d)'", after>>16, after&0xffff)
	}
	if part.FromOID != part.OID && checks[0].Bounds != "" { // spares the scans of the other partitions
		query += " and " + checks[0].Bounds
	}
	return query, nil
}

// checkColumns locks the table or a partition, and returns errOvertakenByDDL unless the names in the snapshot still stand for the same
// columns with the same types. A query reads the snapshot's rows, but through the names of today.
func (s *ServerScans) checkColumns(ctx context.Context, from string, oid uint32) error {
	names := s.table.ColumnNames()
	for _, part := range s.table.Parts {
		names = append(names, part.FilterUses...)
	}
	slices.Sort(names)
	names = slices.Compact(names)
	var quoted []string
	var wanted []server.Origin
	for _, name := range names {
		quoted = append(quoted, server.Quote(name))
		wanted = append(wanted, s.table.Origin(oid, name))
	}
	found, err := s.conn.Origins(ctx, "select "+strings.Join(quoted, ", ")+" from "+from)
	if errors.Is(err, server.ErrUndefined) || (err == nil && !slices.Equal(found, wanted)) {
		return errOvertakenByDDL
	}
	return err
}

func selectList(fields []Field) string {
	names := NamesOf(fields)
	for i, name := range names {
		names[i] = server.Quote(name)
	}
	return strings.Join(names, ", ")
}
