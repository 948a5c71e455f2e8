package postgres

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// largeRows is a table t with two large columns. Each update leaves at least one of them unchanged, and gives n a new value.
type largeRows struct {
	*database
	random  *rand.Rand
	serial  int
	updated map[int]string // by n, the row right after its update; since the last cycle
	ran     []string       // since the last cycle
}

func beginWithLargeRows(d *database, seed uint64) *largeRows {
	d.read("history: true")
	d.sql("create table t (id int primary key, n int, doc text, note text); create publication lake for table t")
	l := &largeRows{database: d, random: rand.New(rand.NewPCG(seed, 0)), updated: make(map[int]string)}
	l.run(insertLargeRows)
	l.isExact()
	return l
}

// In these statements, # is a new number, @ is one of the keys 1 and 2, and BIG is a text that is stored out of line.
const (
	insertLargeRows = "insert into t (id, n, doc, note) select i, 0, i || 'd#' || BIG, i || 'n#' || BIG from generate_series(1, 2) i on conflict do nothing"
	updateLargeRow  = "update t set n = # where id = @"
	rewriteDocument = "alter table t alter doc type varchar(2000#) using 'r#' || doc"
	swapColumns     = "alter table t rename doc to x; alter table t rename note to doc; alter table t rename x to note"
)

func (l *largeRows) run(statements ...string) {
	l.Helper()
	for _, s := range statements {
		l.serial++
		s = strings.NewReplacer("#", fmt.Sprint(l.serial), "@", fmt.Sprint(1+l.random.IntN(2))).Replace(s)
		l.ran = append(l.ran, s)
		l.sql(strings.ReplaceAll(s, "BIG", l.bigText))
		if row := strings.Join(l.db.Query(fmt.Sprint("select to_json(t) from t where n = ", l.serial)), ""); row != "" {
			_, l.updated[l.serial] = l.summaryOf([]byte(row))
		}
	}
}

// summaryOf returns n, and the beginning of each value that is not null.
func (l *largeRows) summaryOf(value []byte) (n int, summary string) {
	var row map[string]any
	l.Must(json.Unmarshal(value, &row))
	maps.DeleteFunc(row, func(_ string, value any) bool { return value == nil })
	return int(row["n"].(float64)), fmt.Sprintf("%.16v", row)
}

// isExact runs a cycle, and reports whether it raises no doubt about the log. The history must then show each update as it happened.
func (l *largeRows) isExact() bool {
	l.Helper()
	updated, ran := l.updated, strings.Join(l.ran, "\n")
	l.updated, l.ran = make(map[int]string), nil
	l.Sync("")
	l.matches("t", "select * from t")
	if m := l.Latest("public.t"); m.HasDoubt(manifest.DoubtLogGap) {
		settle := manifest.Settle{Kinds: []manifest.DoubtKind{manifest.DoubtLogGap}, Through: m.Version}
		_, err := l.Topic("public.t").Commit(l.Context(), manifest.Change{Edit: settle})
		l.Must(err)
		return false
	}
	if l.Latest("public.t_history").HasDoubt(manifest.DoubtChanges) && slices.ContainsFunc(l.HistoryRows("public.t"), isMarked) {
		return false
	}
	first := make(map[int]string) // a repair can add later versions with the same n
	for _, m := range slices.Backward(l.HistoryRows("public.t")) {
		if m.Value != nil {
			n, summary := l.summaryOf(m.Value)
			first[n] = summary
		}
	}
	for n, want := range updated {
		if first[n] != want {
			l.Fatalf("the history has %s in place of %s, and no doubt, after:\n%s", first[n], want, ran)
		}
	}
	return true
}

func isMarked(m segments.Message) bool { return m.Exactness != segments.Exact }

func TestAnUpdateOfALargeRowIsExactOrDoubted(t *testing.T) {
	const deleteAll, addDefault = "delete from t", "alter table t add c# int default 7"
	changes := []string{updateLargeRow, insertLargeRows, deleteAll, "truncate t", "update t set n = #, doc = 'u#' || doc where id = @",
		"delete from t where id = @; update t set n = #, id = @"}
	migrations := []string{rewriteDocument, swapColumns, addDefault, "vacuum full t", "alter table t alter n type bigint using n + 0",
		"alter table t alter doc set not null", "alter table t alter note type text using 's#' || note", "alter table t alter id type int using 3 - id",
		"alter table t add x text; update t set x = 'x#' || note; alter table t drop note; alter table t rename x to note"}
	cases := make(map[string]func(*database))
	for i := range *migrationSeeds / 2 {
		seed := *firstMigrationSeed + i
		cases[fmt.Sprint("seed ", seed)] = func(d *database) {
			l := beginWithLargeRows(d, seed)
			anyOf := func(list []string) string { return list[l.random.IntN(len(list))] }
			for range 10 {
				steps := []string{updateLargeRow, anyOf(changes), anyOf(migrations), anyOf(slices.Concat(changes, migrations))}
				l.random.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
				l.run(steps...)
				l.isExact()
				l.run(insertLargeRows, updateLargeRow)
				d.Equal("whether a cycle without DDL is exact", l.isExact(), true)
			}
		}
	}
	for name, steps := range map[string][]string{
		"altered again":            {rewriteDocument, updateLargeRow, deleteAll, "alter table t alter doc set not null"},
		"in a savepoint":           {"begin; savepoint a; " + rewriteDocument + "; release a; " + updateLargeRow + "; commit", deleteAll},
		"then dropped":             {rewriteDocument, updateLargeRow, "alter table t drop doc"},
		"then renamed":             {rewriteDocument, updateLargeRow, "alter table t rename doc to body"},
		"to the same type":         {"alter table t alter doc type text using 'r' || doc", updateLargeRow, deleteAll},
		"other keys":               {"alter table t alter id type bigint using 3 - id", updateLargeRow, deleteAll},
		"swapped and swapped back": {swapColumns, updateLargeRow, swapColumns},
	} {
		cases[name] = func(d *database) {
			l := beginWithLargeRows(d, 0)
			l.run(steps...)
			d.Equal("whether the cycle is exact", l.isExact(), false)
		}
	}
	const away, back = "alter table t drop constraint t_pkey, add primary key (other)", "alter table t drop constraint t_pkey, add primary key (id)"
	for name, steps := range map[string][]string{
		"while the key is another column": {away, updateLargeRow, back},
		"while the replica identity is another column": {"create unique index i on t (other); alter table t replica identity using index i",
			updateLargeRow, "alter table t replica identity default"},
		"while the key has more columns": {"alter table t drop constraint t_pkey, add primary key (id, other)",
			"insert into t values (1, 0, 'twin' || BIG, '', 9)", "update t set n = # where other = 2", "delete from t where id = 1", back},
	} {
		cases[name] = func(d *database) {
			l := beginWithLargeRows(d, 0)
			l.run("alter table t add other int; update t set other = 3 - id; alter table t alter other set not null")
			l.isExact()
			l.run(steps...)
			d.Equal("whether the cycle is exact", l.isExact(), false)
		}
	}
	cases["DDL of an earlier cycle does not count"] = func(d *database) {
		l := beginWithLargeRows(d, 0)
		l.run("alter table t alter doc set not null")
		l.isExact()
		l.run(updateLargeRow, "vacuum full t", addDefault, updateLargeRow)
		d.Equal("whether the cycle is exact", l.isExact(), true)
	}
	cases["a replica identity that always has more columns"] = func(d *database) {
		l := beginWithLargeRows(d, 0)
		l.run("alter table t alter n set not null; create unique index i on t (id, n); alter table t replica identity using index i")
		l.isExact()
		l.run(updateLargeRow, "update t set doc = 'b'", addDefault)
		d.Equal("whether the cycle is exact", l.isExact(), true)
	}
	cases["a restored row"] = func(d *database) {
		l := beginWithLargeRows(d, 0)
		earlier := readerlib.Numbered(d.Latest("public.t").Version)
		l.run("update t set doc = 'b' || doc")
		l.isExact()
		_, err := d.Runner.Restore(d.Context(), d.Topic("public.t"), jobs.RestoreOptions{Version: earlier})
		d.Must(err)
		l.run(addDefault, updateLargeRow)
		d.Equal("whether the cycle is exact", l.isExact(), false)
	}
	cases["an erased row"] = func(d *database) {
		l := beginWithLargeRows(d, 0)
		_, err := d.Runner.Erase(d.Context(), d.Topic("public.t"), [][]byte{[]byte("1")}, jobs.EraseOptions{})
		d.Must(err)
		l.run("update t set n = # where id = 1", deleteAll)
		d.Equal("whether the cycle is exact", l.isExact(), false)
	}
	eachRelease(t, cases)
}
