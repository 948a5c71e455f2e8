package compact

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

var (
	firstSeed = flag.Int("seed", 0, "the first seed of each kind of source")
	seeds     = flag.Int("seeds", 0, "how many seeds each kind of source gets")
)

// fault is something that goes wrong. The oracle is that a topic has a problem exactly while it has a fault that is not harmless.
type fault struct {
	name        string
	cause, undo func() // without undo it stays until the advice is followed

	needsPerson bool // no command ends it
	isHarmless  bool // the next cycle ends it
}

func TestAllOutputsAgreeAndTheirAdviceEndsEachFault(t *testing.T) {
	tier.Slow(t)
	check := func(t *testing.T, count int, start func(*alarmWorld) alarmSource, known ...int) {
		for i := range cmp.Or(*seeds, count) {
			known = append(known, *firstSeed+i)
		}
		for _, seed := range known {
			t.Run(fmt.Sprint(seed), func(t *testing.T) {
				w := newAlarmWorld(t, rand.New(rand.NewPCG(uint64(seed), 97)))
				w.source = start(w)
				w.causeFaults()
			})
		}
	}
	t.Run("files", func(t *testing.T) {
		t.Parallel()
		check(t, tier.Rounds(t, 4, 8, 24), filesWithFaults)
	})
	t.Run("JSON", func(t *testing.T) {
		t.Parallel()
		check(t, tier.Rounds(t, 2, 6, 18), jsonWithFaults)
	})
	t.Run("Kafka", func(t *testing.T) {
		t.Parallel()
		check(t, tier.Rounds(t, 1, 4, 12), kafkaWithFaults)
	})
	t.Run("Postgres", func(t *testing.T) {
		t.Parallel()
		server := peers.StartPostgresRelease(t, peers.NewestPostgres)
		const losesItsLineTwice = 41040334
		check(t, tier.Depth(t, 3, 10), func(w *alarmWorld) alarmSource { return postgresWithFaults(w, server.Create(w.T)) }, losesItsLineTwice)
	})
}

func (w *alarmWorld) causeFaults() {
	w.addRow()
	w.cycle()
	faults := append(w.source.faults,
		fault{name: "a typing mistake", cause: func() { w.hasTypo = true }, undo: func() { w.hasTypo = false }, needsPerson: true},
		fault{name: "a lost line", cause: w.loseLine, undo: func() { w.isLeftOut = false }, needsPerson: true},
		fault{name: "a pause", cause: w.pause, isHarmless: true},
		fault{name: "a lost file of the table", cause: w.loseTableFile, isHarmless: true},
	)
	var active []fault
	for range 4 {
		next := faults[w.IntN(len(faults))]
		at := slices.IndexFunc(active, func(f fault) bool { return f.name == next.name })
		w.story = append(w.story, fmt.Sprint("-- ", next.name, ", active: ", at >= 0))
		switch {
		case at >= 0 && next.undo != nil:
			next.undo()
			active = slices.Delete(active, at, at+1)
		case at < 0 && (next.undo != nil || len(active) == 0): // the others need a cycle that meets them
			next.cause()
			if !next.isHarmless {
				active = append(active, next)
			}
		}
		if problems := w.cycle(); (len(problems) > 0) != (len(active) > 0) {
			w.fail("%d faults are active, and the problems are %+v", len(active), problems)
		}
	}
	w.followAdvice(active)
}

// followAdvice runs the first printed command until all is well. A person acts only when a command has changed nothing.
func (w *alarmWorld) followAdvice(active []fault) {
	last := ""
	for range 12 {
		problems := w.cycle()
		if len(problems) == 0 {
			w.checkRows()
			return
		}
		if command := problems[0].Command; command != last {
			w.run(command)
			last = command
			continue
		}
		at := slices.IndexFunc(active, func(f fault) bool { return f.needsPerson })
		if at < 0 {
			w.fail("the advice is the same again: %+v", problems[0])
		}
		w.story = append(w.story, "-- a person ends "+active[at].name)
		active[at].undo()
		active, last = slices.Delete(active, at, at+1), ""
	}
	w.fail("the advice does not end")
}

func (w *alarmWorld) checkRows() {
	if w.isLeftOut { // it is retired
		return
	}
	_, rows := w.listed()
	if code, _, _ := w.run("compact audit --sync " + w.path("sync.yaml")); code != program.Done || rows != w.source.rows {
		w.fail("the audit exits with %d, and the table has %d of %d rows", code, rows, w.source.rows)
	}
}

// loseLine waits if the line was lost before. Two versions of a file that take turns look like two syncs, so only time shows the loss then.
func (w *alarmWorld) loseLine() {
	if w.wasLeftOut {
		w.ahead += 4 * time.Hour
	}
	w.isLeftOut, w.wasLeftOut = true, true
}

func (w *alarmWorld) pause() {
	w.ahead += 4 * time.Hour
	if problems, _ := w.listed(); len(problems) == 0 {
		w.fail("no problem is listed after four hours without a cycle")
	}
}

func (w *alarmWorld) loseTableFile() {
	files, err := filepath.Glob(w.path("store/tables/" + w.source.topic + "/d/*/*.parquet"))
	w.must(err)
	for _, name := range files {
		w.must(os.Remove(name))
	}
	if problems, _ := w.listed(); len(problems) == 0 {
		w.fail("no problem is listed without the files %s", files)
	}
	w.addRow()
}

func filesWithFaults(w *alarmWorld) alarmSource {
	column, day := "v", 10
	next := func() string {
		day += 2
		return fmt.Sprintf("in/%03d.csv", day)
	}
	var bad string
	return alarmSource{
		entry: "from: in/, topic: t, key: id", topic: "t",
		add: func(id int) { w.put(next(), fmt.Sprintf("id,w,%s\n%d,1,1\n", column, id)) },
		faults: []fault{
			{name: "a bad record", needsPerson: true, cause: func() {
				bad = next()
				w.put(bad, "id,w,"+column+"\n1,1,1,1\n")
			}, undo: func() { w.put(bad, "id,w,"+column+"\n1,1,1\n") }},
			{name: "a late file", cause: func() {
				w.put(next(), "id,w,"+column+"\n1,3,3\n")
				w.cycle()
				w.put(fmt.Sprintf("in/%03d.csv", day-1), "id,w,"+column+"\n1,2,2\n")
			}},
			{name: "a renamed column", cause: func() {
				column += "x"
				w.addRow()
			}},
		},
	}
}

// jsonWithFaults is a folder of change events, or of rows that write their nulls.
func jsonWithFaults(w *alarmWorld) alarmSource {
	entry, areEvents := "from: in/, topic: t, key: id", w.IntN(2) == 0
	if areEvents {
		entry = "from: in/, topic: t, format: debezium"
	}
	column, files := "v", 0
	add := func(id int) {
		line := fmt.Sprintf(`{"id":%d,"w":null,%q:1}`, id, column)
		files++
		if areEvents {
			line = fmt.Sprintf(`{"key":{"id":%d},"value":{"op":"c","after":%s,"source":{"connector":"postgresql","table":"t","lsn":%d}}}`, id, line, files)
		}
		w.put(fmt.Sprintf("in/%03d.jsonl", files), strings.Repeat(line+"\n", 5))
	}
	rename := func() {
		column += "x"
		w.addRow()
	}
	return alarmSource{entry: entry, topic: "t", add: add, faults: []fault{{name: "a renamed column", cause: rename}}}
}

func kafkaWithFaults(w *alarmWorld) alarmSource {
	cluster := kfake.MustCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "k"))
	w.Cleanup(cluster.Close)
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.ProducerLinger(0))
	w.must(err)
	w.Cleanup(client.Close)
	send := func(id int, value string) {
		record := &kgo.Record{Topic: "k", Key: fmt.Append(nil, id), Value: fmt.Appendf(nil, `{"v":%s,"w":1}`, value)}
		w.must(client.ProduceSync(w.Context(), record).FirstErr())
	}
	return alarmSource{
		entry: "from: 'kafka://" + cluster.ListenAddrs()[0] + "/k'", topic: "k",
		add: func(id int) { send(id, "1") },
		faults: []fault{
			{name: "another option", cause: func() { w.options = ", drop: [w]" }, undo: func() { w.options = "" }},
		},
	}
}

func postgresWithFaults(w *alarmWorld, db *peers.Database) alarmSource {
	db.Query("create table t (id int primary key, v int); create publication lake for table t")
	const dropSlots = "select pg_drop_replication_slot(slot_name) from pg_replication_slots where database = current_database()"
	dropSlot := func() {
		for db.Query("select count(*) from pg_replication_slots where active and database = current_database()")[0] != "0" {
			time.Sleep(10 * time.Millisecond) // its sender ends a moment after the cycle
		}
		db.Query(dropSlots)
	}
	w.Cleanup(dropSlot)
	address, err := url.Parse(db.Address())
	w.must(err)
	password, _ := address.User.Password()
	w.must(os.WriteFile(w.path("pgpass"), []byte("*:*:*:*:"+password), 0o600)) // advice has no password
	address.User, address.RawQuery = url.User(address.User.Username()), "passfile="+w.path("pgpass")
	column := "v"
	sql := func(statement string) func() { return func() { db.Query(statement) } }
	return alarmSource{
		entry: "from: '" + address.String() + "', publication: lake", topic: "public.t",
		add: func(id int) { db.Query(fmt.Sprintf("insert into t values (%d, 1)", id)) },
		faults: []fault{
			{name: "a lost slot", cause: func() {
				w.addRow()
				dropSlot()
			}},
			{name: "a renamed column", cause: func() {
				db.Query(fmt.Sprintf("alter table t rename %s to %[1]sx", column))
				column += "x"
			}},
			{name: "an heir", cause: sql("create table heir () inherits (t)"), undo: sql("drop table heir"), needsPerson: true},
		},
	}
}
