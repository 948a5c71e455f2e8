package compactor

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Each day a partition of Kafka brings two records, with a gap before them.
func TestAPartitionOfKafkaStopsGrowing(t *testing.T) {
	tier.Slow(t)
	w := testtopic.New(t, "retention=7d")
	var objects []int
	for day := range 60 {
		w.Now = w.Now.Add(24 * time.Hour)
		var dump strings.Builder
		for _, offset := range []int{10*day + 3, 10*day + 4} {
			fmt.Fprintf(&dump, `{"topic":"t","partition":0,"offset":%d,"ts":%d,"key":"k","payload":"v"}`+"\n", offset, w.Now.UnixMilli())
		}
		_, err := ingest.Run(t.Context(), w.Topic, strings.NewReader(dump.String()),
			ingest.Settings{Format: format.Settings{Name: format.Kcat}, Log: ingest.Log{Begin: segments.Some(int64(0))}})
		w.Must(err)
		if got, want := runAndTrim(t, w), segments.At(0, int64(10*max(0, day-6)+3)); got != want {
			t.Fatalf("on day %d the originals begin at %s, want %s", day, got, want)
		}
		c, err := w.PlanCollection(t.Context(), manifest.Keep{Since: w.Now})
		w.Must(err)
		w.Must(c.Commit(t.Context(), manifest.Change{}))
		w.Must(c.Delete(t.Context(), func(manifest.Garbage) {}))
		objects = append(objects, 0)
		for range w.Store.List(t.Context(), "", "") {
			objects[day]++
		}
	}
	if slices.Max(objects[30:]) > slices.Max(objects[:30]) {
		t.Errorf("the objects of each day grow: %d", objects)
	}
}

func TestATrimKeepsTheLastMessageOfAContinuedLedger(t *testing.T) {
	for _, after := range [][]string{
		{},
		{`"txn":"1,1","marker":"commit"`},
		{`"txn":"1,1","value":"x"`, `"txn":"1,1","marker":"abort"`},
		{`"txn":"1,1","value":"x"`, `"value":"behind an open transaction"`},
	} {
		w := testtopic.New(t, "retention=1h")
		for entry, members := range append([]string{`"value":"old"`, `"value":"last"`}, after...) {
			_, err := ingest.Run(t.Context(), w.Topic, strings.NewReader(fmt.Sprintf(`{"id":"4:%d",%s}`+"\n", entry, members)), ingest.Settings{})
			w.Must(err)
			w.Now = w.Now.Add(24 * time.Hour)
		}
		if got := runAndTrim(t, w); got != segments.At(4, 1) {
			t.Errorf("with %q the originals begin at %s, want 4:1", after, got)
		}
	}
}

// runAndTrim returns the first entry that is retained.
func runAndTrim(t *testing.T, w *testtopic.Topic) segments.Position {
	t.Helper()
	_, err := Run(t.Context(), w.Topic, Job{})
	w.Must(err)
	trimmed, err := Trim(t.Context(), w.Topic, Job{})
	w.Must(err)
	w.Must(w.Head().Check(t.Context()))
	return trimmed.FirstRetained
}
