package change_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/segments"
)

func TestAnUnsentColumnComesFromTheRowBeforeTheChange(t *testing.T) {
	checkLogs(t, nil, []logCase{
		{
			"the last row of the same key",
			[]event{insert(1, 1, "A"), update(2, 1, "B"), insert(3, 2, "C"), update(4, 1, unsent), update(5, 1, unsent)},
			"1=A, 1=B, 2=C, 1=B, 1=B",
		},
		{"a row of a snapshot", []event{snapshot(1, 1, "A"), update(2, 1, unsent)}, "1=A, 1=A"},
		{"without change ids", withoutLSNs(insert(1, 1, "A"), update(2, 1, unsent)), "1=A, 1=A"},
		{
			"a resent change keeps the value of its time",
			[]event{insert(1, 1, "A"), update(2, 1, unsent), update(3, 1, "B"), remove(4, 1), null(1), update(2, 1, unsent)},
			"1=A, 1=A, 1=B, 1 deleted, 1 deleted, 1=A",
		},
		{
			"a key update takes it from the old key",
			[]event{insert(1, 2, "X"), remove(2, 2), insert(3, 1, "A"), remove(4, 1), null(1), insert(4, 2, unsent)},
			"2=X, 2 deleted, 1=A, 1 deleted, 1 deleted, 2=A",
		},
		{
			"a key update whose old key is used again",
			[]event{insert(1, 1, "A"), remove(2, 1), insert(3, 1, "B"), insert(2, 2, unsent)},
			"1=A, 1 deleted, 1=B, 2=A",
		},
	})
}

func TestARowIsMarkedIfTheRowBeforeItIsMissingOrUncertain(t *testing.T) {
	checkLogs(t, nil, []logCase{
		{"the key is new", []event{insert(1, 2, "X"), update(2, 1, unsent)}, "2=X, 1 inexact"},
		{"the key is deleted", []event{insert(1, 1, "A"), remove(2, 1), update(4, 1, unsent)}, "1=A, 1 deleted, 1 inexact"},
		{"only a null has deleted it", []event{insert(1, 1, "A"), null(1), update(4, 1, unsent)}, "1=A, 1 deleted, 1 inexact"},
		{"the row before lacks the column too", []event{update(1, 1, unsent), update(2, 1, unsent)}, "1 inexact, 1 inexact"},
		{
			"a later change came first, and the guess is passed on",
			[]event{insert(1, 1, "A"), update(3, 1, "B"), update(2, 1, unsent), update(4, 1, unsent)},
			"1=A, 1=B, 1 inexact, 1 inexact",
		},
		{"a key update lacks its delete", []event{insert(1, 1, "A"), insert(2, 2, unsent)}, "1=A, 2 inexact"},
	})
}

func TestAnIncompleteRowHasItsOtherColumnsAndNoPlaceholder(t *testing.T) {
	to := newTopic(t)
	to.send(update(1, 1, unsent).with(`"n":7`))
	if m := to.Originals()[0]; string(m.Value) != `{"id":1,"n":7}` || m.Exactness != segments.Incomplete {
		t.Errorf("got %s with exactness %d", m.Value, m.Exactness)
	}
}

// The two keys may be in different partitions.
func TestTheInsertOfAKeyUpdateMayOvertakeTheLastChangesOfItsOldKey(t *testing.T) {
	to := newTopic(t)
	to.send(insert(1, 1, "A"))
	to.send(insert(4, 2, unsent), update(5, 2, unsent), update(2, 1, "B"), update(3, 1, unsent), remove(4, 1))
	to.wantLog("1=A, 2=B, 2=B, 1=B, 1=B, 1 deleted")
}

func TestTheDoubtAboutMarkedRowsLastsUntilAllAreReplaced(t *testing.T) {
	to := newTopic(t)
	to.send(update(1, 1, unsent), update(2, 1, "A"))
	to.wantDoubt(manifest.DoubtLostValue, false)

	to.send(update(3, 2, unsent), update(4, 3, unsent))
	to.send(update(5, 2, "B"))
	to.wantRows("1=A, 2=B, 3 inexact")
	to.wantDoubt(manifest.DoubtLostValue, true)

	to.send(remove(6, 3))
	to.wantRows("1=A, 2=B")
	to.wantDoubt(manifest.DoubtLostValue, false)
}

// A connector stops its stream for a blocking snapshot, so changes from just before the snapshot follow its rows.
func TestAKeyUpdateFromBeforeASnapshotPassesItsMarkOnUntilTheNextSnapshot(t *testing.T) {
	to := newTopic(t)
	to.send(update(1, 1, unsent))
	to.send(snapshot(3, 2, "A"), remove(2, 1), null(1), insert(2, 2, unsent))
	to.wantRows("2 inexact")
	to.wantDoubt(manifest.DoubtLostValue, true)

	to.send(snapshot(4, 2, "A"))
	to.wantRows("2=A")
	to.wantDoubt(manifest.DoubtLostValue, false)
}

func TestAMarkedRowOfAnEventTableIsAGapInItsLog(t *testing.T) {
	to := newTopic(t, "fold=all")
	to.send(update(1, 1, unsent), update(2, 1, "A"))
	to.wantDoubt(manifest.DoubtLogGap, true)
}

func TestAResentChangeIsMarkedOnceATrimHasRemovedItsCopy(t *testing.T) {
	for name, later := range map[string]event{"behind a change": update(3, 1, "B"), "behind a snapshot": snapshot(3, 1, "B")} {
		t.Run(name, func(t *testing.T) {
			to := newTopic(t, "retention=1h")
			to.send(insert(1, 1, "A"), update(2, 1, unsent), later)
			to.trim()

			to.send(update(2, 1, unsent))
			to.wantLog("2=C, 1 inexact")
		})
	}
}

func TestAnAbortedRowIsNoSourceOfColumns(t *testing.T) {
	for _, fold := range []string{"fold=last", "fold=first"} {
		to := newTopic(t, fold)
		to.send(insert(1, 1, "A"))
		to.Add(`9:0 {"id":1}={"id":1,"doc":"X"} txn=1,4`, "9:1 abort txn=1,4")
		to.send(update(2, 1, unsent))
		to.wantLog("1=A, 1=X, 1=A")
	}
}

func TestValuesThatExceedTheMemoryOfASegmentAreCopiedWhole(t *testing.T) {
	to := newTopic(t, "batch_bytes=1KiB", "segment_bytes=4KiB")
	var inserts, updates []event
	var want []string
	for id := 1; id <= 6; id++ {
		doc := strings.Repeat(fmt.Sprint(id), 1500+id)
		inserts, updates = append(inserts, insert(id, id, doc)), append(updates, update(10+id, id, unsent))
		want = append(want, fmt.Sprintf("%d=%s", id, doc))
	}
	to.send(inserts...)
	to.send(updates...)
	to.wantRows(strings.Join(want, ", "))
}

func TestAFailedReadOfEarlierRowsIsNeverTakenForTheirAbsence(t *testing.T) {
	for _, kind := range []fault.Fault{fault.Before, fault.Missing} {
		for n := int64(0); ; n++ {
			to := newTopic(t)
			to.send(insert(1, 1, "A"), update(2, 1, unsent), update(3, 1, "B"), insert(4, 2, "C"), remove(5, 2))
			store := fault.New(to.Store, fault.Rule{N: n, Fault: kind, Verb: fault.ReadAt}.Hook())
			events := []event{update(2, 1, unsent), insert(5, 3, unsent)}
			if _, err := ingest.Run(context.Background(), to.Through(store), linesOf(events), to.settings); err != nil {
				to.send(events...)
			}
			to.wantLog("1=A, 1=A, 1=B, 2=C, 2 deleted, 1=A, 3=C")
			if store.Injected() == 0 {
				if n == 0 {
					t.Fatal("the import has read nothing")
				}
				break
			}
		}
	}
}
