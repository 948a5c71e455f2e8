package audit_test

import (
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/ingest"
)

func TestPendingChangesAreComparedWithoutAPublish(t *testing.T) {
	f := newFixture(t)
	f.sync(ann, bob, cy)
	_, before := f.table()
	f.write(row(1, "ann", 11), row(1, "ann", 12), deletion(2), row(4, "dee", 40))
	f.wantAudit("against=source pending_keys=3 rows=3")

	f.source.reread = []string{row(1, "ann", 11), cy, row(4, "dee", 40)}
	f.wantAudit("against=source different=1 doubts=[wrong_rows] pending_keys=3 rows=3")
	if _, after := f.table(); after.Version != before.Version {
		t.Errorf("the table has gone from version %d to %d", before.Version, after.Version)
	}
}

func TestKeysThatChangeDuringTheAuditAreNotCompared(t *testing.T) {
	f := newFixture(t)
	f.sync(ann, bob)
	f.source.onReread = func() { f.write(row(1, "ann", 11), cy) }
	f.wantAudit("against=source changing_keys=2 rows=1")
}

func TestNothingIsPendingWhileTheImportIsStopped(t *testing.T) {
	f := newFixture(t)
	f.sync(ann)
	f.write(bob)
	f.source.err = ingest.ErrBadInput
	f.wantAudit("against=source doubts=[wrong_rows] missing=1 rows=1")
}

func TestOnlyTheErasedKeysAreExcused(t *testing.T) {
	for _, setting := range []string{"fold=last", "fold=all"} {
		t.Run(setting, func(t *testing.T) {
			f := newFixture(t, setting)
			f.sync(ann, bob)
			_, err := erase.Keys(t.Context(), f.job.Topic, [][]byte{[]byte("2")}, erase.Settings{})
			f.Must(err)
			f.wantAudit("against=source erased_keys=1 rows=1")

			f.source.reread = []string{ann, bob, cy}
			f.wantAudit("against=source doubts=[wrong_rows] erased_keys=1 missing=1 rows=1")
		})
	}
}

func TestExpiredRowsAreExcusedOnlyIfTheTopicLacksThem(t *testing.T) {
	f := newFixture(t, "value_retention=1h")
	f.sync(ann)
	f.Now = f.Now.Add(48 * time.Hour)
	f.sync(bob)
	f.wantAudit("against=source expired_rows=1 rows=1")

	f.source.reread = []string{ann, row(2, "bob", 21)}
	f.wantAudit("against=source different=1 doubts=[wrong_rows] expired_rows=1 rows=1")

	f.source.reread = nil
	f.alterTable(withoutFiles)
	if r := f.audit(); r.Missing != 1 {
		t.Errorf("the table has lost a row that has not expired, and the result is %+v", r)
	}
}

func TestRejectedRecordsAndDroppedColumnsAreNoDifferences(t *testing.T) {
	f := newFixture(t)
	f.job.Match.Options.Rejects = "rejects"
	f.job.Match.Options.Format.Drop = []string{"name"}
	f.sync(ann, `{"total":1}`)
	f.source.reread = []string{row(1, "other", 10), `{"total":1}`}
	f.wantAudit("against=source rejected_records=1 rows=1")
}
