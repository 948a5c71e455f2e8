package change_test

import (
	"context"
	"fmt"
	"iter"
	"strings"
	"testing"
)

func TestAnEventTableHasOneRowForEachDelete(t *testing.T) {
	checkLogs(t, []string{"fold=all"}, []logCase{
		{"the null after a delete is left out", []event{insert(1, 1, "A"), remove(2, 1), null(1)}, "1=A, 1 deleted"},
		{"a null alone is the delete", []event{insert(1, 1, "A"), remove(2, 2), null(1)}, "1=A, 2 deleted, 1 deleted"},
		{"also of an unknown key", []event{insert(1, 1, "A"), null(2)}, "1=A, 2 deleted"},
		{"also of a key that came back", []event{remove(1, 1), insert(2, 1, "A"), null(1)}, "1 deleted, 1=A, 1 deleted"},
		{"a resent delete event is a second row", []event{remove(1, 1), null(1), remove(1, 1)}, "1 deleted, 1 deleted"},
	})
}

// After a few hundred lookups the stage asks a filter of the deleted keys first.
func TestManyNullsAreMatchedWithTheirDeletesAsFewAre(t *testing.T) {
	var events, nulls []event
	var want, wantLater []string
	for id := 1; id <= 300; id++ {
		nulls = append(nulls, null(id))
		if id%2 == 0 {
			events, want = append(events, remove(id, id)), append(want, fmt.Sprintf("%d deleted", id))
		} else {
			events, want = append(events, insert(id, id, "A")), append(want, fmt.Sprintf("%d=A", id))
			wantLater = append(wantLater, fmt.Sprintf("%d deleted", id))
		}
	}
	to := newTopic(t, "fold=all")
	to.send(events[:280]...)
	to.compact()
	to.send(events[280:]...)
	to.send(nulls...)
	to.wantLog(strings.Join(append(want, wantLater...), ", "))
}

func TestANullIsKeptBehindADeleteThatMayStillBeAborted(t *testing.T) {
	to := newTopic(t, "fold=all")
	to.send(insert(1, 1, "A"))
	to.Add(`9:0 {"id":1} txn=1,4`)
	to.send(null(1))
	to.wantLog("1=A, 1 deleted, 1 deleted")
}

func TestANullBehindATruncateIsLeftOutOnlyIfThatHasDeletedItsKey(t *testing.T) {
	checkLogs(t, []string{"fold=all"}, []logCase{
		{"a deleted key", []event{insert(1, 1, "A"), truncate(2), null(1)}, "1=A, 1 deleted"},
		{"an unknown key", []event{insert(1, 1, "A"), truncate(2), null(2)}, "1=A, 1 deleted, 2 deleted"},
		{"a key that came back", []event{insert(1, 1, "A"), truncate(2), insert(3, 1, "B"), null(1)}, "1=A, 1 deleted, 1=B, 1 deleted"},
	})
	to := newTopic(t, "fold=all")
	to.send(insert(1, 1, "A"), insert(2, 2, "B"))
	to.settings.Keys = func(context.Context) iter.Seq2[[]byte, error] {
		return func(yield func([]byte, error) bool) { yield([]byte(`{"id":2}`), nil) }
	}
	to.send(truncate(3), null(2), null(1))
	to.wantLog("1=A, 2=B, 2 deleted, 1 deleted")
}
