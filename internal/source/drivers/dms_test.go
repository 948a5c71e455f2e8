package drivers

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/append/reading"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

const (
	load1, load2              = "LOAD00000001.csv", "LOAD00000002.csv"
	change1, change2, change3 = "20251229-100000000.csv", "20251230-100000000.csv", "20251231-100000000.csv"
)

func inDMS(t *testing.T, test func(f *folder)) {
	t.Helper()
	inFolders(t, test, "delete-when=Op=D", "columns=Op,id,v")
}

func TestChangeFilesAreReadInTimeOrderUnderEveryDateLayout(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	for _, sequence := range []string{"2006 01 02", "2006 01 02 15", "2006 01", "01 2006 02", "02 01 2006"} {
		for _, delimiter := range []string{"/", "-", "_", ""} {
			inDMS(t, func(f *folder) {
				put := func(committed, written time.Time, value int) {
					date := strings.ReplaceAll(committed.Format(sequence), " ", delimiter)
					f.put(date+written.Format("/20060102-150405000.csv"), fmt.Sprintf("U,1,%d|", value))
				}
				newYear := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
				f.put("partition/"+load1, "1,0|")
				put(newYear.AddDate(0, 0, -31), newYear.AddDate(0, 0, -31), 1)
				put(newYear.Add(-time.Second), newYear.Add(2*time.Second), 2) // it is written after the next one
				put(newYear, newYear.Add(time.Second), 3)
				f.cycle("1=3")
				put(newYear.AddDate(0, 1, 0), newYear.AddDate(0, 1, 0), 4)
				f.cycle("1=4")
				for i, m := range f.messages() {
					if !strings.Contains(m, fmt.Sprintf(`"v":"%d"`, i)) {
						t.Fatalf("%q with %q: the topic has %q", sequence, delimiter, f.messages())
					}
				}
			})
		}
	}
}

func TestANewFullLoadReplacesTheTable(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	for name, c := range map[string]struct{ load, want string }{
		"other rows":       {"1,x|3,c|4,d|", "1=x 3=c 4=d 9=z"},
		"its first rows":   {"1,a|", "1=a 9=z"},
		"more rows":        {"1,a|2,b|3,c|4,d|", "1=a 2=b 3=c 4=d 9=z"},
		"a row in between": {"1,a|2,x|3,c|", "1=a 2=x 3=c 9=z"},
	} {
		for _, keepsChanges := range []bool{false, true} {
			t.Run(fmt.Sprint(name, keepsChanges), func(t *testing.T) {
				inDMS(t, func(f *folder) {
					f.put(load1, "1,a|2,b|3,c|", change1, "U,1,a2|I,5,e|")
					f.cycle("1=a2 2=b 3=c 5=e")
					if !keepsChanges {
						f.remove(change1)
					}
					f.put(load1, c.load, change2, "I,9,z|")
					lost, doubts := "", []manifest.DoubtKind(nil)
					if keepsChanges { // so the load may only have been corrected
						lost, doubts = change1, []manifest.DoubtKind{manifest.DoubtLateFile}
					}
					for range 2 { // before and after the import
						f.lacks(lost, keepsChanges)
						f.cycle(c.want, doubts...)
					}
					f.put(change3, "D,9,z|")
					f.cycle(strings.TrimSuffix(c.want, " 9=z"), doubts...)
					f.put(load1, c.load) // as a new copy of the folder has it
					f.cycle(strings.TrimSuffix(c.want, " 9=z"), doubts...)
				})
			})
		}
	}
}

func TestAReloadWithAnUntouchedPartLeavesTheSourceUsable(t *testing.T) {
	t.Parallel()
	inDMS(t, func(f *folder) {
		f.put(load1, "1,a|")
		f.cycle("1=a")
		f.put(load2, "2,b|")
		f.killBeforeStates() // so the summary still covers only the first part
		f.put(load2, "2,x|")
		f.cycle("1=a 2=x")
		if _, hasStray, err := f.latest().Source(t.Context(), "s="); hasStray || err != nil {
			t.Errorf("the topic has a state without a path, or %v", err)
		}

		// Release 0.4.0 has stored the state of the first part without its path here, and took that for the record of a snapshot.
		stray := manifest.Source{Name: "s=", Lines: 4, Last: manifest.Fingerprint{Line: 4, Digest: 1}}
		_, err := f.topic.Commit(t.Context(), manifest.Change{Edit: manifest.Append{After: f.latest().Last, Sources: []manifest.Source{stray}}})
		f.ok(err)
		f.put(change1, "U,1,a2|")
		f.cycle("1=a2 2=x")
	})
}

func TestAReloadSurvivesKillsAndOverlaps(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	for n := range 8 {
		inDMS(t, func(f *folder) {
			f.put(load1, "1,a|2,b|", load2, "3,c|", change1, "U,1,a2|")
			f.cycle("1=a2 2=b 3=c")
			f.remove(change1, load2)
			f.put(load1, "1,x|4,d|", change2, "U,4,d2|")
			if n < 4 {
				f.kill(n)
			} else {
				f.overtake(n-4, func() {})
			}
			f.cycle("1=x 4=d2")
		})
	}
}

func TestThePartsOfAFullLoadMayComeOneByOne(t *testing.T) {
	t.Parallel()
	inDMS(t, func(f *folder) {
		f.put(load1, "1,a|")
		f.cycle("1=a")
		f.move(load1, "done/"+load1)
		f.put(load2, "2,b|", change1, "U,1,a2|")
		f.cycle("1=a2 2=b")

		f.remove(load2, change1)
		f.put(load1, "3,c|")
		f.cycle("3=c")
		f.move(load1, "done/"+load1)
		f.put(load2, "2,b|")
		f.cycle("2=b 3=c")
		f.put(change2, "U,3,c2|")
		f.cycle("2=b 3=c2")
		f.lacks("", false)
		f.fresh().cycle("2=b 3=c2")
	})
}

func TestALateFullLoadDoesNotWinOverItsChanges(t *testing.T) {
	t.Parallel()
	inDMS(t, func(f *folder) {
		f.put(change1, "U,1,new|D,2,b|U,3,new|")
		f.cycle("1=new 3=new")
		f.put(load1, "1,a|2,b|4,d|")
		f.cycle("1=new 3=new 4=d")
		f.put(load2, "3,c|5,e|")
		f.cycle("1=new 3=new 4=d 5=e")
	})
}

func TestAFullLoadThatMayBeMixedWithAnOlderOneIsADoubt(t *testing.T) {
	t.Parallel()
	begin := func(f *folder) {
		f.put(load1, "1,a|", load2, "2,b|", change1, "U,1,a2|")
		f.cycle("1=a2 2=b")
		f.clock = f.clock.Add(24 * time.Hour)
	}
	inDMS(t, func(f *folder) {
		begin(f)
		f.put(load1, "1,x|")
		f.cycle("1=x 2=b", manifest.DoubtLateFile)
		f.remove(load2)
		f.fresh().cycle("1=a2", manifest.DoubtLateFile)
	})
	inDMS(t, func(f *folder) {
		begin(f)
		f.remove(load2, change1)
		f.put(load1, "1,a|")
		f.cycle("1=a2 2=b", manifest.DoubtInput)
	})
}

func TestACorrectedRejectOfAFullLoadKeepsTheChanges(t *testing.T) {
	t.Parallel()
	inDMS(t, func(f *folder) {
		f.put(load1, "1,a|,b|", change1, "U,1,a2|")
		if _, err := f.try(f.from, append(f.options, "rejects=bad")...); !errors.Is(err, ingest.ErrRejected) {
			t.Fatalf("got %v", err)
		}
		f.put(load1, "1,a|2,b|")
		f.add(f.from, f.options...)
		f.shows("1=a2 2=b")
		f.lacks("", false)
	})
}

func TestAReloadDeletesNoRowsOfAnotherTable(t *testing.T) {
	t.Parallel()
	inDMS(t, func(f *folder) {
		f.put("eu/"+load1, "1,a|", "eu/"+change1, "U,1,a2|", "us/"+load1, "2,b|", "us/"+change1, "U,2,b2|")
		f.cycle("1=a2 2=b2")
		f.put("eu/"+load1, "1,x|")
		f.refuses("compact repair", f.from, f.options...)
	})
	inDMS(t, func(f *folder) {
		f.put(load1, "1,a|")
		f.cycle("1=a")
		f.add(f.write("other.csv", "id,v|2,b|"), "source=other")
		f.put(load1, "1,x|")
		f.refuses(`the source "other"`, f.from, f.options...)
	})
}

func TestFilesFromBeforeANewColumnAreRead(t *testing.T) {
	t.Parallel()
	for _, isKnownAtFirst := range []bool{false, true} {
		inFolders(t, func(f *folder) {
			f.put(load1, "1,a|2,b|", change1, "I,3,c|")
			if !isKnownAtFirst {
				f.add(f.from, "source=s", "key=id", "delete-when=Op=D", "columns=Op,id,v")
			}
			f.put(load1, "1,a|2,b|", change2, "U,1,a2|U,2,b2,hello|", change3, "U,3,c2,there|")
			f.cycle("1=a2 2=b2,note:hello 3=c2,note:there")

			f.put("20260101-100000000.csv", "U,3,the column v was dropped|")
			f.refuses("fewer than the files before it", f.from, f.options...)
		}, "delete-when=Op=D", "columns=Op,id,v,note")
	}
}

func TestAFullLoadWithANewColumnStopsUntilItIsNamed(t *testing.T) {
	t.Parallel()
	inFolders(t, func(f *folder) {
		narrow := append(slices.Clone(f.options), "columns=Op,id,v")
		f.put(load1, "1,a|2,b|", change1, "U,1,A|")
		f.add(f.from, narrow...)
		f.put(change2, "U,1,A,x|")
		f.refuses("add its name to --columns", f.from, narrow...)
		f.remove(change1, change2)
		f.put(load1, "1,A,x|2,b,y|")
		f.refuses("add its name to --columns", f.from, narrow...)
		f.fresh().refuses("add its name to --columns", f.from, narrow...)
		f.shows("1=A 2=b")
		f.options = append(f.options, "columns=Op,id,v,n")
		f.cycle("1=A,n:x 2=b,n:y")
	}, "delete-when=Op=D")
}

func TestAnEmptyTopicThatRemembersColumnsReadsNarrowFiles(t *testing.T) {
	t.Parallel()
	inFolders(t, func(f *folder) {
		f.put(load1, "1,a|", change1, "I,2,b,x|")
		f.cycle("1=a 2=b,n:x")
		memory, err := reading.Of(t.Context(), f.latest())
		f.ok(err)
		remembered, err := memory.ForResync(nil, nil)
		f.ok(err)
		scratch := f.fresh()
		topic, err := scratch.env.OpenTopic(t.Context(), "t", false)
		f.ok(err)
		_, err = topic.Commit(t.Context(), manifest.Change{Edit: manifest.Append{After: segments.None, Reading: remembered}})
		f.ok(err)
		scratch.cycle("1=a 2=b,n:x")
	}, "delete-when=Op=D", "columns=Op,id,v,n")
}

func TestFilesThatAreLeftFromAnEarlierLoadStopAResyncUntilTheyAreRemoved(t *testing.T) {
	t.Parallel()
	const load3 = "LOAD00000003.csv"
	inDMS(t, func(f *folder) {
		f.put(load1, "1,a|", load2, "2,b|", load3, "3,c|")
		f.cycle("1=a 2=b 3=c")
		f.clock = f.clock.Add(24 * time.Hour)
		f.put(load1, "1,x|")
		f.lacks("is older than the last full load", true)
		for _, topic := range []*folder{f, f.fresh()} {
			topic.cycle("1=x 2=b 3=c", manifest.DoubtLateFile)
			topic.lacks(load2, true)
		}
		f.remove(load2, load3)
		f.lacks("", false)
	})
	inDMS(t, func(f *folder) {
		f.put(change1, "U,1,old|", change2, "U,1,older|")
		f.clock = f.clock.Add(24 * time.Hour)
		f.put(load1, "1,new|")
		f.cycle("1=older", manifest.DoubtLateFile)
		f.remove(change1, change2)
		f.lacks("", false)
	})
}

// removeForWeeks removes a folder, and lets enough cycles pass for a sweep to forget its files. Each reads an empty change file in another one.
func (f *folder) removeForWeeks(removed, other string) {
	f.remove(removed)
	for week := range 8 {
		f.now, f.clock = f.now.Add(7*24*time.Hour), f.clock.Add(7*24*time.Hour)
		name := fmt.Sprintf("%s/202602%02d-100000000.csv", other, week+1)
		f.put(name, "")
		f.add(f.from, append(f.options, "allow-incomplete=true")...)
		f.remove(name)
	}
}

// putManyChanges writes enough change files of the key 1 for a sweep.
func (f *folder) putManyChanges(folder string) {
	f.env.Topics.NodeBytes = 2 << 10
	for i := range 100 {
		f.put(fmt.Sprintf("%s/20251230-1000%05d.csv", folder, i), "U,1,a2|")
	}
}

func TestANewLoadReplacesALoadThatWasRemovedLongAgo(t *testing.T) {
	tier.Slow(t)
	inDMS(t, func(f *folder) {
		f.put("eu/"+load1, "1,a|", "eu/"+load2, "2,b|")
		f.putManyChanges("eu")
		f.cycle("1=a2 2=b")
		f.removeForWeeks("eu", "eu")
		f.put("eu/"+load1, "1,a|", "eu/"+load2, "3,c|")
		f.cycle("1=a 3=c")
	})
}

func TestANewLoadReplacesALoadWithoutRowsThatWasRemovedLongAgo(t *testing.T) {
	tier.Slow(t)
	inDMS(t, func(f *folder) {
		f.put("eu/"+load1, "")
		f.putManyChanges("eu")
		f.add(f.from, append(f.options, "allow-incomplete=true")...)
		f.removeForWeeks("eu", "eu")
		f.put("eu/"+load1, "3,c|")
		f.add(f.from, f.options...)
		f.shows("3=c")
	})
}

func TestAFurtherShardIsAddedToATopicThatHasForgottenFiles(t *testing.T) {
	inDMS(t, func(f *folder) {
		f.put("eu/"+load1, "1,a|")
		f.putManyChanges("eu")
		f.cycle("1=a2")
		f.removeForWeeks("eu", "eu")
		f.put("us/"+load1, "5,e|")
		f.add(f.from, f.options...)
		f.put("us/"+load2, "6,f|")
		f.add(f.from, f.options...)
		f.shows("1=a2 5=e 6=f")
	})
}

func TestALoadWithoutRowsInAnotherFolderIsADoubtAfterASweep(t *testing.T) {
	tier.Slow(t)
	inDMS(t, func(f *folder) {
		f.options = append(f.options, "allow-incomplete=true")
		f.put("v1/"+load1, "1,a|")
		f.putManyChanges("v1")
		f.cycle("1=a2")
		f.removeForWeeks("v1", "v1")
		f.put("v2/"+load1, "")
		f.add(f.from, f.options...)
		if m := f.latest(); !m.HasDoubt(manifest.DoubtInput) {
			f.Errorf("the doubts are %v", m.Doubts)
		}
	})
}

func TestAShardThatReturnsAfterASweepEndsWithItsLastChange(t *testing.T) {
	tier.Slow(t)
	inDMS(t, func(f *folder) {
		write := func() {
			f.put("us/"+load1, "1,a|")
			f.putManyChanges("us")
			f.put("us/"+change3, "U,1,a3|")
		}
		write()
		f.put("eu/"+load1, "2,b|", "eu/"+change1, "U,2,b2|")
		f.cycle("1=a3 2=b2")
		f.removeForWeeks("us", "eu")
		write()
		f.add(f.from, f.options...)
		f.shows("1=a3 2=b2")
	})
}

func TestALoadKeepsTheRowsOfAShardThatWasRemovedLongAgo(t *testing.T) {
	tier.Slow(t)
	inDMS(t, func(f *folder) {
		f.put("us/"+load1, "1,a|", "eu/"+load1, "2,b|", "eu/"+change1, "U,2,b2|")
		f.putManyChanges("us")
		f.cycle("1=a2 2=b2")
		f.removeForWeeks("us", "eu")
		f.remove("eu")
		f.put("eu/"+load1, "2,x|")
		_, err := f.try(f.from, f.options...)
		if !errors.Is(err, ingest.ErrDeletes) || !strings.Contains(err.Error(), "in/us/. ") {
			f.Errorf("got %v, want a refusal that names the other shard", err)
		}
		f.shows("1=a2 2=b2")
	})
}
