package cases

import (
	"encoding/json"
	"math/big"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

const (
	moneySchema = `{"type":"record","name":"shop.Money","fields":[{"name":"amount","type":{"type":"bytes","logicalType":"decimal","precision":60,"scale":2}}]}`
	orderSchema = `{"type":"record","name":"shop.Order","fields":[{"name":"id","type":"long"},{"name":"price","type":"Money"},
		{"name":"at","type":{"type":"long","logicalType":"timestamp-micros"}}]}`
	eventSchema = `{"type":"record","name":"Envelope","fields":[{"name":"op","type":"string"},{"name":"after","type":
		{"type":"record","name":"Row","fields":[{"name":"amount","type":{"type":"bytes","logicalType":"decimal","precision":90,"scale":2}}]}}]}`
	protoSchema = `syntax = "proto3"; message Other {} message Order { int64 id = 1; }`
)

// registry answers as a schema registry.
func registry(w http.ResponseWriter, r *http.Request) {
	answers := map[string]any{
		"/schemas/ids/1":             map[string]any{"schema": orderSchema, "references": []any{map[string]any{"name": "shop.Money", "subject": "money", "version": 3}}},
		"/subjects/money/versions/3": map[string]any{"subject": "money", "version": 3, "id": 7, "schema": moneySchema},
		"/schemas/ids/2":             map[string]any{"schema": protoSchema, "schemaType": "PROTOBUF"},
		"/schemas/ids/3":             map[string]any{"schema": `"string"`},
		"/schemas/ids/4":             map[string]any{"schema": eventSchema},
	}
	if user, password, _ := r.BasicAuth(); user != "u" || password != "p:w" {
		w.WriteHeader(http.StatusUnauthorized)
		return
	}
	answer := answers[r.URL.Path]
	if answer == nil {
		w.WriteHeader(http.StatusNotFound)
		answer = map[string]any{"error_code": 40403, "message": "Schema not found"}
	}
	_ = json.NewEncoder(w).Encode(answer)
}

// withID encodes an Avro value, and puts the id of its schema before it.
func withID(t *testing.T, id byte, value any, schemas ...string) []byte {
	t.Helper()
	var all avro.SchemaCache
	var last *avro.Schema
	for _, s := range schemas {
		var err error
		if last, err = all.Parse(s); err != nil {
			t.Fatal(err)
		}
	}
	data, err := last.AppendEncode([]byte{0, 0, 0, 0, id}, value)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// TestMessagesWithASchemaBecomeJSON takes Avro and Protobuf from Kafka, and rejects what has no schema.
func TestMessagesWithASchemaBecomeJSON(t *testing.T) {
	tier.Slow(t)
	broker := kfake.MustCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders", "events"))
	defer broker.Close()
	server := httptest.NewServer(http.HandlerFunc(registry))
	defer server.Close()
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.ListenAddrs()...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	price, _ := new(big.Rat).SetString("12345678901234567890.10")
	order := withID(t, 1, map[string]any{"id": 9007199254740993, "price": map[string]any{"amount": price}, "at": int64(1767323045678901)}, moneySchema, orderSchema)
	unsent := new(big.Rat).SetFrac(new(big.Int).SetBytes([]byte("__debezium_unavailable_value")), big.NewInt(100))
	for _, r := range []*kgo.Record{
		{Topic: "orders", Key: withID(t, 3, "a", `"string"`), Value: order},
		{Topic: "orders", Key: []byte("b"), Value: []byte("\x00\x00\x00\x00\x02\x02\x02\x08\x07")},
		{Topic: "orders", Key: []byte("c"), Value: []byte(`{"id":1}`)},
		{Topic: "orders", Key: []byte("d"), Value: []byte("\x00\x00\x00\x00\x09")},
		{Topic: "orders", Key: withID(t, 3, "e", `"string"`)},
		{Topic: "events", Key: []byte(`{"id":1}`), Value: withID(t, 4, map[string]any{"op": "c", "after": map[string]any{"amount": price}}, eventSchema)},
		{Topic: "events", Key: []byte(`{"id":1}`), Value: withID(t, 4, map[string]any{"op": "u", "after": map[string]any{"amount": unsent}}, eventSchema)},
	} {
		if err := client.ProduceSync(t.Context(), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	p := newPrograms(t)
	run := func(code int, want, topic string, args ...string) {
		t.Helper()
		c := p.command(append([]string{"compact", "ingest", topic, "--create", "--from", "kafka://" + broker.ListenAddrs()[0] + "/" + topic, "--registry", server.URL}, args...)...)
		out, _ := c.CombinedOutput()
		if c.ProcessState.ExitCode() != code || !strings.Contains(string(out), want) {
			t.Errorf("exit code %d, want %d and %q in %s", c.ProcessState.ExitCode(), code, want, out)
		}
	}
	run(4, "the schema registry gives no schema 3: HTTP status 401", "orders")
	const secret = "--registry-secret=u:p:w"
	run(6, "offset 2: value: it does not have its schema", "orders", secret)
	run(6, `"rejected":2`, "orders", secret, "--rejects", "rejects")
	const want = `{"key":"a","value":"{\"id\":9007199254740993,\"price\":{\"amount\":12345678901234567890.10},\"at\":\"2026-01-02T03:04:05.678901Z\"}"}
{"key":"b","value":"{\"id\":7}"}
{"key":"e","value":null}
`
	if got := p.run("", "reader", "read", "orders", "--fields", "key,value"); got != want {
		t.Errorf("got %s", got)
	}
	const rejected = `{"key":"c","value":"{\"id\":1}"}` + "\n" + `{"key":"d","value":"\u0000\u0000\u0000\u0000\t"}` + "\n"
	if got := p.run("", "reader", "read", "rejects", "--fields", "key,value"); got != rejected {
		t.Errorf("got %s", got)
	}
	run(0, `"messages":2`, "events", secret, "--value", "debezium")
	if got := p.run("", "reader", "read", "events", "--fields", "value"); strings.Count(got, "12345678901234567890.10") != 2 {
		t.Errorf("an unsent decimal has not kept its value: %s", got)
	}
}
