package cuts_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/test/pipelinetest"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// alteredTable is a table whose columns change, in a folder of DMS without headers. Its user keeps the option columns up to date.
type alteredTable struct {
	*world
	columns []string            // after id. Each cell has the first name of its column as its value
	rows    map[string][]string // the cells that each key was last written with
	names   map[string]string   // today's, by the first ones
	age     time.Duration       // of the last file
	story   []string
}

func TestNoCellOfAFileWithoutAHeaderGetsAnotherColumn(t *testing.T) {
	t.Parallel()
	for i := range cmp.Or(*seeds, tier.Rounds(t, 3, 10, 30)) {
		seed := *firstSeed + i
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := &world{pipelinetest.NewWorld(t, ""), rand.New(rand.NewPCG(uint64(seed), 2))}
			a := &alteredTable{world: w, rows: map[string][]string{"1": nil}, names: make(map[string]string), age: 1000 * time.Hour}
			a.add(0)
			a.add(1)
			a.load()
			a.sync(pipeline.Env{})
			for range 8 {
				a.alter()
			}
		})
	}
}

func (a *alteredTable) alter() {
	var env pipeline.Env
	switch a.IntN(6) {
	case 0, 1:
		a.add(a.IntN(len(a.columns) + 1))
		a.change()
	case 2: // only columns at the end can be added faster than the cycles follow
		for range 2 {
			a.add(len(a.columns))
			a.change()
		}
	case 3:
		column := pick(a.Rand, a.columns...)
		a.names[column] += "x"
		a.change()
		env.Resync = "t"
	case 4:
		if len(a.columns) > 1 {
			at := a.IntN(len(a.columns))
			a.columns = slices.Delete(a.columns, at, at+1)
			a.load()
		}
		env.Resync = "t"
	default:
		env.Resync = "t"
	}
	a.sync(env)
}

func (a *alteredTable) add(at int) {
	name := fmt.Sprint("c", len(a.names))
	a.names[name] = name
	a.columns = slices.Insert(a.columns, at, name)
}

func (a *alteredTable) row(key string) string {
	a.rows[key] = slices.Clone(a.columns)
	return key + "," + strings.Join(a.columns, ",") + "\n"
}

func (a *alteredTable) load() {
	for entry, err := range a.In.List(a.Context(), "", "") {
		a.Must(err)
		a.Must(a.In.Delete(a.Context(), entry.Key))
	}
	text := ""
	for _, key := range slices.Sorted(maps.Keys(a.rows)) {
		text += a.row(key)
	}
	a.write("LOAD00000001.csv", text)
}

func (a *alteredTable) change() { a.write("", "I,"+a.row(fmt.Sprint(len(a.rows)+1))) }

func (a *alteredTable) write(name, text string) {
	a.age -= time.Hour
	name = cmp.Or(name, a.writesAgo(a.age))
	a.put("data/"+name, []byte(text))
	a.story = append(a.story, fmt.Sprintf("%s: %q", name, text))
}

// sync checks that each row has its cells, and each of them under the name of its column.
func (a *alteredTable) sync(env pipeline.Env) {
	var names []string
	for _, column := range a.columns {
		names = append(names, a.names[column])
	}
	a.reads("from: 's3://in/data/', " + dmsOptions + ", columns: [Op, id, " + strings.Join(names, ", ") + "]")
	a.story = append(a.story, fmt.Sprint("sync ", env.Resync, names))
	report, err := a.Try(a.Context(), env)
	a.Must(err)
	o := a.outcome("")
	isRight := len(report.Errors()) == 0 && len(o.rows) == len(a.rows)
	for _, text := range o.rows {
		var row map[string]any
		a.Must(json.Unmarshal([]byte(text[strings.Index(text, "=")+1:]), &row))
		cells := 0
		for name, value := range row {
			if name != "id" && name != "Op" && value != nil {
				isRight = isRight && name == a.names[fmt.Sprint(value)]
				cells++
			}
		}
		isRight = isRight && cells == len(a.rows[fmt.Sprint(row["id"])])
	}
	if !isRight {
		a.Fatalf("%s\n%s\n%v", strings.Join(a.story, "\n"), o, report.Errors())
	}
}
