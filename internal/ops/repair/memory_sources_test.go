package repair

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

// sizedRow is a version of a row. Body is stored, and Junk is dropped.
type sizedRow struct {
	ID   string `json:"id" parquet:"id"`
	N    string `json:"n" parquet:"n"`   // grows with each change, and has a fixed width
	Op   string `json:"op" parquet:"op"` // D deletes the row
	Body string `json:"body" parquet:"body,plain,zstd"`
	Junk string `json:"junk,omitempty" parquet:"junk,plain,zstd"`
}

func (r sizedRow) String() string {
	return fmt.Sprintf("%s=%s%s(%d+%d)", r.ID, r.N, r.Op, len(r.Body), len(r.Junk))
}

func (r sizedRow) line() string {
	return fmt.Sprintf(`{"id":%q,"n":%q,"op":%q,"body":"%s","junk":"%s"}`+"\n", r.ID, r.N, r.Op, r.Body, r.Junk)
}

func (r sizedRow) cells() string {
	return strings.Join([]string{r.ID, r.N, r.Op, r.Body, r.Junk}, ",") + "\n"
}

const sizedHeader = "id,n,op,body,junk\n"

// sizedSource starts an empty source. It returns its entry in a sync file, and a function that sends it a change.
type sizedSource func(t *testing.T) (entry string, send func(sizedRow))

var sizedSources = map[string]sizedSource{
	"JSON lines": folderOf(".ndjson", func(r sizedRow) string { return r.line() }),
	"CSV":        folderOf(".csv", func(r sizedRow) string { return sizedHeader + r.cells() }),
	"JSON arrays": folderOf(".json", func(r sizedRow) string {
		indented, _ := json.MarshalIndent([]sizedRow{r}, "", " ")
		return strings.Replace(string(indented), `"n"`, strings.Repeat(" ", 3<<20)+`"n"`, 1)
	}),
	"Parquet": folderOf(".parquet", func(r sizedRow) string {
		var file bytes.Buffer
		if err := parquet.Write(&file, []sizedRow{r}); err != nil {
			panic(err)
		}
		return file.String()
	}),
	"a growing file": growingFile,
	"an export":      export,
	"Kafka":          kafkaTopic,
}

// writeSettled writes a file that is old enough to be imported at once.
func writeSettled(t *testing.T, name, text string) {
	written := time.Now().Add(-time.Hour)
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Chtimes(name, written, written); err != nil {
		t.Fatal(err)
	}
}

func folderOf(extension string, encode func(sizedRow) string) sizedSource {
	return func(t *testing.T) (string, func(sizedRow)) {
		folder := t.TempDir()
		send := func(r sizedRow) { writeSettled(t, filepath.Join(folder, r.N+extension), encode(r)) }
		return fmt.Sprintf("from: %q, key: id, delete-when: op=D, file-order: name", folder), send
	}
}

func growingFile(t *testing.T) (string, func(sizedRow)) {
	name, text := filepath.Join(t.TempDir(), "log.ndjson"), ""
	return fmt.Sprintf("from: %q, key: id, delete-when: op=D", name), func(r sizedRow) {
		text += r.line()
		writeSettled(t, name, text)
	}
}

func export(t *testing.T) (string, func(sizedRow)) {
	name, rows := filepath.Join(t.TempDir(), "export.csv"), map[string]string{}
	return fmt.Sprintf("from: %q, key: id, snapshot: true, allow-mass-delete: true", name), func(r sizedRow) {
		rows[r.ID] = r.cells()
		if r.Op == "D" {
			delete(rows, r.ID)
		}
		writeSettled(t, name, sizedHeader+strings.Join(slices.Sorted(maps.Values(rows)), ""))
	}
}

func kafkaTopic(t *testing.T) (string, func(sizedRow)) {
	broker := kfake.MustCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, "t"), kfake.BrokerConfigs(map[string]string{"message.max.bytes": "40000000"}))
	t.Cleanup(broker.Close)
	producer, err := kgo.NewClient(kgo.SeedBrokers(broker.ListenAddrs()...), kgo.ProducerBatchMaxBytes(40_000_000), kgo.DisableClientMetrics())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(producer.Close)
	return fmt.Sprintf("from: 'kafka://%s/t'", broker.ListenAddrs()[0]), func(r sizedRow) {
		record := kgo.Record{Topic: "t", Key: []byte(r.ID)}
		if r.Op != "D" {
			record.Value = []byte(r.line())
		}
		if err := producer.ProduceSync(t.Context(), &record).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
}
