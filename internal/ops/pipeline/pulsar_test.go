package pipeline_test

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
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

	report, err := w.Try(t.Context(), pipeline.Env{DryRun: true})
	w.Must(err)
	w.Equal("the backlog in entries", []int64{report.Results[0].Backlog.Records, report.Results[1].Backlog.Records}, "[1 2]")
	w.Equal("the subscriptions after a dry run", len(b.Cursors("stock")), 0)

	w.Sync("")
	w.Has("orders", "a=1")
	w.Has("stock", "b=1")
	version := w.Latest("stock").Version
	w.Sync("orders:up_to_date stock:up_to_date")
	w.Equal("the version after an idle cycle", w.Latest("stock").Version, version)
	for key, body := range w.Objects("") {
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
	w.Must(os.WriteFile(filepath.Join(folder, "id-ledger-13"), ledger, 0o600))
	w.Must(os.WriteFile(filepath.Join(folder, "id-ledger-13-index"), offload.Index("public/default/persistent/stock", ledger, 1), 0o600))
	w.Sync("")
	w.Text = strings.Replace(w.Text, folder+"', format: pulsar-offload", b.Address("stock")+"'", 1)
	w.Equal("the health", w.Sync("")[0].Health, "ok")
	w.Has("stock", "a=1 b=1")
	w.Equal("messages", w.messages("stock"), 2)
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
	w.Must(os.WriteFile(filepath.Join(folder, "id-ledger-13"), ledger, 0o600))
	w.Must(os.WriteFile(filepath.Join(folder, "id-ledger-13-index"), offload.Index("public/default/persistent/stock", ledger, 3), 0o600))
	w.Sync("")
	w.Has("stock", "b=1")
}
