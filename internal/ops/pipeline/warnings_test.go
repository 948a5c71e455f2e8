package pipeline_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

// putText writes a file of the bucket as it is.
func (w *world) putText(key, text string) {
	w.Must(w.In.Delete(w.Context(), key))
	w.Must(w.In.Put(w.Context(), key, strings.NewReader(text)))
}

// wantDoubts runs a cycle, which may fail, and checks the kinds of the doubts of its only topic. It returns their reasons.
func (w *world) wantDoubts(env pipeline.Env, want string) string {
	w.Helper()
	report, err := w.Try(w.Context(), env)
	w.Must(err)
	var kinds, reasons []string
	for _, d := range report.Results[0].Doubts {
		kinds, reasons = append(kinds, string(d.Kind)), append(reasons, d.Reason)
	}
	if got := strings.Join(kinds, " "); got != want {
		w.Fatalf("the doubts are %q, want %q; %q, %v", got, want, reasons, report.Errors())
	}
	return strings.Join(reasons, "\n")
}

func (w *world) acknowledge(name string) {
	w.Helper()
	_, err := w.Runner.Acknowledge(w.Context(), w.Topic(name), nil)
	w.Must(err)
}

func TestOnlyNewRecordsRaiseADoubt(t *testing.T) {
	for name, c := range map[string]struct{ keys, file, before, text, more, kind string }{
		"a reject":         {"key: id, rejects: bad", "csv", "", "id,n\n1,a\n,private\n", "2,b\n", "rejected_records"},
		"only a reject":    {"key: id, rejects: bad", "csv", "id,n\n1,a\n", "id,n\n,private\n", "2,b\n", "rejected_records"},
		"two headers":      {"key: id", "csv", "", "id,title\n\nid,n\n1,private\n", "2,b\n", "unsure_input"},
		"another spelling": {"key: id", "csv", "id,n\n17,a\n", "id,n\n17.0,private\n", "18,b\n", "unsure_input"},
		"no key":           {"format: ndjson", "ndjson", "", `{"value":"private"}` + "\n", `{"key":"a","value":"b"}` + "\n", "unsure_input"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, "sources: [{from: s3://in/t/, "+c.keys+"}]")
			if c.before != "" {
				w.putText("t/1."+c.file, c.before)
				w.wantDoubts(pipeline.Env{}, "")
			}
			file := "t/2." + c.file
			w.putText(file, c.text)
			w.wantDoubts(pipeline.Env{DryRun: true}, c.kind)
			reason := w.wantDoubts(pipeline.Env{}, c.kind)
			if !strings.Contains(reason, file+": line") || strings.Contains(reason, "private") {
				t.Errorf("the reason is %q, want the place and no value", reason)
			}
			w.wantDoubts(pipeline.Env{}, c.kind)
			w.acknowledge("t")
			w.putText(file, c.text+c.more)
			w.wantDoubts(pipeline.Env{DryRun: true}, "")
			w.wantDoubts(pipeline.Env{}, "")
		})
	}
}

func TestRecordsWithoutKeysAreNoDoubtWithoutATable(t *testing.T) {
	w := newWorld(t, "sources: [{from: s3://in/t/, set: {publish: false}}]")
	w.putText("t/1.ndjson", `{"value":"a"}`+"\n")
	w.wantDoubts(pipeline.Env{}, "")
}

func TestASkippedNullIsADoubtUnlessDeletesComeAsRows(t *testing.T) {
	for keys, want := range map[string]string{"key: id": "unsure_input", "key: id, delete-when: op=d": ""} {
		w := newWorld(t, "sources: [{from: 'kafka://${KAFKA}/t', "+keys+"}]")
		b := w.startBroker("KAFKA")
		b.create(1, "t")
		send := func(value []byte) {
			w.Must(b.client.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Key: []byte("shard-7"), Value: value}).FirstErr())
		}
		send([]byte(`{"id":1,"op":"c"}`))
		w.wantDoubts(pipeline.Env{}, "")
		send(nil)
		w.wantDoubts(pipeline.Env{}, want)
	}
}

func TestMorePartitionsAreADoubtUnlessTheyAreMerged(t *testing.T) {
	for keys, want := range map[string]string{"merge-partitions: false": "unsure_input", "merge-partitions: true": ""} {
		w := newWorld(t, "sources: [{from: 'kafka://${KAFKA}/t', value: debezium, "+keys+"}]")
		b := w.startBroker("KAFKA")
		b.create(1, "t")
		b.send("t", 2, 1)
		w.wantDoubts(pipeline.Env{}, "")
		_, err := b.admin.UpdatePartitions(t.Context(), 2, "t")
		w.Must(err)
		w.wantDoubts(pipeline.Env{}, want)
		w.acknowledge("t")
		w.wantDoubts(pipeline.Env{}, "")
	}
}

func TestAFileThatHasShrunkIsADoubt(t *testing.T) {
	w := newWorld(t, "sources: ["+stock+"]")
	w.put("stock/1.csv", "I,a,1 I,b,2")
	w.wantDoubts(pipeline.Env{}, "")
	w.put("stock/1.csv", "I,a,1")
	w.wantDoubts(pipeline.Env{}, "unsure_input")
	w.acknowledge("stock")
	w.wantDoubts(pipeline.Env{}, "")
}

func TestACleanSnapshotSettlesTheDoubtOfRejectsAndARestoreBringsItBack(t *testing.T) {
	w := newWorld(t, "sources: [{from: s3://in/t/, key: id, snapshot: true, rejects: bad}]")
	w.put("t/all.csv", "I,a,1 I,,2")
	w.wantDoubts(pipeline.Env{}, "rejected_records")
	suspect := w.Latest("t").Version
	w.wantDoubts(pipeline.Env{}, "rejected_records")
	w.acknowledge("t")
	w.wantDoubts(pipeline.Env{}, "")

	w.put("t/all.csv", "I,a,1 I,,22")
	w.wantDoubts(pipeline.Env{}, "rejected_records")
	w.put("t/all.csv", "I,a,1")
	w.wantDoubts(pipeline.Env{}, "")

	restore := func() int {
		_, err := w.Runner.Restore(t.Context(), w.Topic("t"), jobs.RestoreOptions{Version: readerlib.Numbered(suspect)})
		w.Must(err)
		return len(w.Latest("t").Doubts)
	}
	w.Equal("doubts after a restore that changes no row", restore(), 0)
	w.put("t/all.csv", "I,a,1 I,b,2")
	w.wantDoubts(pipeline.Env{}, "")
	w.Equal("doubts after a restore", restore(), 2)
	w.doubts(manifest.DoubtRejects, manifest.DoubtRestored)
}

func TestWarningsNameTheKeysOfTheFile(t *testing.T) {
	const truncate = `{"metadata":{"record-type":"control","operation":"truncate-table"}}` + "\n"
	for _, c := range []struct{ keys, file, text, want string }{
		{"key: id", "1.csv", "id;a;b\n1;1,5;1.200\n", "with `decimal-mark: comma` or `decimal-mark: point`"},
		{"key: id", "1.csv", "id,name\n1,M\xfcller\n", "as in `encoding: windows-1250`"},
		{"key: id, delete-when: Op=D", "1.csv", "id\n1\n", "of `delete-when`, so"},
		{"key: data.id", "1.ndjson", truncate, "`rejects` goes on"},
		{"format: ndjson", "1.ndjson", `{"value":"a"}` + "\n", "option key"},
	} {
		w := newWorld(t, "sources: [{from: s3://in/t/, "+c.keys+"}]")
		w.putText("t/"+c.file, c.text)
		report, err := w.Try(t.Context(), pipeline.Env{})
		w.Must(err)
		said := w.Logged.String()
		for _, err := range report.Errors() {
			said += err.Error()
		}
		if !strings.Contains(said, c.want) || strings.Contains(strings.NewReplacer("--resync", "", "--sync", "").Replace(said), "--") {
			t.Errorf("with %s: got %s, want %s and no flag of ingest", c.keys, said, c.want)
		}
	}
}

func TestAResyncThatFailsLeavesTheHealthAsItWas(t *testing.T) {
	w := newWorld(t, "sources: ["+stock+"]")
	w.put("stock/1.csv", "I,a,1")
	w.Sync("stock:synced")
	w.Must(w.In.Delete(t.Context(), "stock/1.csv"))
	w.Equal("the health", w.SyncWith(pipeline.Env{Resync: "stock"}, "stock:failed")[0].Health, "ok")
	w.Text = "sources: [{from: s3://in/stock/, key: n}]"
	w.Sync("stock:failed")
	w.Equal("the health", w.SyncWith(pipeline.Env{Resync: "stock"}, "stock:failed")[0].Health, "failing")
	w.Equal("the health after a dry run", w.SyncWith(pipeline.Env{Resync: "stock", DryRun: true}, "stock:failed")[0].Health, "failing")
}

func TestRecordsWithoutTheKeysOfTheirRowsAreADoubtUnlessPartitionsAreMerged(t *testing.T) {
	for _, c := range []struct {
		partitions int32
		keys, want string
	}{
		{2, ", merge-partitions: false", "unsure_input"},
		{1, ", merge-partitions: false", ""},
		{2, "", ""},
	} {
		w := newWorld(t, "sources: [{from: 'kafka://${BROKER}/t', key: id"+c.keys+"}]")
		b := w.startBroker("BROKER")
		b.create(c.partitions, "t")
		for range 2 {
			w.Must(b.client.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte(`{"id":1}`)}).FirstErr())
		}
		w.wantDoubts(pipeline.Env{}, c.want)
		w.wantDoubts(pipeline.Env{}, c.want)
	}
}

func TestRecordsBehindAnOpenTransactionAreNotUpToDate(t *testing.T) {
	for _, merges := range []string{"true", "false"} {
		w := newWorld(t, "sources: [{from: 'kafka://${KAFKA}/t', value: debezium, merge-partitions: "+merges+"}]")
		b := w.startBroker("KAFKA")
		b.create(1, "t")
		b.send("t", 1, 1)
		w.Sync("t:synced")
		producer, err := kgo.NewClient(kgo.SeedBrokers(w.Variables["KAFKA"]), kgo.TransactionalID("open"))
		w.Must(err)
		t.Cleanup(producer.Close)
		w.Must(producer.BeginTransaction())
		w.Must(producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Key: []byte(`{"id":0}`)}).FirstErr())
		b.send("t", 2, 2)
		w.Sync("t:behind")
		w.Equal("the log has the reason", strings.Contains(w.Logged.String(), "open transaction"), true)
		w.Must(producer.EndTransaction(t.Context(), kgo.TryCommit))
		w.Sync("t:synced")
		w.Sync("t:up_to_date")
	}
}

func TestAValueThatIsNoObjectGetsAWarningInATableWithFields(t *testing.T) {
	for first, wantsWarning := range map[string]bool{`{"n":1}`: true, "plain": false} {
		w := newWorld(t, "sources: [{from: 'kafka://${KAFKA}/t'}]")
		b := w.startBroker("KAFKA")
		b.create(1, "t")
		for _, value := range []string{first, "not JSON"} {
			w.Must(b.client.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Key: []byte("k"), Value: []byte(value)}).FirstErr())
			w.Sync("t:synced")
		}
		w.Equal("a warning", strings.Contains(w.Logged.String(), "no valid JSON objects"), wantsWarning)
	}
}

func TestAnExcludedTopicHasNoAlarmAfterAnOutage(t *testing.T) {
	tier.Slow(t)
	w := newWorld(t, "sources: [{from: 'kafka://${KAFKA}/*', value: debezium}]")
	b := w.startBroker("KAFKA")
	b.create(1, "a", "b")
	b.send("a", 1, 1)
	b.send("b", 1, 1)
	w.Sync("a:synced b:synced")
	w.Text = "sources: [{from: 'kafka://${KAFKA}/*', value: debezium, exclude: [b]}]"
	w.Sync("a:up_to_date")
	b.Close()
	report, err := w.Try(t.Context(), pipeline.Env{})
	w.Must(err)
	var states []string
	for _, s := range report.Sources {
		states = append(states, fmt.Sprint(s.Topic, " ", s.State, " ", s.IsExcluded))
	}
	w.Equal("sources", strings.Join(states, ", "), "a failing false")
}
