package publish_test

import (
	"testing"

	"github.com/ledgerfold/ledgerfold/manifest"
)

func (w typed) setColumns(mode manifest.ColumnMode) {
	m, err := w.topic.Manifest().Latest(w.Context())
	w.must(err)
	now := m.Settings
	now.Columns = mode
	_, err = w.topic.Manifest().Commit(w.Context(), manifest.Change{Edit: manifest.Set{Was: m.Settings, Now: now}})
	w.must(err)
}

func TestATableFollowsTheSettingThatDetectsTypes(t *testing.T) {
	const asText = `"id":1,"day":"2026-03-04","to":"{\"zip\":150}"`
	w := newTyped(t)
	w.ingest("1.ndjson", `{"id":1,"day":"2026-03-04","to":{"zip":150}}`, "key=id")
	w.want("id int53, day string, to string", asText)

	w.setColumns(manifest.ColumnsDetect)
	w.want("id int53, day date, to nested", `"id":1,"day":"2026-03-04","to":{"zip":150}`)

	w.ingest("2.ndjson", `{"id":2,"to":{"zip":"N1","floors":[2]}}`, "key=id")
	r := w.want("id int53, day date, to nested",
		`"id":1,"day":"2026-03-04","to":{"zip":"150","floors":null}`, `"id":2,"day":null,"to":{"zip":"N1","floors":[2]}`)
	if want := "to.zip was long and is string"; r.Surprises != want {
		t.Errorf("got the warning %q, want %q", r.Surprises, want)
	}

	w.setColumns(manifest.ColumnsAuto)
	w.want("id int53, day string, to string", asText, `"id":2,"day":null,"to":"{\"zip\":\"N1\",\"floors\":[2]}"`)
}
