package compact

import (
	"context"
	"fmt"
	"testing"

	"github.com/ledgerfold/ledgerfold"
	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/count"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
)

// A run over all topics opens only those that have something new. Most topics of the store are
// empty, some are compacted, and one was deleted.
func TestARunOverAllTopicsCostsWhatIsNew(t *testing.T) {
	tier.Slow(t)
	withWorker(t, func(ctx context.Context, w *worker) {
		objects := count.New(new(mem.Store))
		w.store = objects
		store := ledgerfold.New(objects, manifest.Env{})
		states := func() map[compactor.State]int {
			t.Helper()
			answers, failures := w.do(ctx, ctx, nil)
			if err := failures.Err(); err != nil {
				t.Fatal(err)
			}
			n := map[compactor.State]int{}
			for _, a := range answers {
				n[a.(runAnswer).State]++
			}
			return n
		}
		add := func(first, end int) {
			t.Helper()
			for i := first; i < end; i++ {
				topic, err := store.Topic(ctx, fmt.Sprint("topic-", i))
				if err == nil {
					err = topic.Append(ctx, ledgerfold.Message{Key: []byte("k"), Value: []byte("v")})
				}
				if err != nil {
					t.Fatal(err)
				}
			}
		}
		for i := range 1000 {
			if _, err := store.Create(ctx, fmt.Sprint("topic-", i)); err != nil {
				t.Fatal(err)
			}
		}
		for _, c := range []struct {
			first, end int // topics that get a message
			want       map[compactor.State]int
		}{
			{0, 10, map[compactor.State]int{"compacted": 10, "nothing_to_do": 990}},
			{5, 15, map[compactor.State]int{"compacted": 10, "already_compacted": 5, "nothing_to_do": 985}},
			{0, 0, map[compactor.State]int{"already_compacted": 15, "nothing_to_do": 985}},
		} {
			add(c.first, c.end)
			before := objects.Snapshot()
			got := states()
			cost := objects.Snapshot().Sub(before)
			if fmt.Sprint(got) != fmt.Sprint(c.want) || cost.Requests() > int64(10+19*(c.end-c.first)) {
				t.Errorf("got %v, want %v, with %+v", got, c.want, cost)
			}
			t.Logf("%v: %d requests: %+v", got, cost.Requests(), cost)
		}
	})
}

// After a restore notices may be missing. A run that opens every topic puts them again, here for
// a tombstone that expires later.
func TestARunOfEveryTopicRepairsNotices(t *testing.T) {
	withWorker(t, func(ctx context.Context, w *worker) {
		objects := new(mem.Store)
		topic, err := ledgerfold.New(objects, manifest.Env{}).Create(ctx, "orders")
		if err == nil {
			err = topic.Append(ctx, ledgerfold.Message{Key: []byte("k")})
		}
		if err != nil {
			t.Fatal(err)
		}
		for e := range objects.List(ctx, "notices/", "") {
			if err := objects.Delete(ctx, e.Key); err != nil {
				t.Fatal(err)
			}
		}
		for _, every := range []bool{false, true} {
			for answer, err := range runs(ctx, w.s, objects, []string{"orders"}, jobs.TopicsOptions{Listed: true, Every: every}, w.metrics) {
				if err != nil || (answer.State == compactor.StateCompacted) != every {
					t.Errorf("every topic %v: %s, %v", every, answer.State, err)
				}
			}
			if notices, err := manifest.ListNotices(ctx, objects); err != nil || notices.HasWork("orders") != every {
				t.Errorf("every topic %v: %v, %v", every, notices, err)
			}
		}
	})
}
