package manifest

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"maps"
	"path"
	"slices"
	"sort"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/util/ahead"
	"github.com/ledgerfold/ledgerfold/segments"
)

// list is an ordered list of a manifest that can be read and changed in part. The manifest
// itself has its last items. The items before them lie in nodes: objects with some items
// each, which are never changed. The nodes are a list too, so its own last items are in the
// manifest, and the others lie in nodes:
//
//	manifest    nodes.nodes   [ N1 N2 ]                             nodes   [ n7 n8 ]   items [ i95 i96 ]
//	objects                     N1: n1 n2 n3    N2: n4 n5 n6
//	objects                         n1: i1 i2 ...    n2: i13 i14 ...      n7: i80 ...
//
// An append changes only the manifest, until its items become too many. So the manifest keeps
// the last items also if a change replaces them together with items of nodes. Any other change
// writes the nodes on the way to the items that it changes. The other nodes are named again.
//
// A list has functions and no methods. Go compiles all methods again for each type of
// item, in every package that imports Manifest, which takes seconds each time.
type list[T item] struct {
	Nodes *list[node] `json:"nodes,omitempty"`
	Items []T         `json:"items,omitempty"`
}

// item is what a list can have. No two items of a list have the same key.
type item interface {
	key() key
	sum() Totals
	check() error  // of an item that was read
	names() string // the objects that it names, or ""
}

// node names an object with items of a list, as a JSON array.
type node struct {
	First  key    `json:"first"` // of its first item
	Object string `json:"object"`
	Bytes  int64  `json:"bytes"`
	SHA256 string `json:"sha256"`
	Sum    Totals `json:"sum"` // of its items
}

func (n node) key() key      { return n.First }
func (n node) sum() Totals   { return n.Sum }
func (n node) check() error  { return checkObject(n.Object, "p/") }
func (n node) names() string { return n.Object }

// below counts the items whose keys are below k.
func below[T item](items []T, k key) int {
	return sort.Search(len(items), func(i int) bool { return !items[i].key().before(k) })
}

// floor is the index of the last item whose key is not above k, or 0.
func floor[T item](items []T, k key) int {
	above := sort.Search(len(items), func(i int) bool { return k.before(items[i].key()) })
	return max(above-1, 0)
}

// nodes reads the nodes of a topic's lists, and collects new ones.
type nodes struct {
	topic  *Topic
	cache  *cache
	job    JobID // whose folder gets the new ones
	commit CommitID
	fresh  map[string][]byte // new ones that are not stored yet, by object

	isStaged bool // the fresh ones are never stored, so the next version needs them too

	// unknown has the unknown members of the manifest, and of the nodes that an edit writes again.
	unknown unknown

	// Items that were last used before cutoff are left out of new nodes.
	cutoff segments.Millis

	// mayMiss says that the version has expired, so that a collection that was stopped, or
	// another one that is running, may have deleted some.
	mayMiss bool

	firstPlaces firstPlaces
}

// unlessGone returns err, but nil if it says that a node is gone that may be missing.
func (n *nodes) unlessGone(err error) error {
	if n.mayMiss && errors.Is(err, ErrMissing) {
		return nil
	}
	return err
}

// Nodes have about nodeBytes. The last items of a list stay in the manifest while they have
// at most inlineBytes.
const (
	nodeBytes   = 64 << 10
	inlineBytes = 8 << 10
	leastMoved  = 4 // items, however long they are
)

func (n *nodes) nodeBytes() int   { return cmp.Or(n.topic.env.NodeBytes, nodeBytes) }
func (n *nodes) inlineBytes() int { return n.nodeBytes() * inlineBytes / nodeBytes }

// bytesOf is nodeBytes for a list.
func (n *nodes) bytesOf(list string) int {
	switch list {
	case sortedSourcesList: // each import of a file reads some and rewrites one, for a single item
		return n.nodeBytes() / 4
	case "compacted": // each compaction reads all, and rewrites nearly all for their deletion vectors
		return n.nodeBytes() * 4
	}
	return n.nodeBytes()
}

// loaded is a node that was read.
type loaded[T item] struct {
	items   []T
	unknown unknown
}

// load returns the items of a node. They are shared, and must not be changed.
func load[T item](ctx context.Context, n *nodes, ref node) ([]T, error) {
	l, err := loadNode[T](ctx, n, ref)
	return l.items, err
}

// loadToChange is load for items that are written again.
func loadToChange[T item](ctx context.Context, n *nodes, ref node) ([]T, error) {
	l, err := loadNode[T](ctx, n, ref)
	maps.Copy(n.unknown, l.unknown)
	return l.items, err
}

func loadNode[T item](ctx context.Context, n *nodes, ref node) (l loaded[T], err error) {
	if known := n.cache.get(ref.Object); known != nil {
		return known.(loaded[T]), nil
	}
	body, isFresh := n.fresh[ref.Object]
	if !isFresh {
		if body, err = n.topic.get(ctx, ref.Object, ref.Bytes); err != nil {
			return l, err
		}
		if err := checkDigest(ref.Object, body, ref.SHA256); err != nil {
			return l, err
		}
	}
	name, _, _ := strings.Cut(path.Base(ref.Object), "_") // of the list
	l.unknown, err = readKnown(body, "/"+name, &l.items)
	if err == nil {
		err = checkItems(l.items)
	}
	if err == nil && (len(l.items) == 0 || l.items[0].key() != ref.First) {
		err = fmt.Errorf("it does not begin at %s", ref.First)
	}
	if err != nil {
		return loaded[T]{}, &segments.CorruptError{Object: ref.Object, Batch: -1, Err: err}
	}
	n.cache.put(ref.Object, l, ref.Bytes)
	return l, nil
}

// checkItems checks items that were read.
func checkItems[T item](items []T) error {
	for i, it := range items {
		if err := it.check(); err != nil {
			return err
		}
		if i > 0 && !items[i-1].key().before(it.key()) {
			return fmt.Errorf("item %d is out of order", i)
		}
	}
	return nil
}

// hasNoItems reports whether the list has no items.
func hasNoItems[T item](l list[T]) bool { return len(l.Items) == 0 && l.Nodes == nil }

// sumOf adds up all items. It reads nothing.
func sumOf[T item](l list[T]) (sum Totals) {
	if l.Nodes != nil {
		sum = sumOf(*l.Nodes)
	}
	for _, it := range l.Items {
		sum.add(it.sum())
	}
	return sum
}

// firstKey is the key of the first item that is in the manifest, or end if there is none.
func firstKey[T item](l list[T], end key) key {
	if len(l.Items) > 0 {
		return l.Items[0].key()
	}
	return end
}

// isInNodes reports whether an item with key k would lie in a node.
func isInNodes[T item](l list[T], k key) bool {
	return l.Nodes != nil && (len(l.Items) == 0 || k.before(l.Items[0].key()))
}

// itemAt returns the last item whose key is not above k, or the first item if there is none. next
// is where the item after it begins, or end. The list must not be empty.
func itemAt[T item](ctx context.Context, n *nodes, l list[T], k, end key) (found T, next key, err error) {
	items := l.Items
	if isInNodes(l, k) {
		ref, next, err := itemAt(ctx, n, *l.Nodes, k, firstKey(l, end))
		if err != nil {
			return found, next, err
		}
		if items, err = load[T](ctx, n, ref); err != nil {
			return found, next, err
		}
		end = next
	}
	i := floor(items, k)
	if i+1 < len(items) {
		end = items[i+1].key()
	}
	return items[i], end, nil
}

// getItem returns the item with key k.
func getItem[T item](ctx context.Context, n *nodes, l list[T], k key) (found T, ok bool, err error) {
	if hasNoItems(l) {
		return found, false, nil
	}
	if near, _, err := itemAt(ctx, n, l, k, endKey); err != nil || near.key() == k {
		return near, err == nil, err
	}
	return found, false, nil
}

// getItems calls found for the items with some keys, in order. It sorts the keys, and reads only the nodes that may have them. The items
// are shared, and must not be changed.
func getItems[T item](ctx context.Context, n *nodes, l list[T], keys []key, found func(*T)) error {
	type lookup struct {
		ref   node
		keys  []key
		items []T
		err   error
	}
	search := func(items []T, keys []key) {
		for _, k := range keys {
			if i := below(items, k); i < len(items) && items[i].key() == k {
				found(&items[i])
			}
		}
	}
	slices.SortFunc(keys, key.compare)
	var lookups []lookup
	for len(keys) > 0 && isInNodes(l, keys[0]) {
		ref, next, err := itemAt(ctx, n, *l.Nodes, keys[0], firstKey(l, endKey))
		if err != nil {
			return err
		}
		count, _ := slices.BinarySearchFunc(keys, next, key.compare)
		lookups, keys = append(lookups, lookup{ref: ref, keys: keys[:count]}), keys[count:]
	}
	loads := ahead.Reader[lookup, lookup]{MaxJobs: maxSmallRequests, Do: func(ctx context.Context, one lookup) lookup {
		one.items, one.err = load[T](ctx, n, one.ref)
		return one
	}}
	for one := range loads.Run(ctx, slices.Values(lookups)) {
		if one.err != nil {
			return one.err
		}
		search(one.items, one.keys)
	}
	search(l.Items, keys)
	return ctx.Err()
}

// maxSmallRequests is how many small objects are read or deleted at a time.
const maxSmallRequests = 32

// scanList yields the items from the last one whose key is not above from, to before the key to.
// If want is not nil, it leaves out the items whose totals it does not want, and does not read
// the nodes that have only such items. The items are shared, and must not be changed.
func scanList[T item](ctx context.Context, n *nodes, l list[T], from, to key, want func(Totals) bool) iter.Seq2[*T, error] {
	type result struct {
		ref   *node
		items []T
		err   error
	}
	return func(yield func(*T, error) bool) {
		isDone := false
		each := func(items []T) {
			for i := floor(items, from); !isDone && i < len(items); i++ {
				if want == nil || want(items[i].sum()) {
					isDone = !items[i].key().before(to) || !yield(&items[i], nil)
				}
			}
		}
		if isInNodes(l, from) {
			refs := func(yield func(result) bool) {
				for ref, err := range scanList(ctx, n, *l.Nodes, from, to, want) {
					if !yield(result{ref: ref, err: err}) {
						return
					}
				}
			}
			loads := ahead.Reader[result, result]{MaxJobs: maxSmallRequests, Ramp: true, Do: func(ctx context.Context, r result) result {
				if r.err == nil {
					r.items, r.err = load[T](ctx, n, *r.ref)
				}
				return r
			}}
			for r := range loads.Run(ctx, refs) {
				if r.err != nil {
					yield(nil, r.err)
					return
				}
				if each(r.items); isDone {
					return
				}
			}
		}
		each(l.Items)
	}
}

// readList reads all items.
func readList[T item](ctx context.Context, n *nodes, l list[T]) error {
	for _, err := range scanList(ctx, n, l, key{}, endKey, nil) {
		if err != nil {
			return err
		}
	}
	return nil
}

// scanBackward yields all items, the last one first. They are shared, and must not be changed.
func scanBackward[T item](ctx context.Context, n *nodes, l list[T]) iter.Seq2[*T, error] {
	return func(yield func(*T, error) bool) {
		for i := range slices.Backward(l.Items) {
			if !yield(&l.Items[i], nil) {
				return
			}
		}
		if l.Nodes == nil {
			return
		}
		for ref, err := range scanBackward(ctx, n, *l.Nodes) {
			var items []T
			if err == nil {
				items, err = load[T](ctx, n, *ref)
			}
			if err != nil {
				yield(nil, err)
				return
			}
			for i := range slices.Backward(items) {
				if !yield(&items[i], nil) {
					return
				}
			}
		}
	}
}

// change replaces the items of a list from one key to before another.
type change[T item] struct {
	from, to key
	with     []T // in order; their keys lie in the same range
}

// put is a change that adds an item, or replaces that with the same key.
func put[T item](it T) change[T] { return change[T]{it.key(), it.key().next(), []T{it}} }

// splitChange divides c at a key. If c ends there or before, there is no rest: it is empty.
func splitChange[T item](c change[T], k key) (before, rest change[T]) {
	if !k.before(c.to) {
		return c, change[T]{c.to, c.to, nil}
	}
	i := below(c.with, k)
	return change[T]{c.from, k, c.with[:i]}, change[T]{k, c.to, c.with[i:]}
}

// replace makes changes, which are in order, to items.
func replace[T item](items []T, changes []change[T]) []T {
	var now []T
	for _, c := range changes {
		now = append(append(now, items[:below(items, c.from)]...), c.with...)
		items = items[below(items, c.to):]
	}
	return append(now, items...)
}

// withChanges returns the list after changes, which are in order and do not overlap. l is unchanged.
func withChanges[T item](ctx context.Context, n *nodes, l list[T], name string, changes ...change[T]) (list[T], error) {
	if len(changes) == 0 {
		return l, nil
	}
	changes = slices.Clone(changes)
	var refs []change[node]
	var end []T
	for len(changes) > 0 && isInNodes(l, changes[0].from) {
		// One node is replaced, and those after it as long as too few items are left for one.
		r := change[node]{from: changes[0].from, to: changes[0].from}
		var items []T
		isFew := func() bool { return len(items) > 0 && !exceeds(items, n.bytesOf(name)/4) }
		for isFirst := true; r.to.before(firstKey(l, endKey)) && (isFirst || isFew()); isFirst = false {
			ref, next, err := itemAt(ctx, n, *l.Nodes, r.to, firstKey(l, endKey))
			if err != nil {
				return l, err
			}
			var here []change[T]
			for len(changes) > 0 && changes[0].from.before(next) {
				c, rest := splitChange(changes[0], next)
				here = append(here, c)
				if changes[0] = rest; !rest.from.before(rest.to) {
					changes = changes[1:]
				}
			}
			isGone := len(here) == 1 && !ref.First.before(here[0].from) && here[0].to == next && len(here[0].with) == 0
			if !isGone {
				before, err := loadToChange[T](ctx, n, ref)
				if err != nil {
					return l, err
				}
				items = append(items, replace(before, here)...)
			}
			delete(n.fresh, ref.Object)
			if r.to = next; ref.First.before(r.from) {
				r.from = ref.First
			}
		}
		if !r.to.before(firstKey(l, endKey)) && len(replace(l.Items, changes)) == 0 {
			end, items = items, nil // else each append would change the last node
		}
		var err error
		if r.with, err = add(n, name, items); err != nil {
			return l, err
		}
		refs = append(refs, r)
	}
	next := list[T]{new(list[node]), append(end, replace(l.Items, changes)...)}
	if l.Nodes != nil {
		var err error
		if *next.Nodes, err = withChanges(ctx, n, *l.Nodes, name, refs...); err != nil {
			return l, err
		}
	}
	return shortenList(ctx, n, next, name)
}

// shortenList moves items into a node if they are too many for the manifest. The last one
// stays, so that the next append changes no node.
func shortenList[T item](ctx context.Context, n *nodes, l list[T], name string) (list[T], error) {
	if len(l.Items) >= leastMoved && exceeds(l.Items, n.inlineBytes()) {
		moved := l.Items[:len(l.Items)-1]
		c := change[node]{from: moved[0].key(), to: endKey}
		if !hasNoItems(*l.Nodes) {
			last, _, err := itemAt(ctx, n, *l.Nodes, endKey, endKey)
			if err != nil {
				return l, err
			}
			if last.Bytes < int64(n.bytesOf(name)/2) {
				items, err := loadToChange[T](ctx, n, last)
				if err != nil {
					return l, err
				}
				moved = slices.Concat(items, moved)
				c.from = last.First
				delete(n.fresh, last.Object)
			}
		}
		var err error
		if c.with, err = add(n, name, moved); err != nil {
			return l, err
		}
		nodes, err := withChanges(ctx, n, *l.Nodes, name, c)
		if err != nil {
			return l, err
		}
		l = list[T]{&nodes, l.Items[len(l.Items)-1:]}
	}
	if hasNoItems(*l.Nodes) {
		l.Nodes = nil
	}
	return l, nil
}

// exceeds reports whether items take more than some bytes as they are stored.
func exceeds[T item](items []T, size int) bool {
	for _, it := range items {
		text, _ := json.Marshal(it) // who stores it gets the error
		size -= len(text)
		if size < 0 {
			return true
		}
	}
	return false
}

// add makes new nodes of items, of about the same size.
func add[T item](n *nodes, name string, items []T) ([]node, error) {
	items = slices.DeleteFunc(slices.Clone(items), func(it T) bool { used := it.sum().Used; return 0 < used && used < n.cutoff })
	texts := make([][]byte, len(items))
	left := 0
	for i := range items {
		var err error
		if texts[i], err = json.Marshal(items[i]); err != nil {
			return nil, err
		}
		left += len(texts[i])
	}
	var refs []node
	for begin := 0; begin < len(items); {
		share := left / (left/n.bytesOf(name) + 1)
		end, size := begin, 0
		var sum Totals
		for end < len(items) && (end == begin || size+len(texts[end])/2 <= share) {
			size += len(texts[end])
			sum.add(items[end].sum())
			end++
		}
		body := append(append([]byte{'['}, bytes.Join(texts[begin:end], []byte{','})...), ']')
		body = n.unknown.restore("/"+name, body)
		digest := sha256.Sum256(body)
		first := items[begin].key()
		ref := node{
			First: first, Bytes: int64(len(body)), SHA256: hex.EncodeToString(digest[:]), Sum: sum,
			Object: fmt.Sprintf("p/%s/%s_%x_%s_%x", n.job, name, first.short(), n.commit, digest[:4]),
		}
		n.fresh[ref.Object] = body
		if made := items[begin:end:end]; len(n.unknown) == 0 && checkItems(made) == nil { // the next job of a cycle need not parse it
			n.cache.put(ref.Object, loaded[T]{items: made}, ref.Bytes)
		}
		refs = append(refs, ref)
		left -= size
		begin = end
	}
	return refs, nil
}

// forgetBefore removes the items that were last used before a time, as far as it need not read a
// node for that. The others go when their node is written again.
func forgetBefore[T item](l list[T], before segments.Millis) list[T] {
	l.Items = slices.DeleteFunc(slices.Clone(l.Items), func(it T) bool { return it.sum().Used < before })
	if l.Nodes != nil {
		nodes := forgetBefore(*l.Nodes, before)
		l.Nodes = &nodes
		if hasNoItems(nodes) {
			l.Nodes = nil
		}
	}
	return l
}

// part is the items of a list that lie in one node, or in the manifest.
type part[T item] struct {
	node  *node // nil: the manifest
	items []*T
}

// changedItems yields the items that name objects, and that next has otherwise or not at all, with the
// nodes that next does not have. Of a node that may be missing, and is, all is deleted that nothing
// else named.
func changedItems[T item](ctx context.Context, n *nodes, l list[T], next list[T], nextNodes *nodes) iter.Seq2[part[T], error] {
	return func(yield func(part[T], error) bool) {
		each := func(ref *node, items []T, err error) bool {
			p := part[T]{node: ref}
			for i := range items {
				it := &items[i]
				now, ok, getErr := getItem(ctx, nextNodes, next, (*it).key())
				if err = nextNodes.unlessGone(getErr); err != nil {
					break
				}
				if getErr != nil || !ok || now.names() != (*it).names() {
					p.items = append(p.items, it)
				}
			}
			return yield(p, err) && err == nil
		}
		if l.Nodes != nil {
			nodes := pair(l, next)
			for refs, err := range changedItems(ctx, n, *nodes.now, nodes.next, nextNodes) {
				if err != nil {
					yield(part[T]{}, err)
					return
				}
				for _, ref := range refs.items {
					items, err := load[T](ctx, n, *ref)
					if !each(ref, items, n.unlessGone(err)) {
						return
					}
				}
			}
		}
		each(nil, l.Items, nil)
	}
}
