package audit

import (
	"context"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/internal/util/limits"
)

// A comparison reads both sides once, and adds the digest of each row to one of many sums. That needs no sort, and almost no memory. Only
// if sums differ, it reads both sides again, and sorts the rows of these sums.

const sumCount = 1 << 16

// comparison is that of two multisets of rows.
type comparison struct {
	reader
	Differences
	job *Job

	excuses *excuses // nil: there are none

	rows, wantedRows int64 // of the two sides
}

func (r *run) newComparison(isCompared func(column string) bool) *comparison {
	return &comparison{reader: reader{table: r.table, isCompared: isCompared}, job: &r.Job}
}

func (c *comparison) run(ctx context.Context, actual, wanted side) error {
	c.memory = limits.Memory(c.job.Topic.Env().MaxMemory)
	sums := [2][]uint64{make([]uint64, sumCount), make([]uint64, sumCount)}
	var counts [2]int64
	err := c.readBoth(ctx, actual, wanted, func(side int, rows *chunk) error {
		for i, digest := range rows.digests {
			if !rows.isOut[i] {
				sums[side][digest%sumCount] += (digest + 1) * (digest>>32 | 1) // so rows cannot swap cells unnoticed
				counts[side]++
			}
		}
		return nil
	})
	c.rows, c.wantedRows = counts[0], counts[1]
	if err != nil || slices.Equal(sums[0], sums[1]) {
		return err
	}

	found := newSuspects(c)
	defer found.close()
	err = c.readBoth(ctx, actual, wanted, func(side int, rows *chunk) error {
		return found.add(side, rows, func(i int) bool {
			at := rows.digests[i] % sumCount
			return !rows.isOut[i] && sums[0][at] != sums[1][at]
		})
	})
	if err != nil {
		return err
	}
	return found.match(ctx)
}

// readBoth calls use with 0 for the rows of the actual side, and at the same time with 1 for the wanted ones.
func (c *comparison) readBoth(ctx context.Context, actual, wanted side, use func(side int, rows *chunk) error) error {
	add, stop := c.job.Env.Progress(c.job.Topic.Name(), c.table.bytes())
	defer stop()
	c.table.progress, c.Damage = add, nil
	g, ctx := errgroup.WithContext(ctx)
	for i, read := range []side{actual, wanted} {
		g.Go(func() error {
			return read(ctx, func(f file) error {
				err := c.eachChunk(ctx, f, func(rows *chunk) error { return use(i, rows) })
				if f.name == "" || !isDamage(err) {
					return err
				}
				if len(c.Damage) < maxExamples {
					c.Damage = append(c.Damage, fmt.Sprintf("%s: %v", f.name, err))
				}
				return nil
			})
		})
	}
	return g.Wait()
}
