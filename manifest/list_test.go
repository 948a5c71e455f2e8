package manifest

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/segments"
)

// number is an item for tests, of any size.
type number struct {
	N    uint64
	Text string
	Last segments.Millis `json:",omitempty"`
}

func (n number) key() key      { return keyOf(0, n.N) }
func (n number) sum() Totals   { return Totals{Items: 1, Bytes: int64(len(n.Text)), Used: n.Last} }
func (n number) check() error  { return nil }
func (n number) names() string { return n.Text }

// opened is a list as a process sees it that has just opened the topic.
func opened(topic *Topic, commit string) *nodes {
	return &nodes{topic: topic, cache: new(cache), job: "J", commit: CommitID(commit), fresh: make(map[string][]byte)}
}

// store stores the new nodes, and returns their number.
func (n *nodes) store(t rapid.TB) int {
	for object, body := range n.fresh {
		if err := n.topic.Put(context.Background(), object, bytes.NewReader(body)); err != nil {
			t.Fatal(err)
		}
	}
	return len(n.fresh)
}

func collected[T any](t rapid.TB, items iter.Seq2[*T, error]) (all []T) {
	for it, err := range items {
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, *it)
	}
	return all
}

// A list is the same as a sorted slice, whatever is changed, and older versions of it stay.
func TestAListIsASortedSlice(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		ctx := context.Background()
		topic := &Topic{store: new(mem.Store), env: env(), id: "T1"}
		const limit = 5000
		numbers := func(from, to uint64) (all []number) {
			every := rapid.SampledFrom([]uint64{3, 1, 50, 1000}).Draw(t, "every")
			size := rapid.SampledFrom([]int{100, 0, 700}).Draw(t, "size")
			text := fmt.Sprint(rapid.IntRange(0, 9).Draw(t, "text"), strings.Repeat(".", size))
			for n := from; n < to; n += every {
				all = append(all, number{n, text, segments.Millis(n % 7)})
			}
			return all
		}
		type version struct {
			list  list[number]
			items []number
		}
		var versions []version
		now := version{}
		for commit := range rapid.IntRange(1, 8).Draw(t, "commits") {
			n := opened(topic, fmt.Sprint("C", commit))
			next := version{items: now.items}
			var changes []change[number]
			for from := uint64(0); ; {
				from += rapid.SampledFrom([]uint64{0, 1, 30, 300, 1500}).Draw(t, "gap")
				to := from + rapid.SampledFrom([]uint64{1, 2, 100, 1000, 4000}).Draw(t, "length")
				if to > limit {
					break
				}
				c := change[number]{keyOf(0, from), keyOf(0, to), nil}
				if rapid.Bool().Draw(t, "has items") {
					c.with = numbers(from, to)
				}
				changes = append(changes, c)
				from = to
			}
			switch {
			case commit == 0:
				changes = []change[number]{{key{}, endKey, numbers(0, limit)}}
			case rapid.IntRange(0, 9).Draw(t, "all") == 0:
				changes = []change[number]{{key{}, endKey, nil}}
			}
			for _, c := range changes {
				i, j := below(next.items, c.from), below(next.items, c.to)
				next.items = slices.Concat(next.items[:i], c.with, next.items[j:])
			}
			var err error
			if next.list, err = withChanges(ctx, n, now.list, "numbers", changes...); err != nil {
				t.Fatal(err)
			}
			n.store(t)
			versions, now = append(versions, next), next
		}
		for i, v := range versions {
			n := opened(topic, "")
			if got := collected(t, scanList(ctx, n, v.list, key{}, endKey, nil)); !slices.Equal(got, v.items) {
				t.Fatalf("version %d has %d items, want %d", i, len(got), len(v.items))
			}
			got := collected(t, scanBackward(ctx, n, v.list))
			if slices.Reverse(got); !slices.Equal(got, v.items) {
				t.Fatalf("version %d has %d items backward, want %d", i, len(got), len(v.items))
			}
			var sum Totals
			for _, it := range v.items {
				sum.add(it.sum())
			}
			if sumOf(v.list) != sum || hasNoItems(v.list) != (len(v.items) == 0) {
				t.Fatalf("version %d has the sum %+v, want %+v", i, sumOf(v.list), sum)
			}
			checkShape(t, n, v.list)

			from, to := rapid.Uint64Range(0, limit).Draw(t, "from"), rapid.Uint64Range(0, limit).Draw(t, "to")
			if len(v.items) > 0 {
				first := floor(v.items, keyOf(0, from))
				want := v.items[first:max(first, below(v.items, keyOf(0, to)))]
				if got := collected(t, scanList(ctx, n, v.list, keyOf(0, from), keyOf(0, to), nil)); !slices.Equal(got, want) {
					t.Fatalf("from %d to %d version %d has %d items, want %d", from, to, i, len(got), len(want))
				}
				isNew := func(sum Totals) bool { return sum.Used >= 6 }
				want = slices.DeleteFunc(slices.Clone(want), func(it number) bool { return !isNew(it.sum()) })
				if got := collected(t, scanList(ctx, n, v.list, keyOf(0, from), keyOf(0, to), isNew)); !slices.Equal(got, want) {
					t.Fatalf("from %d to %d version %d has %d new items, want %d", from, to, i, len(got), len(want))
				}
				next := endKey
				if first+1 < len(v.items) {
					next = v.items[first+1].key()
				}
				var after Totals
				for _, it := range v.items[first:] {
					after.add(it.sum())
				}
				if got, err := sumFrom(ctx, n, v.list, keyOf(0, from)); err != nil || got != after {
					t.Fatalf("from %d version %d has the sum %+v, %v, want %+v", from, i, got, err, after)
				}
				least := rapid.IntRange(0, 2000).Draw(t, "parts")
				parts, err := listParts(ctx, n, v.list, least)
				var inParts Totals
				for _, p := range parts {
					inParts.add(p.Totals)
				}
				if err != nil || len(parts) < min(least, len(v.items)) || inParts != sum {
					t.Fatalf("version %d has %d parts with the sum %+v, %v, want at least %d with %+v", i, len(parts), inParts, err, least, sum)
				}
				if got, end, err := itemAt(ctx, n, v.list, keyOf(0, from), endKey); err != nil || got != v.items[first] || end != next {
					t.Fatalf("at %d is %d until %x, %v, want %d until %x", from, got.N, end, err, v.items[first].N, next)
				}
			}
			got1, ok, err := getItem(ctx, n, v.list, keyOf(0, from))
			if i := below(v.items, keyOf(0, from)); err != nil || ok != (i < len(v.items) && v.items[i].N == from) || ok && got1 != v.items[i] {
				t.Fatalf("get %d = %d, %v, %v", from, got1.N, ok, err)
			}

			// What is forgotten is old, and what the manifest has is looked at.
			left := forgetBefore(v.list, 3)
			kept := collected(t, scanList(ctx, n, left, key{}, endKey, nil))
			for _, it := range v.items {
				if _, isLeft := slices.BinarySearchFunc(kept, it, func(a, b number) int { return int(a.N) - int(b.N) }); !isLeft && it.Last >= 3 {
					t.Fatalf("%d is forgotten", it.N)
				}
			}
			for _, it := range left.Items {
				if it.Last < 3 {
					t.Fatalf("%d is not forgotten", it.N)
				}
			}

			// Of two versions, what has changed is found in both directions.
			other := versions[rapid.IntRange(0, len(versions)-1).Draw(t, "other")]
			texts := make(map[uint64]string)
			for _, it := range other.items {
				texts[it.N] = it.Text
			}
			var want []number
			for _, it := range v.items {
				if text, ok := texts[it.N]; !ok || text != it.Text {
					want = append(want, it)
				}
			}
			var changed []number
			for p, err := range changedItems(ctx, n, v.list, other.list, n) {
				if err != nil {
					t.Fatal(err)
				}
				for _, it := range p.items {
					changed = append(changed, *it)
				}
			}
			if !slices.Equal(changed, want) {
				t.Fatalf("of version %d, %d items have changed, want %d", i, len(changed), len(want))
			}
		}
	})
}

// checkShape checks that the nodes of a list are neither too large nor too many.
func checkShape[T item](t rapid.TB, n *nodes, l list[T]) {
	t.Helper()
	if l.Nodes == nil {
		return
	}
	refs := collected(t, scanList(context.Background(), n, *l.Nodes, key{}, endKey, nil))
	bytes, limit := int64(0), int64(n.nodeBytes())
	for _, ref := range refs {
		bytes += ref.Bytes
		if ref.Bytes > 2*limit {
			t.Fatalf("a node has %d bytes, want about %d", ref.Bytes, limit)
		}
	}
	if most := bytes/(limit/4) + 2; int64(len(refs)) > most {
		t.Fatalf("%d bytes lie in %d nodes, want at most %d", bytes, len(refs), most)
	}
	checkShape(t, n, *l.Nodes)
}

// A change reads and writes as many nodes as the list has levels, however long it is.
func TestAChangeOfALongListIsCheap(t *testing.T) {
	const length = 100_000
	reads := 0
	store := fault.New(new(mem.Store), func(op fault.Op) fault.Fault {
		if op.Verb == fault.Get {
			reads++
		}
		return fault.None
	})
	topic := &Topic{store: store, env: env(), id: "T1"}
	items := make([]number, length)
	for i := range items {
		items[i].N = uint64(i)
	}
	commits := 0
	with := func(l list[number], c change[number]) (next list[number], read, wrote int) {
		commits++
		n := opened(topic, fmt.Sprint("C", commits))
		reads = 0
		next, err := withChanges(t.Context(), n, l, "numbers", c)
		if err != nil {
			t.Fatal(err)
		}
		return next, reads, n.store(t)
	}
	l, _, nodes := with(list[number]{}, change[number]{key{}, endKey, items})
	if nodes < 400 {
		t.Fatalf("%d items have only %d nodes", length, nodes)
	}
	for i := range 500 {
		var read, wrote int
		if l, read, wrote = with(l, put(number{N: uint64(length + i)})); read > 4 || wrote > 5 {
			t.Fatalf("append %d reads %d nodes and writes %d", i, read, wrote)
		}
	}
	// Of the nodes that are gone only those are read that name them.
	for name, c := range map[string]change[number]{
		"a replacement": put(number{N: length / 2, Text: "new"}),
		"a deletion":    {keyOf(0, length/2), keyOf(0, length/2+1), nil},
		"a trim":        {key{}, keyOf(0, length/2), nil},
		"a new end":     {keyOf(0, length/2), endKey, []number{{N: length}}},
	} {
		next, read, wrote := with(l, c)
		if read > nodes/20 || wrote > 5 {
			t.Errorf("%s reads %d nodes and writes %d", name, read, wrote)
		}
		if _, read, wrote = with(next, put(number{N: 2 * length})); read > 0 || wrote > 0 {
			t.Errorf("an append after %s reads %d nodes and writes %d", name, read, wrote)
		}
	}
}

func TestANodeThatWasJustWrittenIsNotReadAgain(t *testing.T) {
	ctx := context.Background()
	topic := &Topic{store: new(mem.Store), env: env(), id: "T1"}
	var items []number
	for n := range uint64(1000) {
		items = append(items, number{N: n, Text: strings.Repeat(".", 200)})
	}
	writer := opened(topic, "C")
	l, err := withChanges(ctx, writer, list[number]{}, "numbers", change[number]{key{}, endKey, items})
	if err != nil || l.Nodes == nil {
		t.Fatal(l, err)
	}
	clear(writer.fresh) // they are not stored either
	if got := collected(t, scanList(ctx, writer, l, key{}, endKey, nil)); !slices.Equal(got, items) {
		t.Errorf("the list has %d items, want %d", len(got), len(items))
	}
}
