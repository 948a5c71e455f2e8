package pipeline_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/test/pipelinetest"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
)

// interrupt stops at each stride-th request of two cycles: one that creates topics, and one with all other steps.
// at says what happens there. Afterwards one more cycle must make all right.
func interrupt(t *testing.T, stride int64, at func(w *world, n int64, kill func()) fault.Hook) {
	w := newWorld(t, "")
	b := w.startBroker("BROKER")
	b.create(3, "shop.a")
	for round, want := range []struct{ shop, stock, all, messages string }{
		{"0=0 1=0 2=0", "a=0 b=0", "a=0 b=0 z=1", "3 3 3"},
		{"0=1 1=1 2=1", "a=1 c=0", "a=1 c=0 z=1", "6 6 6"},
	} {
		w.Text = fmt.Sprintf("max-memory: 64MiB\ndefaults: {retention: %dd}\nsources: [%s, %s, {from: s3://in/all.csv, key: id, snapshot: true}]", 20+round, shop, stock)
		w.Advance(time.Duration(round) * 2 * time.Hour)
		w.Text += "\nkeep-age: 1h\nverify-every: 1h"
		b.send("shop.a", 3, round)
		w.put(fmt.Sprintf("stock/%d-1.csv", round), "D,b,0")
		w.put(fmt.Sprintf("stock/%d-2.csv", round), fmt.Sprintf("U,a,%d I,%c,0", round, 'b'+round))
		w.put("all.csv", fmt.Sprintf("I,a,%d I,%c,0 I,z,1", round, 'b'+round))
		before := w.Objects("")
		for n, isReached := int64(0), true; isReached; n += stride {
			w.Replace("", before)
			ctx, kill := context.WithCancel(t.Context())
			store := fault.New(w.Store, at(w, n, kill))
			if report, err := w.Try(ctx, pipeline.Env{Store: store}); ctx.Err() == nil {
				w.Must(errors.Join(append(report.Errors(), err)...))
			}
			kill()
			isReached = store.Calls() > n
			w.Sync("")
			w.Has("shop.a", want.shop)
			w.Has("stock", want.stock)
			w.Has("all", want.all)
			w.Equal(fmt.Sprint("messages after request ", n), fmt.Sprint(w.messages("shop.a"), w.messages("stock"), w.messages("all")), want.messages)
		}
	}
}

func overtaken(w *world, n int64, _ func()) fault.Hook {
	return func(op fault.Op) fault.Fault {
		if op.N == n {
			if report, err := w.Try(w.Context(), pipeline.Env{}); err != nil || report.Errors() != nil {
				w.Errorf("the cycle before %+v of another: %v %v", op, err, report.Errors())
			}
		}
		return fault.None
	}
}

func killed(_ *world, n int64, kill func()) fault.Hook { return pipelinetest.Killed(n, kill) }

func TestAKilledCycleLosesAndDoublesNothing(t *testing.T) {
	tier.Slow(t)
	interrupt(t, 37, killed)
}

func TestTwoCyclesAtOnceLoseAndDoubleNothing(t *testing.T) {
	tier.Slow(t)
	interrupt(t, 41, overtaken)
}

func TestCyclesAreKilledAndOvertakenAtEachRequest(t *testing.T) {
	tier.Third(t)
	interrupt(t, 1, killed)
	interrupt(t, 1, overtaken)
}

// slow is a store whose reads and writes take the time that delay says for their key, and writes also that for "".
type slow struct {
	objstore.Store
	delay func(key string) time.Duration
}

func (s slow) ReadAt(ctx context.Context, key string, p []byte, off int64) error {
	return cmp.Or(manifest.Sleep(ctx, s.delay(key)), s.Store.ReadAt(ctx, key, p, off))
}

func (s slow) Put(ctx context.Context, key string, body objstore.Body) error {
	return cmp.Or(manifest.Sleep(ctx, s.delay(key)+s.delay("")), s.Store.Put(ctx, key, body))
}

func TestNoSourceStarves(t *testing.T) {
	tier.Bubble(t, func(t *testing.T) {
		w := newWorld(t, `max-duration: 1m
max-memory: 64MiB # one turn at a time
defaults: {key: id, segment_bytes: 64KiB, compression: none}
sources: [{from: s3://in/hangs/}, {from: s3://in/long/}, {from: s3://in/short/}]`)
		w.put("hangs/1.csv", "I,a,1")
		for i := range 3 {
			w.put(fmt.Sprintf("long/%d.csv", i), strings.Repeat("I,a,"+strings.Repeat("x", 4000)+" ", 300)+fmt.Sprint("I,a,", i))
		}
		delays := map[string]time.Duration{"hangs/1.csv": time.Hour, "": 500 * time.Millisecond}
		delay := func(key string) time.Duration { return delays[key] }
		env := pipeline.Env{Store: slow{w.Store, delay}, Bucket: func(context.Context, string) (objstore.Store, error) { return slow{w.In, delay}, nil }}
		seen, waited := make(map[string]bool), 0
		for n := range 14 {
			w.put(fmt.Sprintf("short/%02d.csv", n), fmt.Sprint("I,a,", n))
			began := time.Now()
			report, err := w.Try(t.Context(), env)
			w.Must(err)
			w.Equal("a cycle ends in time", time.Since(began) < time.Minute, true)
			for _, r := range report.Results {
				seen[r.Topic+":"+string(r.State)] = true
			}
			if waited++; report.Results[2].State == pipeline.Synced {
				waited = 0
			}
			w.Equal("the short one has had a turn", waited < 3, true)
		}
		w.Equal(fmt.Sprint(seen), seen["hangs:failed"] && seen["long:behind"] && !seen["long:failed"], true)
		w.Has("long", "a=2")
		w.Equal("messages", w.messages("long"), 903)
	})
}

func TestAFileThatIsRemovedBetweenTwoOfItsTurnsRaisesADoubt(t *testing.T) {
	tier.Slow(t)
	for _, c := range []struct {
		cyclesBefore int
		doubts       []manifest.DoubtKind
	}{{1, []manifest.DoubtKind{manifest.DoubtRemovedFile}}, {14, nil}} {
		tier.Bubble(t, func(t *testing.T) {
			w := newWorld(t, "max-duration: 1m\nsources: [{from: s3://in/long/, key: id, set: {segment_bytes: 64KiB, compression: none}}]")
			w.put("long/1.csv", strings.Repeat("I,a,"+strings.Repeat("x", 4000)+" ", 900)+"I,a,1")
			store := slow{w.Store, func(key string) time.Duration { return map[string]time.Duration{"": time.Second}[key] }}
			for range c.cyclesBefore {
				w.SyncWith(pipeline.Env{Store: store}, "")
			}
			w.Equal("the file is partly read", w.messages("long") < 901, c.cyclesBefore == 1)
			w.Must(w.In.Delete(t.Context(), "long/1.csv"))
			w.Sync("")
			w.DoubtsOf("long", c.doubts...)
		})
	}
}

func TestImportAndTableDoNotStarveEachOther(t *testing.T) {
	for _, table := range []time.Duration{30 * time.Second, time.Hour} { // with the import, neither fits into a cycle
		tier.Bubble(t, func(t *testing.T) {
			w := newWorld(t, "max-duration: 1m\nsources: ["+stock+"]")
			in := slow{w.In, func(string) time.Duration { return 30 * time.Second }}
			env := pipeline.Env{Bucket: func(context.Context, string) (objstore.Store, error) { return in, nil }}
			env.Store = slow{w.Store, func(key string) time.Duration {
				if strings.HasSuffix(key, ".json") {
					return table
				}
				return 0
			}}
			for n := range 7 {
				w.put(fmt.Sprintf("stock/%d.csv", n), fmt.Sprintf("I,%d,1", n))
				_, err := w.Try(t.Context(), env)
				w.Must(err)
			}
			w.Equal("the import goes on", w.messages("stock") >= 6, true)
			w.Equal("the table has versions", len(w.Objects("tables/stock/_delta_log/")) >= 2, table < time.Minute)
		})
	}
}

// silentTables is a store that does not answer listings of tables.
type silentTables struct{ objstore.Store }

func (s silentTables) List(ctx context.Context, prefix, after string) iter.Seq2[objstore.Entry, error] {
	if !strings.HasPrefix(prefix, "tables/") {
		return s.Store.List(ctx, prefix, after)
	}
	return func(yield func(objstore.Entry, error) bool) {
		<-ctx.Done()
		yield(objstore.Entry{}, ctx.Err())
	}
}

func TestATableThatStopsAnsweringDoesNotStopTheImport(t *testing.T) {
	tier.Bubble(t, func(t *testing.T) {
		w := newWorld(t, "max-duration: 1m\nsources: ["+stock+"]")
		w.put("stock/0.csv", "I,a,1")
		w.Sync("stock:synced")
		w.put("stock/1.csv", "I,b,1")
		w.SyncWith(pipeline.Env{Store: silentTables{w.Store}}, "stock:failed")
		w.Equal("messages", w.messages("stock"), 2)
	})
}

func TestAnAnnouncementWhoseReplyIsLostIsWithdrawn(t *testing.T) {
	w := newWorld(t, "sources: ["+stock+"]")
	w.put("stock/0.csv", "I,a,1")
	store := fault.New(w.Store, fault.Rule{Fault: fault.After, Verb: fault.Put, Key: "/publish-"}.Hook())
	w.SyncWith(pipeline.Env{Store: store}, "stock:synced")
	w.Equal("faults", store.Injected(), 1)
	left, err := w.Topic("stock").Publishings(t.Context())
	w.Must(err)
	w.Equal("announcements", len(left), 0)
}
