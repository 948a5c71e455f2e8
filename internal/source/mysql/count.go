package mysql

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/source/mysql/server"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// scanned is what a count needs of a scan of the whole table.
type scanned struct {
	scan  *scan
	shift int64 // how many more rows the table has at the end of the cycle than in the snapshot
}

func (c *copier) summary(s *scan) *scanned {
	shift := -c.passed
	for _, hasRow := range c.changed {
		if hasRow {
			shift++
		}
	}
	return &scanned{s, shift}
}

// CountRows is that of source.Counter. It follows an import into an empty topic, whose ranges keep its queries short too.
func (t *table) CountRows(ctx context.Context) (int64, error) {
	const rangesAtOnce = 4
	if t.scanned == nil {
		return 0, fmt.Errorf("%w: %s was not read whole in this snapshot", manifest.ErrConflict, t.name)
	}
	s, count := t.scanned.scan, t.scanned.shift
	for some := range slices.Chunk(s.ranges, rangesAtOnce) {
		from, err := s.from(keyRange{some[0].After, some[len(some)-1].Through})
		if err != nil {
			return 0, err
		}
		_, err = s.snapshot.query(ctx, t.name, "select count(*)"+from, func(row []byte) error {
			cells := make([][]byte, 1)
			_, err := server.CutRow(row, cells)
			n, _ := strconv.ParseInt(string(cells[0]), 10, 64) // it is a count
			count += n
			return err
		})
		if err == database.ErrPaused {
			return 0, fmt.Errorf("%w: %s was altered while it was counted", manifest.ErrConflict, t.name)
		}
		if err != nil {
			return 0, err
		}
	}
	return count, nil
}
