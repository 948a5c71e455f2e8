package backfill_test

import (
	"context"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/reading"
	"github.com/ledgerfold/ledgerfold/internal/ops/backfill"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/segments"
)

func init() { tier.Economize() }

// part is some lines of a file. Neighbouring parts with one name are the pieces of that file.
type part struct {
	name, text string
	err        error // of its import as a split
}

// fakeSource is a folder of files, of which each part is one split.
type fakeSource struct {
	source.Source // only Import is called

	parts    []part
	maxTasks int
	skipped  int   // parts that the topic had before the plan
	imports  []int // the parts that tasks have imported, in order
}

// Import is the ordinary import, which reads whole files.
func (s *fakeSource) Import(ctx context.Context, to *source.Import) error {
	var text string
	for i, p := range s.parts {
		text += p.text
		if i+1 < len(s.parts) && s.parts[i+1].name == p.name {
			continue
		}
		if err := importText(ctx, to, p.name, text); err != nil {
			return err
		}
		text = ""
	}
	return nil
}

func importText(ctx context.Context, to *source.Import, name, text string) error {
	fitsAnyWay := func(reading.Way) []segments.Message { return make([]segments.Message, 1) }
	s, _, err := to.Settings(ctx, to.Format, fitsAnyWay)
	if err != nil {
		return err
	}
	s.Source = name
	added, err := ingest.Run(ctx, to.Topic, strings.NewReader(text), s)
	to.Add(&added)
	return err
}

func (s *fakeSource) Divide(context.Context, *source.Import, int) (d source.Division, _ error) {
	for i := s.skipped; i < len(s.parts); i++ {
		split := source.Split{Bytes: int64(len(s.parts[i].text)), Ledgers: 1, What: fmt.Append(nil, i), BeginsInput: true}
		if i > 0 && s.parts[i-1].name == s.parts[i].name {
			split.Continues, split.BeginsInput = s.parts[i].name, false
		}
		d.Splits = append(d.Splits, split)
	}
	d.MaxTasks = s.maxTasks
	return d, nil
}

func (s *fakeSource) ImportSplit(ctx context.Context, to *source.Import, split source.Split) (jsontext.Value, error) {
	var i int
	if err := json.Unmarshal(split.What, &i); err != nil {
		return nil, err
	}
	s.imports = append(s.imports, i)
	if err := s.parts[i].err; err != nil {
		return nil, err
	}
	return nil, importText(ctx, to, s.parts[i].name, s.parts[i].text)
}

// files returns a file for each text. A text has its lines with spaces between them.
func files(texts ...string) (parts []part) {
	for i, text := range texts {
		parts = append(parts, part{name: fmt.Sprint("file", i), text: strings.ReplaceAll(text, " ", "\n") + "\n"})
	}
	return parts
}

// threeFiles have five rows, and each changes a key of an earlier one.
func threeFiles() []part {
	return files(`{"id":1,"v":"a"} {"id":2,"v":"b"}`, `{"id":1,"v":"c"} {"id":3,"v":"d"}`, `{"id":2,"op":"D"}`)
}

var byID = format.Settings{Name: format.NDJSON, Key: "id", DeleteWhen: []string{"op=D"}}

// fixture is a topic with its source. Each call stands for a process of its own.
type fixture struct {
	*testtopic.Topic
	source   *fakeSource
	match    *source.Match
	env      backfill.Env
	settings []string

	through objstore.Store // what the processes use as the store
	plan    backfill.Plan
}

func newFixture(tb testtopic.TB, parts []part, settings ...string) *fixture {
	tb.Helper()
	f := &fixture{Topic: testtopic.New(tb, settings...), source: &fakeSource{parts: parts}, settings: settings}
	f.through = f.Store
	f.match = &source.Match{Name: "folder", Place: "folder", From: "folder", Options: source.Options{Format: byID}, Source: f.source}
	f.env = backfill.Env{
		Entry:  "entry",
		Match:  func(context.Context, string) (*source.Match, error) { return f.match, nil },
		Inputs: source.Env{Store: f.Store, Topics: f.Env(), Log: slog.New(slog.DiscardHandler)},
	}
	return f
}

func (f *fixture) newPlan(tasks int) {
	f.Helper()
	planned, err := backfill.New(context.Background(), f.Through(f.Store), f.env, f.match, tasks)
	f.Must(err)
	f.plan = planned.Plan
	f.source.imports = nil // a plan samples the first split
}

func (f *fixture) tryOpen() (*backfill.Work, error) {
	topic, err := manifest.Open(context.Background(), f.through, testtopic.Name, f.Env())
	if err != nil {
		return nil, err
	}
	return backfill.Open(context.Background(), topic, f.plan.ID, f.env)
}

func (f *fixture) open() *backfill.Work {
	f.Helper()
	w, err := f.tryOpen()
	f.Must(err)
	return w
}

func (f *fixture) tryTask(index int) (compactor.Done, error) {
	w, err := f.tryOpen()
	if err != nil {
		return compactor.Done{}, err
	}
	return w.Do(context.Background(), index)
}

func (f *fixture) do(tasks ...int) {
	f.Helper()
	for _, index := range tasks {
		_, err := f.tryTask(index)
		f.Must(err)
	}
}

func (f *fixture) complete() backfill.Result {
	f.Helper()
	r, err := f.open().Complete(context.Background())
	f.Must(err)
	return r
}

// sync imports what the topic lacks in the ordinary way, compacts it, and returns the number of new messages.
func (f *fixture) sync() int64 {
	f.Helper()
	topic := f.Through(f.Store)
	added, err := f.match.Import(context.Background(), f.env.Inputs, topic)
	if !errors.Is(err, ingest.ErrRejected) {
		f.Must(err)
	}
	_, err = compactor.Run(context.Background(), topic, compactor.Job{})
	f.Must(err)
	return added.Messages
}

// wantSameAsImport compares the log and the compacted rows with those of a topic that has had no backfill. Positions may differ.
func (f *fixture) wantSameAsImport() {
	f.Helper()
	plain := newFixture(f.TB, f.source.parts, f.settings...)
	plain.match.Options = f.match.Options
	plain.sync()
	if got, want := describe(f.Originals()), describe(plain.Originals()); !slices.Equal(got, want) {
		f.Fatalf("the log is\n  %q\nwant\n  %q", got, want)
	}
	got, want := describe(f.Compacted()), describe(plain.Compacted())
	if !slices.Equal(got, want) {
		f.Fatalf("the compacted rows are\n  %q\nwant\n  %q", got, want)
	}
}

func describe(messages []segments.Message) (lines []string) {
	for _, m := range messages {
		lines = append(lines, fmt.Sprintf("%s=%s %v", m.Key, m.Value, m.EventTime))
	}
	return lines
}
