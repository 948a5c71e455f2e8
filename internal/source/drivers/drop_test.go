package drivers

import (
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/test/offload"
	"github.com/ledgerfold/ledgerfold/segments"
)

func TestARejectRevealsNoDroppedValue(t *testing.T) {
	encoded := base64.StdEncoding.EncodeToString([]byte(`{"mail":"secret"}`))
	for _, c := range []struct{ input, options, reason string }{
		{`{"id":1,"mail":"secret"}`, "key=id event-time=mail", "event time"},
		{`{"id":1,"mail":"` + strings.Repeat("secret", 50) + `"}`, "key=id event-time=mail", "event time"},
		{`{"id":1,"mail":"s\u0065cret\n"}`, "key=id event-time=mail", "event time"},
		{`{"id":1,"mail":4711471147114711471147114711}`, "key=id event-time=mail", "event time"},
		{`{"id":1,"mail":secret}`, "key=id", ""},
		{`{"id":1,"mail":{"secret":1,"secret":2},}`, "key=id", ""},
		{`{"mail":"secret"}`, "key=id", `there is no \"id\"`},
		{`{"id":null,"row_base64":"` + encoded + `"}`, "key=id value=row", "is null"},
		{"id,mail|1,secret", "format=csv key=id event-time=mail", "event time"},
		{`{"op":"u","before":{"mail":"secret"},"source":{"query":"UPDATE t SET mail='secret'"}}`, "format=debezium key=id", `without a row in \"after\"`},
		{`{"key":"secret","value":{"op":"u","before":{"mail":"secret"}}}`, "format=debezium", "without a row"},
		{`{"key":"secret","value":{"mail":"secret"}}`, "", "the key has it"},
		{kcat(0, "secret", `{"mail":"secret"}`), "format=kcat", "the key has it"},
		{kcat(0, "47114711", `{"mail":47114711}`), "format=kcat", "the key has it"},
		{kcat(0, "secret", `{"mail":"secret"}`), "format=kcat key=id", "there is no"},
		{kcat(0, `{"mail":"secret"}`, `{}`), "format=kcat key=id", "there is no"},
		{kcat(0, `{"id":1}`, `{"op":"u","before":{"mail":"secret"},"source":{"redo_sql":"update t set mail='secret'"}}`), "format=kcat value=debezium", "without a row"},
	} {
		w := newWorld(t)
		rejects := filepath.Join(w.dir, "rejects.json")
		_, err := w.try(w.write("in", c.input+"|"), append(strings.Fields(c.options), "drop=mail", "rejects="+rejects)...)
		kept, _ := os.ReadFile(rejects)
		reveals := strings.Contains(string(kept), "cret") || strings.Contains(string(kept), "4711") || strings.Contains(string(kept), encoded)
		if !errors.Is(err, ingest.ErrRejected) || reveals || !strings.Contains(string(kept), c.reason) {
			t.Errorf("%+v: got %v and the reject %s", c, err, kept)
		}
	}
}

func TestAMisspelledDropStoresNoRejects(t *testing.T) {
	w := newWorld(t)
	rejects := filepath.Join(w.dir, "rejects.json")
	w.refuses(`no row has the column "mial"`, w.write("in", `{"mail":"secret"}|{"id":1,"mail":"secret"}|`), "key=id", "drop=mial", "rejects="+rejects)
	if kept, _ := os.ReadFile(rejects); len(kept) > 0 {
		t.Errorf("rejects: %s", kept)
	}
}

func TestAColumnOfTheKeyCannotBeDropped(t *testing.T) {
	const row = `{"id":1,"mail":"m","home":{"street":"s"}}`
	for _, key := range []string{`{"mail":"m"}`, `{"home":{"street":"s"}}`, `{"schema":{},"payload":{"mail":"m"}}`, `{"pk.mail":"m"}`, `m`, `"s"`} {
		w := newWorld(t)
		dump := w.dump(0, "first", row, key, row)
		w.refuses("the key has it", dump, "format=kcat", "drop=mail,home.street")
		w.add(dump, "format=kcat", "drop=mail,home.street", "key=id")
		w.has("1={id:1,home:{}}")
	}
	w := newWorld(t)
	w.refuses("the key has it", w.write("rows", row+"|"), "key=home", "drop=home.street")
	w.add(w.dump(0, "17", `{"x":17}`, "ann", `{"name":"ann","x":"ann"}`), "format=kcat", "drop=x")
	w.has("17={} ann={name:ann}")
}

func TestLedgersCanBeReadAgainWithMoreDroppedColumns(t *testing.T) {
	w := newWorld(t)
	write := func(ledger int64, v string) {
		var messages []segments.Message
		for i := range int64(3) {
			messages = append(messages, segments.Message{
				Position: segments.At(ledger, i), Key: fmt.Append(nil, ledger), Value: fmt.Appendf(nil, `{"a":1,"b":2,"v":%q}`, v), PublishTime: 1767225600000,
				Producer: segments.Some("p"), Sequence: segments.Some(10*ledger + i),
			})
		}
		w.ok(os.WriteFile(filepath.Join(w.dir, fmt.Sprint("id-ledger-", ledger)), offload.Ledger(messages), 0o600))
	}
	for ledger, options := range [][]string{nil, {"drop=a"}, {"drop=b"}} {
		write(int64(ledger), "x")
		for older := range ledger + 1 {
			w.add(fmt.Sprint("id-ledger-", older), append(options, "format=pulsar-offload")...)
		}
	}
	w.has("0={a:1,b:2,v:x} 1={b:2,v:x} 2={v:x}")
	write(1, "other")
	w.refuses("another key, value or time", "id-ledger-1", "format=pulsar-offload")
}

func TestTheKeyOfADeleteRevealsNoDroppedValue(t *testing.T) {
	const row, other = `{"mail":"hidden"}`, `{"mail":"m"}`
	for name, imports := range map[string][][]string{
		"after its row":          {{"hidden", row, "hidden", "null"}},
		"before its row":         {{"hidden", "null", "hidden", row}},
		"in the first import":    {{"hidden", "null"}},
		"in a later import":      {{"ann", other, "hidden", row}, {"hidden2", "null"}},
		"after only a reject":    {{"ann", other}, {"hidden", row}, {"hidden", "null"}},
		"made by a condition":    {{"ann", other, "hidden", `{"mail":"hidden","op":"D"}`}},
		"of a row that is wrong": {{"hidden", row, "hidden2", `{"op":1,"op":2}`}},
	} {
		for _, isLog := range []bool{true, false} {
			if !isLog && (name == "made by a condition" || name == "of a row that is wrong") {
				continue // message lines have no conditions
			}
			w := newWorld(t)
			rejects := filepath.Join(w.dir, "rejects.json")
			var err error
			offset := 0
			for _, records := range imports {
				if isLog {
					_, err = w.try(w.dump(offset, records...), "format=kcat", "drop=mail", "delete-when=op=D", "rejects="+rejects)
					offset += len(records) / 2
					continue
				}
				var lines string
				for pair := range slices.Chunk(records, 2) {
					lines += fmt.Sprintf(`{"key":%q,"value":%s}|`, pair[0], pair[1])
				}
				_, err = w.try(w.write("lines", lines), "drop=mail", "rejects="+rejects)
			}
			kept, _ := os.ReadFile(rejects)
			for entry, err := range w.store.List(t.Context(), "", "") {
				w.ok(err)
				object, err := w.store.Get(t.Context(), entry.Key, 1<<20)
				w.ok(err)
				kept = append(kept, object...)
			}
			if !errors.Is(err, ingest.ErrBadInput) && !errors.Is(err, ingest.ErrRejected) || strings.Contains(string(kept), "hidden") {
				t.Errorf("%s, log: %t: got %v, and stored %q", name, isLog, err, kept)
			}
		}
	}
}

func TestADeleteWithAnotherKeyPassesADrop(t *testing.T) {
	w := newWorld(t)
	w.add(w.dump(0, "cy", "null", "ann", `{"mail":"m"}`, "bob", `{"mail":"m"}`), "format=kcat", "drop=mail")
	w.add(w.dump(3, "ann", "null"), "format=kcat")
	w.has("bob={}")
}

func TestAColumnToDropMayBeOnlyInALaterFile(t *testing.T) {
	for _, option := range []string{"source=s", "snapshot=true"} {
		w := newWorld(t)
		w.write("in/1.csv", "id,v|1,a|")
		w.write("in/2.json", `{"id":2}|`+strings.Repeat(" ", 1<<20)+"|") // a large file has a commit of its own
		w.write("in/3.json", `{"id":3}|{"id":4,"mail":"m"}|`)
		w.refuses(`no row has the column "mial"`, "in", "key=id", "drop=mail,mial", option)
		w.add("in", "key=id", "drop=mail", option)
		w.has("1={id:1,v:a} 2={id:2} 3={id:3} 4={id:4}")
	}
}
