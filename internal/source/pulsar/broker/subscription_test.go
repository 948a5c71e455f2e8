package broker

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/manifest"
)

func TestUnsubscribeLetsPulsarTrim(t *testing.T) {
	w := newWorld(t, 0)
	w.send("a=1")
	w.add()
	w.ok(w.unsubscribe(""))
	w.isAcknowledged()
	w.send("b=1")
	w.trim()
	w.add()
	w.hasDoubts(manifest.DoubtMissedRecords)
}

func (w *world) unsubscribe(name string) error {
	o := source.Options{From: w.options.From}
	o.SetValue(subscriptionOption, name)
	return w.withMatch(func(m *source.Match) error {
		_, err := m.Source.(source.Subscriber).Unsubscribe(w.Context(), source.NewJob(o, w.env), w.latest())
		return err
	})
}

func TestUnsubscribeRemovesOnlyWhatTheTopicHasStored(t *testing.T) {
	w := newWorld(t, 0, "source=a", "pulsar-subscription=mine")
	w.send("a=1")
	w.add()
	if err := w.unsubscribe("typo"); !strings.Contains(fmt.Sprint(err), "but mine at") {
		t.Fatal(err)
	}
	w.ok(w.unsubscribe(""))
	w.isAcknowledged()
}

func TestANewSubscriptionReplacesTheEarlierOne(t *testing.T) {
	w := newWorld(t, 0)
	w.send("a=1")
	w.add()
	w.set("pulsar-subscription=mine")
	w.add()
	w.equal("the subscriptions", w.Cursors("in"), "map[mine:13:0]")
	w.hasDoubts()
}
