package compact

import (
	"encoding/json"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"
)

// member returns the value at a path like "price.after.bytes" in the first JSON answer.
func member(t *testing.T, answer, at string) any {
	t.Helper()
	var v any
	if err := json.NewDecoder(strings.NewReader(answer)).Decode(&v); err != nil {
		t.Fatalf("%v\n%s", err, answer)
	}
	for name := range strings.SplitSeq(at, ".") {
		if list, ok := v.([]any); ok {
			v = list[len(list)-1]
		}
		if v = v.(map[string]any)[name]; v == nil {
			t.Fatalf("no %s in %s", at, answer)
		}
	}
	return v
}

func TestDeprecatedFieldsHaveTrueValues(t *testing.T) {
	fullTopic(t)
	must(t, `{"key":"7","value":"new"}`, "ingest", "orders")
	prices := filepath.Join(t.TempDir(), "prices.json")
	text := `{"name":"mine","dollars_per_1000_puts":1000,"rates":{"requests_per_second":1,"bytes_read_per_second":1e300,"bytes_written_per_second":1e300}}`
	if err := os.WriteFile(prices, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	before, plan := must(t, "", "report", "orders"), must(t, "", "plan", "orders", "--price-file", prices, "--now", "2030-01-01T00:00:00Z")
	if measured := must(t, "", "plan", "orders", "--price"); member(t, measured, "price.seconds").(float64) <= 0 {
		t.Errorf("no time was measured: %s", measured)
	}
	run, idle, after := must(t, "", "run", "--all"), must(t, "", "run", "--all"), must(t, "", "report", "orders")
	const given = `{"now":"2030-01-01T00:00:00Z","one":1,"five":5,"none":[],"from":"the price file"}`
	for _, c := range [][4]string{
		{plan, "now", given, "now"}, {plan, "reclaim", given, "none"}, {plan, "estimate", plan, "cost"}, {plan, "share_bytes", plan, "task_bytes"},
		{plan, "price.dollars", plan, "cost.puts"}, {plan, "price.seconds", plan, "price.requests"}, {plan, "price.rates_from", given, "from"},
		{plan, "price.before", before, "footprint"}, {plan, "price.after", before, "next.price.after"},
		{plan, "price.after.segments", after, "footprint.segments"}, {plan, "price.after.bytes", after, "footprint.bytes"},
		{run, "adopted", run, "moved"}, {run, "estimate", before, "next.cost"}, {run, "tries", given, "one"},
		{idle, "version", run, "version"}, {idle, "horizon", run, "horizon"}, {idle, "stop", run, "stop"}, {idle, "actual.gets", given, "five"},
		{after, "segments.adopted", after, "segments.moved"}, {after, "runs.planned_write_bytes", run, "estimate.write_bytes"},
	} {
		if got, want := member(t, c[0], c[1]), member(t, c[2], c[3]); !reflect.DeepEqual(got, want) {
			t.Errorf("%s is %v, want %v", c[1], got, want)
		}
	}
}

func TestDeprecatedMetricsEqualTheirSuccessors(t *testing.T) {
	twoTopics(t)
	prom := filepath.Join(t.TempDir(), "ledgerfold.prom")
	for _, command := range []string{"ingest", "run", "trim", "gc"} {
		must(t, `{"key":"k","value":"v"}`, command, "orders", "--metrics-file", prom)
	}
	parts := regexp.MustCompile(`^ledgerfold_(\w+){command="(\w+)",`)
	for _, line := range series(t, prom, `ledgerfold_\w+{command=.*`) {
		if strings.HasPrefix(line, "ledgerfold_doubts") {
			continue // it is newer than the deprecated names
		}
		if old := parts.ReplaceAllString(line, "ledgerfold_${2}_${1}{"); len(series(t, prom, regexp.QuoteMeta(old)+"$")) != 1 {
			t.Errorf("%s is missing", old)
		}
	}
	if n := len(series(t, prom, `# HELP \w+ Deprecated`)); n != 26 {
		t.Errorf("%d deprecated names, want 26", n)
	}
}
