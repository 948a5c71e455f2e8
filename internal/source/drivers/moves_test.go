package drivers

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/files"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// folder is a world with one source, in/, as a folder or as a prefix in a bucket. Each file that it writes is a minute younger
// than the one before.
type folder struct {
	*world
	from    string
	options []string
	clock   time.Time
}

func inFolders(t *testing.T, test func(f *folder), options ...string) {
	t.Helper()
	inBoth(t, func(at string) {
		w := newWorld(t)
		w.bucket()
		test(&folder{world: w, from: at + "in", options: append([]string{"source=s", "key=id"}, options...), clock: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)})
	})
}

func (f *folder) path(name string) string { return filepath.Join(f.dir, "in", name) }

// put writes files. Its arguments are names and texts in turn.
func (f *folder) put(pairs ...string) {
	for pair := range slices.Chunk(pairs, 2) {
		f.write("in/"+pair[0], pair[1])
		f.clock = f.clock.Add(time.Minute)
		f.ok(os.Chtimes(f.path(pair[0]), f.clock, f.clock))
	}
}

func (f *folder) remove(names ...string) {
	for _, name := range names {
		f.ok(os.RemoveAll(f.path(name)))
	}
}

// copy gives the copy a new time, as a bucket does.
func (f *folder) copy(from, to string) {
	text, err := os.ReadFile(f.path(from))
	f.ok(err)
	f.put(to, string(text))
}

func (f *folder) move(from, to string) {
	f.copy(from, to)
	f.remove(from)
}

// cycle imports the folder, and checks the state and the doubts of the topic.
func (f *folder) cycle(want string, doubts ...manifest.DoubtKind) source.Result {
	f.Helper()
	r := f.add(f.from, f.options...)
	f.shows(want)
	f.doubts(doubts...)
	version := f.latest().Version
	if f.add(f.from, f.options...); f.latest().Version != version {
		f.Errorf("an import without new files has made a version")
	}
	return r
}

// shows is has for the column v alone.
func (w *world) shows(want string) {
	w.Helper()
	var rows []string
	for row := range strings.FieldsSeq(w.state()) {
		key, _, _ := strings.Cut(row, "=")
		_, v, _ := strings.Cut(row, "v:")
		rows = append(rows, key+"="+strings.TrimSuffix(v, "}"))
	}
	if got := strings.Join(rows, " "); got != want {
		w.Fatalf("state:\n got %s\nwant %s", got, want)
	}
}

// fresh returns the same folder with an empty topic, as a resync has.
func (f *folder) fresh() *folder {
	other := *f
	other.world = newWorld(f.T)
	other.dir = f.dir
	other.bucket()
	return &other
}

// overtake lets another import run before commit n of the next one, after something has happened.
func (f *folder) overtake(n int, happen func()) {
	f.beforeCommit(n, func() error {
		happen()
		faster := *f.world
		faster.env.Store = f.store
		_, err := faster.try(f.from, f.options...)
		return err
	})
	if _, err := f.try(f.from, f.options...); !errors.Is(err, manifest.ErrConflict) {
		f.ok(err)
	}
	f.env.Store = f.store
}

// kill makes the next import end before its commit n. It reports whether the import has come that far.
func (f *folder) kill(n int) bool {
	f.env.Store = hooked{f.store, func(key string) error {
		if strings.Contains(key, "/m/") {
			n--
		}
		if n < 0 {
			return objstore.ErrDenied
		}
		return nil
	}}
	_, _ = f.try(f.from, f.options...)
	f.env.Store = f.store
	return n < 0
}

// killBeforeStates is kill between the commit of the rows and that of the states of their files. The last file of an import
// has both in one commit, so a bad file follows it here.
func (f *folder) killBeforeStates() bool {
	f.put("day-99.csv", "Op,id,v|U,1,too,many|")
	defer f.remove("day-99.csv")
	return f.kill(1)
}

func (w *world) doubts(want ...manifest.DoubtKind) {
	w.Helper()
	got := w.latest().Doubts
	if !slices.EqualFunc(got, want, func(d manifest.Doubt, kind manifest.DoubtKind) bool { return d.Kind == kind }) {
		w.Fatalf("doubts: got %v, want %v", got, want)
	}
}

func (w *world) gaps(from string, options ...string) source.Gaps {
	w.Helper()
	if !strings.Contains(from, "://") {
		from = filepath.Join(w.dir, from)
	}
	o := source.Options{From: from, Source: "s"}
	for _, option := range options {
		w.ok(Assign(&o, option))
	}
	before := w.latest()
	gaps, err := files.Driver{}.Gaps(w.Context(), source.NewJob(o, w.env), before)
	w.ok(err)
	if w.latest().Version != before.Version {
		w.Error("looking for gaps has made a version")
	}
	return gaps
}

func (f *folder) lacks(name string, hasHoles bool) {
	f.Helper()
	if gaps := f.gaps(f.from, f.options...); !strings.Contains(gaps.Lost, name) || name == "" && gaps.Lost != "" || gaps.HasHoles != hasHoles {
		f.Errorf("the source has lost %q, with holes: %t; want %q, %t", gaps.Lost, gaps.HasHoles, name, hasHoles)
	}
}

const (
	day1 = "Op,id,v|I,1,a|I,2,b|"
	day3 = "Op,id,v|U,1,new|D,2,|"
)

func TestAMovedFileAddsNothing(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	for to, keepsOrder := range map[string]bool{
		"done/day-1.csv": true, "handled/day-1.csv": true, "a/b/day-1.csv": true, "day-1.done.csv": true,
		"done/2026-01-05/day-1.csv": true, "old-day-1.csv": false,
	} {
		t.Run(to, func(t *testing.T) {
			inFolders(t, func(f *folder) {
				f.put("day-1.csv", day1, "day-3.csv", day3)
				f.cycle("1=new")
				f.move("day-1.csv", to)
				if !keepsOrder {
					f.lacks("day-1.csv", true)
				} else {
					f.lacks("", false)
					f.fresh().cycle("1=new")
				}
				if r := f.cycle("1=new"); r.Messages != 0 {
					t.Errorf("got %+v", r)
				}
				f.put("day-4.csv", "Op,id,v|I,4,d|")
				f.cycle("1=new 4=d")
			}, "delete-when=Op=D")
		})
	}
}

func TestAMovedFileAddsOnlyTheLinesThatItHasGot(t *testing.T) {
	t.Parallel()
	inFolders(t, func(f *folder) {
		f.put("day-1.csv", "id,v|1,a|2,b")
		f.cycle("1=a 2=b")
		f.remove("day-1.csv")
		f.put("done/day-1.csv", "id,v|1,a|2,bb|3,c|")
		if r := f.cycle("1=a 2=bb 3=c"); r.Messages != 2 {
			t.Errorf("got %+v", r)
		}
	})
}

func TestADeliveryWithTheRowsOfAnEarlierOneIsAdded(t *testing.T) {
	t.Parallel()
	for _, names := range [][3]string{
		{"day-1.csv", "day-2.csv", "day-3.csv"}, {"a.csv", "b.csv", "c.csv"}, {"8/x.csv", "9/x.csv", "10/x.csv"}, {"day-1.csv", "day-2.csv", "done/day-3.csv"},
	} {
		for _, removes := range []bool{false, true} {
			inFolders(t, func(f *folder) {
				f.put(names[0], "id,v|1,5|", names[1], "id,v|1,6|")
				f.cycle("1=6")
				if removes {
					f.remove(names[0], names[1])
				}
				f.put(names[2], "id,v|1,5|")
				f.cycle("1=5")
			})
		}
	}
}

func TestAFileThatMayBeMovedOrNewIsADoubt(t *testing.T) {
	t.Parallel()
	inFolders(t, func(f *folder) {
		f.put("day-1.csv", day1, "day-3.csv", day3)
		f.cycle("1=new")
		f.move("day-1.csv", "something.else.csv")
		f.cycle("1=new", manifest.DoubtInput)
	}, "delete-when=Op=D")
}

func TestAFileThatIsMovedWhileImportsOverlapIsAddedOnce(t *testing.T) {
	t.Parallel()
	inFolders(t, func(f *folder) {
		f.put("day-0.csv", "Op,id,v|I,0,z|")
		f.cycle("0=z")
		f.put("day-1.csv", day1)
		f.overtake(0, func() { // its only commit
			f.move("day-1.csv", "done/day-1.csv")
			f.put("day-3.csv", day3)
		})
		if f.cycle("0=z 1=new"); len(f.messages()) != 5 {
			t.Errorf("the topic has %q", f.messages())
		}
	}, "delete-when=Op=D")
}

func TestALateFileIsADoubtAfterAnyKill(t *testing.T) {
	t.Parallel()
	for first := range 3 {
		inFolders(t, func(f *folder) {
			f.put("day-1.csv", day1)
			f.cycle("1=a 2=b")
			f.put("day-3.csv", day3)
			if first == 2 {
				f.add(f.from, f.options...)
			} else if !f.killBeforeStates() || len(f.messages()) != 4 { // the rows are in, and not the mark
				t.Fatalf("the import was not killed after its rows: %q", f.messages())
			}
			f.remove("day-3.csv")
			f.put("day-2.csv", "Op,id,v|U,1,older|")
			f.kill(first % 2)
			f.cycle("1=older", manifest.DoubtLateFile)
			f.lacks("day-3.csv", true)
		}, "delete-when=Op=D")
	}
}

func TestFilesWhoseOrderDoesNotMatterAreNoDoubt(t *testing.T) {
	t.Parallel()
	inFolders(t, func(f *folder) {
		f.put("us/2026-01-01.csv", "id,v|1,a|")
		f.cycle("1=a")
		f.put("eu/2026-01-01.csv", "id,v|2,b|", "us/2026-01-02.csv", "id,v|3,c|")
		f.cycle("1=a 2=b 3=c")
		f.put("eu/2026-01-03.csv", "id,v|3,d|", "a-header-alone.csv", "id,v|")
		f.cycle("1=a 2=b 3=d")
		f.fresh().cycle("1=a 2=b 3=d")
	})

	w := newWorld(t, "order=event_time")
	w.write("in/2.csv", "id,at,v|1,1767323042,new|")
	w.add("in", "source=s", "key=id", "event-time=at")
	w.write("in/1.csv", "id,at,v|1,1767323041,old|")
	w.add("in", "source=s")
	w.shows("1=new")
	w.doubts()
}

func TestAFirstImportOrdersFilesOrSaysThatItCannot(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		names  []string // in their order
		doubts []manifest.DoubtKind
	}{
		{names: []string{"processed/day-1.csv", "new/day-2.csv"}},
		{names: []string{"done/a.csv", "b.csv"}},
		{names: []string{"done/31-12-2026.csv", "01-01-2027.csv"}},
		{names: []string{"base.csv", "done/update-9.csv", "update-10.csv"}},
		{names: []string{"done/2025/12/a.csv", "2026/01/a.csv"}},
		{names: []string{"full/part-1.csv", "full/part-2.csv", "patch/part-1.csv"}},
		{names: []string{"09.csv", "0a.csv", "10.csv"}},
		{names: []string{"seen/day-1.csv", "new/day-3.csv"}},
		{names: []string{"new/3.csv", "seen/1.csv"}, doubts: []manifest.DoubtKind{manifest.DoubtFileOrder}},
	} {
		inFolders(t, func(f *folder) {
			var want []string
			for i, name := range c.names {
				f.put(name, fmt.Sprintf("id,v|1,%d|", i))
				want = append(want, fmt.Sprintf(`1={"id":"1","v":"%d"}`, i))
			}
			if f.cycle(fmt.Sprint("1=", len(want)-1), c.doubts...); !slices.Equal(f.messages(), want) {
				t.Errorf("%v: got %q", c.names, f.messages())
			}
		})
	}
}

// localFolder is a folder whose files can be renamed with their times.
func localFolder(t *testing.T, options ...string) *folder {
	f := &folder{world: newWorld(t), from: "in", options: append([]string{"source=s", "key=id"}, options...)}
	f.clock = time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC)
	return f
}

func (f *folder) rename(from, to string) {
	f.ok(os.MkdirAll(filepath.Dir(f.path(to)), 0o777))
	f.ok(os.Rename(f.path(from), f.path(to)))
}

func TestAMovedFileStillShowsThatALaterOneIsOlder(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	for _, to := range []string{"done/b.csv", "eu/b.csv", "b_old.csv"} {
		for how, move := range map[string]func(*folder, string, string){"renamed": (*folder).rename, "copied": (*folder).move} {
			for _, hasCycleBetween := range []bool{true, false} {
				t.Run(fmt.Sprint(how, " ", to, " ", hasCycleBetween), func(t *testing.T) {
					f := localFolder(t)
					f.put("b.csv", "id,v|1,new|")
					f.cycle("1=new")
					move(f, "b.csv", to)
					if hasCycleBetween {
						f.cycle("1=new")
					}
					f.clock = f.clock.Add(-time.Hour)
					f.put("update.csv", "id,v|1,old|")
					f.cycle("1=old", manifest.DoubtFileOrder)
				})
			}
		}
	}
}

func TestTheTimeOfAMoveConfirmsNoOrderForAResync(t *testing.T) {
	t.Parallel()
	inFolders(t, func(f *folder) {
		f.put("lime.csv", "id,v|1,old|")
		f.cycle("1=old")
		f.put("kiwi.csv", "id,v|1,new|")
		f.move("lime.csv", "done/lime.csv")
		f.add(f.from, f.options...)
		f.shows("1=new")
		f.lacks("a known order", true)
	})
}

func TestAResyncByTimeNeedsTheTimesOfMovedFiles(t *testing.T) {
	t.Parallel()
	f := localFolder(t, "file-order=time")
	f.put("pear.csv", "id,v|1,old|", "apple.csv", "id,v|1,new|")
	f.cycle("1=new")
	f.rename("pear.csv", "done/pear.csv")
	f.cycle("1=new")
	f.lacks("", false)
	f.move("apple.csv", "done/apple.csv")
	f.cycle("1=new")
	f.lacks("the time that", true)
}

func TestNewNamesGiveAResyncTheOrderOfFiles(t *testing.T) {
	t.Parallel()
	f := localFolder(t)
	f.put("berry.csv", "id,v|1,new|", "apple.csv", "id,v|1,old|")
	f.cycle("1=new", manifest.DoubtFileOrder)
	f.rename("apple.csv", "part-1.csv")
	f.rename("berry.csv", "part-2.csv")
	f.lacks("", false)
}

func TestTheNextDateOfAnotherWriterIsNoMove(t *testing.T) {
	t.Parallel()
	inFolders(t, func(f *folder) {
		f.put("base.csv", "id,v|1,a|", "eu/2026-01-01.csv", "id,v|1,b|")
		f.cycle("1=b")
		f.remove("base.csv")
		f.put("us/2026-01-02.csv", "id,v|1,a|")
		f.cycle("1=a")
	})
}

func TestAFileThatIsCopiedToAFolderBesideItsOwnAddsNothing(t *testing.T) {
	t.Parallel()
	inFolders(t, func(f *folder) {
		f.put("new/b1.csv", "id,v|1,old|", "new/b2.csv", "id,v|1,new|")
		f.cycle("1=new")
		f.move("new/b1.csv", "sent/b1.csv")
		f.cycle("1=new")
	})
	inFolders(t, func(f *folder) {
		f.put("a/5.csv", "id,v|1,old|")
		f.cycle("1=old")
		f.put("b/2.csv", "id,v|1,new|")
		f.cycle("1=new")
		f.move("a/5.csv", "sent/5.csv")
		f.cycle("1=new")
	})
}

func TestGapsAreTheFilesThatAResyncWouldMiss(t *testing.T) {
	t.Parallel()
	inFolders(t, func(f *folder) {
		f.put("1.csv", "id,v|1,a|", "2.csv", "id,v|", "3.csv", "id,v|3,c|", "4.csv", "id,v|4,d|5,e|")
		f.cycle("1=a 3=c 4=d 5=e")
		f.remove("2.csv")
		f.lacks("", false)
		f.put("4.csv", "id,v|4,d|5,corrected|")
		f.lacks("", false)
		f.put("4.csv", "id,v|6,rotated|")
		f.lacks("4.csv", false)
		f.put("4.csv", "id,v|4,d|5,e|", "5.csv", "id,v|7,g|")

		f.move("3.csv", "done/3.csv")
		root := filepath.ToSlash(f.path(""))
		if strings.Contains(f.from, "://") {
			root = f.from
		}
		gaps := f.gaps(f.from, "key=v") // a resync follows a change of the options
		for name, want := range map[string]bool{"1.csv": false, "done/3.csv": false, "4.csv": false, "5.csv": true} {
			if gaps.IsUnread("s:"+root+"/"+name) != want || gaps.Lost != "" {
				t.Errorf("%s: unread is not %t, or %q is lost", name, want, gaps.Lost)
			}
		}

		f.remove("1.csv")
		f.lacks("1.csv", false)
		f.remove("4.csv")
		f.lacks("4.csv", true)
		f.remove("done", "5.csv")
		f.lacks("1.csv", false)
	})
}

// The files have few different rows, so that many are equal.
func TestAFolderThatBehavesWellIsRightAndNeverSuspect(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	for seed := range tier.Rounds(t, 2, 4, 100) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inFolders(t, func(f *folder) {
				r := rand.New(rand.NewPCG(uint64(seed), 0))
				archive := []string{"done/", "handled/"}[seed%2]
				state, isWhole := make(map[int]int), true
				var unmoved, moved []string
				for day := 5; day < 17; day++ {
					name, key, value := fmt.Sprintf("day-%d.csv", day), r.IntN(2), r.IntN(2)
					f.put(name, fmt.Sprintf("id,v|%d,%d|", key, value))
					state[key], unmoved = value, append(unmoved, name)
					switch r.IntN(5) {
					case 0:
						if n := r.IntN(3); n == 1 {
							f.killBeforeStates()
						} else {
							f.kill(n)
						}
					case 1:
						f.overtake(r.IntN(2), func() {})
					}
					if r.IntN(2) == 0 && len(unmoved) > 1 {
						f.copy(unmoved[0], archive+unmoved[0])
						if r.IntN(2) == 0 {
							f.kill(r.IntN(5))
						}
						f.remove(unmoved[0])
						unmoved, moved = unmoved[1:], append(moved, unmoved[0])
					}
					var want []string
					for _, key := range slices.Sorted(maps.Keys(state)) {
						want = append(want, fmt.Sprintf("%d=%d", key, state[key]))
					}
					if f.cycle(strings.Join(want, " ")); len(f.messages()) != day-4 {
						t.Fatalf("%d messages of %d files", len(f.messages()), day-4)
					}
					if day == 12 && isWhole {
						f.lacks("", false)
						f.fresh().cycle(strings.Join(want, " "))
					}
					if r.IntN(12) == 0 && len(moved) > 0 {
						f.remove(archive + moved[0])
						moved, isWhole = moved[1:], false
					}
				}
			})
		})
	}
}

func TestDatesThatEndWithTheirYearsAreReadInTheirOrder(t *testing.T) {
	t.Parallel()
	for _, names := range [][]string{
		{"30-11-2026.csv", "01-12-2026.csv", "31-12-2026.csv", "01-01-2027.csv"},
		{"c_30.11.2026.csv", "c_1.12.2026.csv", "c_10.12.2026.csv"},
		{"11-30-2026.csv", "12-01-2026.csv", "01-01-2027.csv"},
	} {
		inFolders(t, func(f *folder) {
			for i, name := range names {
				f.put(name, fmt.Sprintf("id,v|1,%d|", i))
				f.cycle(fmt.Sprint("1=", i))
			}
			f.copy(names[0], names[0])
			f.lacks("", false)
			f.fresh().cycle(fmt.Sprint("1=", len(names)-1))
		})
	}
}

func TestNamesThatDoNotSortByTimeAreDoubtedIfTheirOrderMatters(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	for _, names := range [][2]string{
		{"part-f3a9.csv", "part-ab7c.csv"}, {"30-Nov.csv", "01-Dec.csv"}, {"30-11-26.csv", "01-12-26.csv"},
		{"30112026.csv", "01122026.csv"}, {"05-01-2026.csv", "03-02-2026.csv"},
	} {
		t.Run(names[0], func(t *testing.T) {
			inFolders(t, func(f *folder) {
				f.put(names[0], "id,v|1,old|")
				f.cycle("1=old")
				f.put(names[1], "id,v|1,new|")
				f.cycle("1=new", manifest.DoubtFileOrder)
				f.lacks(names[1], true)
				f.fresh().cycle("1=old", manifest.DoubtFileOrder)

				f.put(names[1], "id,v|2,new|")
				other := f.fresh()
				other.cycle("1=old 2=new")
				other.lacks("", false)
			})
		})
	}
}
