package postgres

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/ops/audit"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/test/pipelinetest"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/publish"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

// database is a world whose file reads the publication lake of a database of its own.
type database struct {
	*pipelinetest.World
	db      *peers.Database
	isOld   bool // the release has neither column lists nor row filters
	is18    bool // the release can publish generated columns
	bigText string

	isWrong bool // the case leaves a healthy table that differs from the database, which an audit must find

	role string // if it is set, the file reads with the method select, and as this role
}

// eachRelease runs cases on the oldest and the newest Postgres. The second tier has every third case on the newest. The third tier
// adds the other cases there, and the same sample on the oldest, which gets all cases in an exhaustive run.
func eachRelease(t *testing.T, cases map[string]func(*database)) {
	t.Parallel()
	for _, release := range []string{peers.OldestPostgres, peers.NewestPostgres} {
		t.Run(release, func(t *testing.T) {
			server := peers.StartPostgresRelease(t, release, "max_replication_slots=100", "autovacuum=off")
			for i, name := range slices.Sorted(maps.Keys(cases)) {
				isSampled := i%3 == 0 || hasSeedFlag() || tier.IsExhaustive()
				if !isSampled && release == peers.OldestPostgres {
					continue
				}
				t.Run(name, func(t *testing.T) {
					if !isSampled {
						tier.Third(t)
					}
					d := newDatabase(t, server.Create(t))
					d.isOld = release == peers.OldestPostgres
					d.is18 = release >= "18"
					cases[name](d)
					d.raisesNoFalseAlarm()
				})
			}
		})
	}
}

// raisesNoFalseAlarm audits each table that a cycle finds healthy, in whatever state a case has left it.
func (d *database) raisesNoFalseAlarm() {
	report, _ := d.Try(d.Context(), pipeline.Env{})
	for _, r := range report.Results {
		if r.Err == nil && r.Health == "ok" && r.State != pipeline.Behind {
			if a := d.Audit(r.Topic); errors.Is(a.Err, audit.ErrDifferent) != (d.isWrong && r.HistoryOf == "") {
				d.Errorf("the audit of a healthy table: %+v", a)
			}
		}
	}
}

// hasSeedFlag reports whether the command line asks for a number of random workloads.
func hasSeedFlag() (has bool) {
	flag.Visit(func(f *flag.Flag) { has = has || f.Name == "migration-seeds" })
	return has
}

func newDatabase(t *testing.T, db *peers.Database) *database {
	d := &database{World: pipelinetest.NewWorld(t, ""), db: db, bigText: "(select string_agg(md5(g::text), '') from generate_series(1, 300) g)"}
	d.read("")
	return d
}

// read sets further keys of the source.
func (d *database) read(keys string) {
	d.Text = fmt.Sprintf("sources: [{from: '%s', publication: lake, %s}]", d.db.Address(), keys)
	if d.role != "" {
		d.Text = fmt.Sprintf("sources: [{from: '%s', method: select, %s}]", strings.Replace(d.db.Address(), "//postgres:", "//"+d.role+":", 1), keys)
	}
}

// selects makes the file read with the method select, as a role that may only read the tables that are created from now on.
func (d *database) selects() {
	d.role = d.db.Name + "_analyst"
	d.sql(fmt.Sprintf("create role %s login password '%s'; alter default privileges grant select on tables to %[1]s", d.role, d.db.Password))
	d.read("")
}

// sql runs each argument as one transaction.
func (d *database) sql(transactions ...string) {
	d.Helper()
	for _, text := range transactions {
		d.db.Query(text)
	}
}

// begin publishes a table t with the rows 1 to 3, and syncs it.
func (d *database) begin() {
	d.Helper()
	d.sql("create table t (id int primary key, v text); insert into t select g, 'v' || g from generate_series(1, 3) g; create publication lake for table t")
	d.cycle("t", 3)
}

// cycle runs one, after which a table must be right and healthy, and have got so many messages.
func (d *database) cycle(table string, messages int64) pipeline.Result {
	d.Helper()
	r := d.resultOf(table, d.Sync(""))
	d.matches(table, "select * from "+table)
	d.Equal("the health and the messages", []any{r.Health, r.Doubts, r.Messages}, []any{"ok", "[]", messages})
	return r
}

// cycleWithGap is cycle for a topic that must get the doubt log_gap, which it then acknowledges.
func (d *database) cycleWithGap(table string, messages int64, reason string) {
	d.Helper()
	r := d.resultOf(table, d.Sync(""))
	d.matches(table, "select * from "+table)
	d.Equal("the health and the messages", []any{r.Health, len(r.Doubts), r.Messages}, []any{"suspect", 1, messages})
	m := d.Latest(r.Topic)
	if doubt := d.Suspicions(r.Topic)[0]; doubt.Kind != manifest.DoubtLogGap || !strings.Contains(doubt.Reason, reason) {
		d.Fatalf("the doubt is %v, want log_gap with %q", doubt, reason)
	}
	_, err := d.Topic(r.Topic).Commit(d.Context(), manifest.Change{Edit: manifest.Settle{Kinds: []manifest.DoubtKind{manifest.DoubtLogGap}, Through: m.Version}})
	d.Must(err)
	d.cycle(table, 0)
}

func (d *database) resultOf(table string, results []pipeline.Result) pipeline.Result {
	d.Helper()
	i := slices.IndexFunc(results, func(r pipeline.Result) bool { return r.Topic == "public."+table })
	if i < 0 {
		d.Fatalf("%s has no result among %+v", table, results)
	}
	return results[i]
}

// fails runs a cycle whose error must have some texts.
func (d *database) fails(env pipeline.Env, texts ...string) error {
	d.Helper()
	report, err := d.Try(d.Context(), env)
	err = errors.Join(append(report.Errors(), err)...)
	for _, text := range texts {
		if err == nil || !strings.Contains(err.Error(), text) {
			d.Fatalf("the error is %v, want one with %q", err, text)
		}
	}
	if strings.Contains(fmt.Sprint(err, report, d.Logged.String()), d.db.Password) {
		d.Fatalf("the password is shown: %v", err)
	}
	return err
}

// values returns the state of the topic of a table.
func (d *database) values(table string) (values []string) {
	d.Helper()
	r, err := readerlib.Open(d.Context(), d.Topic("public."+table), readerlib.Options{View: readerlib.Latest})
	d.Must(err)
	for m, err := range r.Messages(d.Context()) {
		d.Must(err)
		values = append(values, string(m.Value))
	}
	slices.Sort(values)
	return values
}

// matches checks that the topic of a table has the rows and the columns of a query, and that all of it is published.
func (d *database) matches(table, query string) {
	d.Helper()
	withoutNulls := func(rows []string) (plain []string) {
		for _, text := range slices.DeleteFunc(rows, func(text string) bool { return text == "" }) {
			var row map[string]any
			d.Must(json.Unmarshal([]byte(text), &row))
			maps.DeleteFunc(row, func(_ string, value any) bool { return value == nil })
			plain = append(plain, fmt.Sprintf("%#v", row))
		}
		slices.Sort(plain)
		return plain
	}
	want := withoutNulls(d.db.Query("select to_json(q) from (" + query + ") q"))
	d.Equal("the rows of "+table, withoutNulls(d.values(table)), want)

	types, err := d.Latest("public." + table).DeclaredTypes(d.Context())
	d.Must(err)
	var columns []string
	for _, f := range types.Fields {
		columns = append(columns, f.Name)
	}
	d.Equal("its columns", columns, d.db.Query("select json_object_keys(to_json(r)) from (select q.* from (select) one left join ("+query+" limit 0) q on true) r"))

	published, err := d.Runner.Publish(d.Context(), d.Topic("public."+table), jobs.PublishOptions{})
	d.Must(err)
	d.Equal("its table", []any{published.State, published.Rows}, []any{publish.StateAlreadyPublished, len(want)})
}

// slot returns an expression of the row of the database's only permanent slot.
func (d *database) slot(expression string) string {
	d.Helper()
	return strings.Join(d.db.Query("select "+expression+" from pg_replication_slots where database = current_database() and not temporary"), " ")
}

// whenSlotIsFree runs a statement that needs the slot, which Postgres frees a moment after a cycle.
func (d *database) whenSlotIsFree(expression string) {
	d.Helper()
	for d.slot("active") == "t" {
		d.sql("select pg_sleep(0.01)")
	}
	d.slot(expression)
}
