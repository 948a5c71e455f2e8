package console_test

import (
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/ledgerfold/ledgerfold/internal/source/lag"
	"github.com/ledgerfold/ledgerfold/kafka"
)

func TestAFailingSourceIsShownWithItsLag(t *testing.T) {
	objects, _ := newTopics(t, "orders")
	board, now := lag.Open(t.Context(), objects, "file", lag.Schedule{}), newConsole(objects).Now()
	board.Imported("orders", "kafka://broker/orders", now, lag.Backlog{IsKnown: true, Records: 17, Retained: 3 << 30}, kafka.ErrLost)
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
