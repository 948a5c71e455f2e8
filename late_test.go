package ledgerfold_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/scan"
	"github.com/ledgerfold/ledgerfold/segments"
)

const unsentValue = "__debezium_unavailable_value"

// changeEvent returns an event of Postgres for the key 1. It has no change id if lsn is 0.
func changeEvent(op, doc string, millis, lsn int64) string {
	position := ""
	if lsn != 0 {
		position = fmt.Sprintf(`"lsn":%d,`, lsn)
	}
	return fmt.Sprintf(`{"op":%q,"after":{"id":1,"doc":%q},"source":{"connector":"postgresql",%s"ts_ms":%d}}`+"\n", op, doc, position, millis)
}

// asDelete moves the row of an event to "before", where a delete has it.
func asDelete(event string) string {
	return strings.Replace(event, `"after"`, `"after":null,"before"`, 1)
}

// disorder is a reason for which order=event_time lets a change lose.
type disorder int

const (
	inOrder      disorder = iota
	lateRows              // whole rows arrive in any order
	lateSnapshot          // the snapshot row is dated after some changes that it lacks
	backfill              // the snapshot row has all changes, and the first of them follow it
)

// disorderedStream is the events of one row. They end with an update that lacks the column, or with a key update that does.
type disorderedStream struct {
	disorder
	hasIDs, hasColumnTimes bool
	isMoved, isOvertaken   bool // the insert of the key update comes before other events
	events                 []string
	want                   string // the column in the database
}

func drawDisorderedStream(r *rand.Rand) disorderedStream {
	s := disorderedStream{disorder: disorder(r.IntN(4)), hasIDs: r.IntN(3) > 0, hasColumnTimes: r.IntN(3) == 0, want: "doc0"}
	s.hasIDs = s.hasIDs || s.disorder == lateSnapshot // see the undetected cases in docs/reference/cdc.md
	event := func(op, doc string, second int64) string {
		lsn := second
		if !s.hasIDs {
			lsn = 0
		}
		return strings.Replace(changeEvent(op, doc, 1000*second, lsn), `"id":1`, fmt.Sprintf(`"id":1,"at":"2026-01-01T00:00:%02dZ"`, second), 1)
	}
	count := 1 + r.Int64N(4)
	s.events = []string{event(pickOne(r, "c", "r"), s.want, 1)}
	if s.disorder == lateSnapshot {
		s.events[0] = event("r", s.want, 2+r.Int64N(count+1))
	}
	for n := range count {
		doc := unsentValue
		if s.disorder == lateRows || r.IntN(2) == 0 {
			s.want = pickOne(r, s.want, fmt.Sprint("doc", n+1))
			doc = s.want
		}
		s.events = append(s.events, event("u", doc, 2+n))
	}
	switch {
	case s.disorder == lateRows:
		r.Shuffle(len(s.events), func(i, j int) { s.events[i], s.events[j] = s.events[j], s.events[i] })
	case s.disorder == backfill:
		s.events = append([]string{event("r", s.want, 10)}, s.events[1:1+r.IntN(len(s.events))]...)
	case r.IntN(3) == 0: // the connector restarts
		s.events = append(s.events, s.events[1+r.IntN(len(s.events)-1):]...)
	}
	s.isMoved = s.hasIDs && r.IntN(2) == 0
	if !s.isMoved || r.IntN(3) == 0 {
		s.events = append(s.events, event("u", unsentValue, 20))
	}
	if !s.isMoved {
		return s
	}
	insert := strings.Replace(event("c", unsentValue, 30), `"id":1`, `"id":2`, 1)
	deleted := asDelete(event("d", "", 30))
	s.isOvertaken = r.IntN(2) == 0
	switch {
	case s.isOvertaken:
		s.events = append(slices.Insert(s.events, 1+r.IntN(len(s.events)), insert), deleted)
	default:
		s.events = append(s.events, deleted, insert)
	}
	return s
}

func TestAnUpdateBehindLosingEventsIsRightOrMarked(t *testing.T) {
	for seed := range uint64(tier.Rounds(t, 75, 150, 2000)) {
		r := rand.New(rand.NewPCG(seed, 0))
		stream := drawDisorderedStream(r)
		options := []string{"format=debezium", "key=id"}
		if stream.hasColumnTimes {
			options = append(options, "event-time=at")
		}
		s, log := spelledTopic{newAgingTopic(t, "order=event_time")}, ""
		for events := stream.events; len(events) > 0; {
			n := 1 + r.IntN(len(events))
			s.ingest(strings.Join(events[:n], ""), options...)
			log += strings.Join(events[:n], "") + "\n"
			events = events[n:]
		}
		key := `{"id":1}`
		if stream.isMoved {
			key = `{"id":2}`
		}
		m, err := s.writer.Get(t.Context(), []byte(key))
		s.Must(err)
		isRight, isMarked := strings.Contains(string(m.Value), stream.want), m.Exactness != segments.Exact
		hasOnlyIDs := stream.hasIDs && !strings.Contains(log, `"op":"r"`)
		isProvable := !stream.isOvertaken && (stream.disorder == inOrder || hasOnlyIDs || (!stream.hasIDs && !stream.hasColumnTimes))
		mayBeWrong := isMarked && (stream.isOvertaken || stream.disorder == lateSnapshot)
		hasDoubt := s.Head().HasDoubt(manifest.DoubtLostValue)
		if (!isRight && !mayBeWrong) || (isMarked && !hasDoubt) || (isProvable && (isMarked || hasDoubt)) {
			t.Fatalf("seed %d, %q: the row is %s with the mark %d and the doubts %v, want %s, after these imports:\n%s",
				seed, options, m.Value, m.Exactness, s.Head().Doubts, stream.want, log)
		}
	}
}

func TestASoftDeleteThatHasLostMarksTheRow(t *testing.T) {
	event := func(op, doc, gone string, lsn, second int64) string {
		columns := fmt.Sprintf(`"id":1,"gone":%s,"at":"2026-01-01T00:00:%02dZ"`, gone, second)
		return strings.Replace(changeEvent(op, doc, 1000*lsn, lsn), `"id":1`, columns, 1)
	}
	deleted, restored, last := event("u", "B", `"y"`, 2, 5), event("u", unsentValue, "null", 3, 6), event("u", unsentValue, "null", 4, 20)
	for _, op := range []string{"r", "c"} {
		first := event(op, "A", "null", 1, 10)
		for _, imports := range [][]string{{first, deleted, last}, {first + deleted + last}, {first, deleted, restored, last}, {first + deleted + restored + last}} {
			s := spelledTopic{newAgingTopic(t, "order=event_time")}
			for _, events := range imports {
				s.ingest(events, "format=debezium", "key=id", "delete-when=gone!=", "event-time=at")
			}
			m, err := s.writer.Get(t.Context(), []byte(`{"id":1}`))
			s.Must(err)
			if m.Exactness == segments.Exact {
				t.Errorf("the row %s has no mark after the imports %q", m.Value, imports)
			}
		}
	}
}

func TestTheNullAfterALateDeleteDoesNotHideTheRow(t *testing.T) {
	for _, step := range []int64{0, 1} {
		keyed := func(event string) string { return `{"key":{"id":1},"value":` + strings.TrimSpace(event) + "}\n" }
		deleted := asDelete(changeEvent("d", "", 3000, 3*step))
		events := keyed(changeEvent("c", "A", 5000, 5*step)) + keyed(deleted) + keyed("null") + keyed(changeEvent("u", unsentValue, 6000, 6*step))
		s := spelledTopic{newAgingTopic(t, "order=event_time")}
		s.ingest(events, "format=debezium")
		s.wantTable("doc=A", scan.Columns("doc"))
	}
}

// docs/reference/cdc.md lists these cases. If one is detected, remove it there.
func TestTheListedCasesOfLateEventsAreStillUndetected(t *testing.T) {
	const trim = "trim"
	update := func(doc string, second, lsn int64) string { return changeEvent("u", doc, 1000*second, lsn) }
	snapshot := changeEvent("r", "old", 10_000, 1)
	for name, imports := range map[string][]string{
		"the update comes first": {update("old", 1, 1), update(unsentValue, 3, 3), update("new", 2, 2)},
		"no id":                  {snapshot, update("new", 5, 0), update(unsentValue, 20, 0)},
		"trimmed":                {snapshot, update("new", 5, 5), trim, update(unsentValue, 20, 20)},
		"the clock goes back":    {update("old", 5, 1), update("new", 4, 2), update(unsentValue, 7, 3)},
		"a tie without ids":      {update("new", 2, 0), update("old", 2, 0), update(unsentValue, 3, 0)},
	} {
		s := spelledTopic{newAgingTopic(t, "order=event_time", "retention=1h")}
		for _, events := range imports {
			if events != trim {
				s.ingest(events, "format=debezium", "key=id")
				continue
			}
			s.wantTable("doc=old", scan.Columns("doc"))
			s.Now = s.Now.Add(2 * time.Hour)
			s.ingest(`{"key":"9","value":null,"event_time":"2026-01-01T00:00:00Z"}` + "\n")
			_, err := compactor.Trim(t.Context(), s.Topic.Topic, compactor.Job{})
			s.Must(err)
		}
		s.wantTable("doc=old", scan.Columns("doc"))
		if doubts := s.Head().Doubts; t.Failed() || len(doubts) > 0 {
			t.Fatalf("%s: the doubts are %v", name, doubts)
		}
	}
}

func TestALaggingMessageDoesNotHideThatAResentChangeWasTrimmed(t *testing.T) {
	s := spelledTopic{newAgingTopic(t, "retention=1h")}
	start := s.Now.UnixMilli()
	resent := changeEvent("u", unsentValue, start-2000, 2)
	s.ingest(changeEvent("c", "old", start-3000, 1)+resent+changeEvent("r", "new", start-1000, 3), "format=debezium", "key=id")
	s.wantTable("doc=new", scan.Columns("doc"))
	s.Now = s.Now.Add(2 * time.Hour)
	s.ingest(`{"key":"2","value":"{}","publish_time":"2001-01-01T00:00:00Z"}` + "\n")
	_, err := compactor.Trim(t.Context(), s.Topic.Topic, compactor.Job{})
	s.Must(err)
	s.ingest(resent, "format=debezium", "key=id")
	if !s.Head().HasDoubt(manifest.DoubtLostValue) {
		t.Errorf("the doubts are %v", s.Head().Doubts)
	}
}
