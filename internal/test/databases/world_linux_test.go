package databases_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/drivers"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/test/pipelinetest"
	"github.com/ledgerfold/ledgerfold/internal/test/tape"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

func init() { tier.Economize() }

var onlyServer = flag.String("mysql", "", "run only on this server of MySQL: "+peers.MySQL8+", "+peers.MySQL9+" or "+peers.MariaDB)

// eachMySQL runs a test on a new server of each release that the tier has.
func eachMySQL(t *testing.T, test func(*testing.T, *peers.MySQL), options ...string) {
	t.Parallel()
	for _, release := range []string{peers.MySQL8, peers.MySQL9, peers.MariaDB} {
		if *onlyServer == "" || *onlyServer == release {
			t.Run(release, func(t *testing.T) { test(t, peers.StartMySQL(t, release, options...)) })
		}
	}
}

// world is a store and an empty database. The topics have the names of their tables.
type world struct {
	*pipelinetest.World
	options []string // of the source, as name=value
	prefix  string   // of the names of its tables
	turns   int      // that importWith gives an unfinished import at most

	sql  func(statements ...string)
	rows func(table string) []string // as SELECT * shows them

	server  *peers.MySQL // nil for Postgres
	session *peers.Session
	tape    *tape.Tape // records or replays the statements of the session, unless it is nil
}

func onMySQL(t *testing.T, server *peers.MySQL) *world { return inSession(t, server, server.Create(t)) }

func inSession(t *testing.T, server *peers.MySQL, session *peers.Session) *world {
	w := &world{World: pipelinetest.NewWorld(t, ""), server: server, session: session, prefix: session.Database + "."}
	w.options = []string{"from=" + server.Address(session.Database)}
	w.sql = func(statements ...string) {
		t.Helper()
		w.query(strings.Join(statements, "; "))
	}
	w.rows = func(table string) []string { return spelled(w.query("select * from " + table)) }
	w.reads("")
	return w
}

func (w *world) query(sql string) []map[string]string {
	w.Helper()
	run := func() []map[string]string {
		w.Helper()
		rows, err := w.session.Query(sql)
		w.Must(err)
		return rows
	}
	if w.tape == nil {
		return run()
	}
	return tape.Step(w.tape, sql, run)
}

func (w *world) isMariaDB() bool { return w.server.Release == peers.MariaDB }

func onPostgres(t *testing.T, server *peers.Database, option string) *world {
	db := server.Create(t)
	db.Query("create publication lake for all tables")
	return atPostgres(t, db.Address(), option, db.Query)
}

func atPostgres(t *testing.T, address, option string, query func(sql string) []string) *world {
	w := &world{World: pipelinetest.NewWorld(t, ""), options: []string{"from=" + address, option}, prefix: "public."}
	w.sql = func(statements ...string) { query(strings.Join(statements, "; ")) }
	w.rows = func(table string) []string {
		return w.parsed(slices.DeleteFunc(query("select to_json(t) from "+table+" t"), func(row string) bool { return row == "" }))
	}
	w.reads("")
	return w
}

// reads writes a sync file for all tables, with more keys.
func (w *world) reads(more string) {
	entry := "table: '" + w.prefix + "*', topic: '*', " + more
	for _, option := range w.options {
		name, value, _ := strings.Cut(option, "=")
		entry = fmt.Sprintf("%s: '%s', %s", name, value, entry)
	}
	w.Text = "sources: [{" + entry + "}]"
}

// spelled returns rows in the form of World.TableRows, without their keys.
func spelled[T any](rows []map[string]T) (texts []string) {
	for _, row := range rows {
		texts = append(texts, fmt.Sprint(row))
	}
	slices.Sort(texts)
	return texts
}

func (w *world) object(text []byte) (row map[string]any) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	w.Must(decoder.Decode(&row))
	maps.DeleteFunc(row, func(_ string, value any) bool { return value == nil })
	return row
}

func (w *world) parsed(objects []string) []string {
	var rows []map[string]any
	for _, text := range objects {
		rows = append(rows, w.object([]byte(text)))
	}
	return spelled(rows)
}

// values returns those of a view of a topic.
func (w *world) values(topic string, view readerlib.View) (texts []string) {
	w.Helper()
	for m, err := range source.Read(w.Context(), w.Topic(topic), readerlib.Options{View: view}) {
		w.Must(err)
		texts = append(texts, string(m.Value))
	}
	return texts
}

// log returns key=value for each message.
func (w *world) log(topic string) (lines []string) {
	w.Helper()
	for m, err := range source.Read(w.Context(), w.Topic(topic), readerlib.Options{}) {
		w.Must(err)
		lines = append(lines, fmt.Sprintf("%s=%s", m.Key, m.Value))
	}
	return lines
}

func (w *world) inTopic(topic string) []string { return w.parsed(w.values(topic, readerlib.Latest)) }

var keyColumn = regexp.MustCompile(`_key:\S* `)

// published returns the rows of a topic's Delta table.
func (w *world) published(topic string) []string { return withoutKeys(w.TableRows(topic)) }

func withoutKeys(withKeys []string) (rows []string) {
	for _, row := range withKeys {
		rows = append(rows, keyColumn.ReplaceAllString(row, ""))
	}
	slices.Sort(rows)
	return rows
}

func (w *world) same(what string, got, want []string) {
	w.Helper()
	only := func(a, b []string) []string {
		return slices.DeleteFunc(slices.Clone(a), func(row string) bool {
			_, isThere := slices.BinarySearch(b, row)
			return isThere
		})
	}
	if !slices.Equal(got, want) {
		w.Fatalf("%s has %d rows, want %d; it has %.600s, and lacks %.600s", what, len(got), len(want), fmt.Sprint(only(got, want)), fmt.Sprint(only(want, got)))
	}
}

// syncs runs a cycle, after which some tables must be right. It returns the result of the first.
func (w *world) syncs(tables ...string) pipeline.Result {
	w.Helper()
	results := w.Sync("")
	for _, table := range tables {
		want := w.rows(table)
		w.same("the topic "+table, w.inTopic(table), want)
		w.same("the table "+table, w.published(table), want)
	}
	return results[slices.IndexFunc(results, func(r pipeline.Result) bool { return r.Topic == tables[0] })]
}

// fails runs a cycle whose errors must have some texts.
func (w *world) fails(texts ...string) {
	w.Helper()
	report, err := w.Try(w.Context(), pipeline.Env{})
	err = errors.Join(append(report.Errors(), err)...)
	for _, text := range texts {
		if !strings.Contains(fmt.Sprint(err), text) {
			w.Fatalf("the error is %v, want %q in it", err, text)
		}
	}
}

func (w *world) erase(topic, key string) {
	w.Helper()
	_, err := w.Runner.Erase(w.Context(), w.Topic(topic), [][]byte{[]byte(key)}, jobs.EraseOptions{})
	w.Must(err)
}

func (w *world) sourceOptions(table string) (o source.Options) {
	for _, option := range append(slices.Clone(w.options), "table="+table) {
		w.Must(drivers.Assign(&o, option))
	}
	return o
}

// hurried imports one table outside of a sync, and stops at the first chance. between runs once the group was read, unless it is nil.
func (w *world) hurried(table string, between func()) (isFinished bool) {
	w.Helper()
	r, err := w.importWith(source.Env{Stop: func() bool { return true }}, table, between)
	w.Must(err)
	return !r.IsUnfinished
}

func (w *world) importWith(env source.Env, table string, between func()) (source.Result, error) {
	w.Helper()
	ctx, o := w.Context(), w.sourceOptions(table)
	if env.Store == nil {
		env.Store = w.Store
	}
	_, err := manifest.Create(ctx, w.Store, manifest.NewTopic{Name: table, Set: []string{"segment_bytes=64KiB"}}, manifest.Env{})
	if !errors.Is(err, manifest.ErrTopicExists) {
		w.Must(err)
	}
	env.Topics.Pause = func(context.Context, int) error { return errors.New("gave up") }
	topic, err := manifest.Open(ctx, env.Store, table, env.Topics)
	if err != nil {
		return source.Result{}, err
	}
	var shared source.Shared
	defer shared.Close()
	matches, err := drivers.For(&o).Discover(ctx, o, &shared)
	w.Must(err)
	group := shared.Group(drivers.Outline(o).Group)
	if err := group.Read(ctx, source.NewPass(env, source.Member{Source: matches[0].Source, Topic: table, Latest: topic.Latest})); err != nil {
		return source.Result{}, err
	}
	if between != nil {
		between()
	}
	r, err := matches[0].Import(ctx, env, topic)
	for turn := 1; turn < w.turns && r.IsUnfinished && err == nil; turn++ {
		r, err = matches[0].Import(ctx, env, topic)
	}
	return r, errors.Join(err, group.Acknowledge(ctx))
}

// insert returns a statement for the rows with the ids from first through last, whose other columns are a format of their id.
func insert(table string, first, last int, others string) string {
	var rows []string
	for id := first; id <= last; id++ {
		rows = append(rows, fmt.Sprintf("(%[1]d, "+others+")", id))
	}
	return "insert into " + table + " values " + strings.Join(rows, ", ")
}
