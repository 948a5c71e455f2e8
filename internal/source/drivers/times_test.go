package drivers

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

// addTimed imports rows of the columns id, v and at as a new file.
func (w *world) addTimed(rows string, options ...string) {
	w.Helper()
	name := w.write(fmt.Sprintf("%04d.csv", w.latest().Version), "id,v,at|"+rows+"|")
	w.add(name, append(options, "key=id", "value=v", "event-time=at")...)
}

// doubtsTimes checks the kinds of the topic's doubts.
func (w *world) doubtsTimes(want ...manifest.DoubtKind) {
	w.Helper()
	var got []manifest.DoubtKind
	for _, d := range w.latest().Doubts {
		got = append(got, d.Kind)
	}
	if !slices.Equal(got, want) {
		w.Errorf("doubts: got %v, want %v", w.latest().Doubts, want)
	}
}

func (w *world) eventTimeOf(key string) string {
	reader, err := readerlib.Open(w.Context(), w.topic, readerlib.Options{View: readerlib.Compacted})
	w.ok(err)
	found, err := reader.GetMany(w.Context(), [][]byte{[]byte(key)})
	w.ok(err)
	return found[0].V.Event().V.String()
}

func TestTheGreaterTimeOrNumberWins(t *testing.T) {
	tier.Slow(t)
	for _, times := range [][]string{
		{"2026-12-01 10:00:00.000100", "2026-12-01T10:00:00.000100001Z", "1 Dec 2026 10:00:00.0009"},
		{"1772600000.0000001", "1772600000.0000002", "1.7726000000001e9"},
		{"1772600000000000001", "1772600000000000002"},
		{"99999999000", "100000000200", "100000000000000", "100000000000001", "9223372036854775806", "9223372036854775807"},
		{"99999999999999", "100000000000000", "100000000000000000", "100000000000000001"},
		{"-5", "0", "7", "46085", "260304", "20260304", "20260332", "1772600000", "202603041015", "1772600000000"},
		{"20260304", "20260304101500", "20260305", "1800000000"},
	} {
		for i := range len(times) - 1 {
			older, newer := "1,old,"+times[i], "1,new,"+times[i+1]
			for _, files := range [][]string{{older + "|" + newer}, {newer + "|" + older}, {older, newer}, {newer, older}} {
				w := newWorld(t, "order=event_time")
				w.addTimed("0,first," + times[0])
				for _, rows := range files {
					w.addTimed(rows)
					w.compact()
				}
				w.has("0=first 1=new")
				w.doubtsTimes()
			}
		}
	}
}

func TestATopicWithoutAUnitContinuesThatOfItsEventTimes(t *testing.T) {
	for _, value := range []string{".", "v"} { // only a whole row shows the number
		for _, c := range [][2]string{{"99999999000", "100000000200"}, {"7", "46085"}, {"99999999999000", "100000000000200"}} {
			w := newWorld(t, "order=event_time")
			settings := format.Settings{Name: format.CSV, Key: "id", Value: value, EventTime: "at"}
			_, err := ingest.Run(t.Context(), w.topic, strings.NewReader("id,v,at\n1,old,"+c[0]+"\n"), ingest.Settings{Format: settings})
			w.ok(err)
			w.add(w.write("a.csv", "id,v,at|1,new,"+c[1]+"|"), "key=id", "value="+value, "event-time=at")
			if !strings.Contains(w.state(), "new") {
				t.Errorf("value %s: %s has lost against %s", value, c[1], c[0])
			}
			if !slices.Contains(w.latest().Features(), "time_unit") {
				t.Errorf("%s: the features are %v", c[1], w.latest().Features())
			}
		}
	}
}

func TestTimesOfAnotherUnitAreADoubtUnlessItIsNamed(t *testing.T) {
	w := newWorld(t, "order=event_time", "layout=rows")
	w.addTimed("1,a,1772600000")
	if features := w.latest().Features(); len(features) > 0 {
		t.Errorf("plain times need the features %v", features)
	}
	w.addTimed("1,older,1772500000000", "time-format=ms")
	w.has("1=a")
	w.doubtsTimes()

	w = newWorld(t, "order=event_time")
	w.addTimed("1,a,1772600000")
	w.addTimed("1,b,1772500000000")
	w.doubtsTimes(manifest.DoubtInput)
}

func TestAHalfWrittenTimeDecidesNoUnitAndIsNoOlderRow(t *testing.T) {
	tier.Slow(t)
	const whole = "id,v,at|1,a,1772600000123|1,b,1772600000124|"
	for _, order := range []string{"order=position", "order=event_time"} {
		for cut := len("id,v,at|1,a,1"); cut < len(whole); cut++ {
			w := newWorld(t, order)
			for _, text := range []string{whole[:cut], whole} {
				w.add(w.write("a.csv", text), "key=id", "value=v", "event-time=at", "source=s")
			}
			w.has("1=b")
			w.doubtsTimes()
			if got := w.eventTimeOf("1"); got != "2026-03-04T04:53:20.124Z" {
				t.Errorf("%s, after %q: the event time is %s", order, whole[:cut], got)
			}
		}
	}
}

func TestAnOlderVersionWithoutALineEndIsADoubt(t *testing.T) {
	w := newWorld(t)
	w.add(w.write("a.csv", "id,v,at|1,new,10|1,old,9"), "key=id", "event-time=at", "source=s")
	w.doubtsTimes(manifest.DoubtOlderRow)
}

func TestASourceGoesOnAfterANumberWasRejectedForItsTwoMeanings(t *testing.T) {
	w := newWorld(t)
	options := []string{"key=id", "value=v", "event-time=at", "source=s", "rejects=bad"}
	if r, _ := w.try(w.write("a.csv", "id,v,at|1,a,46085|2,b,5|"), options...); r.Rejected != 1 {
		t.Fatalf("got %+v", r)
	}
	w.add(w.write("a.csv", "id,v,at|1,a,46085|2,b,5|3,c,46086|"), options...)
	w.has("2=b 3=c")
}

func TestRowsWithoutAnEventTimeAreADoubtWhereItDecides(t *testing.T) {
	w := newWorld(t, "order=event_time")
	w.addTimed("1,a,2026-01-01|2,b,2026-01-01|2,gone,", "delete-when=v=gone")
	w.has("1=a")
	w.doubtsTimes()

	file := w.write("untimed.csv", "id,v,at|1,b,|")
	w.add(file, "source=s")
	w.doubtsTimes(manifest.DoubtUntimed)
	settle := manifest.Settle{Kinds: []manifest.DoubtKind{manifest.DoubtUntimed}, Through: w.latest().Version}
	_, err := w.topic.Commit(t.Context(), manifest.Change{Edit: settle})
	w.ok(err)
	w.add(w.write(file, "id,v,at|1,b,|3,c,2026-01-02|"), "source=s")
	w.doubtsTimes() // the old row was only read again

	w = newWorld(t, "order=event_time")
	w.add(w.write("a.csv", "id,v|1,a|"), "key=id", "snapshot=true")
	w.doubtsTimes()
}

// The doubt is exact: random imports raise it if and only if a row is older than the one before it with its key.
func TestAnOlderRowIsADoubtAndNothingElseIs(t *testing.T) {
	tier.Slow(t)
	raised := 0
	const seeds = 40
	for seed := range uint64(seeds) {
		dice := rand.New(rand.NewPCG(seed, 0))
		w := newWorld(t, "segment_bytes=4096")
		held, isOlder := make(map[int]int), false
		for file := 0; file < 4 && !isOlder; file++ {
			var rows []string
			for range 1 + dice.IntN(150) {
				key := dice.IntN(200)
				micros, isKnown := held[key]
				switch {
				case !isKnown:
					micros = 10 + dice.IntN(3000)
				case dice.IntN(150) == 0:
					micros, isOlder = micros-1, true
				default:
					micros += dice.IntN(3)
				}
				held[key] = micros
				rows = append(rows, fmt.Sprintf("%d,v,2026-01-01 00:00:00.%06d", key, micros))
			}
			w.addTimed(strings.Join(rows, "|"))
			if got := w.latest().HasDoubt(manifest.DoubtOlderRow); got != isOlder {
				t.Fatalf("seed %d, file %d: the doubt is %t, want %t", seed, file, got, isOlder)
			}
			if dice.IntN(2) == 0 {
				w.compact()
			}
		}
		if isOlder {
			raised++
			w.warned("order=event_time")
		}
	}
	if raised < 5 || raised > seeds-5 {
		t.Errorf("%d of %d histories had an older row", raised, seeds)
	}
}

func TestAnOlderRowIsFoundBehindTheRowsOfARacingImport(t *testing.T) {
	w := newWorld(t)
	newer := w.write("newer.csv", "id,v,at|1,new,2026-03-05|")
	w.beforeCommit(0, func() error { w.add(newer, "key=id", "value=v", "event-time=at"); return nil })
	w.addTimed("1,old,2026-03-01")
	w.has("1=old")
	w.doubtsTimes(manifest.DoubtOlderRow)
}

func TestADamagedSegmentStopsNoImportWithEventTimes(t *testing.T) {
	w := newWorld(t)
	w.addTimed("1,new,2026-03-05")
	for s, err := range w.latest().Originals(t.Context(), manifest.All) {
		w.ok(err)
		w.ok(w.topic.Discard(t.Context(), []string{s.Object}))
	}
	w.addTimed("1,old,2026-03-01")
	w.doubtsTimes(manifest.DoubtOlderRow)
}

func TestAFullLoadOfDMSDoesNotWinOverItsChanges(t *testing.T) {
	for _, order := range []string{"order=position", "order=event_time"} {
		w := newWorld(t, order)
		options := []string{"key=id", "value=v", "event-time=ts", "delete-when=Op=D", "source=dms"}
		w.write("LOAD00000001.csv", "Op,ts,id,v|I,2026-01-01 10:30:00,1,old|I,2026-01-01 10:30:00,2,old|I,2026-01-01 10:30:00,3,old|")
		w.add(".", options...)
		w.compact()
		w.write("20260101-103100000.csv", "Op,ts,id,v|U,2026-01-01 10:10:00,1,new|U,2026-01-01 10:10:00,2,new|D,2026-01-01 10:11:00,2,new|I,2026-01-01 10:12:00,5,new|D,2026-01-01 10:13:00,5,new|")
		w.add(".", options...)
		w.has("1=new 3=old")
		w.doubtsTimes()

		w.write("LOAD00000002.csv", "Op,ts,id,v|I,2026-01-01 10:40:00,4,old|") // the changes are applied again after a late part
		w.add(".", options...)
		w.has("1=new 3=old 4=old")
		w.doubtsTimes()
	}
}
