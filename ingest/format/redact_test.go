package format_test

import (
	"testing"

	"github.com/ledgerfold/ledgerfold/ingest/format"
)

func TestAnErrorLosesDroppedDataAndKeepsItsWording(t *testing.T) {
	s := settings{EventTime: "at", Drop: []string{"email", "at"}}
	const good, kept = `{"id":1,"email":"","at":null}` + "\n", `1 {"id":1}`
	check(t, format.NDJSON, []example{
		{input: good + `{"id":2,"email":"a@day.of 1970","at":45000}`, s: s, want: kept, says: "*** can be a day of a spreadsheet, or a time since 1970"},
		{input: good + `{"id":2,"email":"not a time","at":"2026 secret"}`, s: s, want: kept, says: `"***" is not a time (want one as 2026-01-02T`},
		{input: good + `{"id":2,"at":"03/04/2026"}`, s: s, want: kept, says: `"***" is ambiguous: it can be *** or ***;`},
	})
}
