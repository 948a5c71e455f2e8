package pipeline_test

import (
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/ops/resync"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// putAt writes a file of the folder t/ that has the time of some minute.
func (w *world) putAt(minute int, name, rows string) {
	w.In.Now = func() time.Time { return time.Date(2026, 1, 1, 0, minute, 0, 0, time.UTC) }
	w.put("t/"+name, rows)
}

func TestFilesOfUnknownOrderAreADoubtThatFileOrderRepairs(t *testing.T) {
	tier.Slow(t)
	for _, names := range [][2]string{ // the older one sorts last
		{"zebra.csv", "apple.csv"}, {"xkqz.csv", "bwpt.csv"}, {"part-f3a9.csv", "part-ab7c.csv"}, {"30-Nov.csv", "01-Dec.csv"},
		{"us/batch-8.csv", "eu/batch-8.csv"}, {"shard-1/8.csv", "shard-0/9.csv"},
	} {
		for order, want := range map[string]string{"time": "a=new", "name": "a=old"} {
			for _, arrival := range []string{"together", "in turn"} {
				t.Run(names[0]+"/"+order+"/"+arrival, func(t *testing.T) {
					w := newWorld(t, "")
					w.reads("from: s3://in/t/, key: id")
					w.putAt(1, names[0], "I,a,old")
					if arrival == "in turn" {
						w.Sync("t:synced")
					}
					w.putAt(2, names[1], "U,a,new")
					w.Sync("t:synced")
					w.doubts(manifest.DoubtFileOrder)
					w.fails(pipeline.Env{Resync: "t"}, resync.ErrRefused, "file-order")
					w.reads("from: s3://in/t/, key: id, file-order: " + order)
					w.resync("")
					w.Has("t", want)
					w.doubts()
				})
			}
		}
	}
}

func TestAnOlderFileWhoseWordSortsLastIsADoubt(t *testing.T) {
	w := newWorld(t, "")
	w.reads("from: s3://in/t/, key: id")
	w.putAt(2, "apple.csv", "U,a,new")
	w.Sync("t:synced")
	w.putAt(1, "mango.csv", "I,b,1")
	w.putAt(3, "peach.csv", "U,b,2")
	w.Sync("t:synced")
	w.doubts()
	w.putAt(1, "zebra.csv", "I,a,old")
	w.Sync("t:synced")
	w.doubts(manifest.DoubtFileOrder)
}

func TestWithFileOrderTimeOnlyAnOlderFileIsLate(t *testing.T) {
	w := newWorld(t, "")
	w.reads("from: s3://in/t/, key: id, file-order: time")
	w.putAt(1, "q.csv", "I,a,1")
	w.putAt(3, "k.csv", "U,a,3")
	w.Sync("t:synced")
	w.putAt(5, "b.csv", "U,a,5")
	w.Sync("t:synced")
	w.putAt(2, "x.csv", "I,b,2")
	w.Sync("t:synced")
	w.Has("t", "a=5 b=2")
	w.doubts()

	w.putAt(4, "z.csv", "U,a,4")
	w.Sync("t:synced")
	w.doubts(manifest.DoubtLateFile)
	w.resync("")
	w.Has("t", "a=5 b=2")
	w.doubts()

	w.Must(w.In.Delete(w.Context(), "t/b.csv"))
	w.putAt(4, "y.csv", "U,b,44")
	w.Sync("t:synced")
	w.doubts(manifest.DoubtLateFile)
	w.fails(pipeline.Env{Resync: "t"}, resync.ErrRefused, "b.csv")
}

func TestAKeyThatParallelWritersFirstShareLateIsADoubt(t *testing.T) {
	w := newWorld(t, "")
	w.reads("from: s3://in/t/, key: id")
	for i, n := range []string{"1", "2", "3", "4", "5"} {
		w.putAt(2*i, "us/batch-"+n+".csv", "U,us,"+n)
		w.Sync("t:synced")
		w.putAt(2*i+1, "eu/batch-"+n+".csv", "U,eu,"+n)
		w.Sync("t:synced")
	}
	w.doubts()
	w.putAt(20, "eu/batch-6.csv", "U,us,0")
	w.Sync("t:synced")
	w.doubts(manifest.DoubtFileOrder)
}

func TestADryRunReportsALateFileButNoMovedOne(t *testing.T) {
	w := newWorld(t, "")
	w.reads("from: s3://in/t/, key: id")
	w.putAt(1, "1.csv", "I,a,1")
	w.putAt(3, "3.csv", "U,a,3")
	w.Sync("t:synced")
	w.Must(w.In.Delete(w.Context(), "t/1.csv"))
	w.putAt(4, "done/1.csv", "I,a,1")
	w.wantDoubts(pipeline.Env{DryRun: true}, "")
	w.putAt(5, "2.csv", "U,a,2")
	version := w.Latest("t").Version
	w.wantDoubts(pipeline.Env{DryRun: true}, "late_file")
	w.Equal("the version after the dry run", w.Latest("t").Version, version)
}

func TestACorrectedFileOrderIsNoticedWithoutNewFiles(t *testing.T) {
	w := newWorld(t, "")
	w.reads("from: s3://in/t/, key: id, file-order: name")
	w.putAt(1, "zebra.csv", "I,a,old")
	w.putAt(2, "apple.csv", "U,a,new")
	w.Sync("t:synced")
	for _, c := range []struct{ order, want string }{{"time", "a=new"}, {"name", "a=old"}} {
		w.reads("from: s3://in/t/, key: id, file-order: " + c.order)
		w.fails(pipeline.Env{}, source.ErrRebound, "`file-order`")
		w.resync("")
		w.Has("t", c.want)
		w.doubts()
	}
}

func TestNamesThatTellTheOrderNeedNoTimes(t *testing.T) {
	for _, names := range [][2]string{
		{"orders_2026-01-31.csv", "orders_2026-02-01.csv"}, {"2026/01/31/b.csv", "2026/02/01/a.csv"},
		{"year=2026/month=1/day=31/part-1.csv", "year=2026/month=2/day=1/part-0.csv"},
		{"2026-01/part-3.csv", "2026-02/part-0.csv"}, {"month=202601/part-3.csv", "month=202602/part-0.csv"},
		{"LOAD00000001.csv", "20251231-120000000.csv"},
	} {
		t.Run(names[0], func(t *testing.T) {
			w := newWorld(t, "")
			w.reads("from: s3://in/t/, key: id")
			w.putAt(2, names[0], "I,a,old") // a copy of the folder has mixed up the times
			w.putAt(1, names[1], "U,a,new")
			w.Sync("t:synced")
			w.Has("t", "a=new")
			w.doubts()
		})
	}
}
