package drivers

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// eventsAt returns events of a connector, each written as "LSN OP TABLE ID ROW". The op of a snapshot's row is its mark.
func eventsAt(connector string, events ...string) (lines []string) {
	for _, event := range events {
		w := strings.Fields(event)
		op, snapshot, row := w[1], "false", w[4]
		if len(op) > 1 {
			op, snapshot = "r", op
		}
		row = strings.ReplaceAll(row, "UNSENT", `"__debezium_unavailable_value"`)
		lines = append(lines, fmt.Sprintf(`{"key":{"id":%s},"value":{"op":%q,"after":%s,"source":{"connector":%q,"table":%q,"lsn":%s,"snapshot":%q}}}|`,
			w[3], op, row, connector, w[2], w[0], snapshot))
	}
	return lines
}

// suspicions checks the doubts that make the topic suspect. A lost column does not.
func (w *world) suspicions(want ...manifest.DoubtKind) {
	w.Helper()
	got := slices.DeleteFunc(slices.Clone(w.latest().Doubts), func(d manifest.Doubt) bool { return d.Kind == manifest.DoubtLostColumn })
	if !slices.EqualFunc(got, want, func(d manifest.Doubt, kind manifest.DoubtKind) bool { return d.Kind == kind }) {
		w.Fatalf("doubts: got %v, want %v", got, want)
	}
}

func TestAColumnNameThatIsUsedAgainIsADoubtUntilASnapshot(t *testing.T) {
	tier.Slow(t)
	const pg = "postgresql"
	start := []string{`1 first t 1 {"a":1,"b":1}`, `1 last t 2 {"a":1,"b":1}`}
	for name, c := range map[string]struct {
		connector string
		events    []string
		isSuspect bool
	}{
		"dropped and added":     {"mysql", []string{`2 u t 1 {"a":2}`, `3 u t 1 {"a":2,"b":null}`}, true},
		"renamed and added":     {pg, []string{`2 u t 1 {"a":2,"c":1}`, `3 u t 1 {"a":2,"c":1,"b":2}`}, true},
		"without an event":      {pg, []string{`2 u t 1 {"b":1,"a":null}`}, true},
		"beside unsent columns": {pg, []string{`2 u t 1 {"a":UNSENT}`, `3 u t 1 {"a":UNSENT,"b":null}`}, true},
		"after a replay":        {pg, []string{`2 u t 1 {"a":1,"b":2}`, `3 u t 1 {"a":2}`, `2 u t 1 {"a":1,"b":2}`, `4 u t 1 {"a":2,"b":3}`}, true},

		"added":            {pg, []string{`2 u t 1 {"a":1,"b":1,"c":1}`}, false},
		"dropped":          {pg, []string{`2 u t 1 {"b":1}`}, false},
		"moved in MySQL":   {"mysql", []string{`2 u t 1 {"b":1,"a":1}`}, false},
		"no old values":    {pg, []string{`2 u t 2 {"a":1,"b":null}`, `3 u t 1 {"a":2}`, `4 u t 1 {"a":2,"b":2}`}, false},
		"documents":        {"mongodb", []string{`2 u t 1 {"a":2}`, `3 u t 1 {"b":2,"a":2}`}, false},
		"unsent":           {pg, []string{`2 u t 1 {"a":UNSENT,"b":2}`, `3 u t 1 {"a":2,"b":UNSENT,"c":1}`, `4 u t 1 {"a":2,"b":2,"c":1}`}, false},
		"two tables":       {pg, []string{`2 c other 3 {"a":1}`, `3 u t 1 {"a":2,"b":2}`, `4 c other 4 {"a":1}`}, false},
		"replayed drop":    {pg, []string{`2 u t 1 {"a":1,"b":2}`, `3 u t 1 {"a":2}`, `2 u t 1 {"a":1,"b":2}`, `3 u t 1 {"a":2}`}, false},
		"replayed add":     {pg, []string{`2 u t 1 {"a":2,"b":1}`, `3 u t 2 {"a":1,"b":1,"c":1}`, `2 u t 1 {"a":2,"b":1}`, `4 u t 1 {"a":2,"b":1,"c":1}`}, false},
		"generated column": {pg, []string{`2 u t 1 {"a":2}`, `3 incremental t 1 {"a":2,"b":4}`, `4 u t 1 {"a":3}`}, false},
	} {
		lines := eventsAt(c.connector, append(start[:2:2], c.events...)...)
		for _, perImport := range []int{1, len(lines)} {
			t.Run(fmt.Sprint(name, "/", perImport), func(t *testing.T) {
				w := newWorld(t)
				add := func(lines []string) { w.add(w.write("in", strings.Join(lines, "")), "format=debezium", "source=s") }
				for n := perImport; n <= len(lines); n += perImport {
					add(lines[:n])
				}
				if !c.isSuspect {
					w.suspicions()
					return
				}
				w.suspicions(manifest.DoubtReusedColumn)
				all := append(lines[:len(lines):len(lines)], eventsAt(c.connector, `8 first t 1 {"b":5,"a":5}`, `8 last t 2 {"b":5,"a":5}`, `9 u t 1 {"b":6,"a":6}`)...)
				add(all[:len(lines)+1])
				w.suspicions(manifest.DoubtReusedColumn)
				add(all)
				w.suspicions()
			})
		}
	}
}

func TestAColumnThatLeavesChangeEventsIsListed(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	const pg = "postgresql"
	start := []string{`1 first t 1 {"a":1,"b":1,"c":1}`, `1 last t 2 {"a":1,"b":1,"c":1}`}
	for name, c := range map[string]struct {
		connector string
		events    []string
		want      string
	}{
		"dropped":     {pg, []string{`2 u t 1 {"a":2,"c":1}`, `3 u t 2 {"a":2,"c":1}`}, "b"},
		"renamed":     {"mysql", []string{`2 u t 1 {"a":2,"x":1,"c":1}`}, "b"},
		"two in turn": {pg, []string{`2 u t 1 {"a":2,"c":1}`, `3 u t 2 {"a":2}`}, "b c"},

		"added":      {pg, []string{`2 u t 1 {"a":1,"b":1,"c":1,"d":1}`}, ""},
		"null":       {pg, []string{`2 u t 1 {"a":1,"b":null,"c":1}`}, ""},
		"unsent":     {pg, []string{`2 u t 1 {"a":2,"b":UNSENT,"c":1}`}, ""},
		"deleted":    {pg, []string{`2 d t 1 null`}, ""},
		"respelled":  {"mysql", []string{`2 u t 1 {"a":1,"B":1,"c":1}`}, ""},
		"documents":  {"mongodb", []string{`2 u t 1 {"a":2}`}, ""},
		"two tables": {pg, []string{`2 c other 3 {"a":1}`}, ""},
		"a replay":   {pg, []string{`3 u t 2 {"a":1,"b":1,"c":1,"d":1}`, `2 u t 1 {"a":2,"b":1,"c":1}`}, ""},
	} {
		lines := eventsAt(c.connector, append(start[:2:2], c.events...)...)
		for _, perImport := range []int{1, len(lines)} {
			w := newWorld(t)
			for n := perImport; n <= len(lines); n += perImport {
				w.add(w.write("in", strings.Join(lines[:n], "")), "format=debezium", "source=s")
			}
			var lost []string
			for _, found := range regexp.MustCompile(`no longer have (\w+)`).FindAllStringSubmatch(fmt.Sprint(w.latest().Doubts), -1) {
				lost = append(lost, found[1])
			}
			if strings.Join(lost, " ") != c.want {
				t.Errorf("%s, with %d events in each import: the doubts are %v, want the loss of %q", name, perImport, w.latest().Doubts, c.want)
			}
		}
	}
}

// The log of Postgres lacks generated columns, and its snapshots have them.
func TestAColumnThatKeepsReturningToChangeEventsIsListedOnlyTwice(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	var events []string
	for round := range 4 {
		events = append(events, fmt.Sprintf(`%d incremental t 1 {"a":1,"b":1}`, 2*round+1), fmt.Sprintf(`%d u t 1 {"a":2}`, 2*round+2))
		w.add(w.write("in", strings.Join(eventsAt("postgresql", events...), "")), "format=debezium", "source=s")
		m := w.latest()
		if m.HasDoubt(manifest.DoubtLostColumn) != (round < 2) {
			t.Fatalf("round %d has the doubts %v", round, m.Doubts)
		}
		settle := manifest.Settle{Kinds: []manifest.DoubtKind{manifest.DoubtLostColumn}, Through: m.Version}
		if _, err := w.topic.Commit(t.Context(), manifest.Change{Edit: settle}); err != nil {
			t.Fatal(err)
		}
	}
}

func TestASchemaShowsThatAColumnNameIsUsedAgain(t *testing.T) {
	w := newWorld(t)
	lines := dbTable{"t", "*id:int v:int"}.events("c 1 1, c 2 2") + dbTable{"t", "*id:int"}.events("u 1") + dbTable{"t", "*id:int v:text"}.events(`u 1 "a"`)
	w.add(w.write("in", asKcat(lines)), "format=kcat", "value=debezium")
	w.doubts(manifest.DoubtLostColumn, manifest.DoubtReusedColumn)
}

func TestAKeyColumnThatGetsItsOldNameBackIsNoDoubt(t *testing.T) {
	w := newWorld(t)
	lines := dbTable{"t", "*id v"}.events("c 1 0, c 2 0") + dbTable{"t", "*no v"}.events("u 1 1") + dbTable{"t", "*id v"}.events("u 1 2")
	w.add(w.write("in", lines), "format=debezium", "on-key-change=rekey")
	w.has("{id:1}={id:1,v:2} {id:2}={id:2,v:0}")
	w.suspicions()
}

func TestRowsDoNotKeepOrGetKeysFromTheValuesOfADroppedColumn(t *testing.T) {
	before := dbTable{"t", "*id shop"}.events("c 1 7, c 2 7") + dbTable{"t", "*id"}.events("u 1")
	rekeyed := dbTable{"t", "*id *shop"}.events("u 1 8")
	for name, c := range map[string]struct{ lines, want string }{
		"with the key":   {before + rekeyed, "{id:1,shop:8}={id:1,shop:8}"},
		"before the key": {before + dbTable{"t", "*id shop"}.events("u 1 8") + rekeyed, "{id:1,shop:8}={id:1,shop:8}"},
		"renumbered": {
			strings.Join(eventsAt("postgresql", `1 c t 5 {"id":5,"v":1}`, `2 c t 6 {"id":6,"v":2}`, `3 first t 1 {"v":1,"id":1}`), ""), "{id:1}={v:1,id:1}",
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.write("in", c.lines)
			for range 2 {
				w.stops("the primary key has changed", "in", "format=debezium", "source=s")
			}
			w.stops("used again", "in", "format=debezium", "source=s", "on-key-change=rekey")
			w.add("in", "format=debezium", "source=s", "on-key-change=replace")
			w.has(c.want)
			if m := w.latest(); !m.HasDoubt(manifest.DoubtBeginning) {
				t.Errorf("doubts: %v", m.Doubts)
			}
		})
	}
}

func TestUnwrappedRowsShowAReusedColumnIfTheyNameTheirTable(t *testing.T) {
	rows := []string{`1,"b":1`, `2,"b":1`, `1`, `1,"b":2`}
	for name, c := range map[string]struct {
		member    string
		tables    string // a letter for each row
		times     [4]int
		isSuspect bool
	}{
		"table":        {"__table", "tttt", [4]int{1, 2, 3, 4}, true},
		"source.table": {"__source_table", "tttt", [4]int{1, 2, 3, 4}, true},
		"two tables":   {"__table", "ttut", [4]int{1, 2, 3, 4}, false},
		"a replay":     {"__table", "tttt", [4]int{1, 2, 4, 3}, false},
		"documents":    {"__collection", "tttt", [4]int{1, 2, 3, 4}, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			var text string
			for i, row := range rows {
				text += fmt.Sprintf(`{"id":%s,"__op":"u",%q:"%c","__source_ts_ms":%d}|`, row, c.member, c.tables[i], c.times[i])
			}
			w.add(w.write("in", text), "format=debezium", "unwrapped", "key=id")
			if got := w.latest().HasDoubt(manifest.DoubtReusedColumn); got != c.isSuspect {
				t.Errorf("the topic has the doubts %v", w.latest().Doubts)
			}
		})
	}
}
