package console_test

import (
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/ledgerfold/ledgerfold"
	"github.com/ledgerfold/ledgerfold/internal/ops/health/lag"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/kafka"
)

func TestAFailingSourceIsShownWithItsLag(t *testing.T) {
	objects, _ := newTopics(t, "orders")
	board, now := lag.Open(t.Context(), objects, "file", lag.Schedule{}), newConsole(objects).Now()
	board.Imported("orders", "kafka://broker/orders", now, source.Lag{IsKnown: true, Records: 17, Retained: 3 << 30}, lag.Cause{Text: kafka.ErrLost.Error()})
	board.Published("orders", now)
	if _, err := board.Save(t.Context(), now); err != nil {
		t.Fatal(err)
	}
	url := serve(t, objects, "127.0.0.1:8080", "").URL
	_, _, body := get(t, url+"/api/health?topic=orders")
	for _, want := range []string{`"health":"failing"`, `"lag_records":17`, `"retained_wal_bytes":3221225472`, `"age_seconds":`, "The sync fails"} {
		if !strings.Contains(body, want) {
			t.Errorf("no %s in %s", want, body)
		}
	}
	t.Run("in a browser", func(t *testing.T) {
		err := chromedp.Do(openBrowser(t), chromedp.Navigate(url), waitFor(".pill.bad", "failing"), click("a.name", "orders"),
			waitFor("td", "17 records"), waitFor("th", "Retained WAL"))
		if err != nil {
			t.Error(err)
		}
	})
}

func TestAYoungTopicGetsNoEstimates(t *testing.T) {
	objects, topics := newTopics(t, "orders")
	if err := topics[0].Append(t.Context(), ledgerfold.Message{Key: []byte("k"), Value: []byte("v")}); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	board := lag.Open(t.Context(), objects, "file", lag.Schedule{})
	board.Imported("orders", "orders.csv", began, source.NoLag, nil)
	for range 2 {
		board.Record("orders", lag.Cycle{At: began, Added: 1, Requests: lag.Requests{Gets: 3, Puts: 1}})
	}
	if _, err := board.Save(t.Context(), began); err != nil {
		t.Fatal(err)
	}
	for age, wants := range map[time.Duration][]string{
		time.Minute:    {`"days_seen":0`, `"day_messages":0`, `"request_cost":{"requests":4,"seconds":60}`},
		48 * time.Hour: {`"day_messages":0`, `"request_cost":{"requests":4,"seconds":172800,"dollars":60}`},
	} {
		c := newConsole(objects)
		c.Now = func() time.Time { return began.Add(age) }
		page, err := c.Report(t.Context(), []string{"orders"})
		for _, want := range wants {
			if err != nil || !strings.Contains(string(page), want) {
				t.Errorf("after %s: no %s, %v", age, want, err)
			}
		}
	}
}
