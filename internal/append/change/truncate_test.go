package change_test

import (
	"context"
	"iter"
	"testing"
)

func TestTruncateDeletesEachKeyThatHasARowInTheOrderOfTheRows(t *testing.T) {
	checkLogs(t, nil, []logCase{
		{
			"rows",
			[]event{insert(1, 1, "A"), insert(2, 2, "B"), insert(3, 3, "C"), remove(4, 2), update(5, 1, "D"), truncate(6)},
			"1=A, 2=B, 3=C, 2 deleted, 1=D, 3 deleted, 1 deleted",
		},
		{"no rows", []event{remove(1, 1), truncate(2)}, "1 deleted"},
	})
}

func TestTheOrderOfATruncateIgnoresMessagesThatHaveLost(t *testing.T) {
	to := newTopic(t, "fold=first")
	to.send(insert(1, 1, "A"), insert(2, 2, "B"), update(3, 1, "C"), truncate(4))
	to.wantLog("1=A, 2=B, 1=C, 1 deleted, 2 deleted")
}

func TestOnlyLaterRowsSurviveATruncateUnderEachFold(t *testing.T) {
	for _, setting := range []string{"fold=last", "fold=first", "fold=partial", "order=event_time"} {
		t.Run(setting, func(t *testing.T) {
			to := newTopic(t, setting)
			to.send(insert(1, 1, "A"), insert(2, 2, "B"), truncate(3), insert(4, 2, "C"))
			to.wantRows("2=C")
		})
	}
}

func TestTruncateDeletesARowWhoseDeleteHasLostByEventTime(t *testing.T) {
	inEachLayout(t, byEventTime, []event{insert(2, 1, "A"), remove(1, 1), truncate(3)}, func(to *topic) { to.wantRows("") })
}

func TestTruncateDeletesARowWhoseDeleteMayStillBeAborted(t *testing.T) {
	to := newTopic(t)
	to.send(insert(1, 1, "A"))
	to.Add(`9:0 {"id":1} txn=1,4`)
	to.send(truncate(2))
	to.Add("99:0 abort txn=1,4")
	to.wantRows("")
}

func TestTruncateSparesTheKeysThatItsInputDoesNotList(t *testing.T) {
	to := newTopic(t)
	to.send(insert(1, 1, "A"), insert(2, 2, "B"))
	to.settings.Keys = func(context.Context) iter.Seq2[[]byte, error] {
		return func(yield func([]byte, error) bool) {
			for _, key := range []string{`{"id":2}`, `{"id":7}`, `{"id":2}`} {
				if !yield([]byte(key), nil) {
					return
				}
			}
		}
	}
	to.send(truncate(3))
	to.wantLog("1=A, 2=B, 2 deleted")
}
