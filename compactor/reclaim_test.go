package compactor

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
)

// parseSizes reads the sizes of a tier: "8" is 8 live rows, "8/10" 8 of 10, "8/10@3" has
// live tombstones that were first compacted in run 3, and "-" has no objects. Rows are of a
// byte each.
func parseSizes(text string) []segmentSize {
	var list []segmentSize
	for _, field := range strings.Fields(text) {
		var s segmentSize
		field, run, tombstones := strings.Cut(field, "@")
		if n, _ := fmt.Sscanf(field, "%d/%d", &s.live, &s.rows); n == 1 {
			s.rows = s.live
		}
		s.size = s.live
		if tombstones {
			hours, _ := time.ParseDuration(run + "h")
			s.age = testtopic.Start.Add(hours)
		}
		list = append(list, s)
	}
	return list
}

// Segments have 1000 bytes.
func TestWhatIsReclaimed(t *testing.T) {
	for _, c := range []struct {
		name, tier string
		share      float64 // max_dead_share
		want       string
	}{
		{"nothing", "", 0.5, ""},
		{"no rows", "-", 0.5, ""},
		{"full segments", "1000 1000 1000", 0.5, ""},
		{"seven small segments", "1 1 1 1 1 1 1", 0.5, ""},
		{"eight small segments beside a full one", "1000 1 1 1 1 1 1 1 1", 0.5, "[1 9)"},
		{"eight that are no neighbours", "1 1 1 1 1000 1 1 1 1", 0.5, ""},
		{"segments without rows between and around", "- 1 1 1 1 - 1 1 1 1 - 1000", 0.5, "[0 11)"},
		{"eight of the next tier, and smaller ones between", "8 8 1 8 9 8 2 8 8 8", 0.5, "[0 10)"},
		{"seven of the next tier, and seven small ones", "9 9 9 9 9 9 9 1 1 1 1 1 1 1", 0.5, "[0 14)"},
		{"two of the next tier, and seven small ones", "9 9 1 1 1 1 1 1 1", 0.5, ""},
		{"two of the next tier, and eight small ones", "9 9 1 1 1 1 1 1 1 1", 0.5, "[2 10)"},
		{"half a segment is small", "500 500 500 500 500 500 500 500", 0.5, "[0 8)"},
		{"more than half is not", "501 501 501 501 501 501 501 501", 0.5, ""},

		{"half deleted", "500/1000", 0.5, "[0 1)"},
		{"not quite", "501/1000", 0.5, ""},
		{"neighbours half deleted", "1000 400/1000 500/1000 0/1000 1000", 0.5, "[1 4)"},
		{"segments without rows go with the first", "- 600/1200 - 1 1 1 1 1 1 1 1", 0.5, "[0 3) [3 11)"},
		{"half deleted, and small", "1 1/2 1", 0.5, "[1 2)"},
		{"none may be deleted", "1000 999/1000 1/1000 0/1000", 0, "[1 4)"},
		{"all may be deleted", "1000 999/1000 1/1000 0/1000", 1, "[3 4)"},

		{"tombstones of one run", "1@3 1 1 1@3 1 1 1 1@3", 0.5, "[0 8)"},
		{"tombstones of two runs", "1@3 1 1 1@4 1 1 1 1@4", 0.5, ""},
		{"tombstones of two runs, and enough for one", "1@3 1 1 1@4 1 1 1 1@4 1 1 1", 0.5, "[3 11)"},
		{"half deleted, of two runs", "500/1000@1 500/1000@2 500/1000", 0.5, "[0 1) [1 3)"},
	} {
		var got []string
		for _, g := range reclaimable(parseSizes(c.tier), c.share, 1000) {
			got = append(got, fmt.Sprintf("[%d %d)", g.from, g.to))
		}
		if text := strings.Join(got, " "); text != c.want {
			t.Errorf("%s: reclaimed are %s, want %s", c.name, text, c.want)
		}
	}
}

// TestReclaimStaysCheap takes a tier through very many small runs, and counts. A row goes up
// by a tier each time it is written again, and each deleted row pays for one that is written.
// So what is written is bounded by what was ingested, and so is the number of segments.
func TestReclaimStaysCheap(t *testing.T) {
	const segmentBytes, rowBytes = 1 << 20, 200
	tiers := tierOf(segmentBytes/2/rowBytes) + 1
	for _, c := range []struct {
		rows    int64   // of a run, at most
		deletes float64 // how often a new row deletes an older one
		share   float64 // max_dead_share
	}{
		{1, 0, 0.5}, {40, 0, 0.5}, {1, 0.9, 0.5}, {40, 0.99, 0.5}, {10, 0.5, 0.1}, {10, 0.9, 1},
	} {
		rng := rand.New(rand.NewPCG(1, 1))
		var tier []segmentSize
		var ingested, written, live int64
		for range 10_000 {
			rows := 1 + rng.Int64N(c.rows)
			ingested += rows
			for range rows {
				if live > 0 && rng.Float64() < c.deletes {
					deleteRow(tier, rng.Int64N(live))
					live--
				}
			}
			tier = append(tier, segmentSize{rows: rows, live: rows, size: rows * rowBytes})
			live += rows
			for groups := reclaimable(tier, c.share, segmentBytes); len(groups) > 0; groups = reclaimable(tier, c.share, segmentBytes) {
				g := groups[0]
				_, n, _ := sum(tier[g.from:g.to])
				written += n
				tier = append(append(tier[:g.from:g.from], rewritten(tier[g.from:g.to], segmentBytes)...), tier[g.to:]...)
			}
		}
		waste := (1 - c.share) / c.share
		if times, bound := float64(written)/float64(ingested), float64(tiers)+waste+max(1, waste); times > bound {
			t.Errorf("%+v: each row was written again %.2f times, want at most %.2f", c, times, bound)
		}
		_, _, size := sum(tier)
		if most := int(size/(segmentBytes/4)) + 2*joinLeast*tiers; len(tier) > most {
			t.Errorf("%+v: %d segments, want at most %d", c, len(tier), most)
		}
	}
}

// deleteRow deletes the nth live row.
func deleteRow(tier []segmentSize, n int64) {
	for i := range tier {
		s := &tier[i]
		if n < s.live {
			s.size -= s.size / s.live
			s.live--
			return
		}
		n -= s.live
	}
}

// rewritten is what replaces a group.
func rewritten(group []segmentSize, segmentBytes int64) []segmentSize {
	_, live, size := sum(group)
	if live == 0 {
		return []segmentSize{{}}
	}
	n := ceil(size, segmentBytes)
	var list []segmentSize
	for i := range n {
		rows := live*(i+1)/n - live*i/n
		list = append(list, segmentSize{rows: rows, live: rows, size: rows * (size / live)})
	}
	return list
}

func TestMediumSegmentsAreJoinedOnce(t *testing.T) {
	const medium, full = "3000000 ", "60000000 "
	for tier, want := range map[string]string{
		strings.Repeat(medium, 21):                          "[]",
		strings.Repeat(medium, 22):                          "[{0 22}]",
		strings.Repeat("1100000 ", 32):                      "[{0 32}]",
		strings.Repeat(medium, 8) + full:                    "[{0 8}]", // no more can come
		strings.Repeat(medium, 8) + strings.Repeat("1 ", 8): "[{8 16}]",
	} {
		if got := fmt.Sprint(reclaimable(parseSizes(tier), 0.5, 64<<20)); got != want {
			t.Errorf("of %s, joined are %s, want %s", tier, got, want)
		}
	}
}

// The originals are those of the drawing in spare.go.
func TestFilesThatStayAnywayAreSpared(t *testing.T) {
	defer func(was int64) { spareBytes = was }(spareBytes)
	spareBytes = 0
	for retention, want := range map[string][2]string{
		"forever": {"4/4 3/10 4/10 6/10 8/10", "4/4 3/3 4/10 6/10 4/10"},
		"24h":     {"11/11 6/10 8/10", "11/11 6/10 4/4"},
	} {
		w := newWorld(t, "segment_bytes=1500", "tombstone_retention=0s", "retention="+retention)
		for ledger, live := range []int{1, 1, 2, 3, 4, 6, 8} {
			var rows []string
			for row := range 10 {
				rows = append(rows, fmt.Sprintf("%d:%d k%d%d=1", ledger, row, ledger, row%live))
			}
			w.Add(rows...)
		}
		for run := range want {
			w.run()
			var got []string
			for _, s := range withRows(testtopic.Tier(w.Head().Compacted).All()) {
				got = append(got, fmt.Sprintf("%d/%d", s.LiveRows(), s.Info.Counts.Rows()))
			}
			if text := strings.Join(got, " "); text != want[run] {
				t.Errorf("retention=%s, run %d: the tier is %s, want %s", retention, run, text, want[run])
			}
			w.verify()
			w.add(fmt.Sprintf("%[1]d:0 k60\n%[1]d:1 k61\n%[1]d:2 k62\n%[1]d:3 k63", 7+run))
		}
	}
}

func TestFrequentRunsJoinOldSparseFilesThatWereSpared(t *testing.T) {
	defer func(was int64) { spareBytes = was }(spareBytes)
	spareBytes = 0
	const spared, joined = "2/10 2/10", "4/4"
	for _, c := range []struct {
		isFrequent bool
		age        time.Duration
		live       int
		want       string
	}{
		{true, sparseAge, 3, joined},
		{true, sparseAge, 4, "3/10 3/10"},
		{true, sparseAge - time.Minute, 3, spared},
		{false, sparseAge, 3, spared},
	} {
		w := newWorld(t, "segment_bytes=1500", "tombstone_retention=0s", "retention=forever")
		w.policy.Frequent = c.isFrequent
		for ledger, live := range []int{c.live, c.live, 10, 10, 10} {
			var rows []string
			for row := range 10 {
				rows = append(rows, fmt.Sprintf("%d:%d k%d%d=1", ledger, row, ledger, row%live))
			}
			w.Add(rows...)
		}
		w.run()
		w.Now = w.Now.Add(c.age)
		w.add("5:0 k00=2\n5:1 k10=2")
		w.run()
		var got string
		for _, s := range withRows(testtopic.Tier(w.Head().Compacted).All()) {
			got += fmt.Sprintf("%d/%d ", s.LiveRows(), s.Info.Counts.Rows())
		}
		if want := c.want + " 10/10 10/10 10/10 2/2 "; got != want {
			t.Errorf("%+v: the tier is %s, want %s", c, got, want)
		}
		w.verify()
	}
}
