package compactor

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/internal/value/partial"
	"github.com/ledgerfold/ledgerfold/objstore/count"
)

func TestDonorsAndTheirReadsTakeNoMoreMemoryThanTheResolveTasks(t *testing.T) {
	for _, memory := range []int64{128 << 20, 512 << 20, 16 << 30} {
		p := Policy{Memory: memory}.withDefaults(new(version))
		valueBytes, readBytes := donorMemory(p)
		held := valueBytes + int64(p.Parallel+1)*readBytes*inflation
		if most := p.RangeBytes * int64(p.Parallel); held > most {
			t.Errorf("with %d bytes of memory, the donors take %d, want at most %d", memory, held, most)
		}
	}
}

func TestSparseUpdatesAreMergedWithinAnyMemory(t *testing.T) {
	tier.Slow(t)
	const keys, members = 300, 70
	for seed := range uint64(12) {
		r := rand.New(rand.NewPCG(seed, 0))
		w := newWorld(t, "fold=partial", "layout="+[]string{"columns", "columns", "rows"}[seed%3], "batch_bytes=8KiB")
		w.policy = Policy{RangeBytes: []int64{0, 2000, 30_000, 200_000}[seed%4], Parallel: 2}
		want := make(map[string][]byte)
		for ledger := range 6 {
			var lines []string
			for entry := range []int{20, 900}[r.IntN(2)] {
				key := fmt.Sprint("k", r.IntN(keys))
				if r.IntN(40) == 0 {
					lines = append(lines, fmt.Sprintf("%d:%d %s", ledger, entry, key))
					delete(want, key)
					continue
				}
				var some []string
				for _, m := range r.Perm([]int{6, 6, members}[ledger%3])[:1+r.IntN(5)] {
					value := []string{fmt.Sprint(entry), "null", `{"a":[1]}`, `"text"`}[m%4]
					if r.IntN(300) == 0 {
						value = `"` + partial.Unavailable + `"`
					}
					some = append(some, fmt.Sprintf(`"m%d":%s`, m, value))
				}
				value := "{" + strings.Join(some, ",") + "}"
				lines = append(lines, fmt.Sprintf("%d:%d %s=%s", ledger, entry, key, value))
				want[key] = partial.Merge(want[key], []byte(value))
			}
			w.Add(lines...)
			if r.IntN(3) == 0 {
				w.run()
			}
		}
		w.run()
		got := make(map[string][]byte)
		for _, m := range w.Compacted() {
			if m.Value != nil {
				got[string(m.Key)] = m.Value
			}
		}
		if !maps.EqualFunc(got, want, bytes.Equal) {
			t.Fatalf("seed %d: the rows are\n%s, want\n%s", seed, got, want)
		}
	}
}

func TestMergingReadsLargeRowsAboutOnce(t *testing.T) {
	tier.Slow(t)
	const keys = 1000
	noise := rand.NewChaCha8([32]byte{})
	large := func(int) string {
		text := make([]byte, 2000)
		_, _ = noise.Read(text)
		return fmt.Sprintf(`{"text":"%x"}`, text)
	}
	small := func(key int) string { return fmt.Sprintf(`{"n":%d}`, key) }
	for name, c := range map[string]struct {
		compacted func(int) string
		updates   []func(int) string
	}{
		"small updates of large rows":       {large, []func(int) string{small, small}},
		"large updates behind small donors": {small, []func(int) string{small, large}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, "fold=partial", "batch_bytes=32KiB")
			add := func(ledger int, values ...func(int) string) {
				var lines []string
				for _, value := range values {
					for key := range keys {
						lines = append(lines, fmt.Sprintf("%d:%d k%d=%s", ledger, len(lines), key, value(key)))
					}
				}
				w.Add(lines...)
			}
			add(0, c.compacted)
			w.run()
			add(1, c.updates...)
			stored := w.Head().OriginalTotals().Bytes

			counted := count.New(w.Store)
			_, err := Run(context.Background(), w.Through(counted), Job{Policy: Policy{RangeBytes: 1 << 20, Parallel: 2}})
			w.Must(err)
			if read := counted.Snapshot().BytesRead; read < stored || read > stored*5/4 {
				t.Errorf("it has read %d bytes, and the segments have %d", read, stored)
			}
		})
	}
}
