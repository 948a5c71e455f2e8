package audit_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/internal/ops/audit"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
)

func TestASourceThatCannotConfirmTheRowsIsReplacedByTheLog(t *testing.T) {
	for name, prepare := range map[string]func(*fixture){
		"no sync file names it": func(f *fixture) { f.job.Match = nil },
		"it was dropped":        func(f *fixture) { f.source.isGone = true },
		"it has lost files":     func(f *fixture) { f.source.lost = "a file" },
		"exports under fold=first": func(f *fixture) {
			f.job.Match.Options.Snapshot = true
		},
		"the topic has other rows": func(f *fixture) {
			f.job.Match.Place, f.job.Match.From = "elsewhere", "elsewhere"
		},
		"the topic was restored": func(f *fixture) {
			f.Apply(manifest.Append{After: f.Head().Last, Doubts: []manifest.Doubt{{Kind: manifest.DoubtRestored, Reason: "a test"}}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, "fold=first")
			f.sync(ann)
			f.source.reread = []string{bob}
			prepare(f)
			if r := f.wantAudit("against=log rows=1"); r.Reason == "" {
				t.Error("the result has no reason")
			}
		})
	}
}

func TestWrongRowsStayInDoubtUntilTheSourceConfirmsThem(t *testing.T) {
	f := newFixture(t)
	f.sync(ann)
	f.source.reread = []string{ann, bob}
	f.audit()
	if m := f.Head(); !m.HasDoubt(manifest.DoubtWrongRows) || !m.Audits[0].Proved.IsZero() {
		t.Errorf("after a difference: %+v, %+v", m.Doubts, m.Audits)
	}

	f.source.isGone = true
	f.audit()
	if m := f.Head(); !m.HasDoubt(manifest.DoubtWrongRows) || m.Audits[0].Against != audit.AgainstLog {
		t.Errorf("after an audit against the log: %+v, %+v", m.Doubts, m.Audits)
	}

	f.source.isGone, f.source.reread = false, nil
	f.Now = f.Now.Add(time.Hour)
	f.audit()
	if m := f.Head(); len(m.Doubts) > 0 || !m.Audits[0].Proved.Equal(f.Now) || m.Audits[0].Against != audit.AgainstSource {
		t.Errorf("after an audit against the source: %+v, %+v", m.Doubts, m.Audits)
	}
}

func TestAWrongTableStaysInDoubtUntilAnAuditFindsItRight(t *testing.T) {
	f := newFixture(t)
	f.sync(ann)
	f.alterTable(withoutFiles)
	f.audit()
	if m := f.Head(); !m.HasDoubt(manifest.DoubtWrongTable) || m.Audits[0].WrongIn == 0 {
		t.Errorf("after a difference: %+v, %+v", m.Doubts, m.Audits)
	}

	f.alterTable(slices.Clone)
	f.audit()
	if m := f.Head(); len(m.Doubts) > 0 || m.Audits[0].WrongIn != 0 {
		t.Errorf("without a difference: %+v, %+v", m.Doubts, m.Audits)
	}
}

func TestATopicThatWasNeverPublishedHasNoTableToAudit(t *testing.T) {
	if _, err := audit.Run(t.Context(), newFixture(t).job); !errors.Is(err, audit.ErrNoTable) {
		t.Errorf("got %v", err)
	}
}

func TestAFailureOfTheStoreOrTheSourceIsNoVerdict(t *testing.T) {
	for name, fail := range map[string]func(*fixture){
		"the source": func(f *fixture) { f.source.err = fault.ErrInjected },
		"a file of the table": func(f *fixture) {
			_, snapshot := f.table()
			f.job.Topic = f.Through(fault.New(f.Store, fault.Rule{Fault: fault.Before, Key: snapshot.Files[0].Path}.Hook()))
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.sync(ann)
			fail(f)
			r, err := audit.Run(t.Context(), f.job)
			if m := f.Head(); !errors.Is(err, fault.ErrInjected) || r.State != "" || len(m.Doubts)+len(m.Audits) > 0 {
				t.Errorf("got %+v, %v, and the doubts %v", r, err, m.Doubts)
			}
		})
	}
}

func TestDifferencesAreNotReportedIfAnErasureMayHaveCausedThem(t *testing.T) {
	f := newFixture(t)
	f.sync(ann, bob)
	f.source.reread = []string{ann}
	f.source.onReread = func() {
		_, err := erase.Keys(t.Context(), f.job.Topic, [][]byte{[]byte("2")}, erase.Settings{})
		f.Must(err)
	}
	if r, err := audit.Run(t.Context(), f.job); !errors.Is(err, manifest.ErrConflict) || len(f.Head().Doubts) > 0 {
		t.Errorf("got %+v, %v", r, err)
	}
}

func TestAnAuditOfAReadOnlyStoreStillHasItsResult(t *testing.T) {
	f := newFixture(t)
	f.sync(ann)
	f.alterTable(withoutFiles)
	f.job.Topic = f.Through(fault.New(f.Store, func(op fault.Op) fault.Fault {
		if op.Verb == fault.Put {
			return fault.Denied
		}
		return fault.None
	}))
	f.wantAudit("against=source missing=1")
}

func TestTheStoredReasonOfADoubtHasNoKey(t *testing.T) {
	f := newFixture(t)
	f.sync(`{"id":"ann@example.com"}`)
	f.source.reread = []string{`{"id":"bob@example.com"}`}
	f.audit()
	if doubts := f.Head().Doubts; len(doubts) != 1 || strings.Contains(doubts[0].Reason, "example.com") {
		t.Errorf("got %+v", doubts)
	}
}

func TestATableIsAuditedAfterATrimOfMessagesThatChangedNoRow(t *testing.T) {
	f := newFixture(t, "retention=1h")
	f.sync(ann, bob)
	f.sync(deletion(7))
	f.sync(deletion(8))
	f.Now = f.Now.Add(48 * time.Hour)
	_, err := compactor.Trim(t.Context(), f.Topic.Topic, compactor.Job{})
	f.Must(err)
	f.wantAudit("against=source rows=2")

	f.source.changes[0] = row(1, "ann", 11)
	if r := f.audit(); r.State != "different" {
		t.Errorf("the audit has missed a changed row: %+v", r)
	}
}
