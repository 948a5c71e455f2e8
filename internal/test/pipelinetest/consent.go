package pipelinetest

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/ops/repair"
	"github.com/ledgerfold/ledgerfold/internal/ops/resync"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/drivers"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

// ImportByHand adds some lines of JSON with the key id to a topic, as "compact ingest" does. An option has the form name=value. The
// lines come from standard input, unless the option file or from names them with the value FILE.
func (w *World) ImportByHand(topic string, lines []string, options ...string) {
	w.Helper()
	name, text := filepath.Join(w.TempDir(), "rows.ndjson"), strings.Join(lines, "\n")+"\n"
	w.Must(os.WriteFile(name, []byte(text), 0o600))
	var o source.Options
	for _, option := range append(options, "key=id") {
		if option == "file=FILE" {
			drivers.SetInput(&o, name)
			continue
		}
		w.Must(drivers.Assign(&o, strings.ReplaceAll(option, "FILE", name)))
	}
	env := source.Env{Store: w.Store, Stdin: strings.NewReader(text), Topics: manifest.Env{Now: w.Now}}
	w.Must(drivers.Ingest(w.Context(), topic, o, env))
}

// Repair repairs a topic, and gives each question the same answer. If that is nil, it also chooses to delete the rows that the source lacks.
func (w *World) Repair(env pipeline.Env, topic string, answer error) (result repair.Result, questions []string) {
	w.Helper()
	file, env, err := w.Open(env)
	w.Must(err)
	job := repair.Job{File: file, Env: env, Announce: func(string, repair.Step) {}}
	job.Confirm = func(question string) error {
		questions = append(questions, question)
		return answer
	}
	job.Choose = func(*resync.Undecided) resync.Missing {
		if answer != nil {
			return ""
		}
		return resync.Delete
	}
	w.Must(job.Run(w.Context(), topic, func(r repair.Result) { result = r }))
	return result, questions
}

// Origin is the source of the topic t in CheckConsent. Its rows have the columns id and n.
type Origin struct {
	// Change gives one row a value, or deletes it if n is 0. The table is the state after that.
	Change func(id, n int, table map[int]int)

	// Disturb makes the next cycle or repair compare all rows with the source.
	Disturb func(table map[int]int)

	// OnlyRereads says that a disturbance causes no comparison. Old records may come again, which leaves the edits of other keys.
	OnlyRereads bool
}

// ConsentCounts says what the histories of CheckConsent have reached.
type ConsentCounts struct{ Declined, Granted int }

// consent is one history of CheckConsent, with what the oracle knows of it.
type consent struct {
	*World
	*rand.Rand
	origin Origin
	counts *ConsentCounts

	serial   int
	table    map[int]int  // the source: n by id
	unread   map[int]bool // the ids that the source has changed since the last cycle; their changes may overwrite an edit
	edits    map[int]int  // the rows in which the topic differs from the source because of a person; 0 for a deleted one
	isEdited bool         // no comparison of all rows is known to have followed the last edit
	versions []manifest.Version
	story    []string
}

const consentKeys = 8

var errDeclined = errors.New("no")

// CheckConsent runs a random history of changes in a source, manual imports, restores, acknowledgements, cycles and repairs. A repair must not
// undo an edit without consent, must not ask about edits that a comparison has ended, and must return to the source once it has consent.
func (w *World) CheckConsent(seed uint64, origin Origin, counts *ConsentCounts) {
	c := &consent{
		World: w, Rand: rand.New(rand.NewPCG(seed, 0)), origin: origin, counts: counts,
		table: make(map[int]int), unread: make(map[int]bool), edits: make(map[int]int),
	}
	defer func() {
		if w.Failed() {
			w.Logf("seed %d:\n%s", seed, strings.Join(c.story, "\n"))
		}
	}()
	for id := 1; id < consentKeys; id++ {
		c.set(id, c.next())
	}
	if c.IntN(3) == 0 {
		_, err := manifest.Create(w.Context(), w.Store, manifest.NewTopic{Name: "t"}, manifest.Env{Now: w.Now})
		w.Must(err)
		c.importByHand()
	} else {
		c.sync()
	}
	steps := []func(){
		c.change, c.change, c.disturb, c.disturb, c.disturb, c.importByHand, c.importByHand, c.restore, c.acknowledge,
		c.sync, c.resyncAndKeep, c.decline, c.grant, c.reconsider,
	}
	for range 16 {
		steps[c.IntN(len(steps))]()
	}
}

func (c *consent) tell(format string, args ...any) {
	c.story = append(c.story, fmt.Sprintf(format, args...))
}

func (c *consent) next() int {
	c.serial++
	return c.serial
}

// rows returns n by id for the rows of the topic.
func (c *consent) rows() map[int]int {
	rows := make(map[int]int)
	for m, err := range source.Read(c.Context(), c.Topic("t"), readerlib.Options{View: readerlib.Latest}) {
		var row struct{ ID, N json.Number } // CSV has them as text
		c.Must(cmp.Or(err, json.Unmarshal(m.Value, &row)))
		id, idErr := strconv.Atoi(row.ID.String())
		rows[id], err = strconv.Atoi(row.N.String())
		c.Must(cmp.Or(idErr, err))
	}
	return rows
}

func (c *consent) set(id, n int) {
	c.tell("the source sets %d to %d", id, n)
	c.table[id], c.unread[id] = n, true
	if n == 0 {
		delete(c.table, id)
	}
	delete(c.edits, id)
	c.origin.Change(id, n, c.table)
}

func (c *consent) change() {
	id := 1 + c.IntN(consentKeys)
	if len(c.table) >= consentKeys-1 && c.table[id] != 0 && c.IntN(3) == 0 {
		c.set(id, 0)
		return
	}
	c.set(id, c.next())
}

func (c *consent) disturb() {
	c.tell("the source is disturbed")
	c.origin.Disturb(c.table)
}

// edit runs what a person does, and notes the rows that it changes.
func (c *consent) edit(do func()) {
	before, last := c.rows(), c.Latest("t").Last
	do()
	c.isEdited = c.isEdited || c.Latest("t").Last != last
	after := c.rows()
	for id := 1; id <= consentKeys+1; id++ {
		if after[id] == before[id] {
			continue
		}
		delete(c.edits, id)
		if !c.unread[id] && after[id] != c.table[id] {
			c.edits[id] = after[id]
		}
	}
}

func (c *consent) importByHand() {
	rows := map[int]int{}
	options := [][]string{{"file=FILE"}, {"file=FILE", fmt.Sprint("source=fix", c.next())}, {"from=FILE"}, nil, {"file=FILE", "snapshot=true"}}[c.IntN(5)]
	times := 1
	if slices.Contains(options, "snapshot=true") {
		rows, times = c.rows(), 1+c.IntN(2)
	}
	rows[min(1+c.IntN(2*consentKeys), consentKeys+1)] = c.next()
	var lines []string
	for _, id := range slices.Sorted(maps.Keys(rows)) {
		lines = append(lines, fmt.Sprintf(`{"id":%d,"n":%d}`, id, rows[id]))
	}
	for range times {
		c.tell("a person imports %s with %v", lines, options)
		c.edit(func() { c.ImportByHand("t", lines, options...) })
	}
}

func (c *consent) restore() {
	if len(c.versions) == 0 {
		return
	}
	version := c.versions[c.IntN(len(c.versions))]
	c.tell("a person restores version %d", version)
	c.edit(func() {
		_, err := c.Runner.Restore(c.Context(), c.Topic("t"), jobs.RestoreOptions{Version: readerlib.Numbered(version)})
		c.Must(err)
	})
}

func (c *consent) acknowledge() {
	for _, d := range c.Latest("t").Doubts {
		c.tell("a person acknowledges %s", d.Kind)
		_, err := c.Runner.Acknowledge(c.Context(), c.Topic("t"), []manifest.DoubtKind{d.Kind})
		c.Must(err)
	}
}

// noteCycle follows a cycle that was allowed to undo edits.
func (c *consent) noteCycle() {
	rows := c.rows()
	c.tell("  the topic has %v", rows)
	maps.DeleteFunc(c.edits, func(id, n int) bool { return rows[id] != n })
	maps.DeleteFunc(c.unread, func(id int, _ bool) bool { return rows[id] == c.table[id] })
	c.versions = append(c.versions, c.Latest("t").Version)
}

// cycle runs a cycle outside of a repair, which needs no consent. It can fail for a source that was disturbed.
func (c *consent) cycle(env pipeline.Env) {
	report, err := c.Try(c.Context(), env)
	c.Must(err)
	c.tell("a cycle with the resync %q has the errors %v", env.Resync, report.Errors())
	c.noteCycle()
}

func (c *consent) sync() {
	edits := len(c.edits)
	c.cycle(pipeline.Env{})
	if edits > 0 && len(c.edits) == 0 { // the source has not changed these rows, so a comparison or a second reading has
		c.isEdited = c.origin.OnlyRereads
	}
}

func (c *consent) resyncAndKeep() { c.cycle(pipeline.Env{Resync: "t", Missing: resync.Keep}) }

// repair reports whether the repair has asked about edits.
func (c *consent) repair(env pipeline.Env, answer error) (result repair.Result, hasAsked bool) {
	result, questions := c.Repair(env, "t", answer)
	c.tell("a repair with the answer %v asks %q, and has the error %v", answer, questions, result.Err)
	hasAsked = slices.ContainsFunc(questions, func(q string) bool { return strings.Contains(q, "restore") })
	if hasAsked && !c.isEdited {
		c.Fatal("the repair has asked about edits, and there are none")
	}
	return result, hasAsked
}

func (c *consent) checkEdits() {
	rows := c.rows()
	for id, n := range c.edits {
		if rows[id] != n {
			c.Fatalf("without consent, the repair has changed row %d from %d to %d", id, n, rows[id])
		}
	}
}

func (c *consent) decline() {
	if _, hasAsked := c.repair(pipeline.Env{}, errDeclined); hasAsked {
		c.counts.Declined++
	}
	c.checkEdits()
	c.noteCycle()
}

func (c *consent) grant() {
	result, hasAsked := c.repair(pipeline.Env{}, nil)
	if strings.Contains(fmt.Sprint(result.Err), "--missing") { // after a full load of DMS, for a named source or a lost change file
		c.checkEdits()
		result, hasAsked = c.repair(pipeline.Env{Missing: resync.Delete}, nil)
	}
	c.Must(result.Err)
	switch {
	case !hasAsked:
		c.checkEdits()
	case c.origin.OnlyRereads:
		c.counts.Granted++
		rows := c.rows()
		for id := range c.unread {
			c.Equal(fmt.Sprint("row ", id, " after a repair with consent"), rows[id], c.table[id])
		}
		_, asksAgain := c.repair(pipeline.Env{}, errDeclined)
		c.Equal("whether the next repair asks again", asksAgain, false)
	default:
		c.counts.Granted++
		c.Equal("the rows after a repair with consent", c.rows(), c.table)
		c.isEdited = false
	}
	c.noteCycle()
}

func (c *consent) reconsider() {
	c.decline()
	c.grant()
}

// Check ends a test unless its histories have had each kind of answer.
func (c ConsentCounts) Check(t *testing.T) {
	if c.Declined == 0 || c.Granted == 0 {
		t.Fatalf("the histories lack an answer to a question about edits: %+v", c)
	}
}
