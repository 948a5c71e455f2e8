package cuts_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/ops/resync"
	"github.com/ledgerfold/ledgerfold/internal/test/pipelinetest"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// keptRows is the life of a Kafka topic whose Avro schema changes while retention removes its oldest records. Meanwhile its user adds a
// field to drop or removes it, and runs resyncs that keep the rows without a record. Any job may be killed.
//
// Each record has its own key. A value is the place of its field, so the newest schema says in which column it belongs. Two more fields
// never change: "secret" is the one to drop, and "pad" makes the rows so large that a job needs several commits.
type keptRows struct {
	*world
	versions [][]avroField
	ids      []int // of the records
	isNested bool  // the fields are in the record "in"
	fold     string

	source string // the options that name it
	take   func(from, to int)
	story  []string

	sent, read            int // counts of records
	isDropped, wasDropped bool
}

const inventedSecret = "invented" // its default, which no row may get

func TestARowFollowsEachSchemaThroughRetentionAndResyncs(t *testing.T) {
	t.Parallel()
	forSeeds(t, tier.Rounds(t, 5, 50, 500), func(t *testing.T, r *rand.Rand) {
		h := drawKeptRows(&world{pipelinetest.NewWorld(t, ""), r})
		h.send(3 + r.IntN(3))
		h.sync("cycle", pipeline.Env{})
		for h.sent < len(h.ids) {
			h.step()
		}
	})
}

func drawKeptRows(w *world) *keptRows {
	h := &keptRows{world: w, isNested: w.IntN(3) == 0, fold: pick(w.Rand, "last", "last", "first", "partial")}
	h.isDropped = w.IntN(2) == 0
	h.wasDropped = h.isDropped
	h.versions = [][]avroField{{{Name: "a", Type: "string"}, {Name: "b", Type: "string"}}}
	var records []record
	for n := range 20 {
		if n > 3 && len(h.versions) < 6 && w.IntN(3) == 0 {
			h.versions = append(h.versions, evolve(w.Rand, h.versions[len(h.versions)-1]))
		}
		id := len(h.versions)
		if slices.Contains(h.ids, id) && w.IntN(3) == 0 {
			id = 1 + w.IntN(id) // of a producer that lags behind, or was rolled back
		}
		values := []any{strings.Repeat("x", 400), "true"}
		for place := range h.versions[id-1] {
			values = append(values, fmt.Sprint(place))
		}
		h.ids, records = append(h.ids, id), append(records, record{fmt.Appendf(nil, "%02d", n), framed(id, values...)})
	}

	var schemas []string
	for _, own := range h.versions {
		fields := append([]avroField{{Name: "pad", Type: "string"}, {Name: "secret", Type: "string", Default: inventedSecret}}, own...)
		text, _ := json.Marshal(map[string]any{"type": "record", "name": "Row", "fields": fields})
		if h.isNested {
			text = []byte(rowOf(`{"name":"in","type":` + string(text) + `}`))
		}
		schemas = append(schemas, string(text))
	}
	h.story = slices.Clone(schemas)
	h.source, h.take = inKafka(w.registry(schemas...), records)(w)
	h.configure("")
	return h
}

func (h *keptRows) configure(options string) {
	switch {
	case h.isDropped && h.isNested:
		options += ", drop: in.secret"
	case h.isDropped:
		options += ", drop: secret"
	}
	h.reads(fmt.Sprintf("%s, set: {fold: %s, segment_bytes: 1024}%s", h.source, h.fold, options))
	h.story = append(h.story, h.Text)
}

func (h *keptRows) send(count int) {
	end := min(h.sent+count, len(h.ids))
	h.take(h.sent, end)
	h.story = append(h.story, fmt.Sprint("records from ", h.sent, " with the ids ", h.ids[h.sent:end]))
	h.sent = end
}

func (h *keptRows) step() {
	h.send(1 + h.IntN(6))
	if h.IntN(2) == 0 {
		offset := pick(h.Rand, h.read, h.IntN(h.read+1))
		h.removeRecordsBefore(offset)
		h.story = append(h.story, fmt.Sprint("retention up to ", offset))
	}
	keep := pipeline.Env{Resync: "t", Missing: resync.Keep}
	switch h.IntN(6) {
	case 0:
		h.sync("cycle", pipeline.Env{})
	case 1:
		h.sync("resync", keep)
	case 2:
		h.isDropped, h.wasDropped = !h.isDropped, true
		h.configure(", reset-reading: true")
		h.sync("cycle", pipeline.Env{})
		h.configure("")
	default: // since the ordinary import refuses the new option, the resync is the first to read the new schemas
		h.isDropped, h.wasDropped = !h.isDropped, true
		h.configure("")
		h.sync("resync", keep)
	}
}

// sync runs a job to its end, perhaps after some that are killed, and checks all rows.
func (h *keptRows) sync(job string, env pipeline.Env) {
	for range h.IntN(3) {
		at := h.Int64N(120)
		h.killWith(env, at)
		h.story = append(h.story, fmt.Sprint("a ", job, " is killed at request ", at))
	}
	h.story = append(h.story, "a "+job)
	err := h.SyncWith(env, "")[0].Err
	h.read = h.sent
	rows := h.outcome("").rows
	if err != nil || len(rows) != h.read {
		h.Fatalf("%s\n%d rows and the error %v", strings.Join(h.story, "\n"), len(rows), err)
	}
	for n, row := range rows {
		if got, want := h.compare(n, row); !maps.Equal(got, want) {
			h.Fatalf("%s\nrow %d is %v, want %v", strings.Join(h.story, "\n"), n, got, want)
		}
	}
}

// compare returns the fields that the row of a record has, and those that it must have.
func (h *keptRows) compare(n int, row string) (got, want map[string]string) {
	_, value, _ := strings.Cut(row, "=")
	if h.isNested {
		value = strings.TrimSuffix(strings.TrimPrefix(value, `{"in":`), "}")
	}
	h.Must(json.Unmarshal([]byte(value), &got))
	delete(got, "pad")

	want = make(map[string]string)
	if _, hasSecret := got["secret"]; hasSecret || !h.wasDropped {
		want["secret"] = "true"
	}
	// The manual says which rows get no defaults: updates under fold=partial, and nested records that may lack dropped values.
	mayLackDefaults := h.fold == "partial" || (h.isNested && h.wasDropped)
	for place, f := range h.versions[slices.Max(h.ids[:h.read])-1] {
		_, hasField := got[f.Name]
		switch {
		case place < len(h.versions[h.ids[n]-1]):
			want[f.Name] = fmt.Sprint(place)
		case hasField || !mayLackDefaults:
			want[f.Name] = f.Default
		}
	}
	return got, want
}
