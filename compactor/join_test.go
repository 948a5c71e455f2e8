package compactor

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/count"
	"github.com/ledgerfold/ledgerfold/segments"
)

// TestManyKeys folds so many keys that a join has several partitions, with and without an
// older segment, and compares what is left with a map.
func TestManyKeys(t *testing.T) {
	tier.Slow(t)
	const keys = 14_000
	for _, order := range []string{"position", "event_time"} {
		w := newWorld(t, "order="+order, "tombstone_retention=forever")
		if order == "position" {
			w.policy.RangeBytes = 400_000 // for several tasks
		}
		rng := rand.New(rand.NewPCG(7, 0))
		type last struct {
			text  string
			event int
		}
		want := make(map[string]last)
		for ledger, rows := range []int{9000, 2, 2, 2, 2, 9000, 9000} {
			var b strings.Builder
			for entry := range rows {
				key, event := fmt.Sprintf("k%d", rng.IntN(keys)), rng.IntN(4)
				text := fmt.Sprintf("%d:%d %s", ledger, entry, key)
				if rng.IntN(20) > 0 {
					text += "=v"
				}
				text += fmt.Sprintf(" event=%d", event)
				if was, found := want[key]; !found || order == "position" || event >= was.event {
					want[key] = last{text, event}
				}
				b.WriteString(text + "\n")
			}
			w.add(b.String())
			if ledger != 5 {
				w.run()
			}
		}
		got := w.rows()
		slices.Sort(got)
		var texts []string
		for l := range maps.Values(want) {
			texts = append(texts, l.text)
		}
		slices.Sort(texts)
		if !slices.Equal(got, texts) {
			t.Errorf("in order of %s, %d rows are left, want %d, or others", order, len(got), len(texts))
		}
		w.verify()
	}
}

// distinct is the text of an original with its own keys.
func distinct(ledger, rows int) string {
	var b strings.Builder
	for entry := range rows {
		fmt.Fprintf(&b, "%d:%d k%d-%d=v\n", ledger, entry, ledger, entry)
	}
	return b.String()
}

// Pages of different key indexes end near each other, and hardly ever in the same
// partition. Two pages of each index must take two rounds of reads, and not one for each
// partition.
func TestPagesThatEndNearEachOtherAreReadTogether(t *testing.T) {
	tier.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		const originals, rows = 12, 6000 // two pages of each index
		w := newWorld(t, "layout=rows")  // these originals have stored pages
		for ledger := range originals {
			w.add(distinct(ledger, rows))
		}
		m := w.version()
		p, err := NewPlan(t.Context(), w.Topic.Topic, m.Manifest, w.job())
		w.Must(err)
		one := &worker{run: &run{topic: w.slow()}, m: m, plan: p, policy: w.policy.withDefaults(m)}
		sources, err := one.open(t.Context())
		w.Must(err)
		began := time.Now()
		_, err = resolve(t.Context(), sources, segments.AllDigests(), manifest.DefaultSettings(), reading{bytes: 1, older: 1})
		w.Must(err)
		if rounds := int(time.Since(began) / perCall); rounds != 2 {
			t.Errorf("pages came in %d rounds, want 2", rounds)
		}
	})
}

// A run over a few new keys reads each key index once, and nothing of the segments that it
// moves or leaves as they are.
func TestAFewNewKeysCostKeyIndexesOnly(t *testing.T) {
	const originals, rows, news = 3, 10_000, 300
	w := newWorld(t, "segment_bytes=1MiB")
	for ledger := range originals {
		w.add(distinct(ledger, rows))
	}
	w.run()
	var b strings.Builder
	for i := range news {
		fmt.Fprintf(&b, "9:%d k%d-%d=new\n", i, i%originals, i*33)
	}
	w.add(b.String())
	m := w.Head()
	var index int64
	for _, s := range append(testtopic.Tier(m.Compacted).All(), testtopic.Tier(m.Originals).All()[originals]) {
		index += s.WithLiveIndex().Info.Index.Bytes
	}
	counted := count.New(w.Store)
	r, err := Run(t.Context(), w.Through(counted), w.job())
	w.Must(err)
	if r.Older.Superseded != news || r.Moved.Rows != news {
		t.Errorf("older rows %+v, moved %+v, want %d of each", r.Older, r.Moved, news)
	}
	const manifests = 32 << 10
	if c := counted.Snapshot(); c.BytesRead > index+manifests || c.BytesPut > manifests {
		t.Errorf("%d bytes were read and %d put, of key indexes with %d", c.BytesRead, c.BytesPut, index)
	}
}

// Any number of small originals are folded in one step, with three reads each: the key index as a
// whole, the rows that are left, and all rows to roll them up. Several tasks do not read the
// indexes again.
func TestSmallOriginalsCostThreeReadsEach(t *testing.T) {
	const originals = 100
	w := newWorld(t)
	for ledger := range originals {
		w.add(fmt.Sprintf("%d:0 k%d=v\n%d:1 k%d", ledger, ledger, ledger, ledger-1))
	}
	before := w.Head().Version
	w.policy.Memory, w.policy.RangeBytes = 4*2048*originals, 4000
	counted := count.New(w.Store)
	r, err := Run(t.Context(), w.Through(counted), w.job())
	w.Must(err)
	if r.Version != before+1 || r.Rows.In != 2*originals || r.Rows.Deleted != originals-1 {
		t.Errorf("%d versions were made, and rows are %+v", r.Version-before, r.Rows)
	}
	if c := counted.Snapshot(); c.Reads > 3*originals || c.Requests() > c.Reads+20 {
		t.Errorf("requests %+v, want three reads for each of %d originals", c, originals)
	}
	w.verify()
}

// Digests need not be as even as they should be.
func TestATableGrows(t *testing.T) {
	const slots = 5 * partitionEntries
	table := newTable()
	for range 2 {
		for i := range uint64(slots) {
			table.findOrAdd(i%2, i/2*5).dirty = int64(i)
		}
		for i := range uint64(slots) {
			if s := table.find(i%2, i/2*5); s == nil || s.dirty != int64(i) {
				t.Fatalf("slot %d is %+v", i, s)
			}
		}
		if s := table.find(2, 0); s != nil || len(table.slots) != slots {
			t.Errorf("found %+v among %d slots, want none among %d", s, len(table.slots), slots)
		}
		if table.clear(); table.find(0, 0) != nil {
			t.Error("found a slot in an empty table")
		}
	}
}

// The tasks of a plan, and the parts that one task is divided into, are all digests without
// a gap.
func TestRangesOfDigestsHaveNoGap(t *testing.T) {
	check := func(list []segments.DigestRange) {
		t.Helper()
		next := segments.Digest{}
		for i, r := range list {
			if r.From != next || r.Through.Compare(r.From) < 0 {
				t.Fatalf("range %d of %d is %s to %s, want from %s", i, len(list), r.From, r.Through, next)
			}
			next = r.Through
			for b := len(next) - 1; b >= 0; b-- {
				if next[b]++; next[b] != 0 {
					break
				}
			}
		}
		if next != (segments.Digest{}) {
			t.Errorf("%d ranges end before %s", len(list), next)
		}
	}
	w := newWorld(t)
	w.add(distinct(0, 500))
	file, err := w.OpenSegment(t.Context(), testtopic.Tier(w.Head().Originals).All()[0])
	w.Must(err)
	sources := []*source{{file: file}, {file: file, older: true}}
	for _, n := range []uint64{1, 2, 3, 7, 256, 1000, maxTasks} {
		tasks := slices.Collect(divide(segments.AllDigests(), n))
		var parts []segments.DigestRange
		for _, r := range tasks {
			parts = slices.AppendSeq(parts, reading{bytes: 1000}.parts(sources, r))
		}
		if check(tasks); len(tasks) != int(n) {
			t.Errorf("%d ranges, want %d", len(tasks), n)
		}
		check(parts)
		if n == 3 && len(parts) < 9 {
			t.Errorf("3 tasks have %d parts", len(parts))
		}
	}
}
