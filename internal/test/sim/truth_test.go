package sim

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"path"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/value/partial"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// truth knows all that was written. It checks each write and each delete when it
// takes effect.
type truth struct {
	topics map[manifest.TopicID]*topic
	named  *topic // that has the name now, or nil
	names  int    // length of the name's chain
}

// topic is the true history of one topic.
type topic struct {
	id     manifest.TopicID
	chain  []*version
	at     map[manifest.CommitID]manifest.Version
	no     map[manifest.CommitID]bool // commits that were reported as refused
	stale  map[manifest.Version]bool  // freed names that a stalled writer has taken again
	held   map[string]manifest.Version
	rows   []segments.Message
	places map[string]int // of operations among rows
	last   map[*client]int
	ends   map[segments.TxnID]segments.Kind
	tags   *tags
	erased map[int]manifest.Version // of rows, the version from which on they are gone

	newestExport int                      // that a snapshot has committed, or has reported as applied
	firstRead    map[int]manifest.Version // of exports, the version with their first commit
}

// version is a version of the chain: the first object that ever had its name.
type version struct {
	*manifest.Manifest
	originals, compacted []manifest.Segment
	base                 []manifest.Segment
	baseInfo             *manifest.Base
	names                map[string]bool // of the objects that it names
	erasures             []manifest.Erasure
	foldings             []folding // in order
}

// wireManifest decodes a manifest without the code under test.
type wireManifest struct {
	manifest.Manifest
	OriginalList *wireList `json:"originals"`
	CompactList  *wireList `json:"compacted"`
	Ledgers      *wireList
	Producers    *wireList
	Sources      *wireList
	Transactions *wireList
	Aborts       *wireList
	Erasures     *wireList
	BaseList     *wireList      `json:"base"`
	BaseInfo     *manifest.Base `json:"base_info"`
}

// wireList is a list as JSON: the items of its nodes, and then its own.
type wireList struct {
	Nodes *wireList
	Items []json.RawMessage
}

// items returns all items of a list, and adds the nodes to the names of v.
func (v *version) items(read func(string) []byte, l *wireList) []json.RawMessage {
	if l == nil {
		return nil
	}
	var all []json.RawMessage
	for _, item := range v.items(read, l.Nodes) {
		var node struct{ Object string }
		var items []json.RawMessage
		must(json.Unmarshal(item, &node))
		must(json.Unmarshal(read(node.Object), &items))
		v.names[node.Object] = true
		all = append(all, items...)
	}
	return append(all, l.Items...)
}

func (v *version) segments(read func(string) []byte, l *wireList) (list []manifest.Segment) {
	for _, item := range v.items(read, l) {
		var s manifest.Segment
		must(json.Unmarshal(item, &s))
		if s.Object != "" {
			v.names[s.Object], v.names[s.Index] = true, true
		}
		if s.Deletions != nil && s.Deletions.Object != "" {
			v.names[s.Deletions.Object] = true
		}
		list = append(list, s)
	}
	return list
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

// decode reads a manifest. read reads an object of its topic.
func decode(b []byte, read func(string) []byte) (*version, error) {
	var m wireManifest
	if err := json.Unmarshal(b, &m); err != nil {
		return nil, err
	}
	v := &version{Manifest: &m.Manifest, names: map[string]bool{}}
	v.originals, v.compacted = v.segments(read, m.OriginalList), v.segments(read, m.CompactList)
	v.base, v.baseInfo = v.segments(read, m.BaseList), m.BaseInfo
	for _, l := range []*wireList{m.Ledgers, m.Producers, m.Sources, m.Transactions, m.Aborts} {
		v.items(read, l)
	}
	for _, item := range v.items(read, m.Erasures) {
		var e manifest.Erasure
		must(json.Unmarshal(item, &e))
		v.erasures = append(v.erasures, e)
	}
	return v, nil
}

// cut takes the topic off a key.
func (tr *truth) cut(key string) (t *topic, folder, rest string) {
	id, rest, _ := strings.Cut(key, "/")
	folder, rest, _ = strings.Cut(rest, "/")
	return tr.topics[manifest.TopicID(id)], folder, rest
}

func number(text string) manifest.Version {
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		panic(err)
	}
	return manifest.Version(n)
}

// put sees an object that was created.
func (tr *truth) put(w *world, key string, body []byte) {
	switch {
	case strings.HasPrefix(key, "topics/"):
		tr.name(w, key, body)
		return
	case strings.HasPrefix(key, "notices/"):
		return
	}
	t, folder, rest := tr.cut(key)
	switch {
	case folder == "m":
		if t == nil {
			id, _, _ := strings.Cut(key, "/")
			t = &topic{
				id: manifest.TopicID(id), at: map[manifest.CommitID]manifest.Version{}, no: map[manifest.CommitID]bool{},
				stale: map[manifest.Version]bool{}, held: map[string]manifest.Version{}, places: map[string]int{}, erased: map[int]manifest.Version{},
				last: map[*client]int{}, ends: map[segments.TxnID]segments.Kind{}, firstRead: map[int]manifest.Version{},
			}
			tr.topics[t.id] = t
		}
		n := number(rest)
		if t.deleted() || int(n) < len(t.chain) {
			w.count("stale names taken")
			t.stale[n] = true
			return
		}
		v, err := decode(body, func(name string) []byte { return w.read(t, name) })
		if err != nil {
			w.fail("%s: %v", key, err)
			return
		}
		t.claim(w, n, v)
	}
}

// name sees a step of the name's chain.
func (tr *truth) name(w *world, key string, body []byte) {
	if n := int(number(key[strings.LastIndexByte(key, '/')+1:])); n != tr.names {
		w.fail("%s: the name has %d steps", key, tr.names)
	}
	tr.names++
	var b struct{ Topic manifest.TopicID }
	if err := json.Unmarshal(body, &b); err != nil {
		w.fail("%s: %v", key, err)
		return
	}
	switch t := tr.topics[b.Topic]; {
	case tr.names%2 == 1:
		if tr.named != nil {
			w.fail("%s: topic %s has the name", key, tr.named.id)
		}
		tr.named = t
	case t != tr.named || !t.deleted():
		w.fail("%s: the name is taken from topic %s", key, b.Topic)
	default:
		tr.named = nil
	}
}

// nameless reports whether a create may have the name.
func (tr *truth) nameless() bool { return tr.named == nil || tr.named.deleted() }

func (t *topic) latest() *version {
	if len(t.chain) == 0 {
		return nil
	}
	return t.chain[len(t.chain)-1]
}

func (t *topic) deleted() bool { return len(t.chain) > 0 && t.latest().Deleted }

// claim sees the first object that ever had a version's name, which is the version.
func (t *topic) claim(w *world, n manifest.Version, v *version) {
	if int(n) > len(t.chain) || v.Version != n {
		w.fail("version %d of %s says that it is %d, and the chain has %d", n, t.id, v.Version, len(t.chain))
		return
	}
	var parent *version
	if n > 0 {
		parent = t.chain[n-1]
	}
	if err := v.follows(parent); err != nil {
		w.fail("version %d: %v", n, err)
	}
	if at, twice := t.at[v.Commit]; twice {
		w.fail("commit %s is version %d and version %d", v.Commit, at, n)
	}
	if t.no[v.Commit] {
		w.fail("version %d is commit %s, which was reported as refused", n, v.Commit)
	}
	for name := range v.names {
		if parent != nil && parent.names[name] {
			continue
		}
		job, _, _ := strings.Cut(strings.Split(name, "/")[1], "-p") // a backfill spreads its objects over <job>-p00 to <job>-p31
		if manifest.JobID(job) != v.Job {
			w.fail("version %d, by job %s, is the first to name %s", n, v.Job, name)
		}
		if !w.exists(t, name) {
			w.fail("version %d names %s, which is not there", n, name)
		}
	}
	t.chain = append(t.chain, v)
	t.at[v.Commit] = n
	t.hasNotice(w, "")
	w.count("commits: " + v.Kind)
	if parent == nil {
		return
	}
	v.noteFolds(parent)
	t.erase(v)
	t.checkBase(w, v, parent)
	snapshot, firstRow := w.snapshots[v.Job], len(t.rows)
	for _, s := range v.originals {
		switch {
		case parent.names[s.Object], s.Object == "" && v.Kind != "erase":
		case v.Kind == "append" && snapshot != nil:
			t.rows = append(t.rows, w.rowsOf(t, s)...)
		case v.Kind == "append":
			t.append(w, s)
		default:
			t.rollUp(w, s)
		}
	}
	if snapshot != nil {
		snapshot.applies(w, v, firstRow)
	}
}

// follows checks that a version is valid in itself and after the one before it.
func (v *version) follows(parent *version) error {
	after := segments.None
	for i, s := range v.compacted {
		if s.Range.After != after || s.Range.IsEmpty() {
			return fmt.Errorf("compacted segment %d covers %s, after %s", i, s.Range, after)
		}
		after = s.Range.Through
	}
	if after != v.Horizon {
		return fmt.Errorf("compacted segments reach %s, the horizon is %s", after, v.Horizon)
	}
	for i, s := range v.originals {
		if i == 0 && s.Range.After.After(v.RetainedAfter) || i > 0 && s.Range.After != after || s.Range.IsEmpty() {
			return fmt.Errorf("original %d covers %s, after %s", i, s.Range, after)
		}
		after = s.Range.Through
	}
	if len(v.originals) > 0 && after != v.Last || len(v.originals) == 0 && !v.Last.IsNone() {
		return fmt.Errorf("originals reach %s, the last position is %s", after, v.Last)
	}
	if parent == nil {
		return nil
	}
	switch {
	case v.Parent != parent.Commit:
		return fmt.Errorf("it was made from %s, and the version before it is %s", v.Parent, parent.Commit)
	case v.Time.Before(parent.Time):
		return fmt.Errorf("its time is before that of the version before it")
	case v.Deleted: // it has no positions
	case v.Horizon.Before(parent.Horizon), v.Last.Before(parent.Last), v.MaxRead.Before(parent.MaxRead), v.RetainedAfter.Before(parent.RetainedAfter):
		return fmt.Errorf("a position goes back")
	case v.ExpiredBefore < parent.ExpiredBefore, v.MinJob < parent.MinJob:
		return fmt.Errorf("what was collected comes back")
	case v.ExpiredBefore > v.Version:
		return fmt.Errorf("it expires itself")
	case v.Job < parent.MinJob:
		return fmt.Errorf("job %s was shut out by %s", v.Job, parent.MinJob)
	}
	return nil
}

// append reads the rows of a new original, and compares them with the messages of
// their clients.
func (t *topic) append(w *world, s manifest.Segment) {
	for _, m := range w.rowsOf(t, s) {
		if m.Kind.IsMarker() {
			// A transaction that was forgotten with its rows may end again.
			if was, ok := t.ends[m.Txn.V]; ok && was != m.Kind {
				w.fail("transaction %s ends twice, in two ways", m.Txn.V)
			}
			t.ends[m.Txn.V] = m.Kind
			t.rows = append(t.rows, m)
			continue
		}
		id := w.idOf(&m)
		o := w.ops[id]
		if o == nil {
			w.fail("%s at %s has no client", id, m.Position)
			return
		}
		if at, twice := t.places[id]; twice {
			w.fail("%s is there twice, at %s and %s", id, t.rows[at].Position, m.Position)
		}
		if last, ok := t.last[o.client]; ok && o.number < last {
			w.fail("%s at %s comes after number %d of its client", id, m.Position, last)
		}
		if !bytes.Equal(m.Key, o.key) || !bytes.Equal(m.Value, o.value) || (m.Value == nil) != (o.value == nil) {
			w.fail("%s at %s is %q=%q, want %q=%q", id, m.Position, m.Key, m.Value, o.key, o.value)
		}
		t.last[o.client] = o.number
		t.places[id] = len(t.rows)
		t.rows = append(t.rows, m)
	}
}

// erase finds the rows that a version erases.
func (t *topic) erase(v *version) {
	through := map[segments.Digest]manifest.Erasure{}
	for _, e := range v.erasures {
		if e.Job == v.Job {
			through[e.Digest] = e
		}
	}
	hasher := segments.NewHasher(topicSecret)
	for i := range t.rows {
		if _, isErased := t.erased[i]; len(through) > 0 && !isErased && t.rows[i].Key != nil && through[hasher.Digest(t.rows[i].Key)].Has(t.rows[i].Position) {
			t.erased[i] = v.Version
		}
	}
}

// rollUp compares the rows of an original that replaces others with those of its range.
func (t *topic) rollUp(w *world, s manifest.Segment) {
	w.count("run: rolls up originals")
	place := func(at segments.Position) func(segments.Message) bool {
		return func(m segments.Message) bool { return m.Position.After(at) }
	}
	first := slices.IndexFunc(t.rows, place(s.Range.After.EndOfEntry()))
	var want []segments.Message
	for i, m := range t.rows[max(first, 0):] {
		if _, isErased := t.erased[max(first, 0)+i]; !isErased && s.Range.Contains(m.Position) {
			want = append(want, m)
		}
	}
	if s.Object == "" {
		if len(want) > 0 {
			w.fail("%s has no rows, want %d", s.Range, len(want))
		}
		return
	}
	if got := w.rowsOf(t, s); !reflect.DeepEqual(got, want) {
		w.fail("%s has other rows than the originals of %s", s.Object, s.Range)
	}
}

// rowsOf reads an original, without the scheduler.
func (w *world) rowsOf(t *topic, s manifest.Segment) []segments.Message {
	ctx := context.Background()
	file, err := segments.Open(ctx, s.Object, w.source(t, s.Object), w.source(t, s.Index), s.Info)
	if err != nil {
		w.fail("%s: %v", s.Object, err)
		return nil
	}
	blocks := make([]int, len(file.Blocks()))
	for i := range blocks {
		blocks[i] = i
	}
	var list []segments.Message
	for rows, err := range file.Scan(ctx, blocks, segments.All) {
		if err != nil {
			w.fail("%s: %v", s.Object, err)
			return nil
		}
		for i := range rows.Len() {
			list = append(list, rows.Message(i))
		}
	}
	return list
}

// object is an object of the store as a segments.Source.
type object struct {
	w   *world
	key string
}

func (w *world) source(t *topic, name string) object { return object{w, string(t.id) + "/" + name} }

func (o object) ReadAt(ctx context.Context, p []byte, off int64) error {
	return o.w.store.ReadAt(ctx, o.key, p, off)
}

// read reads an object, without the scheduler.
func (w *world) read(t *topic, name string) []byte {
	body, err := w.store.Get(context.Background(), string(t.id)+"/"+name, 1<<30)
	if err != nil {
		w.fail("%s: %v", name, err)
	}
	return body
}

func (w *world) exists(t *topic, name string) bool {
	return w.store.ReadAt(context.Background(), string(t.id)+"/"+name, nil, 0) == nil
}

// kept yields the versions that must be whole: those that have not expired, and
// those that are tagged or pinned.
func (t *topic) kept(yield func(*version) bool) {
	first := t.latest().ExpiredBefore
	for _, v := range t.chain[first:] {
		if !yield(v) {
			return
		}
	}
	for _, n := range t.held {
		if n < first && !yield(t.chain[n]) {
			return
		}
	}
}

// hasNotice checks that the topic has a notice besides one if it has anything to compact.
func (t *topic) hasNotice(w *world, besides string) {
	v := t.latest()
	hasWork := v.Horizon != v.Last || len(v.Quarantined) > 0
	for _, s := range v.compacted {
		hasWork = hasWork || s.LiveTombstones > 0 && v.Settings.TombstoneRetention != manifest.Forever && v.Settings.Fold != manifest.FoldAll ||
			s.LiveRows() > 0 && v.Settings.ValueRetention != manifest.Forever
	}
	if v.Deleted || !hasWork {
		return
	}
	for e := range w.store.List(context.Background(), "notices/"+topicName+"/"+string(t.id)+"/", "") {
		if e.Key != besides && number(path.Base(e.Key)) > 0 {
			return
		}
	}
	w.fail("version %d has something to compact, and the topic has no notice", v.Version)
}

// delete sees an object that is about to be deleted.
func (tr *truth) delete(w *world, key string) {
	if strings.HasPrefix(key, "notices/") {
		if t := tr.topics[manifest.TopicID(path.Base(path.Dir(key)))]; len(t.chain) > 0 {
			t.hasNotice(w, key)
		}
		return
	}
	t, folder, rest := tr.cut(key)
	if t == nil || len(t.chain) == 0 || t.deleted() {
		return
	}
	switch folder {
	case "d", "x", "b", "p":
		name := folder + "/" + rest
		for v := range t.kept {
			if v.names[name] {
				w.fail("%s is deleted, and version %d names it", name, v.Version)
				return
			}
		}
	case "m":
		n := number(rest)
		if t.stale[n] {
			delete(t.stale, n)
			return
		}
		for v := range t.kept {
			if v.Version == n {
				w.fail("version %d is deleted", n)
				return
			}
		}
		if int(n) < len(t.chain) && w.exists(t, "m/"+rest) && t.floor(w) <= n {
			w.fail("version %d is deleted, and the floor is %d", n, t.floor(w))
		}
	}
}

// floor is the highest floor of the topic.
func (t *topic) floor(w *world) manifest.Version {
	floor := manifest.Version(0)
	prefix := string(t.id) + "/floor/"
	for e := range w.store.List(context.Background(), prefix, "") {
		floor = number(strings.TrimPrefix(e.Key, prefix))
	}
	return floor
}

// committed checks a reported success.
func (t *topic) committed(w *world, actor string, c manifest.CommitID) {
	if _, ok := t.at[c]; !ok {
		w.fail("%s was told that commit %s succeeded, and it is not in the chain", actor, c)
	}
}

// refused records a reported failure: the commit must never be in the chain.
func (t *topic) refused(w *world, actor string, c manifest.CommitID) {
	if t.deleted() {
		return // its own commit may have gone with all the others
	}
	if at, ok := t.at[c]; ok {
		w.fail("%s was told that commit %s failed, and it is version %d", actor, c, at)
	}
	t.no[c] = true
}

// hold records that a version was tagged or pinned.
func (t *topic) hold(w *world, actor, id string, n manifest.Version) {
	if t.deleted() {
		return
	}
	if int(n) >= len(t.chain) {
		w.fail("%s holds version %d, of %d", actor, n, len(t.chain))
		return
	}
	w.whole(t, t.chain[n], actor+" holds it")
	t.held[id] = n
}

// whole checks that a version and all that it names are there.
func (w *world) whole(t *topic, v *version, why string) {
	if t.stale[v.Version] || !w.exists(t, fmt.Sprintf("m/%020d", v.Version)) {
		w.fail("version %d is gone: %s", v.Version, why)
	}
	for name := range v.names {
		if !w.exists(t, name) {
			w.fail("version %d has lost %s: %s", v.Version, name, why)
		}
	}
}

// wanted is a message that a reader must see, or may see.
type wanted struct {
	*segments.Message
	maybe bool
}

// fold returns what a key has after a message. Before, it had was, which may be nil.
func (v *version) fold(was, m *segments.Message) *segments.Message {
	return foldUnder(v.Settings.Fold, was, m)
}

func foldUnder(f manifest.Fold, was, m *segments.Message) *segments.Message {
	switch isFirst := was == nil || was.Kind == segments.KindTombstone || m.Kind == segments.KindTombstone; {
	case isFirst || f == manifest.FoldLast || f == manifest.FoldAll:
		return m
	case f == manifest.FoldFirst:
		return was
	}
	merged := *m
	merged.Value = partial.Merge(was.Value, m.Value)
	return &merged
}

// list is what a reader of a version has to see.
func (t *topic) list(v *version, compacted bool) []wanted {
	through := func(p segments.Position) func(segments.Position) bool {
		return func(at segments.Position) bool { return !p.IsNone() && !at.After(p.EndOfEntry()) }
	}
	readable, folded, trimmed := through(v.MaxRead), through(v.Horizon), through(v.RetainedAfter)
	winner := map[string]int{}
	var list []wanted
	for i := range t.rows {
		m := &t.rows[i]
		if since, isErased := t.erased[i]; isErased && since <= v.Version {
			continue
		}
		if m.Kind.IsMarker() || !readable(m.Position) || m.Txn.Valid && t.ends[m.Txn.V] == segments.KindAbort {
			continue
		}
		w := wanted{Message: m}
		switch {
		case !compacted:
			if trimmed(m.Position) {
				continue
			}
		case !folded(m.Position), v.Settings.Fold == manifest.FoldAll:
		case m.Key == nil:
			if v.Settings.DropKeyless {
				continue
			}
		default:
			if was, ok := winner[string(m.Key)]; ok {
				w.Message = foldUnder(v.foldAt(m.Position), list[was].Message, m)
				if w.Message == list[was].Message {
					continue
				}
				list[was].Message = nil
			}
			winner[string(m.Key)] = len(list)
		}
		if compacted && folded(m.Position) { // the clocks decide when exactly a message expires
			retention := v.Settings.ValueRetention
			if m.Kind == segments.KindTombstone && v.Settings.Fold != manifest.FoldAll {
				retention = v.Settings.TombstoneRetention
			}
			w.maybe = retention != manifest.Forever
		}
		list = append(list, w)
	}
	return slices.DeleteFunc(list, func(w wanted) bool { return w.Message == nil })
}

// compare compares what was read after a place with a list. whole says that the
// reader came to the end.
func compare(list []wanted, place segments.Position, got []segments.Message, whole bool) error {
	for i := range got {
		g := &got[i]
		for len(list) > 0 && (!list[0].Position.After(place) || list[0].maybe && list[0].Position.Before(g.Position)) {
			list = list[1:]
		}
		if len(list) == 0 {
			return fmt.Errorf("it has %s, want the end", show(g))
		}
		if w := list[0].Message; g.Position != w.Position || g.Kind != w.Kind || !bytes.Equal(g.Key, w.Key) || !bytes.Equal(g.Value, w.Value) || !bytes.Equal(g.OrderingKey, w.OrderingKey) {
			return fmt.Errorf("it has %s, want %s", show(g), show(w))
		}
		list = list[1:]
	}
	for _, w := range list {
		if whole && !w.maybe && w.Position.After(place) {
			return fmt.Errorf("it ends, want %s", show(w.Message))
		}
	}
	return nil
}

func show(m *segments.Message) string {
	return fmt.Sprintf("%s at %s (%q=%.20q)", m.OrderingKey, m.Position, m.Key, m.Value)
}
