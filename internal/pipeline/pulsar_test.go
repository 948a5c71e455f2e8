package pipeline

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/brokertest"
	"github.com/ledgerfold/ledgerfold/internal/test/offload"
	"github.com/ledgerfold/ledgerfold/segments"
)

func pulsarRow(id, n string) brokertest.Message {
	return brokertest.Text(id, `{"id":"`+id+`","n":`+n+`}`)
}

func TestAPatternOfPulsarGetsATableForEachTopic(t *testing.T) {
	const token = "a-secret-token"
	b := brokertest.Start(t, nil)
	b.Create("orders", 2)
	b.Create("stock", 0)
	b.Send("orders-partition-1", brokertest.Single(pulsarRow("a", "1")))
	b.Send("stock", brokertest.Batch(pulsarRow("a", "1"), pulsarRow("b", "1")), brokertest.Single(brokertest.Text("a", "-")))
	w := newWorld(t, "sources: [{from: '"+b.Address("*")+"', pulsar-token: "+token+"}]")

	report, err := w.try(t.Context(), Env{DryRun: true})
	w.ok(err)
	w.equal("the backlog in entries", []int64{report.Results[0].Backlog.Records, report.Results[1].Backlog.Records}, "[1 2]")
	w.equal("the subscriptions after a dry run", len(b.Cursors("stock")), 0)

	w.sync("")
	w.has("orders", "a=1")
	w.has("stock", "b=1")
	version := w.latest("stock").Version
	w.sync("orders:up_to_date stock:up_to_date")
	w.equal("the version after an idle cycle", w.latest("stock").Version, version)
	for key, body := range w.objects("") {
		if bytes.Contains(body, []byte(token)) {
			t.Errorf("%s has the token", key)
		}
	}
}

func TestASyncGoesFromOffloadedLedgersToTheBrokerWithoutADoubt(t *testing.T) {
	b, folder := brokertest.Start(t, nil), t.TempDir()
	b.Create("stock", 0)
	first := pulsarRow("a", "1")
	b.Send("stock", brokertest.Single(first))
	b.Roll("stock")
	b.Send("stock", brokertest.Single(pulsarRow("b", "1")))
	ledger := offload.Ledger([]segments.Message{{
		Position: segments.At(13, 0), Key: first.Key, Value: first.Value, PublishTime: 1767225600001, Producer: segments.Some("p"),
	}})
	w := newWorld(t, "sources: [{from: '"+folder+"', format: pulsar-offload, key: id}]")
	w.ok(os.WriteFile(filepath.Join(folder, "id-ledger-13"), ledger, 0o600))
	w.ok(os.WriteFile(filepath.Join(folder, "id-ledger-13-index"), offload.Index("public/default/persistent/stock", ledger, 1), 0o600))
	w.sync("")
	w.text = strings.Replace(w.text, folder+"', format: pulsar-offload", b.Address("stock")+"'", 1)
	w.equal("the health", w.sync("")[0].Health, "ok")
	w.has("stock", "a=1 b=1")
	w.equal("messages", w.messages("stock"), 2)
}

func TestAnEmptyPayloadInAnOffloadedLedgerDeletesItsRow(t *testing.T) {
	var messages []segments.Message
	for i, m := range []brokertest.Message{pulsarRow("a", "1"), pulsarRow("b", "1"), brokertest.Text("a", "")} {
		messages = append(messages, segments.Message{
			Position: segments.At(13, int64(i)), Key: m.Key, Value: m.Value, PublishTime: 1767225600001, Producer: segments.Some("p"),
		})
	}
	folder, ledger := t.TempDir(), offload.Ledger(messages)
	w := newWorld(t, "sources: [{from: '"+folder+"', format: pulsar-offload}]")
	w.ok(os.WriteFile(filepath.Join(folder, "id-ledger-13"), ledger, 0o600))
	w.ok(os.WriteFile(filepath.Join(folder, "id-ledger-13-index"), offload.Index("public/default/persistent/stock", ledger, 3), 0o600))
	w.sync("")
	w.has("stock", "b=1")
}
