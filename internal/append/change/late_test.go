package change_test

import (
	"slices"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/manifest"
)

var byEventTime = []string{"order=event_time"}

func TestAChangeBehindALateEventInheritsFromTheNewestRow(t *testing.T) {
	checkLogs(t, byEventTime, []logCase{
		{"by change ids", []event{update(2, 1, "B"), insert(1, 1, "A"), update(3, 1, unsent)}, "1=B, 1=A, 1=B"},
		{"by times", withoutLSNs(update(2, 1, "B"), insert(1, 1, "A"), update(3, 1, unsent)), "1=B, 1=A, 1=B"},
		{
			"a snapshot row that agrees with the late event",
			[]event{snapshot(2, 1, "A"), insert(1, 1, "A"), update(3, 1, unsent)},
			"1=A, 1=A, 1=A",
		},
		{"a snapshot row that has lost", []event{insert(2, 1, "B"), snapshot(1, 1, "A"), update(3, 1, unsent)}, "1=B, 1=A, 1=B"},
	})
}

func TestAChangeBehindALateEventIsMarkedIfNothingProvesItsRow(t *testing.T) {
	checkLogs(t, byEventTime, []logCase{
		{
			// A snapshot row has only the time of its snapshot.
			"a snapshot row that differs from the late event",
			[]event{snapshot(2, 1, "B"), insert(1, 1, "A"), update(3, 1, unsent)},
			"1=B, 1=A, 1 inexact",
		},
		{
			"a snapshot row that differs from the latest of several late events",
			[]event{snapshot(5, 1, "A"), update(3, 1, "B"), update(2, 1, "A"), update(6, 1, unsent)},
			"1=A, 1=B, 1=A, 1 inexact",
		},
		{"the newest change is a delete", []event{remove(2, 1), insert(1, 1, "A"), update(4, 1, unsent)}, "1 deleted, 1=A, 1 inexact"},
		{"the same without ids", withoutLSNs(remove(2, 1), insert(1, 1, "A"), update(4, 1, unsent)), "1 deleted, 1=A, 1 inexact"},
	})
}

func TestALateChangeInheritsFromTheLateOneBeforeItInAnySegment(t *testing.T) {
	checkLogs(t, byEventTime, []logCase{
		{"behind an update", []event{update(3, 1, "C"), insert(1, 1, "A"), update(2, 1, unsent)}, "1=C, 1=A, 1=A"},
		{"behind a delete", []event{remove(3, 1), insert(1, 1, "A"), update(2, 1, unsent)}, "1 deleted, 1=A, 1=A"},
	})
}

func TestAKeyUpdateBehindALateEventMovesTheNewestRow(t *testing.T) {
	events := []event{update(2, 1, "B"), insert(1, 1, "A"), remove(3, 1), null(1), insert(3, 2, unsent)}
	inEachLayout(t, byEventTime, events, func(to *topic) { to.wantRows("2=B") })
}

func TestAChangeThatLosesByTheTimeOfAColumnStillSetsTheRowBeforeTheNext(t *testing.T) {
	to := newTopic(t, byEventTime...)
	to.settings.Format.EventTime = "at"
	to.send(insert(1, 1, "A").with(`"at":"2026-01-05"`))
	to.send(update(2, 1, "B").with(`"at":"2026-01-04"`))
	to.wantRows("1=A")

	to.send(update(3, 1, unsent).with(`"at":"2026-01-06"`))
	to.wantRows("1=B")
}

func TestAResentChangeInheritsFromTheNewestRowBeforeIt(t *testing.T) {
	again := update(3, 1, unsent)
	checkLogs(t, byEventTime, []logCase{
		{"behind an older snapshot row", []event{insert(2, 1, "B"), again, snapshot(1, 1, "A"), again}, "1=B, 1=B, 1=A, 1=B"},
		{"behind an older change", []event{update(2, 1, "B"), again, insert(1, 1, "A"), again}, "1=B, 1=B, 1=A, 1=B"},
		{"behind its late predecessor", []event{insert(1, 1, "A"), again, update(2, 1, "B"), again}, "1=A, 1=A, 1=B, 1=B"},
		{"behind a newer snapshot row", []event{insert(1, 1, "A"), again, snapshot(2, 1, "B"), again}, "1=A, 1=A, 1=B, 1=B"},
	})
}

func TestAResentChangeIsMarkedIfItDiffersFromACopyWhoseSourceIsTrimmed(t *testing.T) {
	for doc, want := range map[string]string{"A": "1 inexact, 2=C", "B": "1=B, 2=C"} {
		to := newTopic(t, "order=event_time", "retention=1h")
		to.send(update(2, 1, "B"), update(3, 1, unsent))
		to.trim()

		for range 2 {
			to.send(insert(1, 1, doc), update(3, 1, unsent))
			to.wantRows(want)
		}
	}
}

func TestAChangeInheritsFromTheLatestOneThatHasLostByTheTimeOfAColumn(t *testing.T) {
	to := newTopic(t, byEventTime...)
	to.settings.Format.EventTime = "at"
	to.send(insert(1, 1, "A").with(`"at":"2026-01-05"`))
	to.send(update(3, 1, "C").with(`"at":"2026-01-03"`))
	to.send(update(2, 1, "B").with(`"at":"2026-01-04"`))
	to.send(update(4, 1, unsent).with(`"at":"2026-01-06"`))
	to.wantRows("1=C")
}

func TestIDsDecideBetweenEventsOfOneSegmentThatHaveTheSameTime(t *testing.T) {
	tied := update(2, 1, "B")
	tied.earlier = 1
	to := newTopic(t, byEventTime...)
	to.send(tied, insert(1, 1, "A"), update(3, 1, unsent))
	to.wantRows("1=B")
}

func TestAStreamThatIsResentFromBeforeATrimEndsWithItsExactCopy(t *testing.T) {
	resent := []event{update(2, 1, unsent), update(3, 1, unsent), update(4, 1, unsent)}
	for size := 1; size <= len(resent); size++ {
		to := newTopic(t, "order=event_time", "retention=1h")
		to.send(insert(1, 1, "A"), resent[0], resent[1])
		to.trim()
		for input := range slices.Chunk(resent, size) {
			to.send(input...)
		}
		to.wantRows("1=A, 2=C")
		to.wantDoubt(manifest.DoubtLostValue, false)
	}
}

// expireDeletes lets the deletes leave the compacted view.
func (t *topic) expireDeletes() {
	t.Helper()
	t.compact()
	t.Now = t.Now.Add(48 * time.Hour)
	t.send(insert(9, 9, "Z").with(`"at":"2020-01-01"`))
	t.compact()
}

func TestAResentKeyUpdateIsMarkedIfItDiffersFromItsCopy(t *testing.T) {
	for doc, want := range map[string]string{"A": "2 inexact, 9=Z", "B": "2=B, 9=Z"} {
		to := newTopic(t, "order=event_time", "tombstone_retention=1h")
		to.send(update(2, 1, "B"), remove(3, 1), null(1), insert(3, 2, unsent))
		to.expireDeletes()
		to.send(insert(1, 1, doc), remove(3, 1), null(1), insert(3, 2, unsent))
		to.wantRows(want)
	}
}

func TestAKeyUpdateFindsItsExpiredDeleteWhateverTheTimeOfItsColumn(t *testing.T) {
	to := newTopic(t, "order=event_time", "tombstone_retention=1h")
	to.settings.Format.EventTime = "at"
	to.send(insert(1, 1, "A").with(`"at":"2020-01-01"`), remove(2, 1), null(1))
	to.expireDeletes()
	to.send(insert(2, 2, unsent).with(`"at":"2020-01-02"`))
	to.wantRows("2=A, 9=Z")
}

func TestAFurtherResendKeepsTheMarkOfAKeyUpdateWhoseOldRowIsTrimmed(t *testing.T) {
	to := newTopic(t, "order=event_time", "retention=1h", "tombstone_retention=1h")
	moved := []event{remove(3, 1), null(1), insert(3, 5, unsent)}
	to.send(append([]event{update(2, 1, "B")}, moved...)...)
	to.compact()
	to.trim()
	for range 2 {
		to.send(append([]event{insert(1, 1, "A")}, moved...)...)
		to.wantRows("2=C, 5 inexact")
		to.wantDoubt(manifest.DoubtLostValue, true)
	}
}

// The log still has a row that has lost to a delete. That delete has expired, and an older one has taken its place.
func TestARowThatHasLostToAnExpiredDeleteGivesNoColumns(t *testing.T) {
	for want, last := range map[string][]event{
		"1 inexact, 9=Z": {update(7, 1, unsent)},
		"1=B, 9=Z":       {update(3, 1, "B"), update(7, 1, unsent)},
	} {
		to := newTopic(t, "order=event_time", "tombstone_retention=1h")
		to.send(withoutLSNs(remove(6, 1), null(1))...)
		to.send(withoutLSNs(update(4, 1, "A"))...)
		to.expireDeletes()
		to.send(withoutLSNs(remove(2, 1), null(1))...)
		to.compact()
		to.send(withoutLSNs(last...)...)
		to.wantRows(want)
	}
}

func TestAnUpdateBehindRowsThatHaveLostIsTheSameAtEachCut(t *testing.T) {
	row := func(e event) event { return e.inColumn(e.step) }
	reused := []event{row(insert(2, 1, "A")), null(1), row(insert(6, 1, "B")), row(update(8, 1, unsent))}
	tied := []event{row(insert(1, 1, "A")), row(update(2, 1, unsent)), update(3, 1, "B").inColumn(2), row(update(4, 1, "C")), remove(5, 1), null(1)}
	deleted := []event{row(insert(1, 1, "A")), row(update(2, 1, unsent)), remove(3, 1), null(1)}
	lowered := []event{
		insert(1, 1, "A").inColumn(3), update(2, 1, unsent).inColumn(9), remove(3, 1), null(1),
		insert(4, 1, "B").inColumn(1), update(5, 1, unsent).inColumn(4), update(6, 1, unsent).inColumn(10),
	}
	second, third := update(2, 1, "B").inColumn(2), update(3, 1, unsent).inColumn(4)
	for name, c := range map[string]struct {
		events []event
		want   string // the last row of the log
	}{
		"a key that comes back with a smaller column": {withoutLSNs(lowered...), "1=B"},
		"a late row behind a resent null":             {withoutLSNs(slices.Concat(reused, reused[:3], reused[:1], reused[3:])...), "1 inexact"},
		"a restart with a null":                       {withoutLSNs(slices.Concat(reused, reused)...), "1=B"},
		"a restart with equal columns":                {withoutLSNs(slices.Concat(tied, tied[:2])...), "1=A"},
		"two restarts":                                {withoutLSNs(slices.Concat(deleted, deleted[1:], deleted[:2])...), "1=A"},
		"copies that differ":                          {[]event{insert(1, 1, "A").inColumn(9), third, second, third, update(5, 1, "C").inColumn(10), second, third}, "1 inexact"},
	} {
		for cut := range c.events {
			to := newTopic(t, byEventTime...)
			to.settings.Format.EventTime = "at"
			if cut > 0 {
				to.send(c.events[:cut]...)
			}
			to.send(c.events[cut:]...)
			log := to.Originals()
			if got := to.describe(log[len(log)-1:]); got != c.want {
				t.Errorf("%s, with a cut after %d events: got %q, want %q", name, cut, got, c.want)
			}
		}
	}
}
