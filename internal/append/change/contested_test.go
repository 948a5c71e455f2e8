package change_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

func (e event) sent(step int) event {
	e.sentAt = step
	return e
}

// at gives a change the time of an earlier step, as if both were in one transaction.
func (e event) at(step int) event {
	e.earlier = e.step - step
	return e
}

func TestChangeIDsBreakTies(t *testing.T) {
	for name, c := range map[string]struct {
		events []event
		want   string
	}{
		"an update":                          {[]event{update(2, 1, "B").at(1), update(1, 1, "A")}, "1=B"},
		"a delete and its null":              {[]event{insert(2, 1, "B").at(1), remove(1, 1), null(1)}, "1=B"},
		"an insert that has waited":          {[]event{insert(1, 1, "A"), remove(3, 1).at(2), null(1), insert(2, 1, "B")}, "1=B"},
		"a TRUNCATE":                         {[]event{insert(2, 1, "B").at(1), truncate(1)}, "1=B"},
		"a part that comes again":            {[]event{update(1, 1, "A"), update(2, 1, "B").at(1), update(1, 1, "A")}, "1=B"},
		"an unsent column after it":          {[]event{update(2, 1, "B").at(1), update(1, 1, "A"), update(3, 1, unsent)}, "1=B"},
		"in a binlog":                        {ofMySQL(update(2, 1, "B").at(1), update(1, 1, "A")), "1=B"},
		"a delete in a binlog":               {ofMySQL(remove(2, 1).at(1), insert(1, 1, "A")), ""},
		"by the time of sending":             {withoutLSNs(update(2, 1, "B").at(1).sent(21), update(1, 1, "A").sent(20)), "1=B"},
		"an insert before its delete":        {[]event{remove(2, 1).at(1).sent(21), insert(1, 1, "A").sent(20)}, ""},
		"an unsent column in a binlog":       {ofMySQL(update(2, 1, "B").at(1), update(1, 1, "A"), update(3, 1, unsent)), "1=B"},
		"a winner without a time of sending": {withoutLSNs(insert(1, 1, "A"), insert(3, 2, "B").sent(30), update(2, 1, "C").at(1).sent(20)), "1=C, 2=B"},
		"after a move to another server":     {[]event{update(1, 1, "A").inBinlog(900).sent(20), update(2, 1, "B").at(1).inBinlog(3).sent(90)}, "1=B"},
		"without ids":                        {withoutLSNs(update(2, 1, "B").at(1), update(1, 1, "A")), "1=A"},
	} {
		t.Run(name, func(t *testing.T) {
			inEachLayout(t, byEventTime, c.events, func(to *topic) {
				to.wantRows(c.want)
				if doubts := to.Head().Doubts; len(doubts) > 0 {
					to.Fatalf("the doubts are %v", doubts)
				}
			})
		})
	}
}

func TestAnLSNWithoutACommitTimeBreaksNoTie(t *testing.T) {
	to := newTopic(t, byEventTime...)
	to.settings.Format.EventTime = "at"
	withoutTime := func(e event) event {
		e.earlier = int(timeOf(e.step))
		return e.with(`"at":"2026-01-01T00:00:00Z"`)
	}
	to.send(withoutTime(insert(900, 1, "A")), withoutTime(update(5, 1, "B"))) // after a move to another server
	to.wantRows("1=B")
}

func TestAReplayedChangeWinsItsTie(t *testing.T) {
	to := newTopic(t, byEventTime...)
	to.settings.Format.IsReplay = true
	to.send(update(2, 1, "B").at(1))
	to.settings.Format.IsReplay = false
	to.send(update(1, 1, "A"))
	to.wantRows("1=B")
}

func TestAChangeThatLosesToItsSnapshotRowIsADoubt(t *testing.T) {
	row := snapshot(10, 1, "A").sent(20)
	for name, c := range map[string]struct {
		events []event
		want   bool
	}{
		"an update":              {[]event{row, update(5, 1, "B").sent(21)}, true},
		"a delete":               {[]event{row, remove(5, 1).sent(21)}, true},
		"without ids":            {withoutLSNs(row, update(5, 1, "B").sent(21)), true},
		"the row has the change": {[]event{row, update(5, 1, "A").sent(21)}, false},
		"it lacks only a column": {[]event{row, update(5, 1, unsent).sent(21)}, false},
		"it was sent before":     {[]event{row, update(5, 1, "B").sent(6)}, false},
		"it does not say when":   {[]event{row, update(5, 1, "B")}, false},
		"of another key":         {[]event{row, insert(5, 2, "B").sent(21)}, false},
		"the row comes last":     {[]event{update(5, 1, "B").sent(21), row}, true},
		"a restart after it":     {withoutLSNs(insert(5, 2, "A").sent(18), update(6, 2, "B").sent(19), row, insert(5, 2, "A").sent(23)), false},
		"a restart":              {withoutLSNs(row, update(11, 1, "B").sent(21), update(12, 1, "C").sent(22), update(11, 1, "B").sent(23)), false},
	} {
		t.Run(name, func(t *testing.T) {
			inEachLayout(t, byEventTime, c.events, func(to *topic) { to.wantDoubt(manifest.DoubtMisleadingTime, c.want) })
		})
	}
}

func (e event) inColumn(second int) event {
	return e.with(fmt.Sprintf(`"at":"2026-01-01T00:00:%02dZ"`, second))
}

func TestATimeThatContradictsTheOrderOfEventsIsADoubt(t *testing.T) {
	for name, c := range map[string]struct {
		events []event
		want   bool
	}{
		"a statement has waited":                        {ofMySQL(update(5, 1, "A"), update(6, 1, "B").at(4)), true},
		"it is overtaken":                               {ofMySQL(update(6, 1, "B").at(4).sent(21), update(5, 1, "A").sent(20)), true},
		"it has waited for another row":                 {ofMySQL(update(5, 2, "A"), update(6, 1, "B").at(4)), false},
		"a row outlives a TRUNCATE":                     {[]event{insert(1, 2, "A"), truncate(3), insert(2, 1, "B")}, true},
		"the TRUNCATE has found no rows":                {[]event{truncate(3), insert(2, 1, "B")}, true},
		"the TRUNCATE has found its key":                {[]event{insert(1, 1, "A"), truncate(3), update(2, 1, "B")}, false},
		"a row follows a TRUNCATE":                      {[]event{insert(1, 2, "A"), truncate(3), insert(4, 1, "B").at(3)}, false},
		"a row undoes a delete":                         {[]event{insert(1, 1, "A").inColumn(1), remove(3, 1), null(1), update(2, 1, "B").inColumn(2)}, true},
		"the delete has found no row":                   {[]event{remove(3, 1), null(1), insert(1, 1, "A").inColumn(1)}, true},
		"a new row has an earlier column":               {[]event{insert(1, 1, "A").inColumn(5), remove(2, 1), null(1), insert(3, 1, "B").inColumn(4)}, true},
		"it is on another server":                       {[]event{insert(1, 1, "A").inColumn(5).inBinlog(9).sent(20), remove(2, 1).inBinlog(9).sent(21), insert(3, 1, "B").inColumn(4).inBinlog(2).sent(22)}, true},
		"it does not say when it was sent":              {[]event{insert(1, 1, "A").inColumn(5).inBinlog(9), remove(2, 1).inBinlog(9), insert(3, 1, "B").inColumn(4).inBinlog(2)}, true},
		"a column ties on another server":               {[]event{insert(1, 1, "A").inColumn(3).inBinlog(9), update(2, 1, "B").inColumn(3).inBinlog(2)}, true},
		"a TRUNCATE has waited for a late row":          {ofMySQL(truncate(6).at(3).sent(21), insert(5, 1, "A").sent(20)), true},
		"a deleted row comes again":                     {[]event{insert(1, 1, "A").inColumn(1), update(2, 1, "B").inColumn(2), remove(3, 1), insert(1, 1, "A").inColumn(1)}, false},
		"only a commit time says that a delete is late": {withoutLSNs(insert(3, 1, "A").inColumn(1), remove(4, 1).at(2)), true},
		"a row of the same time outlives a TRUNCATE":    {ofMySQL(truncate(3).at(1), insert(2, 1, "B").at(1)), true},
		"a delete is sent before a snapshot row":        {[]event{snapshot(1, 1, "A").inColumn(1).sent(30), remove(9, 1).sent(29)}, true},
		"a statement has waited for a TRUNCATE":         {ofMySQL(truncate(3).sent(20), insert(4, 1, "B").at(2).sent(20)), false},
		"a reload on another server":                    {[]event{truncate(1).inBinlog(900), truncate(5).inBinlog(1), insert(6, 1, "B").at(5).inBinlog(1)}, false},
		"a resent row ties with a later delete":         {[]event{insert(1, 1, "A"), truncate(2).at(1), insert(3, 1, "B").at(1), remove(4, 1).at(1), insert(1, 1, "A")}, false},
		"a column goes back":                            {[]event{insert(1, 1, "A").inColumn(5), update(2, 1, "B").inColumn(4)}, false},
	} {
		t.Run(name, func(t *testing.T) {
			inEachLayout(t, byEventTime, c.events, func(to *topic) { to.wantDoubt(manifest.DoubtMisleadingTime, c.want) })
		})
	}
}

func TestAnEventOfALaggingPartitionIsNotOlderThanABaseLoad(t *testing.T) {
	to := newTopic(t, byEventTime...)
	to.settings.Format = format.Settings{Name: format.NDJSON, Key: "id", EventTime: "at"}
	_, err := ingest.Run(t.Context(), to.Topic.Topic, strings.NewReader(insert(1, 1, "A").inColumn(1).row()+"\n"), to.settings)
	to.Must(err)
	key := string(to.Originals()[0].Key)

	to.settings.Format = format.Settings{Name: format.Debezium, EventTime: "at"}
	to.send(insert(3, 2, "B").inColumn(3).sent(30))
	_, err = ingest.Run(t.Context(), to.Topic.Topic, strings.NewReader(strings.Replace(remove(2, 1).sent(20).String(), `{"id":1}`, key, 1)+"\n"), to.settings)
	to.Must(err)
	to.wantRows("2=B")
	to.wantDoubt(manifest.DoubtMisleadingTime, false)
}

func TestAnEventThatWasSentAtTheStartOfItsImportKeepsItsTimeOfSending(t *testing.T) {
	to := newTopic(t, byEventTime...)
	now := int(segments.MillisOf(to.Now) - timeOf(0))
	to.send(withoutLSNs(update(2, 1, "B").at(1).sent(21), insert(3, 2, "C").sent(now), update(1, 1, "A").sent(20))...)
	to.wantRows("1=B, 2=C")
}

func TestOnlyATopicInEventOrderHasOrderingIDs(t *testing.T) {
	for _, settings := range [][]string{nil, byEventTime} {
		to := newTopic(t, settings...)
		to.send(ofMySQL(insert(1, 1, "A"))...)
		want := settings != nil
		if id := to.Originals()[0].Change; (id.LSN != 0) != want || slices.Contains(to.Head().Features(), "ordering_ids") != want {
			t.Errorf("with %v, the id is %v and the features are %v", settings, id, to.Head().Features())
		}
	}
}
