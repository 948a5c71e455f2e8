package mapping_test

import (
	"errors"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
)

func TestAControlRecordIsSkippedOnlyIfItChangesNoRow(t *testing.T) {
	const skipped, drops, stored = "skipped", "skipped only in an empty topic", "stored"
	for row, want := range map[string]string{
		`{"database":"shop","type":"table-alter"}`:                            skipped,
		`{"database":"shop","type":"bootstrap-start","data":{}}`:              skipped,
		`{"metadata":{"record-type":"control","operation":"create-table"}}`:   skipped,
		`{"database":"shop","type":"table-drop"}`:                             drops,
		`{"database":"shop","type":"database-drop"}`:                          drops,
		`{"metadata":{"record-type":"control","operation":"drop-table"}}`:     drops,
		`{"metadata":{"record-type":"control","operation":"truncate-table"}}`: badRecord,
		`{"metadata":{"record-type":"data","operation":"insert"}}`:            badRecord,
		`{"database":"shop","type":"insert"}`:                                 badRecord,
		`{"type":"table-alter"}`:                                              badRecord,
		`{"database":"shop","type":"table-alter","data":{"id":1}}`:            stored,
	} {
		for _, key := range []string{"data.id", ""} {
			r := options{key: key, value: "data"}.apply(t, row)
			got := stored
			switch reason := r.Control(); {
			case errors.Is(reason, mapping.ErrDropsTable):
				got = drops
			case reason != nil:
				got = skipped
			case r.Err != nil:
				got = badRecord
			}
			if got != want {
				t.Errorf("%s with key %q: got %s, want %s", row, key, got, want)
			}
		}
	}
}
