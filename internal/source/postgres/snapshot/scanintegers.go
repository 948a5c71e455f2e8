package snapshot

import (
	"bytes"
	"context"
	"fmt"

	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
)

// scanIntegers calls use with the text of each value of a column without nulls. It gets those of many pages in one row, because a row
// costs both sides far more than a number. It finds none unless the table is a heap, whose pages can be read by range.
func (s *ServerScans) scanIntegers(ctx context.Context, part catalog.Part, column string, use func(text []byte) error) error {
	const pages = 64
	rows, err := s.beginScan(ctx, part, 0, server.Quote(column)+" as n")
	if err != nil {
		return err
	}
	query := fmt.Sprintf(`select (select string_agg(n::text, ' ') from (%s) part where ctid >= format('(%%s,0)', page)::tid and ctid < format('(%%s,0)', page + %d)::tid)
		from generate_series(0, pg_relation_size(%d) / current_setting('block_size')::int, %[2]d) page
		where exists (select from pg_class join pg_am on pg_am.oid = relam where pg_class.oid = %[3]d and amname = 'heap')`, rows, pages, part.OID)
	if err := s.conn.Exec(ctx, "set local enable_tidscan = on; set local enable_seqscan = off"); err != nil {
		return err
	}
	var cells []shred.Span
	err = s.conn.Scan(ctx, query, nil, func(rows server.Rows, _ int) (err error) {
		cells, err = rows.AppendCells(cells[:0], 1)
		for _, cell := range cells {
			for texts := rows.Value(cell); len(texts) > 0 && err == nil; {
				var text []byte
				text, texts, _ = bytes.Cut(texts, []byte(" "))
				err = use(text)
			}
		}
		return err
	})
	if err != nil {
		return err
	}
	return s.conn.Exec(ctx, "set local enable_seqscan = on")
}
