package changes_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/ops/history"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

var streams = flag.Int("streams", 0, "number of random change streams; 0: as the tier says")

// The database is the oracle. Its events are resent, interleaved and cut into imports at random, under every fold and order.
//
//   - Each row of the log, the table and the history is one that the database had, or is marked as inexact.
//   - A table or a history with a marked row is suspect, and one without is not.
//   - A stream that is only resent has no marked row.
//   - The same stream in one import has the same unmarked rows.
func TestEachStoredRowIsRightOrMarked(t *testing.T) {
	tier.Slow(t)
	n := *streams
	if n == 0 {
		n = tier.Rounds(t, 15, 150, 450)
	}
	seeds := []uint64{20254, 20290, 20440, 21146, 21828, 22136, 26492, 29073, 48166} // rare streams that have shown faults
	for i := range uint64(n) {
		seeds = append(seeds, *firstSeed+i)
	}
	for _, seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			checkStream(t, seed)
		})
	}
}

func checkStream(t *testing.T, seed uint64) {
	r := rand.New(rand.NewPCG(seed, 61))
	partitions, restarts, hasHeaders := 1+r.IntN(2)*(1+r.IntN(2)), r.IntN(3), r.IntN(2) == 0
	database := newWideTable(r, partitions == 1, 3+r.IntN(3))
	lines := linesOf(interleaved(r, withRestarts(r, database.events, restarts), partitions), hasHeaders)
	rule := []string{"fold=last", "fold=partial", "fold=first", "fold=all", "order=event_time"}[r.IntN(5)]
	settings := []string{rule, "retention=1h", []string{"layout=rows", "layout=columns"}[r.IntN(2)]}
	if r.IntN(3) == 0 {
		settings = append(settings, "segment_bytes=1024")
	}
	trims := r.IntN(5) == 0
	if seed%4 == 0 && rule != "order=event_time" { // under that order, a resent row would come back
		settings = append(settings, "tombstone_retention=0s")
	}

	c := newReplica(t, database, settings)
	c.tell("%d partitions, %d restarts, %v", partitions, restarts, settings)
	for left := lines; len(left) > 0; {
		if rule != "fold=all" && c.history == nil && r.IntN(4) == 0 {
			c.startHistory()
		}
		n := 1 + r.IntN(1+r.IntN(len(left)))
		c.add(left[:n])
		left = left[n:]
		if r.IntN(2) == 0 {
			c.compact()
		}
		if trims && r.IntN(3) == 0 {
			c.trim()
		}
	}
	c.compact()
	c.checkLog()
	c.checkTable(rule == "fold=first")
	c.checkHistory()
	if trims {
		return
	}
	if partitions == 1 {
		c.checkHasNoDoubt()
	}
	uncut := newReplica(t, database, []string{rule})
	uncut.add(lines)
	uncut.checkLog()
	c.checkEquals(uncut)
}

// replica is a topic that gets the events of a wideTable.
type replica struct {
	t        *testing.T
	database *wideTable
	topic    *manifest.Topic
	history  *manifest.Topic // nil until it is started
	now      time.Time
	story    []string
}

func newReplica(t *testing.T, database *wideTable, assignments []string) *replica {
	c := &replica{t: t, database: database, now: epoch}
	settings := manifest.DefaultSettings()
	var err error
	for _, assignment := range assignments {
		settings, err = settings.With(assignment)
		c.must(err)
	}
	env := manifest.Env{Now: func() time.Time { return c.now }}
	c.topic, err = manifest.Create(t.Context(), new(mem.Store), manifest.NewTopic{Name: "t", Settings: settings}, env)
	c.must(err)
	return c
}

func (c *replica) tell(format string, args ...any) {
	c.story = append(c.story, fmt.Sprintf(format, args...))
}

func (c *replica) fail(format string, args ...any) {
	c.t.Helper()
	c.t.Fatalf("%s, after:\n%s", fmt.Sprintf(format, args...), strings.Join(c.story, "\n"))
}

func (c *replica) must(err error) {
	c.t.Helper()
	if err != nil {
		c.fail("%v", err)
	}
}

func (c *replica) add(lines []string) {
	text := strings.Join(lines, "")
	c.tell("import\n%s", text)
	_, err := ingest.Run(c.t.Context(), c.topic, strings.NewReader(text), ingest.Settings{Format: format.Settings{Value: format.Debezium}})
	c.must(err)
}

func (c *replica) startHistory() {
	c.tell("start a history")
	err := history.Start(c.t.Context(), c.topic)
	c.must(err)
	c.history, _, err = c.topic.OpenHistory(c.t.Context())
	c.must(err)
}

func (c *replica) compact() {
	c.tell("compact")
	_, err := compactor.Run(c.t.Context(), c.topic, compactor.Job{})
	c.must(err)
	if c.history != nil {
		_, err = history.Fill(c.t.Context(), c.topic, history.Options{})
		c.must(err)
	}
}

func (c *replica) trim() {
	c.tell("trim")
	c.now = c.now.Add(2 * time.Hour)
	_, err := compactor.Trim(c.t.Context(), c.topic, compactor.Job{})
	c.must(err)
}

func (c *replica) latest(t *manifest.Topic) *manifest.Manifest {
	m, err := t.Latest(c.t.Context())
	c.must(err)
	return m
}

// values returns the messages of a view that have a value.
func (c *replica) values(t *manifest.Topic, view readerlib.View) (all []segments.Message) {
	r, err := readerlib.Open(c.t.Context(), t, readerlib.Options{View: view})
	c.must(err)
	for m, err := range r.Messages(c.t.Context()) {
		c.must(err)
		if m.Value != nil {
			all = append(all, m.Clone())
		}
	}
	return all
}

func isMarked(m segments.Message) bool { return m.Exactness != segments.Exact }

// checkRows returns the rows of some messages by their ids. Each must be marked, or be one that the database had.
func (c *replica) checkRows(where string, messages []segments.Message) map[int]wideRow {
	rows := make(map[int]wideRow)
	for _, m := range messages {
		var got wideRow
		c.must(json.Unmarshal(m.Value, &got))
		if want := c.database.written[got.N]; got != want && !isMarked(m) {
			c.fail("the %s has %s without a mark, want %s", where, m.Value, want.json())
		}
		rows[got.ID] = c.database.written[got.N]
	}
	return rows
}

func (c *replica) checkLog() { c.checkRows("log", c.values(c.topic, readerlib.Raw)) }

func (c *replica) checkTable(keepsFirst bool) {
	m, table := c.latest(c.topic), c.values(c.topic, readerlib.Compacted)
	rows := c.checkRows("table", table)
	if !keepsFirst && !m.IsEventTable() && !maps.Equal(rows, c.database.rows) {
		c.fail("the table has the rows %v, want %v", rows, c.database.rows)
	}
	kind := manifest.DoubtLostValue
	if m.IsEventTable() {
		kind = manifest.DoubtLogGap
	}
	if hasMarks := slices.ContainsFunc(table, isMarked); hasMarks != m.HasDoubt(kind) || hasMarks != (len(m.Doubts) > 0) {
		c.fail("the table has marked rows: %t, and the doubts %v", hasMarks, m.Doubts)
	}
}

func (c *replica) checkHistory() {
	if c.history == nil {
		return
	}
	rows := c.values(c.history, readerlib.Compacted)
	c.checkRows("history", rows)
	if hasMarks, doubts := slices.ContainsFunc(rows, isMarked), c.latest(c.history).Doubts; hasMarks != (len(doubts) > 0) {
		c.fail("the history has marked rows: %t, and the doubts %v", hasMarks, doubts)
	}
}

func (c *replica) checkHasNoDoubt() {
	m := c.latest(c.topic)
	if slices.ContainsFunc(c.values(c.topic, readerlib.Raw), isMarked) || len(m.Doubts)+len(m.LatentGaps) > 0 {
		c.fail("a stream that was only resent has marked rows, or the doubts %v, or the gaps %v", m.Doubts, m.LatentGaps)
	}
}

func (c *replica) checkEquals(uncut *replica) {
	got, want := c.values(c.topic, readerlib.Raw), uncut.values(uncut.topic, readerlib.Raw)
	isSame := func(a, b segments.Message) bool {
		return isMarked(a) || isMarked(b) || string(a.Value) == string(b.Value)
	}
	if !slices.EqualFunc(got, want, isSame) {
		c.fail("one import of the same stream has other unmarked rows")
	}
}
