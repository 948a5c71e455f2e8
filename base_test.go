package ledgerfold_test

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold"
	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/count"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

const day = 24 * time.Hour

// trim trims the topic, which must keep its past.
func (a *agingTopic) trim() {
	a.t.Helper()
	result, err := compactor.Trim(a.t.Context(), a.Topic.Topic, compactor.Job{})
	a.Must(err)
	if result.LostPast != "" {
		a.t.Fatalf("the trim has lost the past: %s", result.LostPast)
	}
}

func (a *agingTopic) viewAt(view readerlib.View, version readerlib.Version) (rows []string) {
	a.t.Helper()
	r, err := readerlib.Open(a.t.Context(), a.reader.Manifest(), readerlib.Options{View: view, Version: version})
	a.Must(err)
	for m, err := range r.Messages(a.t.Context()) {
		a.Must(err)
		rows = append(rows, fmt.Sprintf("%s %s=%s", m.Position, m.Key, m.Value))
	}
	return rows
}

// stores reports whether an object has a text.
func (a *agingTopic) stores(text string) bool {
	for e, err := range a.Store.List(a.t.Context(), "", "") {
		a.Must(err)
		body, err := a.Store.Get(a.t.Context(), e.Key, e.Bytes)
		a.Must(err)
		if bytes.Contains(body, []byte(text)) {
			return true
		}
	}
	return false
}

// No time within the retention may be refused here, whatever expires.
func TestTimeTravelWorksThroughoutTheRetention(t *testing.T) {
	tier.Slow(t)
	isWhole := tier.IsSecond(t)
	for i, rule := range []string{"fold=last", "fold=first", "fold=partial", "fold=all", "order=event_time"} {
		ttls := []string{"forever", "5d", "15d"}
		if !isWhole {
			ttls = ttls[(i+1)%3:][:1]
		}
		for _, ttl := range ttls {
			for seed := range tier.Depth(t, 1, 10) {
				t.Run(fmt.Sprint(rule, ",", ttl, ",", seed), func(t *testing.T) {
					r := rand.New(rand.NewPCG(uint64(seed), 0))
					a := newAgingTopic(t, rule, "retention=9d", "value_retention="+ttl, "segment_bytes=1KiB", "batch_bytes=1KiB")
					states := make(map[time.Time][]string)
					for cycle := range 20 {
						var lines []string
						for n := range 1 + r.IntN(12) {
							value := pickOne(r, "null", fmt.Sprintf(`{"a":%d}`, n), fmt.Sprintf(`{"b":%d}`, cycle), fmt.Sprintf(`{"c":"%0200d"}`, n))
							lines = append(lines, fmt.Sprintf(`{"key":"%d","value":%s,"event_time":"1970-01-01T00:00:%02dZ"}`, r.IntN(1+r.IntN(30)), value, cycle+r.IntN(6)))
						}
						at := a.cycle(lines...)
						states[at] = a.viewAt(readerlib.Latest, readerlib.Newest())
						a.trim()
						maps.DeleteFunc(states, func(then time.Time, _ []string) bool { return at.Sub(then) > 9*day })
						for then, want := range states {
							if got := a.viewAt(readerlib.Latest, readerlib.AsOf(then)); !slices.Equal(got, want) {
								t.Fatalf("cycle %d, %s ago: got %.30q, want %.30q", cycle, at.Sub(then), got, want)
							}
						}
					}
				})
			}
		}
	}
}

func TestARestoreAndAnErasureReachTheBase(t *testing.T) {
	ctx, a := t.Context(), newAgingTopic(t, "retention=5d", "compression=none", "layout=rows", inFormat2)
	a.cycle("0:0 ann=secret-1", "0:1 bob=old", "0:2 eve=outdated")
	a.cycle("1:0 eve=kept")
	a.cycle("2:0 joe=1")
	then := a.cycle("3:0 joe=2")
	a.cycle(`{"key":"ann","value":null}`, `{"key":"bob","value":"new"}`)
	a.trim()
	a.cycle(`{"key":"joe","value":"3"}`) // the tombstone expires, so only the base has a value of ann
	a.wantAsOf(then, readerlib.Latest, "0:0 ann=secret-1", "0:1 bob=old", "1:0 eve=kept", "3:0 joe=2")
	if a.stores("outdated") || !slices.Contains(a.Head().Features(), "replay_base") {
		t.Errorf("the store has a value that was replaced before the base, or the features are %q", a.Head().Features())
	}
	_, err := a.writer.Erase(ctx, [][]byte{[]byte("ann")}, ledgerfold.EraseOptions{})
	a.Must(err)
	if a.stores("secret-1") {
		t.Error("the store has the erased value")
	}
	a.wantAsOf(then, readerlib.Latest, "0:1 bob=old", "1:0 eve=kept", "3:0 joe=2")
	_, err = a.writer.Restore(ctx, ledgerfold.RestoreOptions{At: then})
	a.Must(err)
	if got := strings.Join(a.viewAt(readerlib.Latest, readerlib.Newest()), " "); !strings.Contains(got, "bob=old") || strings.Contains(got, "ann") {
		t.Errorf("the restore has left %s", got)
	}
}

func TestTheBaseOfAnIdleTopicGivesUpWhatIsOlderThanTheRetention(t *testing.T) {
	a := newAgingTopic(t, "retention=3d", "compression=none", "layout=rows", inFormat2)
	a.cycle("0:0 a=replaced")
	a.cycle("1:0 a=new")
	a.cycle()
	for _, isKept := range []bool{true, false} {
		if isKept {
			a.Now = a.Now.Add(-day)
		}
		a.trim()
		a.cycle()
		if a.stores("replaced") != isKept {
			t.Errorf("the store has the replaced value: %v", !isKept)
		}
	}
}

func TestADamagedBaseBeginsAgain(t *testing.T) {
	ctx := t.Context()
	for _, remedy := range []string{"repair", "trim"} {
		a := newAgingTopic(t, "retention=3d", "fold=partial") // under fold=last, a trim does not read replaced rows
		a.cycle("0:0 a=1")
		a.cycle("1:0 a=2")
		a.cycle("2:0 a=3")
		a.trim()
		own, err := manifest.Collect(a.Head().BaseOnly(ctx))
		a.Must(err)
		a.Must(a.Store.Delete(ctx, string(a.ID())+"/"+own[0].Object))
		for _, findings := range []int{1, 0} {
			proof, err := compactor.Verify(ctx, a.Topic.Topic, a.Head())
			a.Must(err)
			if len(proof.Findings) != findings {
				t.Fatalf("%s: got %v, want %d findings", remedy, proof.Findings, findings)
			}
			if remedy == "repair" {
				_, err = compactor.Repair(ctx, a.Topic.Topic, a.Head())
			} else if findings > 0 {
				a.Now = a.Now.Add(2 * day)
				var result compactor.TrimResult
				if result, err = compactor.Trim(ctx, a.Topic.Topic, compactor.Job{}); !strings.Contains(result.LostPast, "missing") {
					t.Errorf("the trim has come to %+v", result)
				}
			}
			a.Must(err)
		}
		then := a.cycle("3:0 b=1")
		a.cycle("4:0 a=4")
		a.wantAsOf(then, readerlib.Latest, "2:0 a=3", "3:0 b=1")
	}
}

// inFormat2 is a setting that needs a feature. Without any, a topic with layout=rows has no base.
const inFormat2 = "table_mode=copy-on-write"

// A large load is followed by small cycles, which update and add some keys.
func TestTheBaseSharesItsFilesAndATrimCostsWhatItTrims(t *testing.T) {
	const keys, changes = 20_000, 20
	ctx, r := t.Context(), rand.New(rand.NewPCG(1, 1))
	for _, layout := range []string{"layout=columns", "layout=rows"} {
		a := newAgingTopic(t, "retention=5d", layout, inFormat2)
		counted := count.New(a.Store)
		topic, err := manifest.Open(ctx, counted, a.Name(), a.Env())
		a.Must(err)
		lines := func(n int, key func(int) int) (list []string) {
			for i := range n {
				list = append(list, fmt.Sprintf(`{"key":"%d","value":{"v":"%x%x%x%x%x%x"}}`, key(i), r.Uint64(), r.Uint64(), r.Uint64(), r.Uint64(), r.Uint64(), r.Uint64()))
			}
			return list
		}
		a.cycle(lines(keys, func(i int) int { return i })...)
		size := a.Head().CompactedTotals().Bytes
		for cycle := range 14 {
			a.cycle(lines(changes, func(i int) int { return r.IntN(keys) + i%2*keys })...)
			before := counted.Snapshot()
			_, err := compactor.Trim(ctx, topic, compactor.Job{})
			a.Must(err)
			used := counted.Snapshot().Sub(before)
			own, err := manifest.Collect(a.Head().BaseOnly(ctx))
			a.Must(err)
			var ownBytes int64
			for _, s := range own {
				ownBytes += s.Info.Bytes
			}
			t.Logf("%s, cycle %d: %d requests, %d bytes read, %d put; the base adds %d to %d bytes", layout, cycle, used.Requests(), used.BytesRead, used.BytesPut, ownBytes, size)
			// The first trim reads the headers of the load. Later ones look up their keys, which also reads those headers
			// in a columnar segment, because its index has no pages.
			mayRead := size / 6
			if cycle == 2 || layout == "layout=columns" {
				mayRead = size / 2
			}
			if ownBytes > size/20 || used.BytesPut > size/20 || used.Requests() > 70 || used.BytesRead > mayRead {
				t.Errorf("%s, cycle %d: the trim has cost %+v, and the base adds %d to %d bytes", layout, cycle, used, ownBytes, size)
			}
		}
	}
}
