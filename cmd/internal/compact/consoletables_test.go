package compact_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/ledgerfold/ledgerfold"
	"github.com/ledgerfold/ledgerfold/manifest"
)

func TestTablesDoubtsAndWaitingSourcesAreShown(t *testing.T) {
	objects, _ := newTopics(t, "empty")
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "later"), 0o755); err != nil {
		t.Fatal(err)
	}
	addAndSync := func(name, rows string) {
		t.Helper()
		const file = "sources: [{from: orders.csv, key: id, event-time: at, set: {order: position}}, {from: later, key: id}]"
		if err := os.WriteFile(filepath.Join(dir, name), []byte(rows), 0o644); err != nil {
			t.Fatal(err)
		}
		if _, err := ledgerfold.New(objects, manifest.Env{}).Sync(t.Context(), filepath.Join(dir, "ledgerfold.yaml"), ledgerfold.SyncOptions{Text: []byte(file)}); err != nil {
			t.Fatal(err)
		}
	}
	addAndSync("orders.csv", "id,at,<i>\no1,2026-03-02T00:00:00Z,1\no1,2026-03-01T00:00:00Z,2\n") // the older row wins
	url := serve(t, objects, "127.0.0.1:8080", "").URL
	_, _, health := get(t, url+"/api/health?topic=orders")
	_, _, list := get(t, url+"/api/topics")
	for _, want := range []string{`store/tables/orders"`, `{"name":"at","type":"timestamp"}`, "pl.scan_delta", "older_row", `"pending_sources":[{"source":"later"}]`} {
		if !strings.Contains(health+list, want) {
			t.Errorf("no %s in %s%s", want, health, list)
		}
	}
	t.Run("in a browser", func(t *testing.T) {
		err := chromedp.Do(openBrowser(t), chromedp.Navigate(url), waitFor(".pending", "later has nothing to import yet"),
			click("a.name", "orders"), waitFor(".note", "may differ from its source"), waitFor(".published header", "Updated"),
			waitFor(".published dd", "/<b>store/tables/orders"), waitFor(".columns td", "<i>"), waitFor(".published code", "delta_scan"),
			click(".published label", "Polars"), waitFor(".published code", "pl.scan_delta"),
			click("a.back", "All topics"), click("a.name", "empty"), waitFor(".answers", "The topic is empty."))
		if err != nil {
			t.Error(err)
		}
	})
	addAndSync("later/a.csv", "id,n\na,1\n")
	if _, _, list := get(t, url+"/api/topics"); strings.Contains(list, "pending_sources") {
		t.Errorf("the source has a topic, and still waits: %s", list)
	}
}
