package jobs

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/ops/resync"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/drivers"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

// folder is a topic that is filled from the CSV files of a folder.
type folder struct {
	*testing.T
	topic   *testtopic.Topic
	dir     string
	written time.Time
}

func newFolder(t *testing.T, settings ...string) *folder {
	return &folder{T: t, topic: testtopic.New(t, settings...), dir: t.TempDir(), written: testtopic.Start.Add(-time.Hour)}
}

// write writes rows such as "a,1 b,2".
func (f *folder) write(name, rows string) {
	path := filepath.Join(f.dir, name)
	f.written = f.written.Add(time.Second)
	f.topic.Must(os.WriteFile(path, []byte("id,n\n"+strings.ReplaceAll(rows, " ", "\n")+"\n"), 0o600))
	f.topic.Must(os.Chtimes(path, f.written, f.written))
}

func (f *folder) match() *source.Match {
	o := source.Options{Files: []string{f.dir}}
	f.topic.Must(drivers.Assign(&o, "key=id"))
	f.topic.Must(drivers.Assign(&o, "source=s"))
	matches, err := drivers.For(&o).Discover(f.Context(), o, new(source.Shared))
	f.topic.Must(err)
	matches[0].Place = f.dir
	return matches[0]
}

func (f *folder) env() source.Env { return source.Env{Store: f.topic.Store, Topics: f.topic.Env()} }

func (f *folder) add() {
	_, err := f.match().Import(f.Context(), f.env(), f.topic.Topic)
	f.topic.Must(err)
}

func (f *folder) resync(o resync.Options) resync.Result {
	r, err := resync.Run(f.Context(), f.env(), f.match(), f.topic.Topic, o)
	f.topic.Must(err)
	return r
}

func (f *folder) want(view readerlib.View, want string) {
	f.Helper()
	var rows []string
	for m, err := range source.Read(f.Context(), f.topic.Topic, readerlib.Options{View: view}) {
		f.topic.Must(err)
		_, n, _ := strings.Cut(string(m.Value), `"n":`)
		rows = append(rows, fmt.Sprintf("%s,%s", m.Key, strings.Trim(n, `"}`)))
	}
	if got, doubts := strings.Join(rows, " "), f.topic.Head().Doubts; got != want || len(doubts) > 0 {
		f.Fatalf("got %q with the doubts %v, want %q", got, doubts, want)
	}
}

func TestAResyncReadsAnExportInBatchesUnlessAKeyWasErased(t *testing.T) {
	const count = 20_000
	var rows []string
	for id := range count {
		rows = append(rows, fmt.Sprint("key-", id, ",1"))
	}
	f := newFolder(t)
	f.write("export.csv", strings.Join(rows, " "))
	match := f.match()
	match.Options.Files, match.Options.Snapshot = []string{filepath.Join(f.dir, "export.csv")}, true
	_, err := match.Import(t.Context(), f.env(), f.topic.Topic)
	f.topic.Must(err)
	compare := func() (unchanged, added, inBatches int64) {
		env := f.env()
		env.Paths = new(record.Paths)
		r, err := resync.Run(t.Context(), env, match, f.topic.Topic, resync.Options{DryRun: true})
		f.topic.Must(err)
		return r.Unchanged, r.Added, env.Paths.Counts().InBatches
	}
	if unchanged, _, inBatches := compare(); unchanged != count || inBatches < count/2 {
		t.Errorf("%d rows are unchanged, and %d came in batches", unchanged, inBatches)
	}

	_, err = erase.Keys(t.Context(), f.topic.Topic, [][]byte{[]byte("key-15000")}, erase.Settings{})
	f.topic.Must(err)
	if unchanged, added, _ := compare(); unchanged != count-1 || added != 0 {
		t.Errorf("after an erasure, %d rows are unchanged and %d added", unchanged, added)
	}
}

func TestAResyncReadsChangesInBatchesUnlessTheyAreHeldBack(t *testing.T) {
	tier.Slow(t)
	const count = 20_000
	rows := func(n int) string {
		var list []string
		for id := range count {
			list = append(list, fmt.Sprint("key-", id, ",", n))
		}
		return strings.Join(list, " ")
	}
	f := newFolder(t)
	f.write("1.csv", rows(1))
	f.add()
	f.write("1.csv", rows(1)+" "+rows(2))
	f.write("2.csv", rows(3))
	match, env := f.match(), f.env()
	f.topic.Must(drivers.Assign(&match.Options, "delete-when=n=0")) // so the ordinary import adds nothing
	env.Paths = new(record.Paths)
	_, err := resync.Run(t.Context(), env, match, f.topic.Topic, resync.Options{})
	f.topic.Must(err)
	if inBatches := env.Paths.Counts().InBatches; inBatches < count/2 || inBatches > count {
		t.Errorf("%d rows came in batches, want most of the %d that the topic had read", inBatches, count)
	}
	f.want(readerlib.Raw, rows(1)+" "+rows(2)+" "+rows(3))
}

// stopped returns a topic whose first file was corrected, so that two later ones wait.
func stopped(t *testing.T, settings ...string) *folder {
	f := newFolder(t, settings...)
	f.write("1.csv", "a,10 b,2 c,3")
	f.add()
	f.write("1.csv", "a,10 b,20")
	f.write("2.csv", "a,11")
	f.write("3.csv", "a,12")
	return f
}

func TestHeldBackRecordsReachTheLogBeforeTheDifferences(t *testing.T) {
	f := stopped(t)
	version := f.topic.Head().Version
	planned := f.resync(resync.Options{DryRun: true})
	if f.topic.Head().Version != version {
		t.Fatal("a dry run has committed")
	}
	done := f.resync(resync.Options{})
	done.Messages = planned.Messages
	if done != planned || done.Changed != 2 || done.Deleted != 1 {
		t.Errorf("the dry run says %+v, and the resync %+v", planned, done)
	}
	f.want(readerlib.Raw, "a,10 b,2 c,3 a,11 a,12 b,20 c,")
	f.add()
	f.resync(resync.Options{})
	f.want(readerlib.Raw, "a,10 b,2 c,3 a,11 a,12 b,20 c,")
}

func TestOnlyTheNewLinesOfAnEditedFileAreHeldBack(t *testing.T) {
	tier.Slow(t)
	for _, c := range []struct {
		edited, want string
		hasGap       bool
	}{
		{"z,1 x,1 y,1 a,10 a,11 a,12", "x,1 y,1", true},
		{"z,1 x,1 a,12", "x,1", false},
		{"a,13 z,2 x,1 y,1 b,1", "a,13 z,2 x,1 y,1 b,1", false},
		{"z,1 a,13 a,14 a,15", "a,15", true},
		{"z,1 a,9 a,11 a,12 a,13 a,14", "a,13 a,14", false},
		{"z,1 a,10 a,11 a,120", "a,120", false},
		{"z,1 x,1 a,10 a,11 a,12 a,3 a,4", "x,1 a,4", true},
		{"a,10 a,11 a,12 z,2", "z,2", true},
		{"z,1 a,10 a,11 a,120 a,130 a,140", "a,140", true},
		{"z,1 a,10 a,11 a,115 a,12 a,13", "a,13", true},
		{"z,1 a,12 a,13 a,14", "a,14", true},
		{"z,1 a,12 a,13 a,14 x,1 a,12", "x,1", true},
	} {
		f := newFolder(t)
		f.write("1.csv", "z,1 a,10 a,11 a,12")
		f.add()
		f.write("1.csv", c.edited)
		f.resync(resync.Options{})
		f.want(readerlib.Raw, "z,1 a,10 a,11 a,12 "+c.want)
		if gaps := f.topic.Head().LatentGaps; (len(gaps) > 0) != c.hasGap {
			t.Errorf("%s: the gaps are %v", c.edited, gaps)
		}
	}
}

func TestAResyncLeavesWhatAFirstImportWould(t *testing.T) {
	for setting, want := range map[string]string{"fold=last": "a,12 b,20", "fold=partial": "a,12 b,20", "fold=first": "a,10 b,20"} {
		f := stopped(t, setting)
		f.resync(resync.Options{})
		f.want(readerlib.Latest, want)
	}
}

func TestAResyncThatIsKilledAtAnyRequestCanRunAgain(t *testing.T) {
	tier.Slow(t)
	for n, isReached := int64(0), true; isReached; n++ {
		f := stopped(t)
		first := int64(-1)
		isArmed := false
		dying := fault.New(f.topic.Store, func(op fault.Op) fault.Fault {
			if !isArmed {
				first = op.N
			}
			if isArmed && op.N > first+n {
				return fault.After
			}
			return fault.None
		})
		topic := f.topic.Through(dying)
		isArmed = true
		_, _ = resync.Run(t.Context(), f.env(), f.match(), topic, resync.Options{})
		isReached = dying.Injected() > 0
		f.resync(resync.Options{})
		f.want(readerlib.Raw, "a,10 b,2 c,3 a,11 a,12 b,20 c,")
	}
}

func TestAResyncTakesAnErasedKeyOnlyFromLaterRecords(t *testing.T) {
	f := newFolder(t)
	f.write("1.csv", "a,1 b,1 c,1")
	f.add()
	_, err := erase.Keys(t.Context(), f.topic.Topic, [][]byte{[]byte("a"), []byte("b")}, erase.Settings{})
	f.topic.Must(err)
	f.write("2.csv", "a,2")
	f.add()
	f.write("2.csv", "a,3")
	f.resync(resync.Options{})
	f.want(readerlib.Latest, "c,1 a,3")
}
