package compact_test

import (
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/ledgerfold/ledgerfold"
	"github.com/ledgerfold/ledgerfold/internal/ops/health"
	"github.com/ledgerfold/ledgerfold/internal/ops/health/lag"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/kafka"
	"github.com/ledgerfold/ledgerfold/manifest"
)

func TestAFailingSourceIsShownWithItsLag(t *testing.T) {
	objects, _ := newTopics(t, "orders")
	board, now := lag.Open(t.Context(), objects, "file", lag.Schedule{}), newConsole(objects).Now()
	board.Imported("orders", "kafka://broker/orders", now, source.Lag{IsKnown: true, Records: 17, Retained: 3 << 30}, lag.Cause{Text: kafka.ErrLost.Error()})
	board.Published("orders", false, now)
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

func TestABrowserShowsTheProblemsOfStatus(t *testing.T) {
	ctx := openBrowser(t)
	objects, _ := newTopics(t, "orders", "fine")
	c := newConsole(objects)
	board := lag.Open(ctx, objects, "file", lag.Schedule{})
	board.Imported("orders", "postgres://db/shop", c.Now(), source.Lag{IsKnown: true, IsGone: true}, lag.OtherCause)
	board.Uses("orders", "postgres://db/shop", lag.Hold{ID: "1/old", Name: "old", From: "postgres://db/shop"})
	board.Uses("orders", "postgres://db/shop", lag.Hold{})
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	_, err := board.Save(ctx, c.Now())
	must(err)
	topic, err := manifest.Open(ctx, objects, "orders", manifest.Env{})
	must(err)
	doubts := []manifest.Doubt{{Kind: manifest.DoubtLogGap, Reason: "a gap"}, {Kind: manifest.DoubtLostColumn, Reason: "a column"}}
	m, err := topic.Commit(ctx, manifest.Change{Edit: manifest.Settle{Doubts: doubts}})
	must(err)
	reports, err := lag.Read(ctx, objects)
	must(err)
	state, err := c.State(ctx, topic, m, reports)
	must(err)
	ofStore := health.OfSyncs(health.SyncFacts{Reports: reports, Topics: []string{"fine", "orders"}, Now: c.Now()})
	if len(state.Problems) != 4 || len(ofStore) != 1 {
		t.Fatalf("the problems are %+v and %+v", state.Problems, ofStore)
	}

	shows := func(problems []health.Problem) (actions []action) {
		for _, p := range problems {
			actions = append(actions, waitFor("main", p.Title), waitFor("main", p.Command))
		}
		return actions
	}
	must(chromedp.Do(ctx, chromedp.Navigate(serve(t, objects, "127.0.0.1:1", "").URL), waitFor("h1", "1 of 2 topics needs attention")))
	must(chromedp.Do(ctx, shows(ofStore)...))
	must(chromedp.Do(ctx, click("a.name", "orders")))
	must(chromedp.Do(ctx, shows(state.Problems)...))
}
