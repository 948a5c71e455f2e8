package audit

import (
	"cmp"
	"context"
	"io"
	"math"
	"slices"
	"strconv"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/zeebo/xxh3"

	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows/parquetrows"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/segments/parquet"
)

const keyColumn, restColumn = "_key", "_rest"

// reader reads the files of either side as an engine reads those of the table: by the ids of the columns if the format has any, and with
// nulls in the columns that a file lacks.
type reader struct {
	table      *table
	isCompared func(column string) bool
	memory     limits.Memory
}

// chunk is some rows of a file.
type chunk struct {
	rows.Chunk
	columns map[string]int // by the name in the file, the index of each compared column in the table

	digests []uint64 // of the compared cells of each row
	isOut   []bool   // the row is left out
}

// columnOf returns the index in the table of a field of a file, or -1.
func (t *table) columnOf(f parquetrows.Field) int {
	return slices.IndexFunc(t.columns.Fields(), func(column arrow.Field) bool {
		if id, hasID := column.Metadata.GetValue(parquet.FieldID); hasID && f.ID != 0 {
			return id == strconv.Itoa(f.ID)
		}
		return column.Name == f.Name
	})
}

// eachChunk calls use for all rows of a file.
func (r *reader) eachChunk(ctx context.Context, f file, use func(*chunk) error) error {
	if f.err != nil {
		return f.err
	}
	in, err := parquetrows.Open(f.data, f.size, math.MaxInt32, rows.Batching{})
	if err != nil {
		return err
	}
	defer in.Close()
	in.LimitMemory(r.memory)
	c, names := chunk{columns: make(map[string]int)}, r.table.schema.Names()
	compared, keyField := make(map[int]uint64), -1 // by field, the seed of its digests
	for i, field := range in.Fields() {
		column := r.table.columnOf(field)
		if column >= 0 && r.isCompared(names[column]) {
			c.columns[field.Name], compared[i] = column, xxh3.HashString(names[column])
		}
		if column >= 0 && names[column] == keyColumn && len(f.keys) > 0 {
			keyField = i
		}
	}
	var keys []uint64
	deleted := f.deleted.Iterator()
	for first := uint64(0); ; first += uint64(len(c.digests)) {
		c.Chunk, err = in.Next(c.Chunk)
		if err == io.EOF {
			return nil
		}
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		n := parquetrows.Len(c.Chunk)
		c.digests, c.isOut, keys = zeros(c.digests, n), zeros(c.isOut, n), zeros(keys, n)
		for field, seed := range compared {
			err = cmp.Or(err, parquetrows.AddDigests(c.digests, c.Chunk, field, seed))
		}
		if keyField >= 0 {
			err = cmp.Or(err, parquetrows.AddDigests(keys, c.Chunk, keyField, xxh3.HashString(keyColumn)))
		}
		if err != nil {
			return err
		}
		for deleted.HasNext() && deleted.PeekNext() < first+uint64(n) {
			c.isOut[deleted.Next()-first] = true
		}
		for _, set := range f.keys {
			for i, key := range keys {
				c.isOut[i] = c.isOut[i] || set[key]
			}
		}
		if err := use(&c); err != nil {
			return err
		}
	}
}

func zeros[T any](room []T, n int) []T { return append(room[:0], make([]T, n)...) }
