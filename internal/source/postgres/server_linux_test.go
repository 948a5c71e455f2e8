package postgres

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/tables"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

func optionsOf(db *peers.Database, method string) source.Options {
	o := source.Options{From: db.Address()}
	if method == tables.BySelect {
		o.SetValue(tables.MethodOption, method)
		o.SetValue(tables.TableOption, "t")
	} else {
		o.SetValue(tables.PublicationOption, "lake")
	}
	return o
}

func eachMethod(t *testing.T, test func(t *testing.T, server *peers.Database, method string)) {
	t.Parallel()
	server := peers.StartPostgres(t)
	for _, method := range []string{tables.ByReplication, tables.BySelect} {
		t.Run(method, func(t *testing.T) { test(t, server, method) })
	}
}

// hurried imports the one table of a database, and stops at the first chance.
type hurried struct {
	*testing.T
	db    *peers.Database
	topic *manifest.Topic
	env   source.Env
	drop  []string

	method string
}

func (h *hurried) must(err error) {
	h.Helper()
	if err != nil {
		h.Fatal(err)
	}
}

// cycle reports whether the import has finished. between runs after the snapshot was taken.
func (h *hurried) cycle(between string) (isFinished bool) {
	h.Helper()
	isFinished, err := h.try(between)
	h.must(err)
	return isFinished
}

func (h *hurried) try(between string) (isFinished bool, _ error) {
	h.Helper()
	ctx := h.Context()
	var shared source.Shared
	defer shared.Close()
	options := optionsOf(h.db, h.method)
	options.Format.Drop = h.drop
	matches, err := Driver{}.Discover(ctx, options, &shared)
	h.must(err)
	description, err := Driver{}.Describe(options)
	h.must(err)
	group := shared.Group(description.Group)
	h.must(group.Read(ctx, source.NewPass(h.env, source.Member{Source: matches[0].Source, Topic: "t", Latest: h.topic.Latest})))
	if between != "" {
		h.db.Query(between)
	}
	result, err := matches[0].Import(ctx, h.env, h.topic)
	return !result.IsUnfinished, errors.Join(err, group.Acknowledge(ctx))
}

// canonical returns rows as JSON in one form and order.
func (h *hurried) canonical(rows []string) (all []string) {
	for _, text := range slices.DeleteFunc(rows, func(text string) bool { return text == "" }) {
		var row map[string]any
		h.must(json.Unmarshal([]byte(text), &row))
		maps.DeleteFunc(row, func(_ string, value any) bool { return value == nil })
		all = append(all, fmt.Sprint(row))
	}
	slices.Sort(all)
	return all
}

func (h *hurried) inDatabase() []string { return h.canonical(h.db.Query("select to_json(t) from t")) }

func (h *hurried) inTopic() []string {
	var rows []string
	for m, err := range source.Read(h.Context(), h.topic, readerlib.Options{View: readerlib.Latest}) {
		h.must(err)
		rows = append(rows, string(m.Value))
	}
	return h.canonical(rows)
}

func (h *hurried) shows(want []string, when string) {
	h.Helper()
	got := h.inTopic()
	if slices.Equal(got, want) {
		return
	}
	only := func(a, b []string) []string {
		return slices.DeleteFunc(slices.Clone(a), func(row string) bool {
			_, isThere := slices.BinarySearch(b, row)
			return isThere
		})
	}
	h.Fatalf("%s the topic shows %d rows, want %d; it has %.300v, and lacks %.300v", when, len(got), len(want), fmt.Sprint(only(got, want)), fmt.Sprint(only(want, got)))
}

func startHurried(t *testing.T, db *peers.Database) *hurried {
	h := &hurried{T: t, db: db, env: source.Env{Store: new(mem.Store), Stop: func() bool { return true }}}
	var err error
	h.topic, err = manifest.Create(context.Background(), h.env.Store, manifest.NewTopic{Name: "t", Set: []string{"segment_bytes=64KiB"}}, h.env.Topics)
	h.must(err)
	return h
}

// Snapshots, repairs and large transactions take many cycles, and the table changes between them. Readers see only states that the
// table had at the end of a finished cycle.
func TestACopyContinuesWhileTheTableChanges(t *testing.T) { eachMethod(t, copyContinues) }

func copyContinues(t *testing.T, server *peers.Database, method string) {
	const columns, big = "n int, big text", "repeat(md5(random()::text), 100)"
	for name, create := range map[string]string{
		"with a key":    "create table t (id int primary key, " + columns + ")",
		"without a key": "create table t (id int, " + columns + "); alter table t replica identity full",
		"partitioned": "create table t (id int primary key, " + columns + ") partition by hash (id);" +
			"create table t0 partition of t for values with (modulus 2, remainder 0); create table t1 partition of t for values with (modulus 2, remainder 1)",
	} {
		t.Run(name, func(t *testing.T) {
			if name == "with a key" { // the partitioned table has one, too
				tier.Third(t)
			}
			h := startHurried(t, server.Create(t))
			h.method = method
			h.db.Query(create + "; alter table t alter big set storage external; create publication lake for table t;" +
				"insert into t select g, 0, case when g % 50 = 0 then " + big + " end from generate_series(1, 5000) g")
			random := rand.New(rand.NewPCG(1, 2))
			var shown []string
			unfinished := 0
			for _, event := range []string{
				"", "update t set n = n + 1", "alter table t add c int default 5", "truncate t; insert into t select g, 1 from generate_series(1, 5000) g",
				"alter table t alter n type bigint using n + id % 2",
			} {
				h.db.Query("select; " + event)
				pausesLeft := tier.Depth(t, 5, math.MaxInt)
				h.env.Stop = func() bool { return pausesLeft > 0 }
				for cycle := 0; !h.cycle(""); cycle++ {
					unfinished++
					pausesLeft--
					h.shows(shown, fmt.Sprintf("in cycle %d after %q", cycle, event))
					at := 50 * random.IntN(90)
					h.db.Query(fmt.Sprintf("delete from t where id between %d + 1 and %[1]d + 40", at))
					h.db.Query("vacuum (truncate false) t") // so that updates move rows to where the copy has been
					h.db.Query(fmt.Sprintf("update t set n = n + 1 where id %% 50 = 0 and id > %d; update t set id = id + 100000 * %d where id = %[1]d", at, unfinished))
				}
				shown = h.inDatabase()
				h.shows(shown, "after "+event)
			}
			m, err := h.topic.Latest(t.Context())
			h.must(err)
			if unfinished < map[string]int{tables.ByReplication: 10, tables.BySelect: 4}[method] || len(m.Doubts) > 0 {
				t.Errorf("%d cycles were unfinished, want more; doubts: %v", unfinished, m.Doubts)
			}
		})
	}
}

// A rewrite makes a table look empty to an older snapshot.
func TestATableThatIsAlteredAfterTheSnapshotWaitsForTheNextOne(t *testing.T) {
	eachMethod(t, alteredTableWaits)
}

func alteredTableWaits(t *testing.T, server *peers.Database, method string) {
	for _, statement := range []string{
		"alter table t alter n type bigint", "truncate t; insert into t values (7, 7)", "alter table t rename n to m",
		"alter table t rename n to m; alter table t add n int", "alter table t rename n to m; alter table t rename id to n; alter table t rename m to id",
	} {
		h := startHurried(t, server.Create(t))
		h.method = method
		h.db.Query("create table t (id int primary key, n int); insert into t values (1, 1); create publication lake for table t")
		if h.cycle(statement) {
			t.Errorf("the import has finished after %s", statement)
		}
		h.cycle("")
		h.shows(h.inDatabase(), "after "+statement)
	}
}

func TestADroppedColumnStaysOutWhileItsReplacementIsFilledOverManyCycles(t *testing.T) {
	t.Parallel()
	h := startHurried(t, peers.StartPostgres(t).Create(t))
	h.drop = []string{"email"}
	h.db.Query("create table t (id int primary key, email text, v text); create publication lake for table t;" +
		"insert into t select g, 'ann@example.com', repeat('v', 300) from generate_series(1, 5000) g")
	finish := func() (cycles int) {
		for cycles = 1; !h.cycle(""); cycles++ {
		}
		return cycles
	}
	finish()
	h.db.Query("alter table t rename email to old; alter table t add email text; update t set email = old; alter table t drop old")
	h.cycle("")
	h.db.Query("alter table t rename email to contact")
	if _, err := h.try(""); !strings.Contains(fmt.Sprint(err), `is now called "contact"`) {
		t.Errorf("after a rename of the new column: %v", err)
	}
	h.db.Query("alter table t rename contact to email")
	if cycles := finish(); cycles < 3 {
		t.Errorf("the migration took %d cycles, want 3 or more", cycles)
	}
	for m, err := range source.Read(t.Context(), h.topic, readerlib.Options{}) {
		h.must(err)
		if strings.Contains(string(m.Value), "ann@") {
			t.Fatalf("the message at %s has the address", m.Position)
		}
	}
}
