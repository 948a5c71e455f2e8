package cuts_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/ops/resync"
	"github.com/ledgerfold/ledgerfold/internal/test/pipelinetest"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// keptRows is the life of a Kafka topic whose Avro schema changes while retention and log compaction remove records. Meanwhile its user adds
// a field to drop or removes it, and runs resyncs that keep the rows without a record. Any job may be killed, and its options reverted.
// The source may move to a mirror, whose registry has other ids, and back. The topic may first have read a wrong source.
//
// Each record has its own key, except for those with the key "shared", which log compaction removes. A value is the place of its field, so
// the newest schema says in which column it belongs. Two more fields never change: "secret" is the one to drop, and "pad" makes the rows so
// large that a job needs several commits.
type keptRows struct {
	*world
	versions [][]avroField
	ids      []int // of the records
	isShared []bool
	isNested bool // the fields are in the record "in"
	fold     string

	// isEnvelope makes "in" the value. The envelope renames a field of its own from "a" to "event", which must not touch the rows.
	isEnvelope bool

	schemas []string
	records []record

	cluster *kfake.Cluster
	source  string // the options that name it
	logName string // the option source, or ""
	take    func(from, to int)
	story   []string

	removed, read, sent   int // counts of records
	hasLostRecords        bool
	isDropped, wasDropped bool
	hasSecret             map[int]bool // of the row of each record
}

const inventedSecret = "invented" // its default, which no row may get

func TestARowFollowsEachSchemaThroughRetentionAndResyncs(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	test := func(t *testing.T, r *rand.Rand) {
		h := drawKeptRows(&world{pipelinetest.NewWorld(t, ""), r})
		h.begin()
		for h.sent < len(h.ids) {
			h.step()
		}
	}
	forSeeds(t, tier.Rounds(t, 1, 6, 18), test)
	withSeed(t, 1050000149, test) // rare: a killed resync leaves the ids of a mirror, and an old version comes first
}

func drawKeptRows(w *world) *keptRows {
	h := &keptRows{world: w, isNested: w.IntN(3) == 0, fold: pick(w.Rand, "last", "last", "first", "partial"), hasSecret: make(map[int]bool)}
	h.isDropped = w.IntN(2) == 0
	h.wasDropped = h.isDropped
	h.isEnvelope = h.isNested && w.IntN(2) == 0
	h.versions = [][]avroField{{{Name: "a", Type: "string"}, {Name: "b", Type: "string"}}}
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
		if h.isEnvelope {
			values = append(values, "of the envelope")
		}
		key, isShared := fmt.Sprint(n), n > 0 && w.IntN(3) == 0
		if isShared {
			key = "shared"
		}
		h.ids, h.isShared = append(h.ids, id), append(h.isShared, isShared)
		h.records = append(h.records, avroRecord(key, id, values...))
	}

	name, aliases := "Row", []string{}
	for i, own := range h.versions {
		if i > 0 && w.IntN(4) == 0 {
			name, aliases = fmt.Sprint("Row", i), []string{name}
		}
		fields := append([]avroField{{Name: "pad", Type: "string"}, {Name: "secret", Type: "string", Default: inventedSecret}}, own...)
		text, _ := json.Marshal(map[string]any{"type": "record", "name": name, "aliases": aliases, "fields": fields})
		schema := string(text)
		switch in := `{"name":"in","type":` + schema + `}`; {
		case h.isEnvelope && i == 0:
			schema = rowOf(in + `,{"name":"a","type":"string"}`)
		case h.isEnvelope:
			schema = rowOf(in + `,{"name":"event","type":"string","aliases":["a"]}`)
		case h.isNested:
			schema = rowOf(in)
		}
		h.schemas = append(h.schemas, schema)
	}
	h.story = slices.Clone(h.schemas)
	return h
}

// begin fills the topic with the first records.
func (h *keptRows) begin() {
	wasWrong := h.IntN(3) == 0
	if wasWrong {
		h.readWrongSource()
	}
	h.startSource()
	h.send(3 + h.IntN(3))
	if wasWrong {
		h.sync("resync", pipeline.Env{Resync: "t", Missing: resync.Delete})
	} else {
		h.sync("cycle", pipeline.Env{})
	}
}

// readWrongSource gives the topic a row of a schema with a high id, and with a default that no other row may get.
func (h *keptRows) readWrongSource() {
	const id = 20
	schemas := make([]string, id)
	schemas[id-1] = strings.Replace(h.schemas[0], `{"name":"pad"`, `{"name":"stage","type":"string","default":"test"},{"name":"pad"`, 1)
	values := []any{"test", "", "true", "0", "1"}
	if h.isEnvelope {
		values = append(values, "of the envelope")
	}
	h.cluster, h.source, h.take = h.compactedKafka([]record{avroRecord("wrong", id, values...)}, schemas...)
	h.take(0, 1)
	h.configure(pick(h.Rand, "", ", source: wrong"))
	h.Must(h.cycle())
	h.logName = pick(h.Rand, "", ", source: right")
}

// startSource makes a new source the one to read. It has all records that were sent so far, and its ids begin at a random number.
func (h *keptRows) startSource() {
	const lastByteOfID = 4
	unused := h.IntN(4)
	records := slices.Clone(h.records)
	for i := range records {
		records[i].value = slices.Clone(records[i].value)
		records[i].value[lastByteOfID] += byte(unused)
	}
	h.cluster, h.source, h.take = h.compactedKafka(records, append(make([]string, unused), h.schemas...)...)
	h.source += h.logName
	h.take(0, h.sent)
	h.hasLostRecords = false
	h.story = append(h.story, fmt.Sprint("a source whose ids are higher by ", unused))
	h.configure("")
}

// compactedKafka starts a topic of Kafka from which Cluster.Compact removes records. It returns the options that name it.
func (w *world) compactedKafka(records []record, schemas ...string) (_ *kfake.Cluster, options string, take func(from, to int)) {
	cluster := kfake.MustCluster(kfake.NumBrokers(1))
	w.Cleanup(cluster.Close)
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.ProducerLinger(0))
	w.Must(err)
	w.Cleanup(client.Close)
	_, err = kadm.NewClient(client).CreateTopic(w.Context(), 1, 1, map[string]*string{"cleanup.policy": new("compact,delete")}, "k")
	w.Must(err)
	return cluster, fmt.Sprintf("from: 'kafka://%s/k'%s", cluster.ListenAddrs()[0], w.registry(schemas...)), func(from, to int) {
		for _, r := range records[from:to] {
			w.Must(client.ProduceSync(w.Context(), &kgo.Record{Topic: "k", Key: r.key, Value: r.value}).FirstErr())
		}
	}
}

func (h *keptRows) configure(options string) {
	if h.isEnvelope {
		options += ", value: in"
	}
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
	h.story = append(h.story, fmt.Sprint("records from ", h.sent, " with the ids ", h.ids[h.sent:end], ", shared: ", h.isShared[h.sent:end]))
	h.sent = end
}

func (h *keptRows) step() {
	if h.IntN(2) == 0 {
		h.cluster.Compact()
		h.hasLostRecords = true
		h.story = append(h.story, "log compaction")
	}
	h.send(pick(h.Rand, 0, 1+h.IntN(6), 1+h.IntN(6)))
	if h.IntN(3) == 0 {
		h.removed = max(h.removed, pick(h.Rand, h.read, h.IntN(h.read+1)))
		h.removeRecordsBefore(h.removed)
		h.hasLostRecords = true
		h.story = append(h.story, fmt.Sprint("retention up to ", h.removed))
	}
	if h.IntN(4) == 0 {
		h.respellRegistry()
	}
	if !h.hasLostRecords && h.IntN(2) == 0 { // a source to which the topic returns cannot tell it about lost schemas
		h.killAtMirror()
		h.sync("resync", keepsRows)
		return
	}
	switch h.IntN(8) {
	case 0:
		h.sync("cycle", pipeline.Env{})
	case 1:
		h.sync("resync", keepsRows)
	case 2:
		h.toggleDrop(", reset-reading: true")
		h.sync("cycle", pipeline.Env{})
		h.configure("")
	case 3:
		h.toggleDrop("")
		h.kill("resync", keepsRows)
		h.toggleDrop("")
		h.sync("resync", keepsRows)
	case 4:
		h.isDropped, h.wasDropped = !h.isDropped, true // or the ordinary import would add all records of the mirror
		h.startSource()
		h.removed = 1
		h.removeRecordsBefore(h.removed)
		h.sync("resync", keepsRows)
	default: // since the ordinary import refuses the new option, the resync is the first to read the new schemas
		h.toggleDrop("")
		h.sync("resync", keepsRows)
	}
}

// respellRegistry adds a slash to the address of the registry.
func (h *keptRows) respellRegistry() {
	h.source = registryPort.ReplaceAllString(h.source, "${1}/'")
	h.configure("")
}

var registryPort = regexp.MustCompile(`(registry: 'http://[^/']+)'`)

// killAtMirror kills a resync from a mirror, and returns to the source.
func (h *keptRows) killAtMirror() {
	cluster, source, take := h.cluster, h.source, h.take
	h.startSource()
	h.removeRecordsBefore(1)
	h.toggleDrop("")
	h.kill("resync", keepsRows)
	h.cluster, h.source, h.take = cluster, source, take
	h.toggleDrop("")
}

func (h *keptRows) toggleDrop(options string) {
	h.isDropped, h.wasDropped = !h.isDropped, true
	h.configure(options)
}

func (h *keptRows) kill(job string, env pipeline.Env) {
	at := h.Int64N(120)
	h.killWith(env, at)
	h.story = append(h.story, fmt.Sprint("a ", job, " is killed at request ", at))
}

// sync runs a job to its end, perhaps after some that are killed, and checks all rows.
func (h *keptRows) sync(job string, env pipeline.Env) {
	for range h.IntN(3) {
		h.kill(job, env)
	}
	h.story = append(h.story, "a "+job)
	err := h.SyncWith(env, "")[0].Err
	if env.Resync != "" {
		h.read = h.removed
	}
	for ; h.read < h.sent; h.read++ {
		h.hasSecret[h.read] = !h.isDropped
	}

	o := h.outcome("")
	story := strings.Join(h.story, "\n")
	if err != nil {
		h.Fatalf("%s\n%v", story, err)
	}
	if slices.ContainsFunc(o.reasons, func(reason string) bool { return strings.Contains(reason, "older rows keep") }) {
		h.Fatalf("%s\nhas a needless doubt: %q", story, o.reasons)
	}
	rows := make(map[string]string)
	for _, row := range o.rows {
		key, value, _ := strings.Cut(row, "=")
		rows[key] = value
	}
	columns := h.columns()
	for n := range h.read {
		if h.isShared[n] {
			continue
		}
		got, want := h.compare(n, cmp.Or(rows[fmt.Sprint(n)], "{}"))
		if !maps.Equal(got, want) {
			h.Fatalf("%s\nrow %d is %v, want %v", story, n, got, want)
		}
		for name := range got {
			if !slices.Contains(columns, name) {
				h.Fatalf("%s\nrow %d is %v, but the table has only the columns %v", story, n, got, columns)
			}
		}
	}
}

// columns returns the names of the fields whose types the topic declares.
func (h *keptRows) columns() (names []string) {
	types, err := h.Latest("t").DeclaredTypes(h.Context())
	h.Must(err)
	if h.isNested && !h.isEnvelope {
		types = types.Fields[0].Type
	}
	for _, f := range types.Fields {
		names = append(names, f.Name)
	}
	return names
}

// compare returns the fields that the row of a record has, and those that it must have.
func (h *keptRows) compare(n int, value string) (got, want map[string]string) {
	if inner, isNested := strings.CutPrefix(value, `{"in":`); isNested {
		value = strings.TrimSuffix(inner, "}")
	}
	h.Must(json.Unmarshal([]byte(value), &got))
	delete(got, "pad")

	want = make(map[string]string)
	if h.hasSecret[n] {
		want["secret"] = "true"
	}
	// The manual says which rows get no defaults: updates under fold=partial, and nested records that may lack dropped values.
	mayLackDefaults := h.fold == "partial" || (h.isNested && h.wasDropped)
	version := slices.Max(h.ids[:h.read])
	if h.isEnvelope {
		version = h.ids[n]
	}
	for place, f := range h.versions[version-1] {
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
