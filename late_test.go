package ledgerfold_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/scan"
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

// Whole rows arrive in any order, some of them twice, and the stream is cut anywhere. Then an update follows that lacks a column.
func TestAnUpdateInheritsNothingFromALateEvent(t *testing.T) {
	for seed := range uint64(60) {
		r := rand.New(rand.NewPCG(seed, 0))
		step, count := int64(seed%2), 2+r.IntN(3)
		var events []string
		for _, n := range append(r.Perm(count), r.Perm(count)[:r.IntN(2)]...) {
			events = append(events, changeEvent("u", fmt.Sprint("doc", n), 1000*int64(n+1), step*int64(n+1)))
		}
		events = append(events, changeEvent("u", unsentValue, 9000, step*9))
		s := spelledTopic{newAgingTopic(t, "order=event_time")}
		for len(events) > 0 {
			n := 1 + r.IntN(len(events))
			s.ingest(strings.Join(events[:n], ""), "format=debezium", "key=id")
			events = events[n:]
		}
		s.wantTable(fmt.Sprint("doc=doc", count-1), scan.Columns("doc"))
		if doubts := s.Head().Doubts; t.Failed() || len(doubts) > 0 {
			t.Fatalf("seed %d has the doubts %v", seed, doubts)
		}
	}
}

func TestAnUpdateIsMarkedIfOnlyATimeTellsWhichRowItFollows(t *testing.T) {
	withColumn := func(doc string, millis int64) string {
		return strings.Replace(changeEvent("u", doc, millis, 0), `"id":1`, fmt.Sprintf(`"id":1,"at":"2026-01-01T00:00:0%dZ"`, millis/1000), 1)
	}
	for _, last := range []string{"new", "old"} {
		for option, events := range map[string][]string{
			"key=id":        {changeEvent("r", "new", 5000, 1), changeEvent("u", last, 3000, 3), changeEvent("u", unsentValue, 6000, 6)},
			"event-time=at": {withColumn("new", 5000), withColumn(last, 3000), withColumn(unsentValue, 6000)},
		} {
			for cut := range len(events) {
				s := spelledTopic{newAgingTopic(t, "order=event_time")}
				s.ingest(strings.Join(events[:cut], ""), "format=debezium", "key=id", option)
				s.ingest(strings.Join(events[cut:], ""), "format=debezium", "key=id", option)
				s.wantTable("doc=new", scan.Columns("doc"))
				if isMarked := s.Head().HasDoubt(manifest.DoubtLostValue); (isMarked && last == "new") || (!isMarked && last == "old" && cut < 2) {
					t.Errorf("%s, cut at %d after %q: the doubts are %v", option, cut, last, s.Head().Doubts)
				}
			}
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
