package publish_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/test/tabletest"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/publish"
)

func TestAnEventTableHasARowForEachMessage(t *testing.T) {
	tabletest.AnEventTableHasARowForEachMessage(t, deltaTables)
}

// update compacts and publishes a topic, and returns how many requests were for objects of its older compacted segments.
func update(t *testing.T, topic *testtopic.Topic, table *mem.Store) (publish.Result, int64) {
	isOlder := make(map[string]bool)
	for _, s := range testtopic.Tier(topic.Head().Compacted).All() {
		isOlder[s.Object], isOlder[s.Index] = true, true
		if s.Deletions != nil {
			isOlder[s.Deletions.Object] = true
		}
	}
	var requests atomic.Int64
	watched := topic.Through(fault.New(topic.Store, func(op fault.Op) fault.Fault {
		if _, object, _ := strings.Cut(op.Key, "/"); isOlder[object] {
			requests.Add(1)
		}
		return fault.None
	}))
	_, err := compactor.Run(t.Context(), watched, compactor.Job{Policy: compactor.Policy{InlineBytes: 1}})
	topic.Must(err)
	result, err := publish.Run(t.Context(), watched, table, publish.Options{})
	topic.Must(err)
	return result, requests.Load()
}

func TestAnUpdateOfAnEventTableReadsNoOlderSegment(t *testing.T) {
	topic, table := testtopic.New(t, "fold=all", "segment_bytes=4KiB"), new(mem.Store)
	for i := range int64(5) {
		// The marker gives each segment a deletion vector.
		topic.Add(`{"key":"a","value":"x"}`, fmt.Sprintf(`{"txn":"1,%d","marker":"commit"}`, i), `{"value":"`+strings.Repeat("x", 9000)+`"}`)
		if result, requests := update(t, topic, table); requests != 0 || result.Rows != 2*(i+1) {
			t.Fatalf("update %d: %d requests for older segments, and %d rows", i, requests, result.Rows)
		}
	}
	if topic.Head().CompactedTotals().DeletionBytes == 0 {
		t.Error("no segment has a deletion vector that could be read")
	}
}

func TestSmallFilesOfAnEventTableAreJoinedWhateverTheAgeOfTheirDeletes(t *testing.T) {
	topic, table := testtopic.New(t, "fold=all"), new(mem.Store)
	for range 40 {
		topic.Now = topic.Now.Add(48 * time.Hour)
		topic.Add(`{"key":"a","value":"x"}`, `{"key":"a","value":null}`)
		update(t, topic, table)
	}
	if sum := topic.Head().CompactedTotals(); sum.Live != 80 || sum.Items > 12 {
		t.Errorf("%d rows in %d segments, want 80 in at most 12", sum.Live, sum.Items)
	}
}
