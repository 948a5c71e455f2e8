package drivers

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/append/reading"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// connectTypes are the schemas that Debezium gives to some types of Postgres.
var connectTypes = map[string]string{
	"int": `"type":"int32"`, "bigint": `"type":"int64"`, "text": `"type":"string"`, "double": `"type":"double"`,
	"boolean": `"type":"boolean"`, "real": `"type":"float"`, "bytea": `"type":"bytes"`,
	"date":        `"type":"int32","name":"io.debezium.time.Date"`,
	"time":        `"type":"int64","name":"io.debezium.time.MicroTime"`,
	"numeric":     `"type":"struct","name":"io.debezium.data.VariableScaleDecimal"`,
	"uuid":        `"type":"string","name":"io.debezium.data.Uuid"`,
	"timestamp":   `"type":"int64","name":"io.debezium.time.MicroTimestamp"`,
	"timestamptz": `"type":"string","name":"io.debezium.time.ZonedTimestamp"`,
	"numeric0":    `"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"0"}`,
	"numeric2":    `"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}`,
	"numeric4":    `"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"4"}`,
}

// dbTable makes the change events of a table. Its columns are written as "*id:int v:text", with a star for the key.
// Without types the events have no schemas.
type dbTable struct{ name, columns string }

// event returns a line of the format debezium. A delete is followed by its tombstone.
func (d dbTable) event(op, values string) string {
	var key, row, keyFields, rowFields []string
	for i, column := range strings.Fields(d.columns) {
		name, typ, _ := strings.Cut(strings.TrimPrefix(column, "*"), ":")
		member, field := fmt.Sprintf("%q:%s", name, strings.Fields(values)[i]), fmt.Sprintf(`{"field":%q,%s}`, name, connectTypes[typ])
		row, rowFields = append(row, member), append(rowFields, field)
		if column[0] == '*' {
			key, keyFields = append(key, member), append(keyFields, field)
		}
	}
	after := "{" + strings.Join(row, ",") + "}"
	if op == "d" {
		after = "null"
	}
	k := "{" + strings.Join(key, ",") + "}"
	v := fmt.Sprintf(`{"op":%q,"after":%s,"source":{"table":%q,"ts_ms":5}}`, op, after, d.name)
	if strings.Contains(d.columns, ":") {
		const wrapped = `{"schema":{"type":"struct","fields":[%s]},"payload":%s}`
		k = fmt.Sprintf(wrapped, strings.Join(keyFields, ","), k)
		v = fmt.Sprintf(wrapped, `{"field":"after","type":"struct","fields":[`+strings.Join(rowFields, ",")+`]}`, v)
	}
	line := fmt.Sprintf(`{"key":%s,"value":%s}|`, k, v)
	if op == "d" {
		line += fmt.Sprintf(`{"key":%s,"value":null}|`, k)
	}
	return line
}

// events returns the lines of some events, which are written as "u 1 2, d 3 4".
func (d dbTable) events(list string) (lines string) {
	for event := range strings.SplitSeq(list, ", ") {
		lines += d.event(event[:1], event[2:])
	}
	return lines
}

// asKcat returns events as the records of a partition.
func asKcat(lines string) (records string) {
	for i, line := range strings.Split(strings.TrimSuffix(lines, "|"), "|") {
		var pair map[string]jsontext.Value
		_ = json.Unmarshal([]byte(line), &pair)
		records += fmt.Sprintf(`{"topic":"t","partition":0,"offset":%d,"tstype":"create","ts":1772323200000,"key":%q,"payload":%q}|`, i, string(pair["key"]), string(pair["value"]))
	}
	return strings.ReplaceAll(records, `"payload":"null"`, `"payload":null`)
}

// stops checks that an import ends at a changed key, and says so with a text.
func (w *world) stops(text, name string, options ...string) {
	w.Helper()
	_, err := w.try(name, options...)
	if !errors.Is(err, source.ErrKeyChanged) || !errors.Is(err, ingest.ErrBadInput) || errors.Is(err, ingest.ErrBadRecord) ||
		!strings.Contains(err.Error(), text) || !strings.Contains(err.Error(), "`compact repair t`") {
		w.Fatalf("%s %v: got %v and the state %s, want a stop with %q", name, options, err, w.state(), text)
	}
}

// forgetKeys makes the topic one that an earlier release has filled.
func (w *world) forgetKeys() {
	m := w.latest()
	memory, err := reading.Of(w.Context(), m)
	w.ok(err)
	memory.Keys = nil
	text, err := json.Marshal(memory)
	w.ok(err)
	_, err = w.topic.Commit(w.Context(), manifest.Change{Edit: manifest.Append{After: m.Last, Reading: manifest.Reading{Text: string(text)}}})
	w.ok(err)
}

var keyChanges = []struct {
	name, before, rows, after, events string
	rekeyed, why                      string // the state after a re-keying, or why there is none
}{
	{"further column", "*id shop v", "r 1 7 0, r 2 7 0, r 3 8 0", "*id *shop v", "u 1 7 1, d 2 7 0",
		"{id:1,shop:7}={id:1,shop:7,v:1} {id:3,shop:8}={id:3,shop:8,v:0}", ""},
	{"fewer columns", "*id:int *shop:int v:int", "r 1 7 0, r 2 7 0, r 3 8 0", "*id:int shop:int v:int", "d 2 7 0",
		"{id:1}={id:1,shop:7,v:0} {id:3}={id:3,shop:8,v:0}", ""},
	{"another column", "*id no v", `r 1 "\u0061" 0, r 2 "b" 0`, "id *no v", `c 3 "c" 1, d 2 "b" 0`,
		`{no:a}={id:1,no:\u0061,v:0} {no:c}={id:3,no:c,v:1}`, ""},
	{"renamed", "v *id w", "r 0 1 0, r 0 2 0", "v *no w", "u 1 1 0", "{no:1}={v:1,no:1,w:0} {no:2}={v:0,no:2,w:0}", ""},
	{"renamed, then a delete", "*id:int v:int", "r 1 0, r 2 0", "*no:int v:int", "d 1 0", "{no:2}={no:2,v:0}", ""},
	{"int to text", "*id v", "r 1 0, r 2 0", "*id v", `u "1" 1, c "a" 1`, "{id:1}={id:1,v:1} {id:2}={id:2,v:0} {id:a}={id:a,v:1}", ""},
	{"text to int", "*id:text v:int", `r "1" 0, r "2" 0`, "*id:int v:int", "d 1 0", "{id:2}={id:2,v:0}", ""},
	{"larger scale", "*id:numeric2 v:int", `r "AJY=" 0, r "GQ==" 0`, "*id:numeric4 v:int", `u "Opg=" 1`,
		"{id:0.2500}={id:0.2500,v:0} {id:1.5000}={id:1.5000,v:1}", ""},
	{"no scale", "*id:numeric2 v:int", `r "AJY=" 0, r "GQ==" 0`, "*id:numeric v:int", `u {"scale":1,"value":"Dw=="} 1`,
		"{id:0.25}={id:0.25,v:0} {id:1.5}={id:1.5,v:1}", ""},

	{"new column", "*id v", "r 1 0, r 2 0", "*id v *shop", "u 1 1 7", "", `lack the column "shop"`},
	{"dropped and added", "*id v", "r 1 0, r 2 0", "v *no", "u 1 1", "", `lack the column "no"`},
	{"not unique", "*id *shop v", "r 1 7 0, r 1 8 0", "*id shop v", "c 2 7 1", "", "the same key"},
	{"computed text", "*id v", "r 1 0, r 2 0", "*id v", `c "x3" 1`, "", `made of the column "id"`},
	{"computed number", "*id v", "r 1 0, r 2 0", "*id v", `u "1001" 1`, "", "none of them would become"},
	{"rounded", "*id:numeric2 v:int", `r "AJY=" 0`, "*id:numeric0 v:int", `u "Ag==" 1`, "", `made of the column "id"`},
	{"int to double", "*id:int v:int", "r 1 0", "*id:double v:int", "u 1.0 1", "", `made of the column "id"`},
	{"time zone", "*at:timestamp v:int", "r 0 0, r 1000000 0", "*at:timestamptz v:int", `u "1970-01-01T00:00:00.000000Z" 1`, "", `made of the column "at"`},
	{"time zone without schemas", "*at v", "r 0 0, r 1000000 0", "*at v", `u "1970-01-01T00:00:00.000000Z" 1`, "", `made of the column "at"`},
}

func TestAChangedPrimaryKeyStopsTheImportUntilTheRowsAreRekeyedOrReplaced(t *testing.T) {
	tier.Slow(t)
	for i, c := range keyChanges {
		for j, input := range []string{"one file", "two files", "partition", "earlier release"} {
			if input == "earlier release" && (c.name == "int to double" || c.name == "no scale") {
				continue // only the schema shows that, and the topic has not kept it
			}
			t.Run(c.name+"/"+input, func(t *testing.T) {
				before, after := dbTable{"t", c.before}.events(c.rows), dbTable{"t", c.after}.events(c.events)
				rule := rules[(i+j)%len(rules)]
				if rule == "fold=first" { // the updates would be ignored
					rule = rules[0]
				}
				old := newWorld(t, rule)
				old.add(old.write("1", before), "format=debezium")

				w := newWorld(t, rule)
				name, options := "in", []string{"format=debezium", "source=s"}
				switch input {
				case "one file":
					w.write("in", before+after)
				case "two files":
					w.write("in/1.json", before)
					w.write("in/2.json", after)
				case "partition":
					w.write("in", asKcat(before+after))
					options = []string{"format=kcat", "value=debezium"}
				case "earlier release":
					w.add(w.write("in", before), options...)
					w.forgetKeys()
					w.compact()
					w.write("in", before+after)
				}
				for range 2 {
					w.stops("the primary key has changed from (", name, options...)
					w.has(old.state())
				}
				want := c.rekeyed
				if want == "" {
					w.stops(c.why, name, append(options, "on-key-change=rekey")...)
					w.has(old.state())
					fresh := newWorld(t, rule)
					fresh.add(fresh.write("2", after), "format=debezium")
					want = fresh.state()
				}
				w.add(name, append(options, "on-key-change=replace")...)
				w.has(want)
				m := w.latest()
				if m.HasDoubt(manifest.DoubtBeginning) != (c.rekeyed == "") || strings.Contains(fmt.Sprint(m.Features()), "rekeying") {
					t.Errorf("doubts %v, features %v", m.Doubts, m.Features())
				}
				if r := w.add(name, options...); r.Messages > 0 {
					t.Errorf("the next import has added %d messages", r.Messages)
				}
				w.compact()
				w.has(want)
			})
		}
	}
}

func TestAChangeThatLeavesTheKeysEqualDoesNotStop(t *testing.T) {
	for name, c := range map[string]struct{ before, after, want string }{
		"int to bigint":  {dbTable{"t", "*id:int"}.events("r 1, r 2"), dbTable{"t", "*id:bigint"}.events("d 1"), "{id:2}={id:2}"},
		"int to numeric": {dbTable{"t", "*id:int"}.events("r 1, r 2"), dbTable{"t", "*id:numeric0"}.events(`d "AQ=="`), "{id:2}={id:2}"},
		"uuid to text":   {dbTable{"t", "*id:uuid"}.events(`r "a", r "b"`), dbTable{"t", "*id:text"}.events(`d "a"`), "{id:b}={id:b}"},
		"with schemas":   {dbTable{"t", "*id"}.events("r 1, r 2"), dbTable{"t", "*id:int"}.events("d 1"), "{id:2}={id:2}"},
		"other order":    {dbTable{"t", "*a *b"}.events("r 1 2"), dbTable{"t", "*b *a"}.events("d 2 1"), ""},
		"other columns":  {dbTable{"t", "*id:int v:int"}.events("r 1 2"), dbTable{"t", "*id:int w:text"}.events(`d 1 "a"`), ""},
		"no rows left":   {dbTable{"t", "*id"}.events("r 1, d 1"), dbTable{"t", "*no"}.events("c 1"), "{no:1}={no:1}"},
		"null":           {dbTable{"t", "*id"}.events("r null"), dbTable{"t", "*id"}.events("c 1, d null"), "{id:1}={id:1}"},
		"texts":          {dbTable{"t", "*id:text"}.events(`r "2026-01-02"`), dbTable{"t", "*id:text"}.events(`c "1", d "2026-01-02"`), "{id:1}={id:1}"},
		"two tables":     {dbTable{"a", "*id"}.events("r 1"), dbTable{"b", "*no"}.events("c 1, d 1") + dbTable{"a", "*id"}.events("d 1"), ""},
		"documents":      {dbTable{"", "*id _id"}.events("r 1 1"), dbTable{"", "*id _id"}.events(`c "a" "a", d 1 1`), "{id:a}={id:a,_id:a}"},
	} {
		for _, isEarlier := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/", isEarlier), func(t *testing.T) {
				w := newWorld(t)
				w.add(w.write("1", c.before), "format=debezium")
				if isEarlier && name != "two tables" { // nothing tells that from a change
					w.forgetKeys()
				}
				w.add(w.write("2", c.after), "format=debezium")
				w.has(c.want)
				w.suspicions() // a key column may have got another name
			})
		}
	}
}

func TestOnlyTheTableWhoseKeyHasChangedIsRekeyed(t *testing.T) {
	const route = "*__dbz__physicalTableIdentifier "
	w := newWorld(t)
	w.add(w.write("1", dbTable{"a", route + "*id v"}.events(`r "a" 1 7`)+dbTable{"b", route + "*id v"}.events(`r "b" 1 7`)), "format=debezium")
	w.write("2", dbTable{"a", route + "*id *v"}.events(`d "a" 1 7`)+dbTable{"b", route + "*id v"}.events(`d "b" 1 7`))
	w.stops("v number)", "2", "format=debezium")
	w.add("2", "format=debezium", "on-key-change=rekey")
	w.has("")
}

func TestATopicThatAnEarlierReleaseHasDoubledIsSuspect(t *testing.T) {
	w := newWorld(t)
	w.add(w.write("1", dbTable{"a", "*id v"}.events("r 1 0, r 2 0")+dbTable{"b", "*no v"}.events("d 2 0")), "format=debezium")
	w.forgetKeys()
	w.add(w.write("2", dbTable{"a", "*no v"}.events("c 3 0")), "format=debezium", "on-key-change=rekey")
	if !w.latest().HasDoubt(manifest.DoubtInput) {
		t.Errorf("no doubt, and the state %s", w.state())
	}
}

func TestATopicThatBeganWithAnExportFollowsItsKey(t *testing.T) {
	w := newWorld(t)
	w.add(w.write("1.csv", "id,shop,v|1,7,0|2,7,0|3,7,0|"), "key=id")
	w.add(w.write("2", dbTable{"t", "*id shop v"}.events("u 1 7 1")+dbTable{"t", "*id shop v"}.events(`d "3" 7 0`)), "format=debezium")
	w.write("3", dbTable{"t", "*id *shop v"}.events("u 2 7 1"))
	w.stops("from (id) to (id number, shop number)", "3", "format=debezium")
	w.add("3", "format=debezium", "on-key-change=rekey")
	w.add(w.write("4.csv", "id,shop,v|1,7,2|"))
	w.has("{id:1,shop:7}={id:1,shop:7,v:2} {id:2,shop:7}={id:2,shop:7,v:1}")
}

// manyRows fills a topic with more rows than one segment and one sorter hold, and writes an event with a further key column.
func manyRows(t *testing.T) (w *world, rows int) {
	w, rows = newWorld(t, "segment_bytes=1MiB"), 2400
	w.env.MaxMemory = 1 << 20
	var lines strings.Builder
	for id := range rows {
		lines.WriteString(dbTable{"t", "*id shop v"}.event("r", fmt.Sprintf(`%d 7 "%01000d"`, id, id)))
	}
	w.add(w.write("1", lines.String()), "format=debezium")
	w.write("2", dbTable{"t", "*id *shop v"}.events("d 0 7 0"))
	return w, rows
}

func TestARekeyingThatIsKilledHasEachRowOnceAndGoesOn(t *testing.T) {
	tier.Slow(t)
	w, rows := manyRows(t)
	killed := errors.New("killed")
	for try := 0; ; try++ {
		w.env.Store = failingAfter(w, 1, killed)
		_, err := w.try("2", "format=debezium", "on-key-change=rekey")
		w.env.Store = w.store
		state := w.state()
		if err == nil {
			if try < 2 || strings.Count(state, "shop:7}=") != rows-1 || strings.Count(state, "=") != rows-1 {
				t.Errorf("after %d kills there are %d rows", try, strings.Count(state, "="))
			}
			return
		}
		if !errors.Is(err, killed) || strings.Count(state, "=") != rows || !strings.Contains(fmt.Sprint(w.latest().Features()), "rekeying") {
			t.Fatalf("got %v, %d rows and the features %v", err, strings.Count(state, "="), w.latest().Features())
		}
		if strings.Count(state, "shop:7}=") < rows {
			w.stops("", "2", "format=debezium")
		}
	}
}

// failingAfter returns a store that refuses all commits after the first few.
func failingAfter(w *world, commits int, err error) hooked {
	return hooked{w.store, func(key string) error {
		if strings.Contains(key, "/m/") {
			commits--
		}
		if commits < 0 {
			return err
		}
		return nil
	}}
}

func TestARekeyingDoesNotBringBackAKeyThatIsErasedMeanwhile(t *testing.T) {
	w := newWorld(t)
	w.add(w.write("1", dbTable{"t", "*id shop"}.events("r 1 7, r 2 7, r 3 7")), "format=debezium")
	w.write("2", dbTable{"t", "*id *shop"}.events("d 1 7"))
	w.beforeCommit(0, func() error {
		_, err := erase.Keys(w.Context(), w.topic, [][]byte{[]byte(`{"id":2}`)}, erase.Settings{})
		return err
	})
	if _, err := w.try("2", "format=debezium", "on-key-change=rekey"); !errors.Is(err, manifest.ErrConflict) {
		t.Fatalf("got %v and the state %s", err, w.state())
	}
	w.add("2", "format=debezium", "on-key-change=rekey")
	w.has("{id:3,shop:7}={id:3,shop:7}")
}

func TestAnImportThatAnotherOneOvertakesDoesNotReplaceTheRowsAgain(t *testing.T) {
	w := newWorld(t)
	options := []string{"format=debezium", "source=s", "on-key-change=replace"}
	lines := dbTable{"t", "*at:timestamp"}.events("r 0")
	w.add(w.write("in", lines), options...)
	after := dbTable{"t", "*at:timestamptz"}
	lines += dbTable{"t", "*at:timestamp"}.events("c 1") + after.events(`c "1970-01-01T00:00:01Z"`)
	w.write("early", lines)
	w.write("in", lines+after.events(`c "1970-01-01T00:00:02Z"`))
	w.beforeCommit(0, func() error {
		w.add("early", options...)
		return nil
	})
	if _, err := w.try("in", options...); errors.Is(err, manifest.ErrConflict) {
		w.add("in", options...)
	} else {
		w.ok(err)
	}
	w.has("{at:1970-01-01T00:00:01Z}={at:1970-01-01T00:00:01Z} {at:1970-01-01T00:00:02Z}={at:1970-01-01T00:00:02Z}")
}

func TestARekeyedRowBeatsALaterDeleteOfItsNewKey(t *testing.T) {
	w := newWorld(t, "order=event_time")
	late := func(lines string) string { return strings.ReplaceAll(lines, `"ts_ms":5`, `"ts_ms":9`) }
	lines := late(dbTable{"t", "*id *shop"}.events("d 1 7")) + dbTable{"t", "*id shop"}.events("c 1 7") + dbTable{"t", "*id *shop"}.events("c 2 7")
	w.add(w.write("1", lines), "format=debezium", "on-key-change=rekey")
	w.has("{id:1,shop:7}={id:1,shop:7} {id:2,shop:7}={id:2,shop:7}")
}
