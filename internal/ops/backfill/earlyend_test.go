package backfill_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/ops/backfill"
	"github.com/ledgerfold/ledgerfold/internal/source"
)

// event returns a change event of Debezium.
func event(op string, lsn, id int, doc string) string {
	const layout = `{"key":{"id":%d},"value":{"op":%q,"after":{"id":%[1]d,"doc":%[3]q},"source":{"ts_ms":%d,"lsn":%[4]d}}}`
	return fmt.Sprintf(layout, id, op, doc, lsn)
}

const truncate = `{"key":null,"value":{"op":"t","source":{"ts_ms":2,"lsn":2}}}`

// In each case the first split has one message, and the second cannot be imported by itself.
func TestABackfillEndsBeforeASplitThatNeedsTheEarlierOnes(t *testing.T) {
	events := source.Options{Format: format.Settings{Name: format.Debezium}}
	changed := files(`{"id":1}`, `{"id":2}`, `{"id":3}`)
	changed[1].err = source.ErrSplitChanged

	for name, c := range map[string]struct {
		options source.Options
		parts   []part
	}{
		"a TRUNCATE": {events, files(event("c", 1, 1, "A"), truncate, event("c", 3, 2, "B"))},
		"an unsent column": {
			events,
			files(event("c", 1, 1, "A"), event("u", 2, 1, "__debezium_unavailable_value"), event("c", 3, 2, "B")),
		},
		"a changed file": {source.Options{Format: byID}, changed},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, c.parts)
			f.match.Options = c.options
			f.newPlan(2)
			if r := f.complete(); r.Messages != 1 || r.Cut == "" || len(f.Originals()) != 1 {
				t.Fatalf("got %+v", r)
			}
			f.sync()
			f.wantSameAsImport()
		})
	}
}

func TestABackfillInEventOrderEndsOnlyAtEventsThatOverlap(t *testing.T) {
	inBinlog := func(offset int) string {
		const layout = `{"key":{"id":1},"value":{"op":"u","after":{"id":1,"n":%d},"source":{"connector":"mysql","ts_ms":1000,"file":"bin.000001","pos":%[1]d}}}`
		return fmt.Sprintf(layout, offset)
	}
	for _, last := range []int{20, 40} {
		f := newFixture(t, files(inBinlog(10), inBinlog(30), inBinlog(last)), "order=event_time")
		f.match.Options = source.Options{Format: format.Settings{Name: format.Debezium}}
		f.newPlan(2)
		if r, isLate := f.complete(), last < 30; (r.Cut != "") != isLate {
			t.Fatalf("with the last event at %d, got %+v", last, r)
		}
		f.sync()
		f.wantSameAsImport()
	}
}

// The first split has no event time, so each later one fixes the unit by itself.
func TestSplitsAreJoinedOnlyIfTheyHaveReadTimesInTheSameUnit(t *testing.T) {
	for last, want := range map[string]int64{`{"id":3,"at":1772582401}`: 3, `{"id":3,"at":1772582401000}`: 2} {
		f := newFixture(t, files(`{"id":1,"at":null}`, `{"id":2,"at":1772582400}`, last))
		f.match.Options.Format.EventTime = "at"
		f.newPlan(1)
		if r := f.complete(); r.Messages != want || (r.Cut == "") != (want == 3) {
			t.Errorf("with %s: got %+v", last, r)
		}
		f.sync()
		f.wantSameAsImport()
	}
}

func TestRejectsWithinTheLimitOfEachFileAreCountedAndEndNothing(t *testing.T) {
	f := newFixture(t, files(`{"id":1} {"no":1}`, `{"id":2} {"no":2}`))
	f.match.Options.Rejects, f.match.Options.MaxRejects = "rejects", 1
	f.newPlan(2)
	if got, want := f.complete(), (backfill.Result{Messages: 2, Rejected: 2}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestASourceWhoseFirstSplitNeedsEarlierRecordsCannotBeBackfilled(t *testing.T) {
	f := newFixture(t, files(truncate))
	f.match.Options.Format = format.Settings{Name: format.Debezium}
	_, err := backfill.New(t.Context(), f.Topic.Topic, f.env, f.match, 1)
	if _, ok := errors.AsType[*source.UsageError](err); !ok {
		t.Errorf("got %v", err)
	}
}

func TestThePiecesOfAFileShareItsLimitOfRejects(t *testing.T) {
	parts := files(`{"no":1} {"id":1}`, `{"no":2} {"id":2}`)
	parts[1].name = parts[0].name
	f := newFixture(t, parts)
	f.match.Options.Rejects, f.match.Options.MaxRejects = "rejects", 1
	f.newPlan(2)
	work, err := f.tryOpen()
	f.Must(err)
	if r, err := work.Complete(t.Context()); r.Messages != 0 || !errors.Is(err, backfill.ErrVoid) {
		t.Errorf("got %+v, %v", r, err)
	}
}

func TestTasksSkipTheSplitsBehindACutAndTheProgressNamesIt(t *testing.T) {
	f := newFixture(t, files(`{"id":1}`, `{"id":2}`, `{"id":3}`, `{"id":4}`, `{"id":5}`))
	f.source.parts[1].err = source.ErrSplitChanged
	f.newPlan(2)
	f.do(1, 0)
	p, err := backfill.ProgressOf(t.Context(), f.Topic.Topic, f.Head())
	f.Must(err)
	if !slices.Equal(f.source.imports, []int{1, 0}) || !strings.HasPrefix(p.EndsEarly, "split 2 of 5") {
		t.Errorf("the splits %v were imported, and the progress is %+v", f.source.imports, p)
	}
	if r := f.complete(); r.Messages != 1 {
		t.Errorf("got %+v", r)
	}
	f.sync()
	f.wantSameAsImport()
}
