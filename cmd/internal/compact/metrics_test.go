package compact

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/segments"
)

// series returns the parts of a metrics file that match pattern at the start of a line.
func series(t *testing.T, file, pattern string) []string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return regexp.MustCompile(`(?m)^`+pattern).FindAllString(string(text), -1)
}

// Commands and topics can share a file: each replaces its own series. After a failure the
// time of the last success stays, because alarms use its age.
func TestAMetricsFileKeepsTheLastSuccess(t *testing.T) {
	twoTopics(t)
	file := filepath.Join(t.TempDir(), "ledgerfold.prom")
	t.Setenv("LEDGERFOLD_METRICS_FILE", file)
	for _, words := range [][]string{{"ingest", "orders"}, {"run", "--all"}, {"trim", "orders"}, {"gc", "clients"}} {
		if code, errs := runCompact(t, `{"key":"k","value":"v"}`, words...); code != program.Done || errs != "" {
			t.Fatalf("%q: exit %d\n%s", words, code, errs)
		}
	}
	if got := series(t, file, `ledgerfold_rows{command="run",outcome="(kept|superseded)",topic="orders"} \d`); len(got) != 2 || !strings.HasSuffix(got[0], "1") || !strings.HasSuffix(got[1], "1") {
		t.Errorf("rows: got %q", got)
	}
	const success = `ledgerfold_last_success_timestamp_seconds.* `
	before := series(t, file, success+".*")
	if len(before) != 5 {
		t.Errorf("successes: got %q", before)
	}
	runCompact(t, "", "delete", "orders")
	if code, _ := runCompact(t, `{"key":"k","value":"v"}`, "run", "orders"); code != program.NotFound {
		t.Errorf("exit %d", code)
	}
	if after := series(t, file, success+".*"); !slices.Equal(before, after) {
		t.Errorf("successes: got %q, before the failure %q", after, before)
	}
	if got := series(t, file, `ledgerfold_exit_code{command="run",topic="orders"} 3`); len(got) != 1 {
		t.Error("the exit code of the failure is missing")
	}
}

// Names of topics are UTF-8, and so are labels. In the metrics, both invalid names are the same.
func TestMetricsOfNamesThatNoTopicCanHave(t *testing.T) {
	twoTopics(t)
	file := filepath.Join(t.TempDir(), "ledgerfold.prom")
	if code, errs := runCompact(t, `{"key":"k","value":"v"}`, "run", "\xff", "\xfe", "--metrics-file", file); code != program.Usage {
		t.Errorf("exit %d\n%s", code, errs)
	}
	if got := series(t, file, "ledgerfold_exit_code.*"); len(got) != 1 {
		t.Errorf("got %q", got)
	}
}

// A failure to write metrics is a warning, and other files are not overwritten.
func TestMetricsNeverFailARun(t *testing.T) {
	twoTopics(t)
	file := filepath.Join(t.TempDir(), "notes.txt")
	if err := os.WriteFile(file, []byte("my notes\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	down := httptest.NewServer(http.NotFoundHandler())
	defer down.Close()
	code, errs := runCompact(t, `{"key":"k","value":"v"}`, "run", "--all", "--metrics-file", file, "--metrics-push", down.URL)
	if code != program.Done || !strings.Contains(errs, "metrics are not written") || !strings.Contains(errs, "metrics are not pushed") {
		t.Errorf("exit %d\n%s", code, errs)
	}
	if text, _ := os.ReadFile(file); string(text) != "my notes\n" {
		t.Errorf("the file holds %q", text)
	}
}

func TestEachCommandOnATopicIsAGroupOfThePushgateway(t *testing.T) {
	twoTopics(t)
	var got []string
	gateway := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if strings.Contains(string(body), "ledgerfold_last_success_timestamp_seconds") {
			labels := strings.Split(strings.TrimPrefix(r.URL.Path, "/metrics/job/ledgerfold/"), "/") // in any order
			slices.Sort(labels)
			got = append(got, fmt.Sprint(r.Method, labels))
		}
	}))
	defer gateway.Close()
	if code, errs := runCompact(t, `{"key":"k","value":"v"}`, "run", "--all", "--metrics-push", gateway.URL); code != program.Done || errs != "" {
		t.Errorf("exit %d\n%s", code, errs)
	}
	want := []string{"POST[clients command run topic]", "POST[command orders run topic]"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestTheRetainedWALStaysWhileItsSourceFails(t *testing.T) {
	m := newMetrics(nil, "sync")
	m.latest = make(map[string]figures)
	for _, c := range []struct {
		retained segments.Null[int64]
		want     float64
	}{{segments.Some[int64](11 << 30), 11 << 30}, {segments.Null[int64]{}, 11 << 30}, {segments.Some[int64](0), 0}} {
		m.add(figures{topic: "orders", exists: true, retainedWAL: c.retained})
		families, err := m.Gather()
		if err != nil {
			t.Fatal(err)
		}
		var got []float64
		for _, f := range families {
			if f.GetName() == "ledgerfold_retained_wal_bytes" {
				got = append(got, f.Metric[0].GetGauge().GetValue())
			}
		}
		if !slices.Equal(got, []float64{c.want}) {
			t.Errorf("after %v: got %v, want %v", c.retained, got, c.want)
		}
	}
}
