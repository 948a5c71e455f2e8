package audit_test

import (
	"context"
	"strings"
	"testing"
)

// countingSource counts its rows as a database does.
type countingSource struct {
	*fakeSource
	rows int64
}

func (s countingSource) CountRows(context.Context) (int64, error) { return s.rows, nil }

func TestRowsThatBothImportsMissAreFoundByTheCountOfTheSource(t *testing.T) {
	for rows, want := range map[int64]string{
		1: "against=source doubts=[wrong_rows] extra=1 rows=2",
		2: "against=source rows=2",
		5: "against=source doubts=[wrong_rows] missing=3 rows=2",
	} {
		f := newFixture(t)
		f.sync(ann, bob)
		f.job.Match.Source = countingSource{f.source, rows}
		if r := f.wantAudit(want); (r.Miscount == "") != (rows == 2) {
			t.Errorf("with %d rows in the source, the miscount is %q", rows, r.Miscount)
		}
	}
}

func TestARecordThatBothImportsMissIsFoundByTheCountOfItsFile(t *testing.T) {
	f := newFixture(t)
	f.sync(ann, bob)
	f.source.fileRows = 3
	if r := f.wantAudit("against=source doubts=[wrong_rows] missing=1 rows=2"); !strings.HasPrefix(r.Miscount, "rows.ndjson has at least 3") {
		t.Errorf("the miscount is %q", r.Miscount)
	}
}
