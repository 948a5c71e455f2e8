package format

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/ingest/schema"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
)

// changesOf returns the messages of events as key=value, and the warnings after them.
func changesOf(s Settings, lines ...string) (string, error) {
	var found []string
	s.Name, s.Warn = Debezium, func(text string) { found = append(found, text) }
	r, err := Open(strings.NewReader(strings.Join(lines, "\n")+"\n"), s)
	if err != nil {
		return "", err
	}
	var rec Record
	for err = r.Next(&rec); err == nil; err = r.Next(&rec) {
		for _, m := range rec.Messages {
			found = append(found, fmt.Sprintf("%s=%s", m.Key, m.Value))
		}
	}
	if r.Close(); err == io.EOF {
		err = nil
	}
	return strings.Join(found, " "), err
}

func TestAnUpdateOfMongoDBWithoutItsDocumentNamesItsKeyAsStale(t *testing.T) {
	const update = `{"key":1,"value":{"op":"u","after":null,"source":{"connector":"mongodb"}}}`
	r, err := Open(strings.NewReader(update+"\n"), Settings{Name: Debezium})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	var rec Record
	err = r.Next(&rec)
	if stale := fmt.Sprintf("%s", record.NotesOf(&rec).StaleKeys); stale != "[1]" || len(rec.Messages) > 0 || err != nil {
		t.Errorf("got the stale keys %s and the messages %v, %v", stale, rec.Messages, err)
	}
}

func TestKeysOfEventsCanStayAsWritten(t *testing.T) {
	const row = `"type":"struct","fields":[{"field":"a","type":"int32","name":"io.debezium.time.Date"}]`
	got, err := changesOf(Settings{KeysAsWritten: true, Key: "z.y,a"},
		`{"key":{"schema":{`+row+`},"payload":{"z": "\/", "a":1}},"value":null}`,
		`{"schema":{"type":"struct","fields":[{"field":"before",`+row+`}]},"payload":{"op":"d","before":{"a":1,"z":{"y":null}}}}`)
	if got != `{"z":"\/","a":1}= {"y":null,"a":1}=` || err != nil {
		t.Errorf("got %s, %v", got, err)
	}
}

func TestOtherJSONKeysStayAsWrittenWithThoseOfEvents(t *testing.T) {
	for name, rest := range map[string]string{NDJSON: `"value":null`, Kcat: `"offset":0,"payload":null`} {
		r, err := Open(strings.NewReader(`{"key":{"z":1, "a":2},`+rest+"}\n"), Settings{Name: name, KeysAsWritten: true})
		if err != nil {
			t.Fatal(err)
		}
		var rec Record
		if err := r.Next(&rec); err != nil || string(rec.Messages[0].Key) != `{"z":1,"a":2}` {
			t.Errorf("%s: got %v, %v", name, rec.Messages, err)
		}
		r.Close()
	}
}

func TestEventsHaveTheLimitsOfRows(t *testing.T) {
	for want, row := range map[error]string{
		limits.ErrColumns: `{` + strings.Repeat(`"a":1,`, limits.Columns) + `"b":1}`,
		limits.ErrDepth:   strings.Repeat(`{"a":`, limits.Depth) + `1` + strings.Repeat(`}`, limits.Depth),
	} {
		if _, err := changesOf(Settings{}, `{"key":1,"value":{"op":"c","after":`+row+`}}`); !errors.Is(err, want) || !errors.Is(err, ErrBadRecord) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}

func TestAnEmptyValueThatDeletesIsNotDecoded(t *testing.T) {
	for _, s := range []Settings{{Value: Debezium}, {Schemas: schema.Registered(nil)}} {
		s.Name, s.EmptyDeletes = Kcat, true
		r, err := Open(strings.NewReader(`{"topic":"t","partition":0,"offset":0,"key":"1","payload":""}`+"\n"), s)
		if err != nil {
			t.Fatal(err)
		}
		var rec Record
		if err := r.Next(&rec); err != nil || len(rec.Messages) != 1 || len(rec.Messages[0].Value) > 0 {
			t.Errorf("got %+v, %v", rec.Messages, err)
		}
		r.Close()
	}
}
