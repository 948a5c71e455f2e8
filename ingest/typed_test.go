package ingest_test

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
)

// The value of a typed row is stored as JSON, and cursors and snapshots compare those bytes. So they must stay as release 0.4.0
// writes them. testdata/typed/record.py has made the inputs, and has recorded the golden files with that release.
func TestTypedRowsKeepTheBytesOfRelease040(t *testing.T) {
	read := func(name string) []byte {
		data, err := os.ReadFile("testdata/typed/" + name)
		if err != nil {
			t.Fatal(err)
		}
		return data
	}
	for _, c := range []struct{ input, format, golden string }{
		{"dictionary.parquet", format.Parquet, "rows.golden"},
		{"plain.parquet", format.Parquet, "rows.golden"},
		{"batches.arrow", format.Arrow, "rows.golden"},
		{"cells.csv", format.CSV, "cells.golden"},
	} {
		for _, layout := range []string{"layout=columns", "layout=rows"} {
			w := newWorld(t, layout)
			settings := ingest.Settings{Format: format.Settings{Name: c.format, Key: "id"}}
			if _, err := ingest.Run(t.Context(), w.topic, bytes.NewReader(read(c.input)), settings); err != nil {
				t.Fatalf("%s, %s: %v", c.input, layout, err)
			}
			rows, want := w.rows(), strings.Split(strings.TrimSuffix(string(read(c.golden)), "\n"), "\n")
			if len(rows) != len(want) {
				t.Fatalf("%s, %s: got %d rows, want %d", c.input, layout, len(rows), len(want))
			}
			for i, m := range rows {
				if got := fmt.Sprintf("%s\t%s", m.Key, m.Value); got != want[i] {
					t.Errorf("%s, %s:\n got %s\nwant %s", c.input, layout, got, want[i])
				}
			}
		}
	}
}
