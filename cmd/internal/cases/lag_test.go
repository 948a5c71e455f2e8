package cases

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// The second tier also asks Prometheus for the alarm.
func TestAStuckSourceIsToldFromAnIdleOne(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		if t.Helper(); err != nil {
			t.Fatal(err)
		}
	}
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, "db.idle", "db.bad"))
	must(err)
	defer cluster.Close()
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...))
	must(err)
	defer client.Close()
	dir, now := t.TempDir(), time.Now().Truncate(time.Second)
	w := &world{t, filepath.Join(dir, "store"), filepath.Join(dir, "ledgerfold.prom")}
	ago := func(minutes time.Duration) string { return now.Add(-minutes * time.Minute).Format(time.RFC3339) }
	produce := func(topic, value string) {
		must(client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Key: []byte("1"), Value: []byte(value), Timestamp: now.Add(-3 * time.Hour)}).FirstErr())
	}
	write := func(name, text string) string {
		name = filepath.Join(dir, name)
		must(os.WriteFile(name, []byte(text), 0o600))
		must(os.Chtimes(name, now, now.Add(-110*time.Minute)))
		return name
	}
	file := write("sync.yaml", `sources: [{from: "kafka://${BROKER}/db.*", topic: "*", value: debezium}, {from: "*.ndjson", topic: files, key: id}]`)
	sync := func(at, broker string) {
		t.Log(try(t, []string{"BROKER=" + broker}, "", "compact", "sync", file, "--store", w.store, "--metrics-file", w.metrics, "--now", at))
	}
	var alarm prometheus
	if tier.IsSecond(t) {
		alarm = newPrometheus(t)
	}
	// want has the state, records, files and seconds of each topic.
	want := func(states string, stuck ...string) {
		t.Helper()
		var got, fired []string
		for _, topic := range []string{"bad", "files", "idle"} {
			var status struct {
				Sources []map[string]any
				Table   map[string]any
			}
			r := w.do("", "compact", "status", topic, "-o", "json", "--now", ago(0))
			if json.Unmarshal([]byte(r.out), &status) != nil || len(status.Sources) != 1 || status.Table["age_seconds"] != 7200.0 {
				t.Fatal(r)
			}
			s := status.Sources[0]
			got = append(got, fmt.Sprintf("%v %v %v %v", s["state"], s["lag_records"], s["lag_files"], s["lag_seconds"]))
		}
		if got := strings.ReplaceAll(strings.Join(got, ", "), "<nil>", "-"); got != states {
			t.Errorf("got %s, want %s", got, states)
		}
		if !tier.IsSecond(t) {
			return
		}
		for _, a := range alarm.alerts(t, filepath.Join(module, "deploy", "alerts.yaml"), w.metrics) {
			if a.Alert == "LedgerfoldSourceStuck" {
				fired = append(fired, a.Labels["topic"])
			}
		}
		if slices.Sort(fired); !slices.Equal(fired, stuck) {
			t.Errorf("the alarm fires for %v, want %v", fired, stuck)
		}
	}

	const event = `{"op":"c","after":{"id":1}}`
	produce("db.idle", event)
	produce("db.bad", event)
	write("1.ndjson", "{\"id\":1}\n")
	sync(ago(120), cluster.ListenAddrs()[0])
	want("stale 0 - 7200, stale 0 - 7200, stale 0 - 7200", "bad", "files", "idle")

	sync(ago(10), closedPort(t))
	want("stuck 0 - 7200, ok 0 - 0, stuck 0 - 7200", "bad", "idle")

	produce("db.bad", "no event")
	produce("db.bad", event)
	write("2.ndjson", "no row\n")
	sync(ago(5), cluster.ListenAddrs()[0])
	want("stuck 2 - 7200, failing - 1 6600, ok 0 - 0", "bad")
}

func TestOneAlarmFiresForASlotThatRetainsMoreThanTenGiB(t *testing.T) {
	t.Parallel()
	alarm, file := newPrometheus(t), filepath.Join(t.TempDir(), "ledgerfold.prom")
	for retained, want := range map[int64]int{10 << 30: 0, 10<<30 + 1: 1} {
		text := "# TYPE ledgerfold_retained_wal_bytes gauge\n"
		for _, topic := range []string{"public.orders", "public.stock"} {
			text += fmt.Sprintf("ledgerfold_retained_wal_bytes{command=\"sync\",topic=%q} %d\n", topic, retained)
		}
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		fired := 0
		for _, a := range alarm.alerts(t, filepath.Join(module, "deploy", "alerts.yaml"), file) {
			if a.Alert == "LedgerfoldRetainedWAL" {
				fired++
			}
		}
		if fired != want {
			t.Errorf("%d alarms fire for %d bytes, want %d", fired, retained, want)
		}
	}
}
