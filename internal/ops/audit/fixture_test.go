package audit_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/ops/audit"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/publish"
)

func init() { tier.Economize() }

// fakeSource has JSON lines. Like a database whose log has missed changes, it can give an audit other rows than the topic gets.
type fakeSource struct {
	source.Source // an audit calls only Import

	changes []string // what the topic imports
	reread  []string // what a new import gets; nil: the changes

	fileRows int64 // what a second count of the file finds, if that is more than the lines

	lost     string // see source.Gaps
	isGone   bool
	err      error  // of each import into the topic
	onReread func() // is called before the new import; may be nil
}

func (s *fakeSource) Import(ctx context.Context, to *source.Import) error {
	isReread := to.Env.ResyncOf != nil
	if !isReread && s.err != nil {
		return s.err
	}
	if isReread && s.onReread != nil {
		s.onReread()
	}
	lines := s.changes
	if isReread && s.reread != nil {
		lines = s.reread
	}
	settings, err := to.LogSettings(ctx, to.Format)
	if err != nil {
		return err
	}
	result, err := ingest.Run(ctx, to.Topic, strings.NewReader(strings.Join(lines, "\n")+"\n"), settings)
	to.Add(&result)
	if s.fileRows > 0 && to.Env.Miscounted != nil {
		to.Env.Miscounted("rows.ndjson", s.fileRows, result.Messages)
	}
	return err
}

func (s *fakeSource) IsGone() bool { return s.isGone }

func (s *fakeSource) Gaps(context.Context, *source.Job, *manifest.Manifest) (source.Gaps, error) {
	return source.Gaps{Lost: s.lost}, nil
}

// row returns a line of the source.
func row(id int, name string, total int) string {
	return fmt.Sprintf(`{"id":%d,"name":%q,"total":%d}`, id, name, total)
}

func deletion(id int) string { return fmt.Sprintf(`{"id":%d,"op":"D"}`, id) }

var ann, bob, cy = row(1, "ann", 10), row(2, "bob", 20), row(3, "cy", 30)

// fixture is a source with its topic and its Delta table.
type fixture struct {
	*testtopic.Topic
	source *fakeSource
	job    audit.Job
}

func newFixture(t *testing.T, settings ...string) *fixture {
	t.Helper()
	f := &fixture{Topic: testtopic.New(t, settings...), source: new(fakeSource)}
	options := source.Options{Source: "rows", Format: format.Settings{Name: format.NDJSON, Key: "id", DeleteWhen: []string{"op=D"}}}
	f.job = audit.Job{
		Topic:   f.Topic.Topic,
		Jobs:    new(jobs.Runner),
		NoMatch: "no sync file names it", // counts once a test removes the match
		Match:   &source.Match{Name: "rows", Place: "rows", From: "rows", Options: options, Source: f.source},
		Env: source.Env{
			Store: f.Store, Topics: f.Env(), Log: slog.New(slog.DiscardHandler),
			Progress: func(string, int64) (func(int64), func()) { return func(int64) {}, func() {} },
		},
	}
	return f
}

// write adds lines to the source alone.
func (f *fixture) write(lines ...string) { f.source.changes = append(f.source.changes, lines...) }

// sync adds lines to the source, imports them and publishes the table.
func (f *fixture) sync(lines ...string) {
	f.Helper()
	f.write(lines...)
	if _, err := f.job.Match.Import(context.Background(), f.job.Env, f.job.Topic); !errors.Is(err, ingest.ErrRejected) {
		f.Must(err)
	}
	f.publish()
}

func (f *fixture) publish() {
	f.Helper()
	_, err := new(jobs.Runner).Publish(context.Background(), f.Topic.Topic, jobs.PublishOptions{})
	f.Must(err)
}

// table returns the folder of the table, and its files.
func (f *fixture) table() (objstore.Store, *publish.Snapshot) {
	f.Helper()
	place, _, err := new(jobs.Runner).OpenTable(context.Background(), f.Topic.Topic, jobs.PublishOptions{})
	f.Must(err)
	snapshot, err := publish.NewDeltaLog(place.Objects).Latest(context.Background())
	f.Must(err)
	return place.Objects, snapshot
}

// alterTable makes audits see other files in the log of the table, as if another program had committed to it.
func (f *fixture) alterTable(alter func([]*publish.File) []*publish.File) {
	f.job.Jobs.Tables.Open = func(_ context.Context, _ *manifest.Topic, at jobs.TablePlace) (jobs.TablePlace, publish.Log, error) {
		return at, alteredLog{publish.NewDeltaLog(at.Objects), alter}, nil
	}
}

type alteredLog struct {
	publish.Log
	alter func([]*publish.File) []*publish.File
}

func (l alteredLog) Latest(ctx context.Context) (*publish.Snapshot, error) {
	snapshot, err := l.Log.Latest(ctx)
	if err == nil {
		snapshot.Files = l.alter(snapshot.Files)
	}
	return snapshot, err
}

func withoutFiles([]*publish.File) []*publish.File { return nil }

// audit runs one that must come to a result, and checks that its state and its error agree with its differences.
func (f *fixture) audit() audit.Result {
	f.Helper()
	r, err := audit.Run(context.Background(), f.job)
	if !errors.Is(err, audit.ErrDifferent) {
		f.Must(err)
	}
	differs, state := r.Missing+r.Extra+r.Different > 0 || len(r.Damage) > 0, "equal"
	if differs {
		state = "different"
	}
	if r.State != state || (err != nil) != differs {
		f.Fatalf("the error is %v with the result %+v", err, r)
	}
	return r
}

// wantAudit runs an audit, and compares its counts and its doubts. want has the members of the JSON output that are not zero,
// in alphabetical order.
func (f *fixture) wantAudit(want string) audit.Result {
	f.Helper()
	r := f.audit()
	text, err := json.Marshal(r)
	f.Must(err)
	var members map[string]any
	f.Must(json.Unmarshal(text, &members))
	var parts []string
	for name, value := range members {
		count, isCount := value.(float64)
		if name == "against" || name == "doubts" || (isCount && count != 0 && name != "table_version") {
			parts = append(parts, fmt.Sprintf("%s=%v", name, value))
		}
	}
	slices.Sort(parts)
	if got := strings.Join(parts, " "); got != want {
		f.Fatalf("got  %s\nwant %s\n%s", got, want, text)
	}
	return r
}
