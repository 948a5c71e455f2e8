package files

import (
	"errors"
	"fmt"
	"iter"
	"maps"
	"path"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/cursor"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

const (
	testRoot         = "s3://b/in/"
	testSet  setName = "s"
)

// testFiles returns a listing. Each argument is a name, a space, and rows of the columns id and v, which end with |.
// A file is the same in each listing that has the same argument. It was written so many minutes after the others as it
// begins with +.
func testFiles(specs ...string) Found {
	var in Found
	for _, spec := range specs {
		name, rows, _ := strings.Cut(strings.TrimLeft(spec, "+"), " ")
		text := "id,v\n" + strings.ReplaceAll(rows, "|", "\n")
		id := testRoot + name
		in.Files = append(in.Files, &File{
			Name: name, ID: id, resolved: id, fromShell: id, Depth: strings.Count(name, "/"),
			Size: int64(len(text)), stamp: xxhash.Sum64String(spec), data: []byte(text),
			modified: time.Date(2026, 1, 1, 0, len(spec)-len(strings.TrimLeft(spec, "+")), 0, 0, time.UTC),
		})
	}
	in.Files, in.isSet = ordered(in.Files), true
	in.digests = digestsOf(in.Files)
	return in
}

// testSources are storedSources that count their requests.
type testSources struct {
	items       map[string]manifest.Source
	gets, scans int
}

func (s *testSources) put(items ...manifest.Source) {
	for _, item := range items {
		s.items[item.Name] = item
	}
}

func (s *testSources) get(name string) (manifest.Source, bool, error) {
	s.gets++
	item, isKnown := s.items[name]
	return item, isKnown, nil
}

func (s *testSources) getAll(names []string) (map[string]manifest.Source, error) {
	known := make(map[string]manifest.Source)
	for _, name := range names {
		if item, isKnown, _ := s.get(name); isKnown {
			known[name] = item
		}
	}
	return known, nil
}

func (s *testSources) scan(string) iter.Seq2[manifest.Source, error] {
	s.scans++
	return func(yield func(manifest.Source, error) bool) {
		for _, name := range slices.Sorted(maps.Keys(s.items)) {
			if !yield(s.items[name], nil) {
				return
			}
		}
	}
}

// testProbe reads the files of testFiles. Every file that is not listed is gone. It lacks the methods that the cases do not need.
type testProbe struct {
	probe
	opened int
}

func (p *testProbe) isGone(string) bool             { return true }
func (p *testProbe) isUnchanged(*File) bool         { return true }
func (p *testProbe) columns(*File) (heading, error) { return heading{}, nil }
func (p *testProbe) topicColumns() (heading, error) { return heading{}, nil }
func (p *testProbe) prefetch(files []*File) []*File { return files }

func (p *testProbe) read(f *File, look func(*format.Reader) error) error {
	p.opened++
	records, err := format.Open(strings.NewReader(string(f.data)), format.Settings{Name: format.CSV, Key: "id"})
	if err != nil {
		return err
	}
	defer records.Close()
	return look(records)
}

func (p *testProbe) tally(f *File, look func(*cursor.Tally) error) error {
	return p.read(f, func(records *format.Reader) error { return look(cursor.NewTally(records)) })
}

func (p *testProbe) keys(f *File, limit int) (keys keySet, _ error) {
	err := p.read(f, func(records *format.Reader) (err error) {
		keys, err = readKeys(records, limit)
		return err
	})
	return keys, err
}

func testSettings() planSettings {
	folder := inputFolder{place: asFolder(testRoot)}
	return planSettings{folder: folder, topic: "t", last: segments.At(1, 0), hasKeys: true}
}

// afterImport returns what a topic stores when it has read a listing.
func afterImport(t *testing.T, in Found) *testSources {
	stored, settings := &testSources{items: make(map[string]manifest.Source)}, testSettings()
	stored.put(manifest.Source{Name: testSet.marker(), Lines: 1})
	s := summary{Count: len(in.Files), Digest: in.digest(len(in.Files)), Last: settings.last.String()}
	var names []*File
	for _, f := range in.Files {
		err := new(testProbe).tally(f, func(lines *cursor.Tally) error {
			counted, err := lines.Finish(t.Context(), new(manifest.Manifest), nil, testSet.cursor(f.ID))
			stored.put(counted, record{id: f.ID}.state(testSet, f))
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		names = append(names, settings.folder.standIn(f.ID))
		s.Written = slices.MaxFunc([]time.Time{s.Written, f.modified}, time.Time.Compare)
	}
	s.raiseMark(settings.folder, names)
	stored.put(s.nextRevision(testSet))
	return stored
}

// describe returns a plan in a few words for each file, and then its other doubts.
func describe(p *plan) string {
	if p.refusal != nil {
		return "refused"
	}
	var words []string
	withDoubt := func(text string, d manifest.Doubt) string {
		if d.Kind == "" {
			return text
		}
		return fmt.Sprintf("%s (%s)", text, d.Kind)
	}
	for _, s := range p.steps {
		text := fmt.Sprint(s.action, " ", s.file.Name)
		if s.move != nil {
			text = withDoubt(text+" from "+strings.TrimPrefix(s.move.from, testRoot), s.move.doubt)
		}
		if s.action == addFile && s.lines > 0 {
			text += fmt.Sprint(" after line ", s.lines)
		}
		if p.reload != nil && slices.Contains(p.reload.changes, s.file) {
			text = "replay " + s.file.Name
		}
		words = append(words, withDoubt(text, s.orderDoubt))
	}
	if p.reload != nil && p.reload.doubt.Kind != "" {
		words = append(words, withDoubt("reload", p.reload.doubt))
	}
	for _, d := range p.doubts {
		words = append(words, withDoubt("topic", d))
	}
	return strings.NewReplacer(load1, "L1", load2, "L2", change1, "C1", change2, "C2").Replace(strings.Join(words, ", "))
}

const (
	load1, load2     = "LOAD00000001.csv", "LOAD00000002.csv"
	change1, change2 = "20251229-100000000.csv", "20251230-100000000.csv"
)

func TestAPlanSaysWhatAListingMeans(t *testing.T) {
	const day1, day2, day3 = "day-1.csv 1,a|2,b|", "day-2.csv 1,c|", "day-3.csv 1,d|"
	partlyRead := func(name string) func(*testSources, *planSettings) {
		return func(stored *testSources, _ *planSettings) {
			delete(stored.items, testSet.state(testRoot+name))
			stored.put(manifest.Source{Name: testSet.partlyRead().Name(), Lines: 1, Origin: `{"` + testRoot + name + `":{"size":99}}`})
		}
	}
	orderBy := func(order source.FileOrder) func(*testSources, *planSettings) {
		return func(_ *testSources, s *planSettings) { s.fileOrder = order }
	}
	type list = []string
	for name, c := range map[string]struct {
		read, listed list
		change       func(*testSources, *planSettings) // may be nil
		want         string
	}{
		"nothing new":     {read: list{day1}, listed: list{day1}, want: "skip day-1.csv"},
		"the next file":   {read: list{day1}, listed: list{day1, day2}, want: "skip day-1.csv, add day-2.csv"},
		"after a removal": {read: list{day1}, listed: list{day2}, want: "add day-2.csv"},
		"a grown file":    {read: list{day1}, listed: list{day1 + "3,c|"}, want: "add day-1.csv after line 3"},

		"a late file": {
			read: list{day1, day3}, listed: list{day1, day2, day3}, want: "skip day-1.csv, add day-2.csv (late_file), skip day-3.csv"},
		"a late file whose successor is gone": {
			read: list{day3}, listed: list{day2}, want: "add day-2.csv (late_file)"},
		"a late file after a kill that has not raised the mark": {
			read: list{day3}, listed: list{day2}, want: "add day-2.csv (late_file)",
			change: func(stored *testSources, _ *planSettings) { delete(stored.items, testSet.summary().Name()) }},
		"an earlier file that has grown": {
			read: list{day1, day2}, listed: list{day1 + "3,c|", day2}, want: "add day-1.csv after line 3 (late_file), skip day-2.csv"},
		"another writer with its own keys": {
			read: list{"shard-1/8.csv 1,a|"}, listed: list{"shard-0/9.csv 2,b|", "shard-1/8.csv 1,a|"},
			want: "add shard-0/9.csv, skip shard-1/8.csv"},
		"another writer with the same key": {
			read: list{"shard-1/8.csv 1,a|"}, listed: list{"+shard-0/9.csv 1,b|", "shard-1/8.csv 1,a|"},
			want: "add shard-0/9.csv (unknown_order), skip shard-1/8.csv"},
		"words against their times": {
			listed: list{"+apple.csv 1,a|", "pear.csv 1,b|"}, want: "add apple.csv, add pear.csv (unknown_order)"},
		"words with their times": {
			listed: list{"apple.csv 1,a|", "+pear.csv 1,b|"}, want: "add apple.csv, add pear.csv"},
		"words in the order of names": {
			listed: list{"+apple.csv 1,a|", "pear.csv 1,b|"}, change: orderBy(source.ByName), want: "add apple.csv, add pear.csv"},
		"an older file in the order of times": {
			read: list{"+" + day1}, listed: list{day2}, change: orderBy(source.ByTime), want: "add day-2.csv (late_file)"},

		"a move": {
			read: list{day1, day2}, listed: list{"done/" + day1, day2}, want: "adopt done/day-1.csv from day-1.csv, skip day-2.csv"},
		"the first half of a move": {
			read: list{day1}, listed: list{"done/" + day1, day1}, want: "adopt done/day-1.csv from day-1.csv, skip day-1.csv"},
		"a moved file that has grown": {
			read: list{day1}, listed: list{"done/" + day1 + "3,c|"}, want: "add done/day-1.csv from day-1.csv after line 3"},
		"the same rows in the next file": {
			read: list{day1, day2}, listed: list{"day-3.csv 1,a|2,b|"}, want: "add day-3.csv"},
		"the same rows under another name": {
			read: list{day1, day2}, listed: list{day2, "something.csv 1,a|2,b|"},
			want: "skip day-2.csv, adopt something.csv from day-1.csv (unsure_input)"},
		"a partly read file that is gone": {
			read: list{day1}, change: partlyRead("day-1.csv"), want: "topic (removed_file)"},
		"a partly read file that was moved": {
			read: list{day1}, listed: list{"done/" + day1 + "3,c|"}, change: partlyRead("day-1.csv"),
			want: "add done/day-1.csv from day-1.csv after line 3"},

		"a first full load": {
			listed: list{change1 + " 1,b|", load1 + " 1,a|"}, want: "add L1, add C1"},
		"a new full load": {
			read: list{load1 + " 1,a|", change1 + " 1,b|"}, listed: list{"+" + load1 + " 2,x|", "+" + change2 + " 2,y|"},
			want: "reload L1, add C2"},
		"a new full load beside old changes": {
			read: list{load1 + " 1,a|", change1 + " 1,b|"}, listed: list{"+" + load1 + " 2,x|", change1 + " 1,b|"},
			want: "reload L1, skip C1, reload (late_file)"},
		"a new full load without keys": {
			read: list{load1 + " 1,a|"}, listed: list{"+" + load1 + " 2,x|"}, want: "add L1 after line 2",
			change: func(_ *testSources, s *planSettings) { s.hasKeys = false }},
		"a late part": {
			read: list{load1 + " 1,a|", change1 + " 2,c|"}, listed: list{load1 + " 1,a|", load2 + " 2,b|", change1 + " 2,c|"},
			want: "reload L1, reload L2, replay C1"},
		"a new full load of one of two tables": {
			read:   list{"eu/" + load1 + " 1,a|", "us/" + load1 + " 2,b|", "us/" + change1 + " 2,c|"},
			listed: list{"+eu/" + load1 + " 1,x|", "us/" + load1 + " 2,b|", "us/" + change1 + " 2,c|"}, want: "refused"},
		"a new full load beside another source": {
			read: list{load1 + " 1,a|"}, listed: list{"+" + load1 + " 2,x|"}, want: "refused",
			change: func(stored *testSources, _ *planSettings) { stored.put(manifest.Source{Name: "other", Lines: 1}) }},
	} {
		t.Run(name, func(t *testing.T) {
			stored, settings, listing := afterImport(t, testFiles(c.read...)), testSettings(), testFiles(c.listed...)
			if c.change != nil {
				c.change(stored, &settings)
			}
			inv, err := takeInventory(testSet, stored, listing)
			if err != nil {
				t.Fatal(err)
			}
			p, err := makePlan(listing.Files, inv, settings, new(testProbe))
			if err != nil {
				t.Fatal(err)
			}
			if got := describe(p); got != c.want || (p.refusal != nil && !errors.Is(p.refusal, ingest.ErrDeletes)) {
				t.Errorf("the plan has the refusal %v, and is\n got %s\nwant %s", p.refusal, got, c.want)
			}

			if !reflect.DeepEqual(listing, testFiles(c.listed...)) {
				t.Error("planning has changed the listing")
			}
			if fresh, _ := takeInventory(testSet, stored, listing); !reflect.DeepEqual(inv, fresh) {
				t.Error("planning has changed the inventory")
			}
			if again, _ := makePlan(listing.Files, inv, settings, new(testProbe)); !reflect.DeepEqual(p, again) {
				t.Errorf("the same arguments give another plan: %s", describe(again))
			}
		})
	}
}

func TestThePlanForTheNextFileCostsTheSameInAnyFolder(t *testing.T) {
	lookups := func(files int) int {
		var specs []string
		for n := range files + 1 {
			specs = append(specs, fmt.Sprintf("%s%04d.csv 1,a|", strings.Repeat("+", n/files), n))
		}
		stored, listing, probe := afterImport(t, testFiles(specs[:files]...)), testFiles(specs...), new(testProbe)
		inv, err := takeInventory(testSet, stored, listing)
		if err != nil {
			t.Fatal(err)
		}
		p, err := makePlan(listing.Files, inv, testSettings(), probe)
		if err != nil {
			t.Fatal(err)
		}
		if last := p.steps[files]; last.action != addFile || stored.scans > 0 || probe.opened > 0 {
			t.Errorf("the plan is to %s %s, after %d scans and %d opened files", last.action, path.Base(last.file.ID), stored.scans, probe.opened)
		}
		return stored.gets
	}
	if few, many := lookups(2), lookups(200); few != many {
		t.Errorf("the plan takes %d lookups behind 2 files, and %d behind 200", few, many)
	}
}
