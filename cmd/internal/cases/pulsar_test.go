package cases

import (
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/brokertest"
)

func TestUnsubscribeRemovesTheSubscriptionsOfAllPartitions(t *testing.T) {
	for _, flag := range []string{"--merge-partitions", "--merge-partitions=false"} {
		broker := brokertest.Start(t, nil)
		broker.Create("orders", 2)
		broker.Send("orders-partition-1", brokertest.Single(brokertest.Text("a", "1")))
		subscriptions := func() int {
			return len(broker.Cursors("orders-partition-0")) + len(broker.Cursors("orders-partition-1"))
		}
		p := newPrograms(t)
		out := p.run("", "compact", "ingest", "orders", "--create", "--from", broker.Address("orders"), flag)
		if !strings.Contains(out, `"messages":1`) || subscriptions() != 2 {
			t.Errorf("%s: %d subscriptions after %s", flag, subscriptions(), out)
		}
		out = p.run("", "compact", "unsubscribe", "orders", "--from", broker.Address("orders"))
		if !strings.Contains(out, `"subscriptions":["ledgerfold-`) || subscriptions() != 0 {
			t.Errorf("%s: %d subscriptions after %s", flag, subscriptions(), out)
		}
	}
}
