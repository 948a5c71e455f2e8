package cuts_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/brokertest"
	"github.com/ledgerfold/ledgerfold/internal/test/pipelinetest"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// passNames returns the next version of some fields, which keep their places. It reports whether a field has got the name that another had
// in the last version. Fields keep or forget their aliases, also if these name other fields.
func passNames(r *rand.Rand, fields []avroField) (_ []avroField, hasPassed bool) {
	free := pick(r, slices.DeleteFunc(strings.Fields("a b c d e f g"), func(name string) bool {
		return slices.ContainsFunc(fields, func(f avroField) bool { return f.Name == name })
	})...)
	fields = slices.Clone(fields)
	if r.IntN(3) == 0 {
		fields[r.IntN(len(fields))].Aliases = nil
	}
	rename := func(i int, name string) (was string) {
		f := &fields[i]
		was = f.Name
		f.Name, f.Aliases = name, slices.DeleteFunc(append(slices.Clone(f.Aliases), was), func(alias string) bool { return alias == name })
		return was
	}
	order := r.Perm(len(fields))
	switch r.IntN(12) {
	case 0: // a swap
		rename(order[1], rename(order[0], fields[order[1]].Name))
		return fields, true
	case 1: // a shift
		rename(order[1], rename(order[0], free))
		return fields, true
	case 2: // a new field in place of a renamed one
		was := rename(order[0], free)
		return append(fields, avroField{Name: was, Type: "string", Default: "none"}), true
	case 3, 4, 5:
		return append(fields, avroField{Name: free, Type: "string", Default: "none"}), false
	}
	rename(order[0], free)
	return fields, false
}

// renamedFields is a history of a schema. Each version has a record in its turn, and older ones may follow. A value is the place of its
// field, so the newest version says in which column it belongs.
type renamedFields struct {
	versions   [][]avroField
	ids        []int // of the records
	hasPassed  bool  // see passNames
	dropped    []string
	isOfPulsar bool
}

func drawRenamedFields(r *rand.Rand) *renamedFields {
	h := &renamedFields{versions: [][]avroField{{{Name: "a", Type: "string"}, {Name: "b", Type: "string"}}}}
	for n := range 9 {
		id := 1 + r.IntN(len(h.versions))
		if len(h.versions) < 5 && n > 0 && r.IntN(2) == 0 {
			next, passes := passNames(r, h.newest())
			h.versions, h.hasPassed = append(h.versions, next), h.hasPassed || passes
			id = len(h.versions)
		}
		h.ids = append(h.ids, id)
	}
	return h
}

func (h *renamedFields) newest() []avroField { return h.versions[len(h.versions)-1] }

func (h *renamedFields) isDropped(f avroField) bool { return slices.Contains(h.dropped, f.Name) }

// dropFrom drops the names that a field has from a version on, counted from 0.
func (h *renamedFields) dropFrom(version, place int) {
	for _, fields := range h.versions[version:] {
		if place < len(fields) && !h.isDropped(fields[place]) {
			h.dropped = append(h.dropped, fields[place].Name)
		}
	}
}

// isRenamed reports whether a rename moves a field into the dropped ones, and whether one moves a field out of them.
func (h *renamedFields) isRenamed() (toDropped, toStored bool) {
	for i, fields := range h.versions[:len(h.versions)-1] {
		for place, f := range fields {
			was, is := h.isDropped(f), h.isDropped(h.versions[i+1][place])
			toDropped, toStored = toDropped || (is && !was), toStored || (was && !is)
		}
	}
	return toDropped, toStored
}

// check requires each value to be in its column, unless the topic is suspect. Only a name that passes within one version, or a rename to a
// dropped name, may cause that.
func (h *renamedFields) check(t *testing.T, r *rand.Rand) {
	var schemas []string
	for _, fields := range h.versions {
		text, _ := json.Marshal(map[string]any{"type": "record", "name": "Row", "fields": fields})
		schemas = append(schemas, string(text))
	}
	var records []record
	for n, id := range h.ids {
		var values []any
		for place := range h.versions[id-1] {
			values = append(values, fmt.Sprint(place))
		}
		records = append(records, record{fmt.Append(nil, n), framed(id, values...)})
	}
	w, options := &world{pipelinetest.NewWorld(t, ""), r}, ""
	if h.dropped != nil {
		options = ", drop: [" + strings.Join(h.dropped, ", ") + "]"
	}
	send := w.sends
	if h.isOfPulsar {
		send = w.sendsToPulsar
	}
	take := send(options, records, schemas...)
	for i := range records {
		take(i, i+1)
		if r.IntN(6) == 0 {
			w.kill(r.Int64N(40))
		}
	}
	story := fmt.Sprintf("%s\nwith the ids %v in %s", strings.Join(schemas, "\n"), h.ids, w.Text)
	toDropped, toStored := h.isRenamed()
	if err := w.cycle(); err != nil {
		if !toStored || !strings.Contains(err.Error(), "so add that to") {
			t.Fatalf("%s: %v", story, err)
		}
		return
	}
	checkRows := func(when string) {
		o := w.outcome("")
		isSuspect := slices.Contains(o.doubts, manifest.DoubtInput)
		if isWrong := !h.hasValuesInPlace(w, o.rows); (isWrong && !isSuspect) || (isSuspect && !h.hasPassed && !toDropped) {
			t.Fatalf("%s, %s:\n%s\n%q", story, when, strings.Join(o.rows, "\n"), o.reasons)
		}
	}
	checkRows("after a cycle")
	w.SyncWith(pipeline.Env{Resync: "t"}, "")
	checkRows("after a resync")
}

// hasValuesInPlace reports whether there is a row for each record, with its values under the newest names, and the defaults of later fields.
func (h *renamedFields) hasValuesInPlace(w *world, rows []string) bool {
	for n, text := range rows {
		var row map[string]string
		_, value, _ := strings.Cut(text, "=")
		w.Must(json.Unmarshal([]byte(value), &row))
		want := make(map[string]string)
		for _, added := range h.newest()[len(h.versions[h.ids[n]-1]):] {
			if !h.isDropped(added) {
				want[added.Name] = "none"
			}
		}
		if toDropped, toStored := h.isRenamed(); toDropped || toStored { // a default can then stay under a former name, or be missing
			clear(want)
			maps.DeleteFunc(row, func(_, value string) bool { return value == "none" })
		}
		for place, sent := range h.versions[h.ids[n]-1] {
			if now := h.newest()[place]; !h.isDropped(now) && !h.isDropped(sent) {
				want[now.Name] = fmt.Sprint(place)
			}
		}
		if !maps.Equal(row, want) {
			return false
		}
	}
	return len(rows) == len(h.ids)
}

// sendsToPulsar is sends for a topic of Pulsar that has the schemas as its versions.
func (w *world) sendsToPulsar(options string, records []record, schemas ...string) func(from, to int) {
	const avro, headerBytes = 4, 5
	broker := brokertest.Start(w.T, nil)
	broker.Create("p", 0)
	w.reads(fmt.Sprintf("from: '%s'%s", broker.Address("p"), options))
	var versions [][]byte
	for _, text := range schemas {
		versions = append(versions, broker.AddSchema(avro, []byte(text)))
	}
	return func(from, to int) {
		for _, r := range records[from:to] {
			id := r.value[headerBytes-1]
			broker.Send("p", brokertest.Single(brokertest.Message{Key: r.key, Value: r.value[headerBytes:]}).WithSchema(versions[id-1]))
		}
	}
}

func TestAValueIsInTheColumnOfItsFieldOrSuspect(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	test := func(t *testing.T, r *rand.Rand) {
		h := drawRenamedFields(r)
		h.isOfPulsar = r.IntN(2) == 0
		h.check(t, r)
	}
	forSeeds(t, tier.Rounds(t, 5, 30, 90), test)
	withSeed(t, 930000898, test) // rare: two fields that already have each other's name as an alias swap names
}

func TestADroppedFieldIsInNoColumnOrSuspect(t *testing.T) {
	t.Parallel()
	test := func(t *testing.T, r *rand.Rand) {
		h := drawRenamedFields(r)
		for range 1 + r.IntN(2) {
			h.dropFrom(r.IntN(len(h.versions)), r.IntN(len(h.newest())))
		}
		h.isOfPulsar = r.IntN(2) == 0
		h.check(t, r)
	}
	forSeeds(t, tier.Rounds(t, 5, 30, 90), test)
	withSeed(t, 920, test) // rare: only the alias of a dropped field shows which schema is newer
}

// These histories have forms that the generator lacks, such as a newest schema whose record comes first.
func TestRareHistoriesOfDroppedFields(t *testing.T) {
	tier.Slow(t)
	for name, c := range map[string]struct {
		versions, dropped string // a field is NAME, or NAME<ALIAS; "y" has a default
		ids               []int
		hasPassed         bool
	}{
		"two dropped fields have one alias":          {"c<a a, c<a d<a a", "c d", []int{1, 2}, true},
		"an older schema lacks a default":            {"c<a x, c<a x y", "c", []int{2, 1, 2}, false},
		"a new field has the alias of a dropped one": {"c<y x, c x y", "c", []int{1, 2, 1}, false},
		"only the new name is dropped":               {"a y, c<a y", "c", []int{2, 1}, false},
		"a stored field takes the alias, too":        {"a x, d<a x c<a", "c", []int{1, 2, 1}, false},
		"the last name comes late":                   {"a b, g<a b, f<a<g b", "a g f", []int{1, 2, 1, 3}, false},
	} {
		h := renamedFields{ids: c.ids, hasPassed: c.hasPassed, dropped: strings.Fields(c.dropped)}
		for version := range strings.SplitSeq(c.versions, ",") {
			var fields []avroField
			for field := range strings.FieldsSeq(version) {
				names := strings.Split(field, "<")
				f := avroField{Name: names[0], Type: "string", Aliases: names[1:]}
				if f.Name == "y" {
					f.Default = "none"
				}
				fields = append(fields, f)
			}
			h.versions = append(h.versions, fields)
		}
		for _, h.isOfPulsar = range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", in Pulsar: ", h.isOfPulsar), func(t *testing.T) { withSeed(t, 0, h.check) })
		}
	}
}

func TestANameThatPassesToAnotherFieldIsADoubtInAnyOrder(t *testing.T) {
	schemas := []string{
		`{"type":"record","name":"R","fields":[{"name":"a","type":"long"},{"name":"n","type":"long"}]}`,
		`{"type":"record","name":"R","fields":[{"name":"c","type":"long","aliases":["a"]},{"name":"a","type":"long"}]}`,
	}
	for _, ids := range [][]int{{1, 2}, {2, 1}} {
		for name, send := range map[string]func(*world, string, []record, ...string) func(int, int){"Kafka": (*world).sends, "Pulsar": (*world).sendsToPulsar} {
			t.Run(fmt.Sprint(name, ids), func(t *testing.T) {
				w := newWorld(t, "")
				send(w, "", []record{{[]byte("x"), framed(ids[0], 1, 2)}, {[]byte("y"), framed(ids[1], 3, 4)}}, schemas...)(0, 2)
				w.Must(w.cycle())
				w.Equal("whether the topic has the doubt", w.Latest("t").HasDoubt(manifest.DoubtInput), true)
			})
		}
	}
	t.Run("of a dropped field", func(t *testing.T) {
		w := newWorld(t, "")
		w.sends(", drop: c", []record{{[]byte("x"), framed(2, 1, 2)}, {[]byte("y"), framed(1, 3, 4)}}, schemas...)(0, 2)
		w.Must(w.cycle())
		w.Equal("whether the topic has the doubt", w.Latest("t").HasDoubt(manifest.DoubtInput), true)
	})
}

func TestARenameOfADroppedFieldDoesNotPassItsReusedAliasAgain(t *testing.T) {
	w := newWorld(t, "")
	w.sends(", drop: [c, d]", []record{{[]byte("x"), framed(1, 1, 2)}, {[]byte("y"), framed(2, 3, 4)}, {[]byte("z"), framed(1, 5, 6)}},
		`{"type":"record","name":"R","fields":[{"name":"c","type":"long","aliases":["a"]},{"name":"a","type":"long"}]}`,
		`{"type":"record","name":"R","fields":[{"name":"d","type":"long","aliases":["c","a"]},{"name":"a","type":"long"}]}`)(0, 3)
	w.Must(w.cycle())
	w.has("a", "x=2 y=4 z=6")
}

func TestAnAliasThatNoRecordHasIsNoMisspelledColumn(t *testing.T) {
	const schema = `{"type":"record","name":"R","fields":[{"name":"mail","type":"string","aliases":["email"]},{"name":"act","type":"string","aliases":["op"]}]}`
	w := newWorld(t, "")
	records := []record{{[]byte("x"), framed(1, "m", "U")}, {[]byte("y"), framed(1, "m", "U")}, {[]byte("x"), framed(1, "m", "D")}}
	take := w.sends(", drop: [email, mail], delete-when: [op=D, act=D]", records, schema)
	for i := range records {
		take(i, i+1)
		w.Must(w.cycle())
	}
	o := w.outcome("")
	w.Equal("the rows and the doubts", []any{o.rows, o.doubts}, `[[y={"act":"U"}] []]`)
}

func TestASearchThatFindsItsColumnGivesNoWarning(t *testing.T) {
	w := newWorld(t, "")
	var log bytes.Buffer
	w.Runner.Log = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
	const late = `{"type":"record","name":"R","fields":[{"name":"a","type":"string"}%s]}`
	const added = `,{"name":"b","type":"string","default":"none"}`
	records := []record{{[]byte("x"), framed(1, "1")}, {[]byte("y"), framed(2, "2", "b")}, {[]byte("z"), framed(3, "3", "b", "secret")}}
	w.sendsToPulsar(", drop: c", records, fmt.Sprintf(late, ""), fmt.Sprintf(late, added), fmt.Sprintf(late, added+`,{"name":"c","type":"string"}`))(0, 3)
	w.Must(w.cycle())
	w.Equal("the rows", w.outcome("").rows, `[x={"a":"1","b":"none"} y={"a":"2","b":"b"} z={"a":"3","b":"b"}]`)
	w.Equal("the warnings", log.String(), "")
}

func TestASearchForAMisspelledColumnStoresNothing(t *testing.T) {
	w := newWorld(t, "")
	w.sendsToPulsar(", drop: nmae", []record{{[]byte("a"), framed(1, "x")}, {[]byte("b"), framed(2, "y", "USD")}, {[]byte("c"), framed(1, "z")}}, orderSchemas...)(0, 3)
	w.Equal("whether the refusal names the column", strings.Contains(fmt.Sprint(w.cycle()), `no row has the column "nmae"`), true)
	w.Equal("the log", w.outcome("").log, "[]")
}
