package ingest_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// Only rows of batches are added without the join, so layout=rows is the oracle.
func TestExportsInBatchesGiveTheDifferencesOfTheJoin(t *testing.T) {
	tier.Slow(t)
	var inBatches, oneByOne int64
	for seed := range uint64(tier.Rounds(t, 4, 18, 60)) {
		r := rand.New(rand.NewPCG(seed, 98))
		c := &batchCase{
			format: format.Settings{Name: format.NDJSON, Key: "id", EventTime: pickOf(r, "", "at"), DeleteWhen: pickOf(r, nil, []string{"n=3"})},
			topic:  []string{pickOf(r, "fold=last", "fold=last", "fold=last", "fold=all", "fold=partial", "fold=first", "order=event_time")},

			isExport: true, hasMemberSum: true, refusesMassDelete: r.IntN(2) == 0,
		}
		for day := range 3 {
			c.versions = append(c.versions, drawExport(r, day))
		}
		t.Run(fmt.Sprint(seed), func(t *testing.T) { c.check(t, r) })
		counts := c.paths.Counts()
		inBatches, oneByOne = inBatches+counts.InBatches, oneByOne+counts.OneByOne
	}
	if inBatches < oneByOne {
		t.Errorf("%d rows came in batches, and %d one by one", inBatches, oneByOne)
	}
}

// drawExport returns the lines of a table. All, some or none of its rows have a value of that day, or another order of their columns.
func drawExport(r *rand.Rand, day int) (lines []byte) {
	rarity := func() int { return pickOf(r, 1, 3, 300, 1<<30) }
	changeEach, reorderEach, repeatEach, deleteEach := rarity(), rarity(), 2*rarity(), 2*rarity()
	first, count := pickOf(r, 0, 0, 40, 600), pickOf(r, 1500, 1500, 1540, 800)
	for id := first; id < first+count; id++ {
		key, n, changed := id, 0, 0
		if r.IntN(repeatEach) == 0 {
			key = r.IntN(id + 1)
		}
		if r.IntN(deleteEach) == 0 {
			n = 3
		}
		if r.IntN(changeEach) == 0 {
			changed = day
		}
		members := [2]string{fmt.Sprintf(`"n":%d`, n), fmt.Sprintf(`"at":"2025-01-0%dT00:00:00Z"`, 1+changed)}
		if r.IntN(reorderEach) == 0 {
			members[0], members[1] = members[1], members[0]
		}
		lines = fmt.Appendf(lines, `{"id":%d,%s,%s,"text":"so that most rows are behind the head of the file"}`+"\n", key, members[0], members[1])
	}
	return lines
}
