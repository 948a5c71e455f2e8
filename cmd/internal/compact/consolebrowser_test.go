package compact_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/ledgerfold/ledgerfold"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// openBrowser starts a browser without a window, and returns the context of a tab. Errors of the page, and what the
// page is not allowed to load, fail the test.
func openBrowser(t *testing.T) context.Context {
	t.Helper()
	tier.Third(t)
	program := ""
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome", "google-chrome-stable", "chrome"} {
		if path, err := exec.LookPath(name); err == nil {
			program = path
			break
		}
	}
	if program == "" {
		t.Fatal("there is no Chromium; install it with: apt-get install chromium")
	}
	flags := append([]chromedp.ExecAllocatorOption{chromedp.ExecPath(program), chromedp.UserDataDir(t.TempDir()), chromedp.WSURLReadTimeout(time.Minute)},
		chromedp.NoFirstRun, chromedp.Headless, chromedp.DisableGPU, chromedp.WindowSize(1300, 900),
		chromedp.Flag("disable-quic", true), chromedp.Flag("disable-background-networking", true), chromedp.Flag("disable-component-update", true),
		chromedp.Flag("disable-sync", true), chromedp.Flag("no-sandbox", os.Getuid() == 0))
	ctx, stop := context.WithTimeout(t.Context(), 2*time.Minute)
	ctx, end := chromedp.NewExecAllocator(ctx, flags...)
	ctx, closeTab := chromedp.NewContext(ctx)
	t.Cleanup(func() { closeTab(); end(); stop() })
	if err := chromedp.Do(ctx, chromedp.Navigate("about:blank")); err != nil { // starts the browser
		t.Fatal(err)
	}
	go func() {
		for m, err := range chromedp.Console(ctx) {
			if err != nil {
				return
			}
			if m.IsException() || m.Type == "error" {
				t.Errorf("the page reports an error: %s", m)
			}
		}
	}()
	return ctx
}

type action = chromedp.Action[chromedp.Void]

func evaluate(format string, arguments ...any) action {
	return chromedp.Evaluate[chromedp.Void](fmt.Sprintf(format, arguments...))
}

// waitUntil waits until a JavaScript condition holds in the current page. chromedp.Poll would name the execution context
// that it last heard of, which right after a navigation can still be that of the previous page.
func waitUntil(format string, arguments ...any) action {
	condition := fmt.Sprintf(format, arguments...)
	return func(ctx context.Context, tab *chromedp.Target) (done chromedp.Void, _ error) {
		for {
			holds, err := chromedp.Evaluate[bool](condition)(ctx, tab)
			if err != nil {
				return done, fmt.Errorf("wait until %s: %w", condition, err)
			}
			if holds {
				return done, nil
			}
			time.Sleep(10 * time.Millisecond)
		}
	}
}

// waitFor waits until an element has a text.
func waitFor(selector, text string) action {
	return waitUntil("[...document.querySelectorAll(%q)].some(e => e.textContent.includes(%q))", selector, text)
}

// click clicks the first element that has a text, as a person would.
func click(selector, text string) action {
	return chromedp.Steps(waitFor(selector, text),
		evaluate("[...document.querySelectorAll(%q)].find(e => e.textContent.includes(%q)).id = 'click'", selector, text),
		chromedp.Click(chromedp.CSS("#click")), evaluate("document.getElementById('click')?.removeAttribute('id')"))
}

// TestAPersonFindsAMessage goes from the list of all topics to the history of a key, by mouse and by
// keyboard. Keys and values look like markup.
func TestAPersonFindsAMessage(t *testing.T) {
	objects, topics := newTopics(t, "orders", "customers", script)
	for _, value := range []string{`{"state":"new","total":12345678901234567890}`, `{"state":"paid"}`, script} {
		if err := topics[0].Append(t.Context(), ledgerfold.Message{Key: []byte(script), Value: []byte(value)}, ledgerfold.Message{Key: []byte("gone")}); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := topics[0].Compact(t.Context()); err != nil {
		t.Fatal(err)
	}
	server := serve(t, objects, "127.0.0.1:1", "")
	ctx := openBrowser(t)
	step := func(name string, actions ...action) {
		t.Helper()
		limited, stop := context.WithTimeout(ctx, 30*time.Second)
		defer stop()
		if err := chromedp.Do(limited, actions...); err != nil {
			text, _ := chromedp.Run(ctx, chromedp.Text(chromedp.CSS("body")))
			t.Fatalf("%s: %v\n%s", name, err, text)
		}
	}
	step("the list shows all topics", chromedp.Navigate(server.URL), waitFor("h1", "All 3 topics are fine"), waitFor("a.name", script))
	// Unlike a keyboard, the browser's protocol types the slash into the field that it selects.
	step("the search finds a topic", chromedp.KeyEvent("/"), evaluate("document.activeElement.value = ''"), chromedp.KeyEvent("ord"), waitUntil("document.querySelectorAll('a.name').length === 1"))
	step("the arrows and Enter open it", chromedp.KeyEvent(kb.ArrowDown), chromedp.KeyEvent(kb.Enter))
	step("the topic has its answers", waitFor(".answers", "1 row"), waitFor(".answers", "No"), waitFor("h2", "Compactions"), chromedp.WaitVisible(chromedp.CSS(".axis svg rect.live")))
	step("the messages are one click away", click(".tabs a", "Messages"), waitFor("td.v", "deleted"), waitFor("td.k", script), waitFor(".foot", "6 messages"))
	step("a value is shown as JSON, with all digits", click("td.v button", "new"), waitFor("pre.value", "  \"total\": 12345678901234567890\n"))
	step("the history of the key", click("a", "All messages of this key"), waitFor(".foot", "3 messages"))
	step("a text in the values", chromedp.SendKeys(chromedp.CSS("input[name=text]"), "PAID"+kb.Enter), waitFor(".foot", "1 message,"))

	step("the rows are a grid", click(".tabs a", "Rows"), waitFor("table.grid td", script), waitFor(".foot", "1 row,"))
	step("a history marks what has changed", click("table.grid a", script), waitFor("table.grid td", "12345678901234567890"), waitFor("table.grid mark", "paid"),
		waitUntil("![...document.querySelectorAll('mark')].some(e => e.textContent === 'new')"))

	file := filepath.Join(t.TempDir(), "report.html")
	page, err := newConsole(objects).Report(t.Context(), []string{"orders"})
	if err == nil {
		err = os.WriteFile(file, page, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	step("a report shows the same from a file", chromedp.Navigate("file://"+file), waitFor("h1", "orders"), waitFor(".answers", "1 row"), waitFor("h2", "Compactions"))

	scripts, err := chromedp.Run(ctx, chromedp.Evaluate[int]("document.querySelectorAll('main script, main img').length"))
	if err != nil || scripts != 0 {
		t.Errorf("%d elements come from data, %v", scripts, err)
	}
}
