package drivers

import (
	"os"
	"path/filepath"
	"testing"
)

func TestADroppedTableIsRefusedOnceTheTopicHasRows(t *testing.T) {
	const row = `{"data":{"id":1}}`
	for drop, says := range map[string]string{
		`{"metadata":{"record-type":"control","operation":"drop-table"}}`: "DROP TABLE of AWS DMS",
		`{"database":"d","type":"table-drop"}`:                            "table-drop of Maxwell",
	} {
		w := newWorld(t)
		for range 2 {
			w.add(w.dump(0, "t", drop, "t", row), "format=kcat", "key=data.id", "value=data")
		}
		w.refuses(says, w.dump(2, "t", drop), "format=kcat")
		w.has("1={id:1}")

		w = newWorld(t)
		file := filepath.Join(w.dir, "changes.ndjson")
		write := func(text string) {
			if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		write(drop + "\n" + row + "\n")
		for range 2 {
			w.add("changes.ndjson", "source=s", "key=data.id", "value=data")
		}
		write(drop + "\n" + row + "\n" + drop + "\n")
		w.refuses(says, "changes.ndjson", "source=s")
		w.has("1={id:1}")
	}
}

func TestBootstrapMarkersAreNoRowsWithoutAKey(t *testing.T) {
	w := newWorld(t)
	w.add(w.dump(0,
		"a", `{"database":"d","type":"bootstrap-start","data":{}}`,
		"1", `{"database":"d","type":"bootstrap-insert","data":{"id":1}}`,
		"b", `{"database":"d","type":"bootstrap-complete","data":{}}`,
	), "format=kcat", "value=data")
	w.has("1={id:1}")
}
