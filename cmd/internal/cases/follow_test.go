package cases

import (
	"bufio"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// notifier is an S3 service that reports new objects to listeners, as MinIO does.
type notifier struct {
	*service
	listening chan struct{} // gets a value when a listener connects
	events    chan string   // keys of new objects
}

func (a *notifier) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	if !query.Has("events") {
		a.service.ServeHTTP(w, r)
		if _, key, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/"); r.Method == http.MethodPut {
			select {
			case a.events <- key:
			default: // there is no listener
			}
		}
		return
	}
	w.(http.Flusher).Flush()
	a.listening <- struct{}{}
	for {
		select {
		case key := <-a.events:
			if strings.HasPrefix(key, query.Get("prefix")) {
				fmt.Fprintf(w, `{"Records":[{"eventName":"s3:ObjectCreated:Put","s3":{"object":{"key":%q}}}]}`+"\n", key)
				w.(http.Flusher).Flush()
			}
		case <-r.Context().Done():
			return
		}
	}
}

// The interval is an hour, so the follower gets new messages only because the store reports
// them.
func TestMinIOReportsNewVersionsToAFollower(t *testing.T) {
	tier.Slow(t)
	a := &notifier{startService(t, nil), make(chan struct{}, 1), make(chan string, 100)}
	server := httptest.NewServer(a)
	t.Cleanup(server.Close)
	p := newPrograms(t)
	p.env = append(p.env, "LEDGERFOLD_STORE=minio://local/bucket/some/prefix", "MC_HOST_local="+server.URL)
	p.run("", "compact", "create", "orders")
	p.run(`{"key":"k","value":"1"}`+"\n", "compact", "ingest", "orders")

	follower := p.command("reader", "read", "orders", "--follow", "--interval", "1h", "--limit", "3", "--fields", "value")
	out, err := follower.StdoutPipe()
	if err == nil {
		err = follower.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	<-a.listening
	var got []string
	for lines := bufio.NewScanner(out); lines.Scan(); {
		got = append(got, lines.Text())
		if len(got) < 3 {
			p.run(fmt.Sprintf(`{"key":"k","value":"%d"}`+"\n", len(got)+1), "compact", "ingest", "orders")
		}
	}
	if err := follower.Wait(); err != nil {
		t.Error(err)
	}
	if want := `[{"value":"1"} {"value":"2"} {"value":"3"}]`; fmt.Sprint(got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// A follower prints an incomplete page of a table before it waits.
func TestAFollowerPrintsEachPageOfATable(t *testing.T) {
	p := newPrograms(t)
	p.run("", "compact", "create", "orders")
	p.run(`{"key":"k","value":"1"}`+"\n", "compact", "ingest", "orders")
	follower := p.command("reader", "read", "orders", "--follow", "-o", "table", "--interval", "10ms", "--limit", "2")
	out, err := follower.StdoutPipe()
	if err == nil {
		err = follower.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(out)
	for _, want := range []string{"KEY", "0:0", "1:0"} {
		if !lines.Scan() || !strings.Contains(lines.Text(), want) {
			t.Fatalf("got %q, want a line with %s", lines.Text(), want)
		}
		if want == "0:0" {
			p.run(`{"key":"k","value":"2"}`+"\n", "compact", "ingest", "orders")
		}
	}
	if err := follower.Wait(); err != nil {
		t.Error(err)
	}
}

// A follower ends when the other end of its output is closed, as in "| head -1". It does not
// need another message to notice.
func TestAFollowerEndsWithItsReader(t *testing.T) {
	p := newPrograms(t)
	p.run("", "compact", "create", "orders")
	p.run(`{"key":"k","value":"1"}`+"\n", "compact", "ingest", "orders")
	for _, words := range [][]string{{"reader", "read", "orders"}, {"reader", "consume", "orders", "--group", "g"}} {
		follower := p.command(append(words, "--follow", "--interval", "10ms")...)
		out, err := follower.StdoutPipe()
		if err == nil {
			err = follower.Start()
		}
		if err != nil {
			t.Fatal(err)
		}
		if lines := bufio.NewScanner(out); !lines.Scan() {
			t.Fatalf("%s printed nothing", words[1])
		}
		if err := out.Close(); err != nil {
			t.Fatal(err)
		}
		if err := follower.Wait(); err != nil {
			t.Errorf("%s: %v", words[1], err)
		}
	}
}

// If the store does not report new objects, a follower checks at every interval, and prints
// no warning.
func TestAFollowerChecksForNewVersionsItself(t *testing.T) {
	s := startService(t, func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Query().Has("events") {
			refuse(w, http.StatusNotImplemented, "NotImplemented", "")
			return true
		}
		return false
	})
	p := newPrograms(t)
	p.env = append(p.env, "LEDGERFOLD_STORE=minio://local/bucket", "MC_HOST_local="+s.url)
	p.run("", "compact", "create", "orders")
	follower := p.command("reader", "read", "orders", "--follow", "--interval", "10ms", "--limit", "2", "--fields", "value")
	var out, errs strings.Builder
	follower.Stdout, follower.Stderr = &out, &errs
	if err := follower.Start(); err != nil {
		t.Fatal(err)
	}
	for n := range 2 {
		p.run(fmt.Sprintf(`{"key":"k","value":"%d"}`+"\n", n), "compact", "ingest", "orders")
	}
	if err := follower.Wait(); err != nil || errs.String() != "" {
		t.Errorf("%v\n%s", err, errs.String())
	}
	if want := `{"value":"0"}` + "\n" + `{"value":"1"}` + "\n"; out.String() != want {
		t.Errorf("got %s, want %s", out.String(), want)
	}
}

// A follower ends when the topic has all entries through --to. It does not wait for a later
// message.
func TestAFollowerEndsAtItsLimit(t *testing.T) {
	p := newPrograms(t)
	p.run("", "compact", "create", "orders")
	p.run(`{"key":"k","value":"1"}`+"\n"+`{"batch":[{"key":"k","value":"2"},{"key":"k","value":"3"}]}`+"\n", "compact", "ingest", "orders")
	for _, to := range []string{"0:0", "0:1", "0:1:0", "0:1:1", "0:1:5"} {
		p.run("", "reader", "read", "orders", "--follow", "--to", to)
	}
	p.run("", "reader", "read", "orders", "--follow", "--from", "latest", "--to", "0:1")
}
