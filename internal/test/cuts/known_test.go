package cuts_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/ops/resync"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/test/pipelinetest"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

// The property says that all cuts give the same result. These tests say which one that is.

func newWorld(t *testing.T, options string) *world {
	t.Parallel()
	w := &world{pipelinetest.NewWorld(t, ""), rand.New(rand.NewPCG(1, 1))}
	w.reads("from: 's3://in/data/', " + options)
	return w
}

func (w *world) reads(options string) { w.Text = "sources: [{topic: t, " + options + "}]" }

// syncs adds a file with some lines, and checks the rows and the doubts after a cycle. The rows have only the column n.
func (w *world) syncs(name string, lines []string, rows string, doubts ...manifest.DoubtKind) {
	w.Helper()
	w.put("data/"+name, []byte(strings.Join(lines, "\n")+"\n"))
	w.Must(w.cycle())
	w.has("n", rows, doubts...)
}

func (w *world) has(column, rows string, doubts ...manifest.DoubtKind) {
	w.Helper()
	o := w.outcome(column)
	w.Equal("the rows and the doubts", []any{strings.NewReplacer(`{"id":`, "", "}=", "=").Replace(strings.Join(o.rows, " ")), o.doubts}, []any{rows, doubts})
}

func eventLine(op, table string, id, at int) string {
	key, after := fmt.Sprintf(`{"id":%d}`, id), fmt.Sprintf(`{"id":%d,"n":%d}`, id, at)
	if op == "t" {
		key = "null"
	}
	if op != "c" {
		after = "null"
	}
	return fmt.Sprintf(`{"key":%s,"value":{"op":%q,"after":%s,"source":{"name":"s","table":%q,"ts_ms":%d}}}`, key, op, after, table, begin+at)
}

func TestATruncateOfOneShardIsRefusedUnlessTheyAreOneTable(t *testing.T) {
	w := newWorld(t, "format: debezium")
	w.syncs("1.json", []string{eventLine("c", "a", 1, 1), eventLine("c", "b", 2, 2)}, "1=1 2=2")
	w.put("data/2.json", []byte(eventLine("t", "a", 0, 3)+"\n"+eventLine("c", "a", 3, 4)+"\n"))
	for range 2 {
		w.Equal("whether the refusal names the way out", strings.Contains(fmt.Sprint(w.cycle()), "one-table"), true)
		w.has("n", "1=1 2=2")
	}
	w.reads("from: 's3://in/data/', format: debezium, one-table: true")
	w.Must(w.cycle())
	w.has("n", "3=4")
	w.Audits("t", "source", "")
}

func TestATruncateBeforeASecondTableAlsoPassesAnAudit(t *testing.T) {
	w := newWorld(t, "format: debezium")
	w.syncs("1.json", []string{eventLine("c", "a", 1, 1), eventLine("t", "a", 0, 2), eventLine("c", "b", 2, 3)}, "2=3")
	w.Audits("t", "source", "")
}

func TestTheDeletesOfATruncateArePendingOnlyUntilTheyArePublished(t *testing.T) {
	for _, fold := range []string{"last", "all"} {
		t.Run(fold, func(t *testing.T) {
			w := newWorld(t, "format: debezium, set: {fold: "+fold+"}")
			w.syncs("1.json", []string{eventLine("c", "a", 1, 1), eventLine("t", "a", 0, 2)}, "")
			a := w.Audit("t")
			w.Must(a.Err)
			w.Equal("the pending keys", a.PendingKeys, int64(0))
		})
	}
}

func TestANullAfterATruncateIsNoFurtherEvent(t *testing.T) {
	w := newWorld(t, "format: debezium, set: {fold: all}")
	w.syncs("1.json", []string{eventLine("c", "a", 1, 1), eventLine("t", "a", 0, 2), `{"key":{"id":1},"value":null}`}, "")
	w.Equal("the messages", len(w.outcome("").log), 2)
}

func TestATruncateWithoutRowsIsRememberedAmongSmallFiles(t *testing.T) {
	w := newWorld(t, "format: debezium, set: {order: event_time}")
	w.put("data/2.json", []byte(eventLine("t", "a", 0, 5)+"\n"))
	w.syncs("3.json", []string{eventLine("c", "a", 2, 9)}, "2=9")
	w.syncs("1.json", []string{eventLine("c", "a", 1, 1)}, "1=1 2=9", manifest.DoubtMisleadingTime)
}

func TestAnEventThatTiesWithTheRowOfAResyncIsADoubt(t *testing.T) {
	event := func(n int) string {
		const layout = `{"key":{"id":1},"value":{"op":"u","after":{"id":1,"n":%d},"ts_ms":%d,"source":{"connector":"oracle","ts_ms":%d}}}`
		return fmt.Sprintf(layout, n, begin+n, begin)
	}
	w := newWorld(t, "format: debezium, set: {order: position}")
	w.syncs("2.json", []string{event(2), event(1)}, "1=1")
	w.Text = strings.Replace(w.Text, "position", "event_time", 1)
	w.SyncWith(pipeline.Env{Resync: "t"}, "")
	w.has("n", "1=2")
	w.syncs("3.json", []string{event(1)}, "1=1", manifest.DoubtMisleadingTime)
}

func TestTheNullOfALateDeleteKeepsTheNewerRow(t *testing.T) {
	w := newWorld(t, "format: debezium, set: {order: event_time}")
	w.syncs("1.json", []string{eventLine("c", "a", 1, 9), eventLine("d", "a", 1, 5)}, "1=9")
	w.syncs("2.json", []string{`{"key":{"id":1},"value":null}`}, "1=9")
	w.syncs("3.json", []string{eventLine("c", "a", 1, 10)}, "1=10")
	w.syncs("4.json", []string{`{"key":{"id":1},"value":null}`}, "")
}

func TestARowWithoutATimeDoesNotPartALateDeleteFromItsNull(t *testing.T) {
	lines := []string{
		eventLine("c", "a", 1, 9), eventLine("d", "a", 1, 5),
		`{"key":{"id":1},"value":{"op":"c","after":{"id":1,"n":0},"source":{"name":"s","table":"a"}}}`, `{"key":{"id":1},"value":null}`,
	}
	for cut := 1; cut < len(lines); cut++ {
		t.Run(fmt.Sprint(cut), func(t *testing.T) {
			w := newWorld(t, "format: debezium, set: {order: event_time}")
			w.put("data/1.json", []byte(strings.Join(lines[:cut], "\n")+"\n"))
			w.Must(w.cycle())
			w.syncs("2.json", lines[cut:], "1=9", manifest.DoubtUntimed)
		})
	}
}

func TestAnUpdateAfterALateDeleteIsExactInAnyCut(t *testing.T) {
	event := func(op, after string, at int) string {
		return fmt.Sprintf(`{"key":{"id":1},"value":{"op":%q,"after":%s,"source":{"connector":"postgresql","ts_ms":%d,"lsn":%d}}}`, op, after, begin+at, at)
	}
	lines := []string{
		event("c", `{"id":1,"n":7}`, 7), event("d", "null", 4), `{"key":{"id":1},"value":null}`, event("u", `{"id":1,"n":"__debezium_unavailable_value"}`, 10),
	}
	for cut := 1; cut < len(lines); cut++ {
		t.Run(fmt.Sprint(cut), func(t *testing.T) {
			w := newWorld(t, "format: debezium, set: {order: event_time}")
			w.syncs("1.json", lines[:cut], "1=7")
			w.syncs("2.json", lines[cut:], "1=7")
		})
	}
}

func TestALostUpdateIsADoubtUntilItsKeyChanges(t *testing.T) {
	w := newWorld(t, "format: debezium")
	lost := func(id int) string {
		return fmt.Sprintf(`{"key":{"id":%d},"value":{"op":"u","after":null,"source":{"connector":"mongodb"}}}`, id)
	}
	w.syncs("1.json", []string{eventLine("c", "a", 1, 1), eventLine("c", "a", 2, 2), eventLine("c", "a", 3, 3)}, "1=1 2=2 3=3")
	w.syncs("2.json", []string{lost(3), eventLine("d", "a", 3, 4)}, "1=1 2=2")
	w.syncs("3.json", []string{lost(1), lost(2)}, "1=1 2=2", manifest.DoubtLostUpdate)
	w.syncs("4.json", []string{eventLine("d", "a", 1, 5)}, "2=2", manifest.DoubtLostUpdate)
	w.syncs("5.json", []string{eventLine("c", "a", 2, 6)}, "2=6")
}

// writesAgo makes the next files as old as AWS DMS would, and returns the name of a change file of that time.
func (w *world) writesAgo(age time.Duration) string {
	at := time.Now().Add(-age).UTC()
	w.In.Now = func() time.Time { return at }
	return at.Format("20060102-150405000") + ".csv"
}

const dmsOptions = "key: id, delete-when: Op=D"

func TestChangesOfDMSFromBeforeALoadAreNotApplied(t *testing.T) {
	w := newWorld(t, dmsOptions)
	old := w.writesAgo(12 * time.Minute)
	w.put("data/"+old, []byte("Op,id,n\nU,1,5\nI,9,9\n"))
	w.writesAgo(2 * time.Minute)
	w.syncs("LOAD00000001.csv", []string{"id,n", "1,1"}, "1=1", manifest.DoubtLateFile)
	w.Must(w.In.Delete(w.Context(), "data/"+old))
	w.SyncWith(pipeline.Env{Resync: "t"}, "")
	w.syncs(w.writesAgo(time.Minute), []string{"Op,id,n", "I,2,2"}, "1=1 2=2")
	w.Equal("the warnings about the column Op", strings.Contains(w.Logged.String(), "no row has the column"), false)
}

func TestTheLoadAfterAnEmptyOneReplacesTheTable(t *testing.T) {
	w := newWorld(t, dmsOptions)
	w.writesAgo(9 * time.Hour)
	w.put("data/LOAD00000001.csv", []byte("id,n\n"))
	change := w.writesAgo(8 * time.Hour)
	w.syncs(change, []string{"Op,id,n", "I,1,1"}, "1=1")
	w.Must(w.In.Delete(w.Context(), "data/"+change))
	w.writesAgo(time.Hour)
	w.syncs("LOAD00000001.csv", []string{"id,n"}, "")
}

func TestTheLoadAfterAnEmptyFirstOneIsASecondLoad(t *testing.T) {
	t.Run("in its place", func(t *testing.T) {
		w := newWorld(t, dmsOptions)
		w.writesAgo(9 * time.Hour)
		w.put("data/LOAD00000001.parquet", parquetOf(schemaOf("#id", "#n"), nil))
		w.Must(w.cycle())
		w.writesAgo(time.Hour)
		w.put("data/LOAD00000001.parquet", parquetOf(schemaOf("#id", "#n"), []string{`{"id":2,"n":2}`}))
		w.Must(w.cycle())
		w.has("n", "2=2")
	})
	t.Run("beside it", func(t *testing.T) {
		w := newWorld(t, dmsOptions)
		w.writesAgo(9 * time.Hour)
		w.put("data/LOAD00000001.parquet", parquetOf(schemaOf("#id", "#n"), nil))
		w.Must(w.cycle())
		w.writesAgo(time.Hour)
		w.syncs("LOAD00000001.csv", []string{"id,n", "2,2"}, "2=2", manifest.DoubtLateFile)
	})
}

func TestTheDoubtAboutOldPartsEndsWhenDMSHasOverwrittenThem(t *testing.T) {
	tier.Slow(t)
	const late = manifest.DoubtLateFile
	begin := func(t *testing.T) *world {
		w := newWorld(t, dmsOptions)
		w.writesAgo(9 * time.Hour)
		w.put("data/LOAD00000001.csv", []byte("id,n\n1,1\n"))
		w.put("data/LOAD00000002.csv", []byte("id,n\n2,2\n"))
		w.put("data/LOAD00000003.csv", []byte("id,n\n3,3\n"))
		return w
	}
	for last, rows := range map[string]string{"4,4": "4=4", "3,3": "3=3", "3,3\n4,4": "3=3 4=4"} {
		for _, hasReadOldLoad := range []bool{true, false} {
			t.Run(fmt.Sprint(rows, " ", hasReadOldLoad), func(t *testing.T) {
				w := begin(t)
				if hasReadOldLoad {
					w.Must(w.cycle())
				}
				w.writesAgo(3 * time.Hour)
				w.syncs("LOAD00000001.csv", []string{"id,n", "1,10"}, "1=10 2=2 3=3", late)
				w.writesAgo(2 * time.Hour)
				w.syncs("LOAD00000002.csv", []string{"id,n", "2,20"}, "1=10 2=20 3=3", late)
				w.writesAgo(time.Hour)
				w.syncs("LOAD00000003.csv", []string{"id,n", last}, "1=10 2=20 "+rows)
				w.Audits("t", "source", "")
			})
		}
	}
	t.Run("unless it gets another case", func(t *testing.T) {
		w := begin(t)
		w.writesAgo(3 * time.Hour)
		w.syncs("LOAD00000001.csv", []string{"id,n", "1,10"}, "1=10 2=2 3=3", late)
		_, err := w.Topic("t").Commit(w.Context(), manifest.Change{Edit: manifest.Settle{Doubts: []manifest.Doubt{{Kind: late, Reason: "another"}}}})
		w.Must(err)
		w.put("data/LOAD00000002.csv", []byte("id,n\n2,20\n"))
		w.syncs("LOAD00000003.csv", []string{"id,n", "3,30"}, "1=10 2=20 3=30", late)
	})
	t.Run("unless it has another case", func(t *testing.T) {
		w := begin(t)
		w.syncs(w.writesAgo(8*time.Hour), []string{"Op,id,n", "I,5,5"}, "1=1 2=2 3=3 5=5")
		w.writesAgo(3 * time.Hour)
		w.syncs("LOAD00000001.csv", []string{"id,n", "1,10"}, "1=10 2=2 3=3", late)
		w.put("data/LOAD00000002.csv", []byte("id,n\n2,20\n"))
		w.syncs("LOAD00000003.csv", []string{"id,n", "3,30"}, "1=10 2=20 3=30", late)
	})
}

func TestACopyOfAnOldPartLeavesItsDoubt(t *testing.T) {
	const late = manifest.DoubtLateFile
	begin := func(t *testing.T) *world {
		w := newWorld(t, dmsOptions)
		w.writesAgo(9 * time.Hour)
		w.put("data/LOAD00000001.csv", []byte("id,n\n1,1\n"))
		w.syncs("LOAD00000002.csv", []string{"id,n", "2,2"}, "1=1 2=2")
		w.writesAgo(5 * time.Hour)
		w.syncs("LOAD00000001.csv", []string{"id,n", "1,10"}, "1=10 2=2", late)
		return w
	}
	t.Run("after changes", func(t *testing.T) {
		w := begin(t)
		w.syncs(w.writesAgo(4*time.Hour), []string{"Op,id,n", "I,5,5"}, "1=10 2=2 5=5", late)
		w.writesAgo(time.Hour)
		w.syncs("LOAD00000002.csv", []string{"id,n", "2,2"}, "1=10 2=2 5=5", late)
	})
	t.Run("with the first part", func(t *testing.T) {
		w := begin(t)
		w.writesAgo(time.Hour)
		w.put("data/LOAD00000001.csv", []byte("id,n\n1,10\n"))
		w.syncs("LOAD00000002.csv", []string{"id,n", "2,2"}, "1=10 2=2", late)
	})
}

func TestAnUnreadPartOfTheOldLoadIsADoubt(t *testing.T) {
	w := newWorld(t, dmsOptions)
	w.writesAgo(9 * time.Hour)
	w.syncs("LOAD00000001.csv", []string{"id,n", "1,1"}, "1=1")
	w.put("data/LOAD00000002.csv", []byte("id,n\n2,2\n"))
	w.writesAgo(time.Hour)
	w.syncs("LOAD00000001.csv", []string{"id,n", "1,10"}, "1=10 2=2", manifest.DoubtLateFile)
}

func TestALoadThatOnlyHasANewTimeReplacesNoUnreadChange(t *testing.T) {
	w := newWorld(t, dmsOptions)
	w.writesAgo(9 * time.Hour)
	w.syncs("LOAD00000001.csv", []string{"id,n", "1,1"}, "1=1")
	w.put("data/"+w.writesAgo(8*time.Hour), []byte("Op,id,n\nU,1,2\n"))
	w.writesAgo(time.Hour)
	w.put("data/LOAD00000001.csv", []byte("id,n\n1,1\n"))
	w.Must(w.cycle())
	w.has("n", "1=2")
	w.Audits("t", "source", "")
}

func TestACopyOfADMSFolderKeepsItsChanges(t *testing.T) {
	w := newWorld(t, dmsOptions)
	names := []string{w.writesAgo(5 * time.Hour), w.writesAgo(2 * time.Minute)}
	w.writesAgo(time.Minute)
	w.put("data/"+names[0], []byte("Op,id,n\nI,2,2\n"))
	w.put("data/"+names[1], []byte("Op,id,n\nU,1,5\n"))
	w.writesAgo(0)
	w.syncs("LOAD00000001.csv", []string{"id,n", "1,1"}, "1=5 2=2")
}

func TestADeleteOfDMSWithoutARuleIsADoubt(t *testing.T) {
	w := newWorld(t, "key: id")
	w.syncs("LOAD00000001.csv", []string{"id,n", "1,1", "2,2"}, "1=1 2=2")
	w.syncs("20260101-100000000.csv", []string{"Op,id,n", "U,1,3"}, "1=3 2=2")
	lines := append([]string{"Op,id,n"}, strings.Fields(strings.Repeat("U,1,4 ", 100)+"D,2,2")...) // far enough for a column batch
	w.syncs("20260101-110000000.csv", lines, "1=4 2=2", manifest.DoubtInput)
	w.reads("from: 's3://in/data/', " + dmsOptions)
	w.SyncWith(pipeline.Env{Resync: "t"}, "")
	w.has("n", "1=4")
}

func TestATruncateOfDMSIsADoubtEachTime(t *testing.T) {
	w := newWorld(t, dmsOptions)
	w.syncs("LOAD00000001.csv", []string{"id,n", "1,1"}, "1=1")
	last := "LOAD00000001.csv"
	for id := 2; id <= 3; id++ {
		w.Must(w.In.Delete(w.Context(), "data/"+last))
		last = fmt.Sprintf("2026010%d-100000000.csv", id)
		w.syncs(last, []string{"Op,id,n", fmt.Sprintf("I,%d,%[1]d", id)}, fmt.Sprintf("%d=%[1]d %d=%[2]d", id-1, id), manifest.DoubtEmptiedFolder)
		w.SyncWith(pipeline.Env{Resync: "t", Missing: resync.Delete}, "")
		w.has("n", fmt.Sprintf("%d=%[1]d", id))
	}
}

func TestWhoRemovesTheFilesOfDMSAcknowledgesThatOnce(t *testing.T) {
	w := newWorld(t, dmsOptions)
	w.syncs("LOAD00000001.csv", []string{"id,n", "1,1"}, "1=1")
	w.Must(w.In.Delete(w.Context(), "data/LOAD00000001.csv"))
	w.syncs("20260101-100000000.csv", []string{"Op,id,n", "U,1,2"}, "1=2", manifest.DoubtEmptiedFolder)
	w.acknowledges()
	w.Must(w.In.Delete(w.Context(), "data/20260101-100000000.csv"))
	w.syncs("20260102-100000000.csv", []string{"Op,id,n", "U,1,3"}, "1=3")
}

func TestTheBeforeImageOfDMSDeletesTheOldKey(t *testing.T) {
	w := newWorld(t, dmsOptions)
	w.syncs("LOAD00000001.csv", []string{"id,n", "1,1", "2,2"}, "1=1 2=2")
	w.syncs("20260101-100000000.csv", []string{"Op,id,n,BI_id", "U,7,1,1", "U,2,3,2"}, "2=3 7=1")
	w.Audits("t", "source", "")
}

func TestTheBeforeImageOfDMSMayHaveOnlySomeColumnsOfTheKey(t *testing.T) {
	w := newWorld(t, "key: 'id,part', delete-when: Op=D")
	w.put("data/LOAD00000001.csv", []byte("id,part,n\n1,a,1\n2,a,2\n"))
	w.put("data/20260101-100000000.csv", []byte("Op,id,part,n,BI_id\nU,2,a,3,2\nI,5,a,5,\nU,7,a,1,1\n"))
	w.Must(w.cycle())
	w.has("n", `"2","part":"a"=3 "5","part":"a"=5 "7","part":"a"=1`)
	w.Audits("t", "source", "")
}

// Oracle logs only the changed columns by default, and DMS writes the others as nulls. Nothing tells these from real ones.
func TestANullOfDMSReplacesAValueUnderEachFold(t *testing.T) {
	w := newWorld(t, dmsOptions+", null-text: 'NULL', set: {fold: partial}")
	w.syncs("LOAD00000001.csv", []string{"id,n", "1,1"}, "1=1")
	w.syncs("20260101-100000000.csv", []string{"Op,id,n", "U,1,NULL"}, "1=null")
}

func TestAColumnInTheMiddleOfHeaderlessFilesShiftsNoCell(t *testing.T) {
	w := newWorld(t, dmsOptions+", columns: [Op, id, n, note]")
	w.syncs("LOAD00000001.csv", []string{"1,1,x", "2,2,y"}, "1=1 2=2")
	w.syncs("20260101-100000000.csv", []string{"U,1,3,x"}, "1=3 2=2")
	w.reads("from: 's3://in/data/', " + dmsOptions + ", columns: [Op, id, zip, n, note]")
	w.syncs("20260102-100000000.csv", []string{"I,3,89073,4,z"}, "1=3 2=2 3=4")
	w.Audits("t", "source", "")
	w.SyncWith(pipeline.Env{Resync: "t"}, "")
	w.has("n", "1=3 2=2 3=4")
}

func TestAFileWithAnotherNameDoesNotUndoTheChangesOfDMSInSilence(t *testing.T) {
	w := newWorld(t, dmsOptions)
	w.writesAgo(time.Hour)
	w.put("data/initial.csv", []byte("Op,id,n\nI,1,1\n"))
	w.syncs(w.writesAgo(time.Minute), []string{"Op,id,n", "U,1,2"}, "1=1", manifest.DoubtFileOrder)
}

func TestAnExplicitNullClearsItsColumnInAnySpelling(t *testing.T) {
	for _, schema := range []string{"", ", schema: 'id long, Name string'"} {
		t.Run(schema, func(t *testing.T) {
			w := newWorld(t, "key: id, set: {fold: partial"+schema+"}")
			w.syncs("1.ndjson", []string{`{"id":1,"Name":"a"}`, `{"id":2,"Name":"b"}`}, "1= 2=")
			w.syncs("2.ndjson", []string{`{"id":1,"name":null}`, `{"id":2,"name":"c"}`}, "1= 2=")
			w.Equal("the column", w.column("Name"), "[c null]")
		})
	}
}

const paymentSchema = `{"type":"record","name":"Event","fields":[{"name":"what","type":["null",
	{"type":"record","name":"Paid","fields":[{"name":"amount","type":"long"}]},
	{"type":"record","name":"Refunded","fields":[{"name":"amount","type":"long"}]}]}]}`

// sends makes the file read some records from Kafka, with the schemas of a registry, and returns what sends some of them.
func (w *world) sends(options string, records []record, schemas ...string) func(from, to int) {
	from, take := inKafka(w.registry(schemas...)+options, records)(w)
	w.reads(from)
	return take
}

func TestAUnionKeepsItsBranchFromTheFirstResyncOn(t *testing.T) {
	w := newWorld(t, "")
	take := w.sends("", []record{{[]byte("a"), framed(1, 1, 5)}, {[]byte("b"), framed(1, 2, 5)}, {[]byte("c"), framed(1, 0)}}, paymentSchema)
	take(0, 1)
	w.Must(w.cycle())
	w.has("what", `a={"Paid":{"amount":5}}`)

	// Release 0.5.0 has stored no facts.
	text, err := w.Latest("t").Reading(w.Context())
	w.Must(err)
	text = strings.ReplaceAll(text, `"facts"`, `"none"`)
	_, err = w.Topic("t").Commit(w.Context(), manifest.Change{Edit: manifest.Append{After: w.Latest("t").Last, Reading: manifest.Reading{Text: text}}})
	w.Must(err)
	take(1, 3)
	w.Must(w.cycle())
	w.has("what", `a={"Paid":{"amount":5}} b={"amount":5} c=null`)

	w.SyncWith(pipeline.Env{Resync: "t"}, "")
	w.has("what", `a={"Paid":{"amount":5}} b={"Refunded":{"amount":5}} c=null`)
	w.Equal("whether older programs are kept out", strings.Contains(fmt.Sprint(w.Latest("t").Features()), "schema_rules"), true)
}

func TestARenamedFieldOfAvroHasOneColumn(t *testing.T) {
	records := []record{{[]byte("a"), framed(1, "x")}, {[]byte("b"), framed(3, "y", "USD")}}
	for name, carry := range map[string]func(string, []record) carrier{"Kafka": inKafka, "Pulsar": inPulsar} {
		for _, perCycle := range []int{1, 2} {
			t.Run(fmt.Sprint(name, perCycle), func(t *testing.T) {
				w := newWorld(t, "")
				from, take := carry(w.registry(orderSchemas...), records)(w)
				w.reads(from)
				for i := 0; i < len(records); i += perCycle {
					take(i, i+perCycle)
					w.Must(w.cycle())
				}
				w.Equal("the columns", []any{w.column("title"), w.column("currency"), w.column("name")}, "[[x y] [EUR USD] []]")
				types, err := w.Latest("t").DeclaredTypes(w.Context())
				w.Must(err)
				w.Equal("how many fields are declared", len(types.Fields), 2)
			})
		}
	}
}

func TestADroppedFieldStaysDroppedWhenItsParentIsRenamed(t *testing.T) {
	const place = `{"type":"record","name":"Place","fields":[{"name":"street","type":"string"},{"name":"city","type":"string"}]}`
	schemas := []string{
		`{"type":"record","name":"R","fields":[{"name":"addr","type":` + place + `}]}`,
		`{"type":"record","name":"R","fields":[{"name":"address","aliases":["addr"],"type":` + place + `}]}`,
	}
	w := newWorld(t, "")
	take := w.sends(", drop: [addr.street]", []record{{[]byte("a"), framed(1, "s", "x")}, {[]byte("b"), framed(2, "s", "y")}}, schemas...)
	take(0, 1)
	w.Must(w.cycle())
	take(1, 2)
	w.Equal("whether the new path is named", strings.Contains(fmt.Sprint(w.cycle()), `to "address.street"`), true)
	w.Text = strings.Replace(w.Text, "addr.street", "addr.street, address.street", 1)
	w.SyncWith(pipeline.Env{Resync: "t"}, "")
	w.has("address", `a={"city":"x"} b={"city":"y"}`, manifest.DoubtLostColumn)
}

func TestAJSONSchemaGivesEventsDatesAndDecimals(t *testing.T) {
	w := newWorld(t, "")
	const schema = `{"type":"object","properties":{"op":{"type":"string"},"after":{"oneOf":[{"type":"null"},{"$ref":"#/definitions/row"}]}},
		"definitions":{"row":{"type":"object","properties":{"day":{"type":"integer","title":"io.debezium.time.Date","connect.type":"int32"},
		"price":{"type":"number","title":"org.apache.kafka.connect.data.Decimal","connect.type":"bytes","connect.parameters":{"scale":"2"}}}}}}`
	event := append(framed(1), `{"op":"c","after":{"id":1,"day":20000,"price":"BNI="}}`...)
	w.sends(", value: debezium", []record{{[]byte(`{"id":1}`), event}}, schema)(0, 1)
	w.Must(w.cycle())
	w.has("", `1=1,"day":"2024-10-04","price":12.34}`) // has leaves out each {"id":
}

func TestFramedValuesWithoutARegistryGetAWarning(t *testing.T) {
	w := newWorld(t, "")
	from, take := inKafka("", []record{{[]byte("a"), framed(1, "x")}})(w)
	w.reads(from)
	take(0, 1)
	w.Must(w.cycle())
	w.HasLogged("schema registry")
}

// column returns the sorted cells of a column of the table, or none if it lacks the column.
func (w *world) column(name string) (cells []string) {
	w.Helper()
	w.Audits("t", w.Audit("t").Against, "") // so the files of the table have what a builder makes
	schema, err := w.Latest("t").TableColumns(w.Context())
	w.Must(err)
	rows := columns.NewBuilder(schema)
	for m, err := range source.Read(w.Context(), w.Topic("t"), readerlib.Options{View: readerlib.Latest}) {
		w.Must(err)
		rows.Add(&m)
	}
	batch := rows.LendBatch()
	for _, at := range batch.Schema().FieldIndices(name) {
		for i := range int(batch.NumRows()) {
			cells = append(cells, strings.Trim(batch.Column(at).ValueStr(i), "()"))
		}
	}
	slices.Sort(cells)
	return cells
}

// docs/guarantees.md lists this case as one that goes undetected.
func TestAnAuditFindsAKeyThatALateRowHasBroughtBack(t *testing.T) {
	w := newWorld(t, "format: debezium, set: {order: event_time, tombstone_retention: 0s}")
	w.syncs("1.json", []string{eventLine("c", "a", 1, 1), eventLine("d", "a", 1, 5)}, "")
	w.syncs("2.json", []string{eventLine("c", "a", 1, 3)}, "1=3")
	a := w.Audit("t")
	w.Equal("what the audit has found", []any{a.Against, a.Extra}, "[source 1]")

	w.SyncWith(pipeline.Env{Resync: "t"}, "")
	w.has("n", "")
}
