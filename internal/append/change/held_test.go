package change_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/count"
)

func TestADeleteWithoutAnEventTimeTakesThatOfItsRow(t *testing.T) {
	inEachLayout(t, byEventTime, []event{insert(5, 1, "A"), insert(5, 2, "B"), update(3, 1, "late"), null(2), null(1)}, func(to *topic) {
		to.wantRows("")
		to.wantDoubt(manifest.DoubtUntimed, false)

		// So the delete beats exactly the changes that are older than its row.
		to.send(update(4, 1, "older"), insert(6, 2, "newer"))
		to.wantRows("2=newer")
	})
}

func TestTheNullAfterALateDeleteDoesNotDeleteANewerRow(t *testing.T) {
	to := newTopic(t, byEventTime...)
	to.send(insert(5, 1, "A"))
	to.send(remove(3, 1), null(1))
	to.wantRows("1=A")
}

func TestUnderAPartialFoldAnEventStillReplacesTheWholeRow(t *testing.T) {
	events := []event{insert(1, 1, "A").with(`"dropped":1`), update(2, 1, unsent)}
	inEachLayout(t, []string{"fold=partial"}, events, func(to *topic) {
		rows := to.rows()
		if len(rows) != 1 || string(rows[0].Value) != `{"id":1,"doc":"A"}` {
			to.Fatalf("got %d rows: %s", len(rows), rows[0].Value)
		}
	})
}

func TestUnderAPartialFoldOnlyAnEventThatLacksAMemberGetsADelete(t *testing.T) {
	wide := func(step, id int) event { return update(step, id, "A").with(`"n":1`) }
	checkLogs(t, []string{"fold=partial"}, []logCase{
		{"the same members", []event{wide(1, 1), remove(2, 2), wide(3, 1)}, "1=A, 2 deleted, 1=A"},
		{"a new member", []event{insert(1, 1, "A"), wide(2, 1)}, "1=A, 1=A"},
		{"a dropped member", []event{wide(1, 1), remove(2, 2), update(3, 1, "B")}, "1=A, 2 deleted, 1 deleted, 1=B"},
		{"a renamed member", []event{wide(1, 1), update(2, 1, "B").with(`"m":1`)}, "1=A, 1 deleted, 1=B"},
		{"unsent columns", []event{wide(1, 1), wide(2, 2), update(3, 1, unsent).with(`"n":2`)}, "1=A, 2=A, 1=A"},
		{"a dropped member beside unsent ones", []event{wide(1, 1), wide(2, 2), update(3, 1, unsent)}, "1=A, 2=A, 1 deleted, 1=A"},
		{"a member of an incomplete row", []event{insert(1, 1, "A"), update(2, 1, unsent).with(`"n":2`), update(3, 1, "B")}, "1=A, 1=A, 1 deleted, 1=B"},
		{"a member of another key", []event{wide(1, 2), insert(2, 1, "A"), update(3, 1, "B")}, "2=A, 1=A, 1=B"},
	})
}

func TestUnderAPartialFoldWholeEventsReadNoStoredValues(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	updates := func(step int) (events []event) {
		for id := range 2000 {
			events = append(events, update(step, id, fmt.Sprintf("%x", r.Perm(200))))
		}
		return events
	}
	to := newTopic(t, "fold=partial")
	to.send(updates(1)...)
	stored, counted := to.Head().OriginalTotals().Bytes, count.New(to.Store)
	_, err := ingest.Run(t.Context(), to.Through(counted), linesOf(updates(2)), to.settings)
	to.Must(err)
	if read := counted.Snapshot().BytesRead; read > stored/2 {
		t.Errorf("the import has read %d of %d stored bytes", read, stored)
	}
}

func TestUnderAPartialFoldAMessageThatIsMergedIntoAMarkedRowIsMarked(t *testing.T) {
	to := newTopic(t, "fold=partial")
	to.send(update(1, 1, unsent).with(`"n":1`), insert(2, 2, "B"))
	to.Add(`9:0 {"id":1}={"n":2}`, `9:1 {"id":2}={"n":2}`)
	to.wantRows("1 inexact, 2=B")
	to.wantDoubt(manifest.DoubtLostValue, true)
}

func TestUnderFoldFirstOnlyADeleteRemovesAMarkedRow(t *testing.T) {
	to := newTopic(t, "fold=first")
	to.send(update(1, 1, unsent))
	to.send(update(2, 1, "A"), snapshot(3, 1, "A"))
	to.wantRows("1 inexact")
	to.wantDoubt(manifest.DoubtLostValue, true)

	to.send(remove(4, 1), insert(5, 1, "A"))
	to.wantRows("1=A")
	to.wantDoubt(manifest.DoubtLostValue, false)
}

func TestAMarkedRowThatLosesRaisesNoDoubt(t *testing.T) {
	to := newTopic(t, "fold=first")
	to.send(insert(1, 1, "A"), update(3, 1, "B"))
	to.send(update(2, 1, unsent))
	to.wantLog("1=A, 1=B, 1 inexact")
	to.wantDoubt(manifest.DoubtLostValue, false)
}
