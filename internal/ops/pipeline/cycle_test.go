package pipeline_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/ops/health/lag"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/kafka"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/count"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

const shop = "{from: kafka://${BROKER}/shop.*, value: debezium, set: {fold: partial}}"

func TestAPatternFollowsTheTopicsOfKafka(t *testing.T) {
	tier.Slow(t)
	w := newWorld(t, "sources: ["+shop+", "+stock+"]")
	b := w.startBroker("BROKER")
	w.Sync(":waiting stock:waiting")
	b.create(3, "shop.a", "shopping")
	b.send("shop.a", 2, 1)
	w.put("stock/1.csv", "I,a,1")
	before := w.Objects("")
	plan := w.SyncWith(pipeline.Env{DryRun: true}, "shop.a:planned stock:planned")[0]
	w.Equal("the plan", []any{plan.Backlog.Records, plan.Steps, plan.Set}, "[2 [create ingest compact publish] [fold=partial]]")
	w.Equal("the store after a dry run", w.Objects(""), before)
	w.Sync("shop.a:synced stock:synced")

	b.create(1, "shop.b")
	w.Sync("shop.a:up_to_date shop.b:synced stock:up_to_date")
	b.send("shop.b", 1, 7)
	_, err := b.admin.DeleteTopic(t.Context(), "shop.a")
	w.Must(err)
	w.Sync("shop.a:gone shop.b:synced stock:up_to_date")
	report, err := w.Try(t.Context(), pipeline.Env{})
	w.Must(err)
	w.Equal("the lag of a source that is gone", report.Sources[0].State, "failing")
	w.Has("shop.a", "0=1 1=1")
	w.Has("shop.b", "0=7")

	b.create(3, "shop.a")
	w.Equal("another topic of that name is refused", errors.Is(w.Sync("shop.a:failed shop.b:up_to_date stock:up_to_date")[0].Err, kafka.ErrLost), true)
	b.Close()
	w.put("stock/2.csv", "U,a,2")
	results := w.Sync("shop.a:failed shop.b:failed stock:synced")
	w.Has("stock", "a=2")
	w.Equal("errors", len(pipeline.Report{Results: results}.Errors()), 1)
	if all := fmt.Sprintf("%v %s %s", results, &w.Logged, w.Objects("")); strings.Contains(all, w.Variables["BROKER"]) {
		t.Error("the value of a variable was printed or stored")
	}
}

func TestEachTopicHasOneSource(t *testing.T) {
	w := newWorld(t, `defaults: {value: debezium}
sources:
- {from: kafka://${BROKER}/*, exclude: [skip*]}
- {from: kafka://${BROKER}/b, topic: own, set: {fold: first}}
- {from: kafka://${BROKER}/c, merge-partitions: false}
- {from: kafka://${OTHER}/*}`)
	b, other := w.startBroker("BROKER"), w.startBroker("OTHER")
	b.create(2, "a", "b", "c", "skipped", "_schemas")
	b.send("c", 4, 1)
	w.Sync(":waiting a:synced c-partition-0:synced c-partition-1:synced own:synced")
	w.Equal("messages", w.messages("c-partition-0")+w.messages("c-partition-1"), 4)
	other.create(1, "a")
	failed := w.Sync(":failed a:up_to_date c-partition-0:up_to_date c-partition-1:up_to_date own:up_to_date")[0]
	w.Equal(failed.Err.Error(), strings.Contains(failed.Err.Error(), `line 3 has the topic "a"`), true)
}

func TestADryRunFindsAWrongColumn(t *testing.T) {
	w := newWorld(t, "sources: [{from: s3://in/stock/, key: sku}]")
	w.put("stock/1.csv", "I,a,1")
	err := w.SyncWith(pipeline.Env{DryRun: true}, "stock:failed")[0].Err
	w.Equal(err.Error(), strings.Contains(err.Error(), "sku"), true)
}

func TestADryRunFindsKeysThatTheTopicWouldRefuse(t *testing.T) {
	w := newWorld(t, "sources: ["+stock+", {from: kafka://${BROKER}/a}]")
	b := w.startBroker("BROKER")
	b.create(2, "a")
	b.send("a", 1, 1)
	w.put("stock/1.csv", "I,a,1")
	w.Sync("a:synced stock:synced")
	w.SyncWith(pipeline.Env{DryRun: true}, "a:up_to_date stock:up_to_date")
	w.Text = "sources: [{from: s3://in/stock/, key: n}, {from: kafka://${BROKER}/a, value: debezium}]"
	for _, r := range w.SyncWith(pipeline.Env{DryRun: true}, "a:failed stock:failed") {
		w.Equal(r.Err.Error(), errors.Is(r.Err, source.ErrRebound), true)
	}
}

func TestShardsDivideTheTopics(t *testing.T) {
	w := newWorld(t, "sources: ["+shop+", "+stock+"]")
	w.startBroker("BROKER").create(1, "shop.a", "shop.b", "shop.c", "shop.d", "shop.e")
	w.put("stock/1.csv", "I,a,1")
	var all []string
	for i := range 3 {
		results := w.SyncWith(pipeline.Env{Shard: pipeline.Shard{Index: i, Count: 3}}, "")
		w.Equal("a shard has a part", len(results) < 6, true)
		for _, r := range results {
			all = append(all, r.Topic)
		}
	}
	w.Equal("topics", slices.Sorted(slices.Values(all)), "[shop.a shop.b shop.c shop.d shop.e stock]")
}

func TestCyclesTakeFewRequests(t *testing.T) {
	tier.Slow(t)
	w := newWorld(t, "sources: ["+shop+"]")
	b := w.startBroker("BROKER")
	atMost := func(what string, most int64) {
		store := count.New(w.Store)
		w.SyncWith(pipeline.Env{Store: store}, "")
		if used := store.Snapshot(); used.Requests() > most {
			t.Errorf("%s: %d requests, want at most %d: %+v", what, used.Requests(), most, used)
		}
	}
	b.create(12, "shop.a")
	b.send("shop.a", 1000, 0)
	w.Sync("shop.a:synced")
	for n := range 12 { // with roll-ups, and a checkpoint of the table
		b.send("shop.a", 240, n)
		atMost("240 changes over 12 partitions", 52)
	}
	b.send("shop.a", 1, -1) // a tombstone that waits is no work
	for i := range 199 {
		b.create(1, fmt.Sprint("shop.", i))
	}
	w.Sync("")
	w.Advance(15 * time.Minute)
	atMost("200 idle topics", 200*4+6)
}

func TestDeletesInEachCycleDoNotPileUpSegments(t *testing.T) {
	tier.Slow(t)
	const cycles = 30
	w := newWorld(t, "sources: ["+stock+"]")
	store := count.New(w.Store)
	for n := range cycles {
		w.put(fmt.Sprintf("stock/%02d.csv", n), fmt.Sprintf("I,a%d,1 I,b%[1]d,1 D,a%d,1", n, n-1))
		w.SyncWith(pipeline.Env{Store: store}, "stock:synced")
		w.Advance(time.Minute)
	}
	if n, mean := w.Latest("stock").CompactedTotals().Items, store.Snapshot().Requests()/cycles; n > 9 || mean > 60 {
		t.Errorf("%d segments, and %d requests a cycle", n, mean)
	}
	w.Advance(23 * time.Hour)
	w.Sync("stock:up_to_date")
	w.Equal("rows with the tombstones", w.Latest("stock").CompactedTotals().Live, 2*cycles+1)
	w.Advance(time.Hour)
	w.Sync("stock:synced")
	w.Equal("rows", w.Latest("stock").CompactedTotals().Live, cycles+1)
}

func TestTheTableFollowsWhatOthersDoToItsTopic(t *testing.T) {
	w, ctx := newWorld(t, "sources: ["+stock+"]"), t.Context()
	w.put("stock/1.csv", "I,a,1 I,b,1 I,c,1")
	w.Sync("stock:synced")
	first := w.Latest("stock").Version
	w.put("stock/2.csv", "U,a,2 D,b,1")
	w.Sync("stock:synced")

	_, err := w.Runner.Restore(ctx, w.Topic("stock"), jobs.RestoreOptions{Version: readerlib.Numbered(first)})
	w.Must(err)
	_, err = w.Runner.Run(ctx, w.Topic("stock"), jobs.RunOptions{}) // which does not publish
	w.Must(err)
	w.Sync("stock:synced")
	w.Has("stock", "a=1 b=1 c=1")

	_, err = w.Runner.Erase(ctx, w.Topic("stock"), [][]byte{[]byte("c")}, jobs.EraseOptions{})
	w.Must(err)
	w.Advance(8 * 24 * time.Hour)
	w.Equal("steps", w.Sync("")[0].Steps, "[compact publish trim gc verify]")
	w.Has("stock", "a=1 b=1")

	w.Replace("tables/", nil)
	w.Sync("stock:synced")
	w.Replace("sync/", nil)
	w.Sync("stock:up_to_date")
	w.Has("stock", "a=1 b=1")

	w.Must(w.Topic("stock").Delete(ctx, manifest.Change{}))
	w.Sync("stock:synced")
	w.Has("stock", "a=2 c=1")

	w.Text = "sources: [{from: s3://in/other/}]"
	w.Sync("other:waiting")
	w.Has("stock", "a=2 c=1")
	w.Must(w.Topic("stock").Delete(ctx, manifest.Change{}))
	w.Sync("other:waiting")
	w.Equal("marks", len(w.Objects("sync/")), 0)
}

func TestTopicsGetTheSettingsOfTheFile(t *testing.T) {
	w := newWorld(t, "")
	with := func(defaults string) { w.Text = "defaults: {" + defaults + "}\nsources: [" + stock + "]" }
	with("publish: false")
	w.put("stock/1.csv", "I,a,1")
	w.Sync("stock:synced")
	w.Equal("files of tables", len(w.Objects("tables/")), 0)

	with("fold: first, min_lag: 10m, value_retention: 1h")
	w.put("stock/2.csv", "U,a,2 I,b,2")
	w.Equal("rows within min_lag", *w.Sync("stock:synced")[0].Rows, 1)
	w.Advance(11 * time.Minute)
	w.Sync("stock:synced")
	w.Has("stock", "a=1 b=2")
	w.Advance(time.Hour)
	w.Sync("stock:synced")
	w.Has("stock", "")

	with("order: event_time") // the topic keeps its fold
	w.put("stock/3.csv", "I,c,3")
	w.Equal("refused", errors.Is(w.Sync("stock:failed")[0].Err, manifest.ErrSetting), true)
	w.Equal("messages", w.messages("stock"), 3)
}

func TestSnapshotsDeleteOnlyWhatIsMeant(t *testing.T) {
	w := newWorld(t, "sources: [{from: s3://in/all.csv, key: id, snapshot: true}]")
	w.Sync("all:failed")
	w.put("all.csv", "I,a,1 I,b,1 I,c,1 I,d,1")
	w.Sync("all:synced")
	w.put("all.csv", "I,a,2 I,b,1 I,c,1")
	w.Equal("messages", w.Sync("all:synced")[0].Messages, 2)
	w.Sync("all:up_to_date")
	w.put("all.csv", "I,a,2")
	for range 2 {
		w.Equal("refused", errors.Is(w.Sync("all:failed")[0].Err, ingest.ErrDeletes), true)
	}
	w.Has("all", "a=2 b=1 c=1")
}

func TestABadFileStopsOnlyItsSource(t *testing.T) {
	w := newWorld(t, "sources: ["+stock+", {from: s3://in/stock/, topic: lax, key: id, rejects: bad}]")
	w.put("stock/1.csv", "I,a,1")
	w.put("stock/2.csv", "I,b,1 I,c,1,1,1")
	w.put("stock/3.csv", "U,a,3")
	w.Equal("rejected", w.Sync("lax:failed stock:failed")[0].Rejected, 1)
	w.Sync("lax:up_to_date stock:failed")
	w.Has("lax", "a=3 b=1")
	w.Has("stock", "a=1")
}

func TestDamageIsReportedUntilItIsRepaired(t *testing.T) {
	w := newWorld(t, "sources: ["+stock+"]")
	w.put("stock/1.csv", "I,a,1")
	w.Sync("stock:synced")
	folder := string(w.Topic("stock").ID()) + "/d/"
	good, bad := w.Objects(folder), w.Objects(folder)
	for _, body := range bad {
		clear(body[len(body)/4 : len(body)/2])
	}
	for _, damage := range []struct {
		objects map[string][]byte
		after   time.Duration
	}{{nil, 6 * time.Hour}, {bad, 7 * 24 * time.Hour}} {
		w.Replace(folder, damage.objects)
		w.Advance(damage.after)
		w.Sync("stock:failed")
		w.Sync("stock:failed")
		w.Replace(folder, good)
		w.Sync("stock:up_to_date")
	}
}

func TestTheStoreStopsGrowing(t *testing.T) {
	tier.Slow(t)
	tier.Bubble(t, func(t *testing.T) {
		w := newWorld(t, "defaults: {retention: 7d}\nsources: ["+stock+"]")
		var most [2]int // objects in the days 20 to 39, and 40 to 59
		for day := range 60 {
			w.put(fmt.Sprintf("stock/%02d.csv", day), fmt.Sprintf("U,a,%d I,%[1]d,1 D,%d,1", day, day-1))
			w.Sync("stock:synced")
			if time.Sleep(24 * time.Hour); day >= 20 {
				most[day/40] = max(most[day/40], len(w.Objects("")))
			}
		}
		w.Equal(fmt.Sprint("objects ", most), most[1] <= most[0]+most[0]/10, true)
		w.Equal("messages of a week", w.messages("stock") <= 3*8, true)
	})
}

func TestTheRowsOfAnUnchangedSnapshotDoNotExpire(t *testing.T) {
	w := newWorld(t, "sources: [{from: s3://in/all.csv, key: id, snapshot: true, set: {value_retention: 2d}}]")
	w.put("all.csv", "I,a,1")
	for range 12 {
		w.Sync("")
		w.Has("all", "a=1")
		w.Advance(9 * time.Hour)
	}
}

func TestAnUnchangedSnapshotBringsNoErasedKeyBack(t *testing.T) {
	w := newWorld(t, "sources: [{from: s3://in/all.csv, key: id, snapshot: true, set: {value_retention: 2d}}]")
	w.put("all.csv", "I,a,1 I,b,1")
	w.Sync("")
	_, err := w.Runner.Erase(t.Context(), w.Topic("all"), [][]byte{[]byte("b")}, jobs.EraseOptions{})
	w.Must(err)
	w.Text = strings.Replace(w.Text, "key: id", "key: id, encoding: utf-8", 1)
	for range 4 {
		w.Sync("")
		w.Has("all", "a=1")
		w.Advance(20 * time.Hour)
	}
	w.put("all.csv", "I,a,1 I,b,22")
	w.Sync("")
	w.Has("all", "a=1 b=22")
	w.Advance(72 * time.Hour) // both expire; the erasure is older than the file
	_, err = w.Runner.Run(t.Context(), w.Topic("all"), jobs.RunOptions{})
	w.Must(err)
	w.Sync("")
	w.Has("all", "a=1 b=22")

	w.Text = strings.Replace(w.Text, "key: id", "key: id, rejects: bad", 1)
	w.put("all.csv", "I,a,1 I,b,22 I,c,3,4")
	w.Sync("all:failed")
	_, err = w.Runner.Erase(t.Context(), w.Topic("all"), [][]byte{[]byte("a")}, jobs.EraseOptions{})
	w.Must(err)
	w.Sync("all:failed")
	w.Has("all", "b=22")
}

func TestAnUnfinishedExportInABucketDeletesNothing(t *testing.T) {
	for _, part := range []string{"all/2.csv.part", "all/_temporary/0/2.csv"} {
		w := newWorld(t, "defaults: {key: id, snapshot: true}\nsources: [{from: s3://in/all/}, {from: s3://in/all/*.csv, topic: some}]")
		w.put("all/1.csv", "I,a,1 I,b,1 I,c,1")
		w.Sync("")
		w.put("all/1.csv", "I,a,1 I,b,1")
		w.put(part, "I,c,1")
		for _, r := range w.Sync("all:failed some:failed") {
			w.Equal(r.Err.Error(), errors.Is(r.Err, ingest.ErrDeletes), true)
		}
	}
}

func TestALineOrAnExportThatStaysAwayRaisesTheAlarm(t *testing.T) {
	file := filepath.Join(t.TempDir(), "cut.ndjson")
	w := newWorld(t, "defaults: {key: id}\nsources: [{from: s3://in/all/, snapshot: true}, {from: '"+file+"'}]")
	w.put("all/1.csv", "I,a,1")
	w.Must(os.WriteFile(file, []byte("{\"id\":1}\n{\"id\""), 0o600))
	w.Sync("all:synced cut:synced")
	w.Must(w.In.Delete(t.Context(), "all/1.csv"))
	for _, want := range []string{lag.Behind, lag.Stuck} {
		w.Advance(40 * time.Minute)
		report, err := w.Try(t.Context(), pipeline.Env{})
		w.Must(err)
		w.Equal("states", []string{report.Sources[0].State, report.Sources[1].State}, []string{want, want})
	}
}

func TestAnOnlyPartitionKeepsItsTopicWhenOthersCome(t *testing.T) {
	w := newWorld(t, "sources: [{from: kafka://${BROKER}/c, value: debezium, merge-partitions: false}]")
	b := w.startBroker("BROKER")
	b.create(1, "c")
	b.send("c", 1, 1)
	w.Sync("c:synced")
	b.send("c", 1, 2)
	_, err := b.admin.CreatePartitions(t.Context(), 1, "c")
	w.Must(err)
	w.Sync("c:synced c-partition-1:synced")
	w.Has("c", "0=2")
	w.Equal(w.Logged.String(), strings.Contains(w.Logged.String(), "moved"), true)
}

func TestALinkToTheFolderOfTheFileAddsNothingAgain(t *testing.T) {
	w, folder, link := newWorld(t, "sources: [{from: a.csv, key: id}]"), t.TempDir(), filepath.Join(t.TempDir(), "link")
	w.Must(errors.Join(os.WriteFile(filepath.Join(folder, "a.csv"), []byte("id,n\na,1\n"), 0o600), os.Symlink(folder, link)))
	t.Chdir(link)
	w.Sync("a:synced")
	t.Chdir(folder)
	w.Sync("a:up_to_date")
}
