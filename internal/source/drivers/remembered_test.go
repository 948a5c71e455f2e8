package drivers

import (
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/offload"
	"github.com/ledgerfold/ledgerfold/segments"
)

// changed returns a line with the change event of a row.
func changed(id int, at, deleted string) string {
	return fmt.Sprintf(`{"key":{"id":%d},"value":{"op":"u","after":{"id":%d,"at":%q,"gone":%s},"source":{"ts_ms":1790000000000}}}|`, id, id, at, deleted)
}

// encoded returns a message line with a binary value.
func encoded(value string) string {
	return fmt.Sprintf(`{"key":"k","value_base64":%q}|`, base64.StdEncoding.EncodeToString([]byte(value)))
}

func TestABadRowDoesNotMakeATopicForgetItsMapping(t *testing.T) {
	for _, options := range [][]string{{"format=debezium"}, nil} {
		w := newWorld(t)
		w.add(w.write("1", changed(1, "2026-01-01", "null")), "format=debezium", "event-time=at", "delete-when=gone!=")
		w.refuses("event time", w.write("2", changed(1, "soon", "1")), options...)
		w.add(w.write("3", changed(1, "2026-01-02", "1")), options...)
		w.has("")
	}

	w := newWorld(t)
	schema := "schema=" + filepath.Join(w.dir, w.write("s.avsc", `{"type":"record","name":"R","fields":[{"name":"id","type":["null","long"]}]}`))
	w.add(w.write("1", encoded("\x02\x02")), schema, "key=id")
	w.refuses("null", w.write("2", encoded("\x00")), schema)
	w.has("1={id:1}")
}

func TestRowsComeBackAfterATruncateWithTheirOwnTimes(t *testing.T) {
	const truncate = `{"key":null,"value":{"op":"t","source":{"ts_ms":1790000001000,"table":"t"}}}|`
	w := newWorld(t, "order=event_time")
	row := changed(1, "2026-01-01", "null")
	w.add(w.write("in", row+changed(2, "2026-01-01", "null")+truncate+row), "format=debezium", "event-time=at")
	w.has("{id:1}={id:1,at:2026-01-01,gone:null}")
}

func TestTheRejectsOfAMappedLogAreNotTakenAsMessages(t *testing.T) {
	w := newWorld(t, "order=event_time")
	w.add(w.dump(0, "user", `{"id":1,"at":"2026-01-01"}`), "format=kcat", "key=id", "event-time=at")
	const row = `{"id":1,"at":"2026-01-02"}`
	w.refuses("jq -r .value", w.write("rejects", fmt.Sprintf(`{"key":"user","value":%q,"properties":[{"key":"reject.topic","value":"t"}]}|`, row)))
	w.add(w.write("rows", row+"|"))
	w.has("1={id:1,at:2026-01-02}")
}

func TestAnUnsetFieldOfProto3IsNullForACondition(t *testing.T) {
	w := newWorld(t)
	schema := filepath.Join(w.dir, w.write("s.proto", `syntax="proto3"; message R { int64 id=1; int64 gone=2; int64 n=3; }`))
	w.add(w.write("in", encoded("\x08\x01")+encoded("\x08\x02")+encoded("\x08\x02\x10\x05")), "schema="+schema+":R", "key=id", "delete-when=gone!=")
	w.has("1={id:1,gone:null,n:0}")
}

func TestADropOnAnIdleTopicBlocksNoLaterImport(t *testing.T) {
	w := newWorld(t)
	w.ok(os.Mkdir(filepath.Join(w.dir, "in"), 0o700))
	w.write("in/1.json", `{"id":1,"mail":"a"}|`)
	w.add("in", "source=s", "key=id")
	w.add("in", "source=s", "drop=mial")
	w.refuses("the key has it", "in", "source=s", "drop=id")
	w.write("in/2.json", `{"id":2,"mail":"b"}|`)
	w.refuses("no row has", "in", "source=s", "drop=mial")
	w.add("in", "source=s", "drop=mail")
	w.warned(`drops the column "mial"`)
	w.has("1={id:1,mail:a} 2={id:2}")
}

// ledger writes a ledger of Pulsar with the record key 1. An empty value is null.
func (w *world) ledger(number int64, values ...string) string {
	var messages []segments.Message
	for i, value := range values {
		m := segments.Message{Position: segments.At(number, int64(i)), BatchSize: 1, Key: []byte("1"), PublishTime: 1}
		if value != "" {
			m.Value = []byte(value)
		}
		messages = append(messages, m)
	}
	name := fmt.Sprint("id-ledger-", number)
	w.ok(os.WriteFile(filepath.Join(w.dir, name), offload.Ledger(messages), 0o600))
	return name
}

func TestALateLedgerOfDeletesIsNoDuplicate(t *testing.T) {
	w := newWorld(t)
	w.add(w.ledger(5, `{"id":1}`), "format=pulsar-offload", "key=id")
	w.add(w.ledger(7, `{"id":1}`), "format=pulsar-offload")
	if r := w.add(w.ledger(6, ""), "format=pulsar-offload"); r.Duplicates != 0 || !strings.Contains(w.warnings, "too late") {
		t.Errorf("got %+v and the warnings %q", r, w.warnings)
	}
}

func TestALedgerThatBeginsWithADroppedTableCanBeReadAgain(t *testing.T) {
	w := newWorld(t)
	name := w.ledger(1, `{"database":"d","type":"table-drop"}`, `{"data":{"id":1}}`, `{"database":"d","type":"table-alter"}`)
	for range 2 {
		w.add(name, "format=pulsar-offload", "key=data.id", "value=data")
	}
	w.has("1={id:1}")
}
