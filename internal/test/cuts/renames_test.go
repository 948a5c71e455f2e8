package cuts_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// recordWith returns a schema with a field n, behind one of a type whose later names are its aliases.
func recordWith(kind string, names ...string) string {
	aliases := ""
	if len(names) > 1 {
		aliases = fmt.Sprintf(`"aliases":["%s"],`, strings.Join(names[1:], `","`))
	}
	return fmt.Sprintf(`{"type":"record","name":"R","fields":[{"name":%q,%s"type":%q},{"name":"n","type":"long"}]}`, names[0], aliases, kind)
}

func TestARecordOfTheOldestSchemaFollowsEachRename(t *testing.T) {
	for name, last := range map[string][]string{"renamed again": {"c", "b"}, "without its alias": {"b"}} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, "")
			records := []record{{[]byte("x"), framed(1, 1, 0)}, {[]byte("y"), framed(2, 2, 0)}, {[]byte("z"), framed(3, 3, 0)}, {[]byte("x"), framed(1, 4, 0)}}
			take := w.sends("", records, recordWith("long", "a"), recordWith("long", "b", "a"), recordWith("long", last...))
			for i := range records {
				take(i, i+1)
				w.Must(w.cycle())
			}
			w.has(last[0], "x=4 y=2 z=3", manifest.DoubtLostColumn)
		})
	}
}

func TestARenamedColumnOfDeletesStopsTheImportUntilBothNamesHaveConditions(t *testing.T) {
	for _, options := range []string{"delete-when: [op=D]", "delete-when: [operation=D]", "delete-when: [op=D], drop: [op, operation]"} {
		t.Run(options, func(t *testing.T) {
			w := newWorld(t, "")
			records := []record{
				{[]byte("a"), framed(1, "U", 1)}, {[]byte("b"), framed(1, "U", 2)}, {[]byte("c"), framed(1, "U", 3)}, {[]byte("a"), framed(1, "D", 0)},
				{[]byte("d"), framed(2, "U", 4)}, {[]byte("b"), framed(2, "D", 0)},
			}
			w.sends(", "+options, records, recordWith("string", "op"), recordWith("string", "operation", "op"))(0, len(records))
			for range 2 {
				w.Equal("whether both names are asked for", strings.Contains(fmt.Sprint(w.cycle()), `renamed "op" to "operation"`), true)
			}
			w.Text = strings.NewReplacer("[op=D]", "[op=D, operation=D]", "[operation=D]", "[op=D, operation=D]").Replace(w.Text)
			w.SyncWith(pipeline.Env{Resync: "t"}, "")
			w.Equal("the rows", w.outcome("n").rows, "[c=3 d=4]")
		})
	}
}

func TestNoDeleteOfARenamedColumnIsStoredInAnyOrder(t *testing.T) {
	tier.Slow(t)
	nested := func(schema string) string {
		return `{"type":"record","name":"Outer","fields":[{"name":"m","type":` + schema + `},{"name":"k","type":"long"}]}`
	}
	for _, prefix := range []string{"", "m."} {
		schemas, more := []string{recordWith("string", "op"), recordWith("string", "operation", "op")}, []any{0}
		if prefix != "" {
			schemas, more = []string{nested(schemas[0]), nested(schemas[1])}, []any{0, 0}
		}
		for _, tested := range []string{"op", "operation"} {
			for _, drop := range []string{"", ", drop: [$" + tested + "]", ", drop: [$op, $operation]"} {
				for first := 1; first <= 2; first++ {
					options := strings.ReplaceAll(", delete-when: $"+tested+"=D"+drop, "$", prefix)
					t.Run(fmt.Sprint(options, " ", first), func(t *testing.T) {
						w := newWorld(t, "")
						send := func(key string, id int, op string) record {
							return record{[]byte(key), framed(id, append([]any{op}, more...)...)}
						}
						take := w.sends(options, []record{send("a", first, "U"), send("b", first, "D"), send("a", 3-first, "D")}, schemas...)
						var report pipeline.Report
						for i := range 3 {
							take(i, i+1)
							var err error
							report, err = w.Try(w.Context(), pipeline.Env{})
							w.Must(err)
						}
						if len(report.Errors()) == 0 {
							t.Errorf("the cycle has succeeded with %s", w.outcome(""))
						}
					})
				}
			}
		}
	}
}

func TestTheEventTimeFollowsAnAlias(t *testing.T) {
	w := newWorld(t, "")
	records := []record{{[]byte("a"), framed(1, begin+2000, 1)}, {[]byte("a"), framed(2, begin+3000, 2)}, {[]byte("a"), framed(1, begin+1000, 3)}}
	w.sends(", event-time: ts, set: {order: event_time}", records, recordWith("long", "ts"), recordWith("long", "at", "ts"))(0, len(records))
	w.Must(w.cycle())
	w.has("n", "a=2", manifest.DoubtLostColumn)
}

func TestAFileThatHasRenamedTheColumnOfDeletesIsADoubt(t *testing.T) {
	for name, c := range map[string]struct {
		options, ending, first, next string
		isDoubt                      bool
	}{
		"JSON":           {"", "json", `{"id":1,"op":"U","n":1}`, `{"id":1,"operation":"D","n":2}`, true},
		"dropped":        {", drop: op", "json", `{"id":1,"op":"U","n":1}`, `{"id":1,"operation":"D","n":2}`, true},
		"dropped in CSV": {", drop: op", "csv", "id,op,n\n1,U,1", "id,operation,n\n1,D,2", true},
		"optional":       {"", "json", `{"id":1,"op":"U","n":1}` + "\n" + `{"id":2,"n":1}`, `{"id":1,"n":2,"more":1}`, false},
		"only deletes":   {"", "json", `{"id":1,"n":1}` + "\n" + `{"id":2,"op":"D"}`, `{"id":1,"n":2,"more":1}`, false},
	} {
		for _, cycles := range []int{1, 2} {
			t.Run(fmt.Sprint(name, cycles), func(t *testing.T) {
				w := newWorld(t, "key: id, delete-when: op=D"+c.options)
				w.put("data/1."+c.ending, []byte(c.first+"\n"))
				if cycles == 2 {
					w.Must(w.cycle())
				}
				w.put("data/2."+c.ending, []byte(c.next+"\n"))
				w.Must(w.cycle())
				w.Equal("whether the topic has the doubt", w.Latest("t").HasDoubt(manifest.DoubtOtherColumns), c.isDoubt)
			})
		}
	}
}

func TestALateRecordDoesNotRenameANewFieldThatHasItsAlias(t *testing.T) {
	const reused = `{"type":"record","name":"R","fields":[{"name":"c","type":"long"},{"name":"n","type":"long"},{"name":"a","type":"long","default":0}]}`
	w := newWorld(t, "")
	records := []record{
		{[]byte("v"), framed(1, 1, 0)}, {[]byte("w"), framed(2, 2, 0)}, {[]byte("x"), framed(3, 3, 0)}, {[]byte("y"), framed(4, 4, 0, 9)}, {[]byte("z"), framed(2, 5, 0)},
	}
	w.sends("", records, recordWith("long", "a"), recordWith("long", "b", "a"), recordWith("long", "c", "b"), reused)(0, len(records))
	w.Must(w.cycle())
	w.has("a", "v=0 w=0 x=0 y=9 z=0", manifest.DoubtLostColumn)
	w.has("c", "v=1 w=2 x=3 y=4 z=5", manifest.DoubtLostColumn)
}

func TestALateRecordOfASkippedSchemaRenamesNoField(t *testing.T) {
	schema := func(fields string) string {
		return `{"type":"record","name":"R","fields":[{"name":"at","type":"long"},` + fields + `]}`
	}
	schemas := []string{
		schema(`{"name":"b","type":"long","aliases":["a"]}`),
		schema(`{"name":"c","type":"long","aliases":["b"]}`),
		schema(`{"name":"c","type":"long"},{"name":"a","type":"long"}`),
	}
	for order, want := range map[string]struct {
		a, c   string
		doubts []manifest.DoubtKind
	}{
		"position":   {"x= y= z=8", "x=1 y=4 z=3", []manifest.DoubtKind{manifest.DoubtOlderRow}},
		"event_time": {"x= y=9 z=8", "x=1 y=2 z=3", nil},
	} {
		t.Run(order, func(t *testing.T) {
			w := newWorld(t, "")
			records := []record{{[]byte("x"), framed(2, begin+1000, 1)}, {[]byte("y"), framed(3, begin+2000, 2, 9)}, {[]byte("y"), framed(1, begin, 4)}}
			records = append(records, record{[]byte("z"), framed(3, begin+3000, 3, 8)})
			w.sends(", event-time: at, set: {order: "+order+"}", records, schemas...)(0, len(records))
			w.Must(w.cycle())
			w.has("c", want.c, want.doubts...)
			w.has("a", want.a, want.doubts...)
		})
	}
}

func TestALateRecordOfASkippedSchemaKeepsTheNameThatAFieldHasGotBack(t *testing.T) {
	w := newWorld(t, "")
	records := []record{{[]byte("w"), framed(1, 1, 0)}, {[]byte("x"), framed(3, 2, 0)}, {[]byte("y"), framed(4, 3, 0)}, {[]byte("z"), framed(2, 4, 0)}}
	schemas := []string{recordWith("long", "a"), recordWith("long", "b", "a"), recordWith("long", "c", "a", "b"), recordWith("long", "a", "c")}
	w.sends("", records, schemas...)(0, len(records))
	w.Must(w.cycle())
	w.has("a", "w=1 x=2 y=3 z=4", manifest.DoubtLostColumn)
}
