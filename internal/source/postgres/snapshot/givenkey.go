package snapshot

import (
	"context"
	"io"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
	"github.com/ledgerfold/ledgerfold/internal/topic/reconcile"
	"github.com/ledgerfold/ledgerfold/internal/util/spill"
)

// eachRow calls use for each row of a region, with its message key. Both are valid until a method of the row is called. It fetches the columns of a layout.
func (r *Copier) eachRow(ctx context.Context, from Scans, rows Region, l *Layout, use func(key []byte, row *scannedRow) error) error {
	fields := r.fetched(l)
	row := newScannedRow(l, fields)
	var parsed rowChunk
	useRow := func(index int) error {
		row.moveTo(&parsed, index)
		key, err := row.key()
		if err != nil {
			return err
		}
		if !l.HasKey(row.texts) {
			return r.errNoKey("is null in a row")
		}
		return use(key, row)
	}
	for i, part := range rows.Parts {
		last := rows.lastBefore(i)
		err := from.Scan(ctx, part, last, fields, func(data server.Rows, _ int) error {
			if err := parsed.load(r.Table.Name, data, fields, &last); err != nil {
				return err
			}
			for index := range parsed.ids {
				if err := useRow(index); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return PauseAfterDDL(err)
		}
	}
	return nil
}

// CheckGivenKey returns an error unless each row has a key of its own. It comes before any row is added, since one would replace another.
func (r *Copier) CheckGivenKey(ctx context.Context) error {
	if !r.Table.HasGivenKey {
		return nil
	}
	sorter, hasher := r.NewSorter(), r.Run.Topic().Hasher()
	defer sorter.Close()
	var number uint64
	err := r.eachRow(ctx, r.Scans, Region{Parts: r.Table.Parts}, r.Layout, func(key []byte, _ *scannedRow) error {
		id := reconcile.IdentityOf(hasher.Digest(key))
		number++
		return sorter.Add(spill.Key{id[0], id[1], number}, nil)
	})
	if err != nil {
		return err
	}
	read, err := sorter.Sorted(ctx)
	var last, next spill.Record
	for ; err == nil; last = next {
		err = read(&next)
		if err == nil && last.Key[2] != 0 && [2]uint64(last.Key[:2]) == [2]uint64(next.Key[:2]) {
			return r.errNoKey("is the same in several rows")
		}
	}
	if err == io.EOF {
		return nil
	}
	return err
}

// errNoKey names no value, because an erasure does not reach the stored errors.
func (r *Copier) errNoKey(fault string) error {
	var quoted []string
	for _, name := range r.Table.Key {
		quoted = append(quoted, server.Quote(name))
	}
	columns := strings.Join(quoted, ", ")
	return source.Usagef("the key (%s) of %s %s, so nothing of it was imported", strings.Join(r.Table.Key, ", "), r.Table.Name, fault).
		WithHint("choose another {key}, or find the rows with: SELECT %s FROM %s GROUP BY %[1]s HAVING count(*) > 1 OR num_nulls(%[1]s) > 0;", columns, r.Table.SQLName)
}
