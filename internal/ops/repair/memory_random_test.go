package repair

import (
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"hash/crc32"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/ops/audit"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/ops/resync"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

var (
	firstMemorySeed = flag.Int("memory-seed", 0, "the first seed of the histories with large records")
	memorySeeds     = flag.Int("memory-seeds", 0, "how many such histories each source gets")
)

// Sources get rows of all sizes, and cycles, resyncs, repairs and audits run under changing memory limits. The oracle:
//
//   - Each row of the topic is a version that the source has had. No row returns to an older version, and only a delete removes one.
//   - A cycle that reports no problem has made the topic equal to its source.
//   - A job fails only if a row does not fit, and then its error or the doubt names a limit.
//   - Repairs under the limits that are named end with a healthy topic that equals its source.
func TestLargeRecordsAreNeverLostAndTheirAdviceWorks(t *testing.T) {
	t.Parallel()
	for name, start := range sizedSources {
		t.Run(name, func(t *testing.T) {
			tier.Second(t)
			if !slices.Contains([]string{"JSON lines", "Parquet", "an export", "Kafka"}, name) && *memorySeeds == 0 {
				tier.Third(t)
			}
			runMemoryHistories(t, start)
		})
	}
}

func runMemoryHistories(t *testing.T, start sizedSource) {
	for i := range cmp.Or(*memorySeeds, tier.Depth(t, 1, 2)) {
		seed := *firstMemorySeed + i
		random := rand.New(rand.NewPCG(uint64(seed), uint64(crc32.ChecksumIEEE([]byte(t.Name())))))
		t.Run(fmt.Sprint(seed), func(t *testing.T) { newMemoryHistory(t, start, random).run() })
	}
}

type memoryHistory struct {
	*limitedSync
	*rand.Rand
	send    func(sizedRow)
	hasJunk bool

	sent   []sizedRow          // without their junk
	source map[string]sizedRow // by id
	stored map[string]sizedRow // at the last look
}

func newMemoryHistory(t *testing.T, start sizedSource, random *rand.Rand) *memoryHistory {
	entry, send := start(t)
	h := &memoryHistory{limitedSync: newLimitedSync(t, "t", "%s, topic: t", entry), Rand: random, send: send, source: map[string]sizedRow{}}
	if h.hasJunk = h.IntN(2) == 0; h.hasJunk {
		h.entry += ", drop: junk"
	}
	if h.IntN(3) > 0 {
		h.entry += ", rejects: aside"
	}
	if h.IntN(4) == 0 {
		h.entry += ", history: true"
	}
	t.Log(h.entry)
	return h
}

func (h *memoryHistory) run() {
	h.change(sizedRow{ID: "0", Body: "xxxx", Junk: "j"})
	limit := h.anyLimit()
	h.cycle(limit, pipeline.Env{})
	for range 7 {
		if h.IntN(3) == 0 {
			limit = h.anyLimit()
		}
		switch h.IntN(8) {
		case 0:
			h.cycle(limit, pipeline.Env{Resync: h.topic, Missing: []resync.Missing{"", resync.Keep, resync.Delete}[h.IntN(3)]})
		case 1:
			h.tryRepair(limit)
		case 2:
			h.audit(limit)
		default:
			for range 1 + h.IntN(2) {
				h.change(h.anyRow())
			}
			h.cycle(limit, pipeline.Env{})
		}
	}
	h.followAdvice(limit)
}

func (h *memoryHistory) anyLimit() int64 {
	return []int64{24 << 20, lowLimit, tightLimit, 192 << 20}[h.IntN(4)]
}

func (h *memoryHistory) anyRow() sizedRow {
	r := sizedRow{ID: fmt.Sprint(1 + h.IntN(3)), Body: "xxxx"}
	switch h.IntN(8) {
	case 0:
		r.Op = "D"
	case 1:
		r.Body = largeText[:7<<20]
	case 2:
		r.Body = largeText[:9<<20]
	case 3:
		r.Body = strings.Repeat("x", 14<<20)
	case 4:
		if h.hasJunk {
			r.Junk = largeText[:9<<20]
		}
	}
	return r
}

func (h *memoryHistory) change(r sizedRow) {
	r.N = fmt.Sprintf("v%03d", len(h.sent))
	h.Log("send", r)
	h.send(r)
	r.Junk = ""
	h.sent = append(h.sent, r)
	h.source[r.ID] = r
	if r.Op == "D" {
		delete(h.source, r.ID)
	}
}

// cycle runs one, or a resync.
func (h *memoryHistory) cycle(limit int64, env pipeline.Env) {
	h.Log("cycle in", limit>>20, "MiB", env.Resync, env.Missing)
	env.Store, env.Jobs = h.env.Store, h.env.Jobs
	report, err := h.file(limit).Sync(h.Context(), env)
	h.must(err)
	for _, r := range report.Results {
		h.checkError(limit, r.Err)
		if r.Topic == h.topic {
			isCurrent := r.Err == nil && r.Health == "ok" && r.State != pipeline.Behind
			h.checkRows(isCurrent)
			if isCurrent {
				h.checkTable()
			}
		}
	}
}

func (h *memoryHistory) tryRepair(limit int64) Result {
	h.Log("repair in", limit>>20, "MiB")
	r := h.repair(limit)
	h.checkError(limit, r.Err)
	h.checkRows(false)
	return r
}

func (h *memoryHistory) audit(limit int64) {
	h.Log("audit in", limit>>20, "MiB")
	h.must(h.file(limit).Audit(h.Context(), h.env, h.topic, func(a pipeline.Audited) {
		isTrueAlarm := errors.Is(a.Err, audit.ErrDifferent) && !maps.Equal(h.stored, h.source)
		if errors.Is(a.Err, ingest.ErrBadRecord) {
			h.Errorf("the error has the hint to set rejects, which an audit ignores: %v", a.Err)
		}
		if !isTrueAlarm {
			h.checkError(limit, a.Err)
		}
	}))
}

// checkError fails unless an error comes from a row that does not fit, and says so.
func (h *memoryHistory) checkError(limit int64, err error) {
	h.Helper()
	if err == nil {
		return
	}
	h.Log(err)
	const namesBytes = 100
	doesNotFit := func(r sizedRow) bool { return int64(len(r.Body)+namesBytes) > limits.Memory(limit).RecordBytes() }
	switch {
	case !slices.ContainsFunc(h.sent, doesNotFit):
		h.Fatal("all rows fit")
	case errors.As(err, new(limits.NeedsMemory)):
	case !errors.Is(err, ingest.ErrRejected):
		h.Fatal("the error does not name the memory")
	}
}

func (h *memoryHistory) open() *manifest.Topic {
	t, err := manifest.Open(h.Context(), h.env.Store, h.topic, manifest.Env{})
	h.must(err)
	return t
}

// checkRows compares the rows of the topic with those of the last look, and with those that were sent.
func (h *memoryHistory) checkRows(mustBeCurrent bool) {
	h.Helper()
	rows := map[string]sizedRow{}
	for m, err := range source.Read(h.Context(), h.open(), readerlib.Options{View: readerlib.Latest}) {
		h.must(err)
		var r sizedRow
		h.must(json.Unmarshal(m.Value, &r))
		if !h.hasJunk {
			r.Junk = "" // the first row has some
		}
		if !slices.Contains(h.sent, r) || r.N < h.stored[r.ID].N {
			h.Fatalf("the topic has %v, after %v", r, h.stored[r.ID])
		}
		rows[r.ID] = r
	}
	for id, was := range h.stored {
		deletes := func(r sizedRow) bool { return r.ID == id && r.Op == "D" && r.N > was.N }
		if _, has := rows[id]; !has && !slices.ContainsFunc(h.sent, deletes) {
			h.Fatalf("the topic has lost %v", was)
		}
	}
	h.stored = rows
	if mustBeCurrent && !maps.Equal(rows, h.source) {
		h.Fatalf("the topic has %v, want %v", rows, h.source)
	}
}

// checkTable compares the published table with the topic. Without the sync file, an audit imports nothing.
func (h *memoryHistory) checkTable() {
	h.Helper()
	h.must(pipeline.Empty().Audit(h.Context(), h.env, h.topic, func(a pipeline.Audited) {
		if a.Err != nil || a.Rows != int64(len(h.source)) {
			h.Fatalf("the table has %d rows, want %v: %v", a.Rows, h.source, a.Err)
		}
	}))
}

var namedLimit = regexp.MustCompile(`max-memory:? (\d+)MiB`)

// followAdvice repairs the topic, and raises the limit to what an error or a doubt names.
func (h *memoryHistory) followAdvice(limit int64) {
	for range 4 {
		r := h.tryRepair(limit)
		m, err := h.open().Latest(h.Context())
		h.must(err)
		if r.Err == nil && !slices.ContainsFunc(m.Doubts, func(d manifest.Doubt) bool { return d.Kind != manifest.DoubtLogGap }) {
			h.checkRows(true)
			return
		}
		named := namedLimit.FindStringSubmatch(fmt.Sprint(r.Err, m.Doubts))
		if named == nil {
			h.Fatalf("no limit is named by %v or %v", r.Err, m.Doubts)
		}
		mebibytes, _ := strconv.ParseInt(named[1], 10, 64)
		limit = mebibytes << 20
	}
	h.Fatal("the advice does not end")
}
