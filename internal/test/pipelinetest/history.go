package pipelinetest

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/publish"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// HistoryRows returns the rows of a topic's history, which must be sound and published.
func (w *World) HistoryRows(name string) (rows []segments.Message) {
	w.Helper()
	topic := w.Topic(name + manifest.HistorySuffix)
	r, err := readerlib.Open(w.Context(), topic, readerlib.Options{View: readerlib.Compacted})
	w.Must(err)
	for m, err := range r.Messages(w.Context()) {
		w.Must(err)
		rows = append(rows, m.Clone())
	}
	table, err := w.Runner.Publish(w.Context(), topic, jobs.PublishOptions{})
	w.Must(err)
	w.Equal("the table of the history", []any{table.State, table.Rows}, []any{publish.StateAlreadyPublished, len(rows)})
	verified, err := w.Runner.Verify(w.Context(), topic, jobs.VerifyOptions{})
	w.Equal("the findings", verified.Findings, "[]")
	w.Must(err)
	return rows
}

// HasHistory checks the rows of a topic's history: key=n for a value, and -key for a delete.
func (w *World) HasHistory(name, want string) {
	w.Helper()
	var rows []string
	for _, m := range w.HistoryRows(name) {
		key := strings.TrimSuffix(strings.TrimPrefix(string(m.Key), `{"id":`), "}")
		if m.Kind == segments.KindTombstone {
			rows = append(rows, "-"+key)
			continue
		}
		var row struct{ N any }
		w.Must(json.Unmarshal(m.Value, &row))
		rows = append(rows, fmt.Sprint(key, "=", row.N))
	}
	w.Equal("the history of "+name, strings.Join(rows, " "), want)
}

// HasLogged checks that a cycle has logged a text.
func (w *World) HasLogged(text string) {
	w.Helper()
	if !strings.Contains(w.Logged.String(), text) {
		w.Fatalf("the log lacks %q:\n%s", text, &w.Logged)
	}
}
