package compact_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold"
	"github.com/ledgerfold/ledgerfold/cmd/internal/console"
	"github.com/ledgerfold/ledgerfold/cmd/internal/query"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
)

// newTopics creates topics in a store in memory.
func newTopics(t *testing.T, names ...string) (objects objstore.Store, topics []*ledgerfold.Topic) {
	t.Helper()
	objects = new(mem.Store)
	for _, name := range names {
		topic, err := ledgerfold.New(objects, manifest.Env{}).Create(t.Context(), name)
		if err != nil {
			t.Fatal(err)
		}
		topics = append(topics, topic)
	}
	return objects, topics
}

func newConsole(objects objstore.Store) *console.Console {
	return &console.Console{
		Store: objects, Address: "<b>store", Now: time.Now,
		ParseTime:    func(text string) (time.Time, error) { return time.Parse(time.RFC3339, text) },
		MonthlyPrice: func(bytes int64) float64 { return float64(bytes) },
		Tables: func(ctx context.Context, t *manifest.Topic) ([]query.Table, error) {
			return query.Find(ctx, &jobs.Runner{Address: "/<b>store"}, t)
		},
		RequestPrice: func(gets, puts int64) float64 { return float64(gets + puts) },
		State:        new(jobs.Runner).StateOf,
	}
}

// serve shows a store as if it listened on an address.
func serve(t *testing.T, objects objstore.Store, address, token string) *httptest.Server {
	t.Helper()
	at, err := net.ResolveTCPAddr("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(newConsole(objects).Handler(t.Context(), console.AccessTo(at, token)))
	t.Cleanup(server.Close)
	return server
}

func get(t *testing.T, url string, headers ...string) (status int, header http.Header, body string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < len(headers) && headers[i] != ""; i += 2 {
		if r.Header.Set(headers[i], headers[i+1]); headers[i] == "Host" {
			r.Host = headers[i+1]
		}
	}
	response, err := http.DefaultTransport.RoundTrip(r) // follows no redirect
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, response.Header, string(text)
}

// A page of another site can give its name the address 127.0.0.1, and send requests here.
func TestOnlyNamesOfThisMachineAreAnswered(t *testing.T) {
	server := serve(t, new(mem.Store), "127.0.0.1:1", "")
	for host, want := range map[string]int{
		"localhost:80": 200, "127.0.0.1": 200, "127.8.0.1:1": 200, "[::1]:80": 200, "[::1]": 200, "console.localhost": 200,
		"evil.example": 403, "127.0.0.1.evil.example:80": 403, "localhost.evil.example": 403, "10.0.0.1": 403, "0.0.0.0": 403,
	} {
		for _, path := range []string{"/", "/api/topics"} {
			if got, _, _ := get(t, server.URL+path, "Host", host); got != want {
				t.Errorf("%s of host %s: %d, want %d", path, host, got, want)
			}
		}
	}
}

func TestOtherMachinesNeedTheToken(t *testing.T) {
	server := serve(t, new(mem.Store), "0.0.0.0:8080", "a token; with=signs")
	_, header, _ := get(t, server.URL+"/?token=a+token%3B+with%3Dsigns")
	cookie, _, _ := strings.Cut(header.Get("Set-Cookie"), ";")
	for _, c := range []struct {
		path, header, value string
		want                int
	}{
		{"/", "", "", 401}, {"/api/topics", "", "", 401}, {"/console.js", "", "", 401}, {"/?token=wrong", "", "", 401},
		{"/?token=", "", "", 401}, {"/", "Cookie", "ledgerfold=", 401}, {"/", "Authorization", "Bearer wrong", 401},
		{"/?token=a+token%3B+with%3Dsigns", "", "", 303}, {"/", "Cookie", cookie, 200}, {"/api/topics", "Cookie", cookie, 200},
		{"/api/topics", "Authorization", "Bearer a token; with=signs", 200},
	} {
		if got, _, _ := get(t, server.URL+c.path, c.header, c.value); got != c.want {
			t.Errorf("%s with %s %q: %d, want %d", c.path, c.header, c.value, got, c.want)
		}
	}
	if got, _, _ := get(t, serve(t, new(mem.Store), "127.0.0.1:1", "t").URL, "Host", "proxy.example", "Authorization", "Bearer t"); got != 200 {
		t.Errorf("behind a proxy on this machine: %d, want 200", got)
	}
	at, _ := net.ResolveTCPAddr("tcp", "0.0.0.0:8080")
	if a, b := console.AccessTo(at, "").URL(at), console.AccessTo(at, "").URL(at); a == b || !strings.HasPrefix(a, "http://localhost:8080/?token=") {
		t.Errorf("two processes have the addresses %s and %s", a, b)
	}
}

const script = "</script><script>alert(1)</script>"

// TestTextFromDataIsNoMarkup looks at the files that a browser gets. That the script of the page keeps text
// as text is tested in a browser.
func TestTextFromDataIsNoMarkup(t *testing.T) {
	objects, _ := newTopics(t, script, "orders")
	page, err := newConsole(objects).Report(t.Context(), []string{script, "orders"})
	if err != nil {
		t.Fatal(err)
	}
	if n := strings.Count(string(page), "<script"); n != 2 || strings.Contains(string(page), script) {
		t.Errorf("the report has %d scripts, want 2", n)
	}
	for _, outside := range []string{"src=", "<link rel=\"style", "@import", "https:"} {
		if strings.Contains(string(page), outside) {
			t.Errorf("the report has %s", outside)
		}
	}
	_, header, body := get(t, serve(t, objects, "127.0.0.1:1", "").URL)
	if policy := header.Get("Content-Security-Policy"); !strings.Contains(policy, "default-src 'none'") || strings.Contains(policy, "unsafe") {
		t.Errorf("the policy is %s", policy)
	}
	if strings.Contains(body, "<b>store") || !strings.Contains(body, "&lt;b&gt;store") {
		t.Error("the address of the store is not escaped")
	}
}

type page struct {
	Messages []struct {
		Position string
		Key      *struct{ Text string }
		Value    *struct {
			Size  int
			Text  string
			IsCut bool `json:"is_cut"`
		}
	}
	More   bool
	Next   string
	Looked int
}

// TestPagesHaveAllMessages reads a topic with each filter, page by page.
func TestPagesHaveAllMessages(t *testing.T) {
	objects, topics := newTopics(t, "orders")
	var messages []ledgerfold.Message
	for i := range 450 {
		messages = append(messages, ledgerfold.Message{Key: fmt.Appendf(nil, "k%d", i%7), Value: fmt.Appendf(nil, "value %d", i)})
		if len(messages) < 90 {
			continue
		}
		if err := topics[0].Append(t.Context(), messages...); err != nil {
			t.Fatal(err)
		}
		if messages = nil; i < 200 {
			if _, err := topics[0].Compact(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
	}
	server := serve(t, objects, "127.0.0.1:1", "")
	read := func(query string) (all []string) {
		for next := ""; ; {
			_, _, body := get(t, server.URL+"/api/messages?topic=orders&"+query+next)
			var p page
			if err := json.Unmarshal([]byte(body), &p); err != nil || len(p.Messages) > 100 {
				t.Fatalf("%s: %d messages, %v\n%.300s", query, len(p.Messages), err, body)
			}
			for _, m := range p.Messages {
				all = append(all, m.Value.Text)
			}
			if !p.More {
				return all
			}
			next = "&next=" + p.Next
		}
	}
	for query, c := range map[string]struct {
		has    func(i int) bool
		oldest bool
	}{
		"":                        {func(int) bool { return true }, false},
		"order=oldest":            {func(int) bool { return true }, true},
		"key=k3":                  {func(i int) bool { return i%7 == 3 }, false},
		"key=k&prefix=1":          {func(int) bool { return true }, false},
		"text=VALUE+1":            {func(i int) bool { return strings.HasPrefix(fmt.Sprint(i), "1") }, false},
		"text=e+1&order=oldest":   {func(i int) bool { return strings.HasPrefix(fmt.Sprint(i), "1") }, true},
		"from=1:9":                {func(i int) bool { return i < 100 }, false},
		"from=1:9&order=oldest":   {func(i int) bool { return i >= 99 }, true},
		"view=latest":             {func(i int) bool { return i >= 443 }, false},
		"view=latest&key=k3":      {func(i int) bool { return i == 444 }, false},
		"view=latest&key=missing": {func(int) bool { return false }, false},
	} {
		var want []string
		for i := range 450 {
			n := i
			if !c.oldest {
				n = 449 - i
			}
			if c.has(n) {
				want = append(want, fmt.Sprint("value ", n))
			}
		}
		if got := read(query); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%s: got %d messages, want %d\n%.300q\n%.300q", query, len(got), len(want), got, want)
		}
	}
}

// TestAnswersAreBounded asks for a large value, and for what there is not.
func TestAnswersAreBounded(t *testing.T) {
	objects, topics := newTopics(t, "orders")
	if err := topics[0].Append(t.Context(), ledgerfold.Message{Key: []byte("k"), Value: []byte("x" + strings.Repeat("ä", 3<<20))}); err != nil {
		t.Fatal(err)
	}
	server := serve(t, objects, "127.0.0.1:1", "")
	_, _, list := get(t, server.URL+"/api/messages?topic=orders")
	var p page
	if err := json.Unmarshal([]byte(list), &p); err != nil || len(list) > 10_000 || !p.Messages[0].Value.IsCut || p.Messages[0].Value.Size != 6<<20+1 {
		t.Errorf("the list has %d bytes, %v", len(list), err)
	}
	_, _, message := get(t, server.URL+"/api/message?topic=orders&at=0:0")
	if len(message) < 4<<20 || len(message) > 5<<20 {
		t.Errorf("the message has %d bytes", len(message))
	}
	for path, want := range map[string]int{
		"/api/topic?topic=missing": 404, "/api/topic": 400, "/api/messages?from=soon&topic=orders": 400, "/api/message?at=x&topic=orders": 400,
		"/missing": 404, "/api/message?at=7:7&topic=orders": 200,
	} {
		if got, _, body := get(t, server.URL+path); got != want {
			t.Errorf("%s: %d, want %d\n%s", path, got, want, body)
		}
	}
}
