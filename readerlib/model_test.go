package readerlib_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow/array"
	"go.uber.org/goleak"
	"pgregory.net/rapid"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/test/model"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var ctx = context.Background()

// topic is a topic of the tests. Each change is an hour after the last one.
type topic struct{ *testtopic.Topic }

func newTopic(t testtopic.TB, settings ...string) *topic {
	return &topic{testtopic.New(t, append([]string{"retention=0s"}, settings...)...)}
}

func (t *topic) add(lines ...string) {
	t.Helper()
	t.Now = t.Now.Add(time.Hour)
	t.Add(lines...)
}

func (t *topic) compact() {
	t.Helper()
	t.Now = t.Now.Add(time.Hour)
	_, err := compactor.Run(ctx, t.Topic.Topic, compactor.Job{})
	t.Must(err)
}

func (t *topic) trim() {
	t.Helper()
	t.Now = t.Now.Add(time.Hour)
	_, err := compactor.Trim(ctx, t.Topic.Topic, compactor.Job{})
	t.Must(err)
}

// collect deletes all versions but the newest, and what only they need.
func (t *topic) collect() {
	t.Helper()
	c, err := t.PlanCollection(ctx, manifest.Keep{Since: t.Now.Add(time.Hour), Versions: 1})
	t.Must(err)
	t.Must(c.Commit(ctx, manifest.Change{}))
	t.Must(c.Delete(ctx, func(manifest.Garbage) {}))
}

func (t *topic) open(o readerlib.Options) *readerlib.Reader {
	t.Helper()
	r, err := readerlib.Open(ctx, t.Topic.Topic, o)
	t.Must(err)
	return r
}

// all returns what seq yields. An error ends the test.
func all[T any](t testtopic.TB, seq iter.Seq2[T, error]) (list []T) {
	t.Helper()
	for v, err := range seq {
		if err != nil {
			t.Fatalf("after %d: %v", len(list), err)
		}
		list = append(list, v)
	}
	return list
}

// TestReadersAnswerAsTheModel makes random topics, and compares all that readers and
// tables of every version answer with the model. Package model does the same with longer
// histories; this test also has batches and tables, and finds a fault in seconds.
func TestReadersAnswerAsTheModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h := newHistory(t)
		var table *readerlib.Table
		for range 3 + h.pick(10, "steps") {
			h.step()
			if table == nil || rapid.IntRange(0, 7).Draw(t, "new table") == 0 {
				var err error
				table, err = readerlib.OpenTable(ctx, h.Topic.Topic)
				h.Must(err)
			} else if rapid.IntRange(0, 2).Draw(t, "refresh") == 0 {
				_, err := table.Refresh(ctx)
				h.Must(err)
				h.checkTable(table)
			}
		}
		for v := h.kept; int(v) < len(h.versions); v++ {
			if h.versions[v] != nil {
				h.checkVersion(v)
			}
		}
	})
}

// history is a random topic, with the model of each version.
type history struct {
	*topic
	t        *rapid.T
	now      *model.Topic
	txns     bool
	lags     bool             // messages of the last hours are not compacted
	versions []*model.Topic   // nil for a version with part of an input
	kept     manifest.Version // older versions are deleted
}

func newHistory(t *rapid.T) *history {
	h := &history{t: t}
	h.txns = h.pick(3, "transactions") == 0
	h.topic = newTopic(t, "batch_bytes=1KiB",
		[]string{"segment_bytes=1MiB", "segment_bytes=1KiB"}[h.pick(2, "segments")],
		[]string{"max_dead_share=1", "max_dead_share=0.2"}[h.pick(2, "dead share")],
		[]string{"tombstone_retention=0s", "tombstone_retention=2h"}[h.pick(2, "tombstones")],
	)
	h.Set(orders[h.pick(len(orders), "order")]...)
	if h.lags = h.pick(3, "lag") == 0; h.lags {
		h.Set("min_lag=3h")
	}
	h.now = model.New(h.Head().Settings)
	h.versions = make([]*model.Topic, h.Head().Version+1)
	h.versions[h.Head().Version] = h.now.Clone()
	return h
}

// pick draws a number below n, each about as often. Draws of rapid are mostly small.
func (h *history) pick(n int, name string) int {
	return int(rapid.Uint64().Draw(h.t, name)*0x9e3779b97f4a7c15>>33) % n
}

func (h *history) step() {
	steps := []string{"add", "add", "add", "add", "add", "compact", "compact", "compact", "compact", "trim", "trim", "collect", "order"}
	step := steps[h.pick(len(steps), "step")]
	switch step {
	case "order":
		h.Set(orders[h.pick(len(orders), "new order")]...)
		h.now.Settings = h.Head().Settings
	case "compact", "trim", "collect":
		h.compact()
		h.now.Compact(h.Now)
		if step == "compact" {
			break
		}
		h.trim()
		h.Must(h.now.Trim(h.Now, h.Head().RetainedAfter))
		if step == "collect" {
			h.collect()
			h.kept = h.Head().Version
		}
	default:
		lines := h.lines()
		h.add(slices.Collect(func(yield func(string) bool) {
			for _, l := range lines {
				if !yield(model.Text([]model.Line{l})) {
					return
				}
			}
		})...)
		if _, bad := h.now.Ingest(lines, "", h.Now); bad > 0 {
			h.t.Fatalf("line %d is bad", bad)
		}
	}
	if n := int(h.Head().Version); n >= len(h.versions) {
		h.versions = append(h.versions, make([]*model.Topic, n+1-len(h.versions))...)
	}
	h.versions[h.Head().Version] = h.now.Clone()
}

var orders = [][]string{
	{"order=position", "fold=last"}, {"order=position", "fold=last"}, {"order=event_time", "fold=last"},
	{"order=position", "fold=partial"}, {"order=position", "fold=first"},
}

var (
	keys    = []string{"a", "b", "c", ""}
	allKeys = [][]byte{[]byte("a"), []byte("b"), []byte("c"), {}, nil, []byte("nosuch")}
)

// lines draws some entries after the last one.
func (h *history) lines() (lines []model.Line) {
	at, open := h.now.Last(), h.now.OpenTransactions()
	for range 1 + h.pick(6, "entries") {
		if at.IsNone() || rapid.IntRange(0, 3).Draw(h.t, "next ledger") == 0 {
			at = segments.At(at.Ledger+1, -1)
		}
		at = segments.At(at.Ledger, at.Entry+rapid.SampledFrom([]int64{1, 1, 3}).Draw(h.t, "gap"))
		l := model.Line{ID: segments.Some(at)}
		kind := h.pick(10, "kind")
		switch {
		case kind < 2 && len(open) > 0:
			l.End, l.Txn, open = rapid.SampledFrom([]segments.Kind{segments.KindCommit, segments.KindAbort}).Draw(h.t, "end"), open[0], open[1:]
		case kind < 3:
			l.Batch = true
			for range 3 {
				l.Messages = append(l.Messages, h.message(3))
			}
		default:
			l.Messages = []segments.Message{h.message(1)}
		}
		if h.txns && kind > 6 {
			if len(open) == 0 {
				open = []segments.TxnID{{Least: uint64(at.Ledger<<20 + at.Entry)}}
			}
			l.Messages[0].Txn = segments.Some(open[0])
		}
		lines = append(lines, l)
	}
	return lines
}

func (h *history) message(size int32) segments.Message {
	m := segments.Message{BatchSize: size, Key: []byte(keys[h.pick(len(keys), "key")])}
	m.PublishTime = segments.Millis(rapid.IntRange(0, 9).Draw(h.t, "publish time"))
	if h.lags && h.pick(2, "by clock") == 0 {
		m.PublishTime = model.ByClock
	}
	switch h.pick(6, "value") {
	case 0, 1: // a tombstone
	case 2:
		m.Key, m.Value = nil, []byte("no key")
	case 3:
		m.Value = make([]byte, 1100) // a block of its own
	default:
		m.Value = fmt.Append(nil, rapid.Uint16().Draw(h.t, "text"))
		if rapid.Bool().Draw(h.t, "is object") {
			m.Value = fmt.Appendf(nil, `{"%s":%s}`, rapid.SampledFrom([]string{"a", "b"}).Draw(h.t, "member"), m.Value)
		}
	}
	if rapid.Bool().Draw(h.t, "has event") {
		m.EventTime = segments.Some(segments.Millis(rapid.IntRange(0, 3).Draw(h.t, "event")))
	}
	return m
}

func (h *history) same(what string, got, want any) {
	h.t.Helper()
	if !reflect.DeepEqual(got, want) && fmt.Sprint(got, want) != "[] []" {
		h.t.Fatalf("%s: got\n%+v\nwant\n%+v", what, got, want)
	}
}

var allViews = []readerlib.Options{
	{}, {Isolation: readerlib.ReadUncommitted},
	{View: readerlib.Compacted}, {View: readerlib.Compacted, Isolation: readerlib.ReadUncommitted},
	{View: readerlib.Latest}, {View: readerlib.Latest, Isolation: readerlib.ReadUncommitted},
}

func viewOf(o readerlib.Options) model.View {
	return model.View{Compacted: o.View == readerlib.Compacted, Latest: o.View == readerlib.Latest, Uncommitted: o.Isolation == readerlib.ReadUncommitted}
}

func messagesOf(rows []*model.Row) (list []segments.Message) {
	for _, r := range rows {
		list = append(list, r.Message)
	}
	return list
}

// valueOf is Get of the model. Without key there is no value, and the empty key is a key.
func valueOf(m *model.Topic, key []byte, isUncommitted bool) *model.Row {
	if key == nil {
		return nil
	}
	return m.Get(key, isUncommitted)
}

func (h *history) checkVersion(v manifest.Version) {
	m := h.versions[v]
	for _, o := range allViews {
		o.Version = readerlib.Numbered(v)
		isUncommitted := o.Isolation == readerlib.ReadUncommitted
		list := messagesOf(m.List(viewOf(o)))
		h.checkReads(fmt.Sprintf("version %d, view %d, isolation %d", v, o.View, o.Isolation), h.open(o), list, o.View == readerlib.Latest)
		r := h.open(o)
		found, err := r.GetMany(ctx, allKeys)
		h.Must(err)
		for i, key := range allKeys {
			if got, want := found[i], valueOf(m, key, isUncommitted); got.Valid != (want != nil) || got.Valid && !reflect.DeepEqual(got.V, want.Message) {
				h.t.Fatalf("version %d: get %q is %+v, want %+v", v, key, got, want)
			}
		}
		peeked, err := r.Peek(ctx, allKeys, func(string) bool { return true })
		h.Must(err)
		for i, value := range peeked {
			if value != nil && string(value) != string(found[i].V.Value) {
				h.t.Fatalf("version %d: a peek at %q gives %q, want nothing or %q", v, allKeys[i], value, found[i].V.Value)
			}
		}
	}
	for from := h.kept; from <= v; from++ {
		if h.versions[from] != nil {
			h.checkChanges(from, v)
		}
	}
}

func (h *history) checkChanges(from, to manifest.Version) {
	added, gone := h.versions[to].Changes(h.versions[from])
	var want []readerlib.Change
	for _, r := range added {
		want = append(want, readerlib.Change{Message: r.Message})
	}
	for _, r := range gone {
		want = append(want, readerlib.Change{Message: segments.Message{Position: r.Position, Key: r.Key}, Deleted: true})
	}
	h.same(fmt.Sprintf("changes from %d to %d", from, to), all(h.t, readerlib.Changes(ctx, h.Topic.Topic, from, to)), want)
}

// checkReads reads list from some places on, in every way.
func (h *history) checkReads(what string, r *readerlib.Reader, list []segments.Message, isLatest bool) {
	last := segments.None
	if len(list) > 0 {
		last = list[len(list)-1].Position
	}
	got, err := r.LastMessageID(ctx)
	h.Must(err)
	h.same(what+": last message ID", got, last)
	h.same(what+": messages", all(h.t, r.Messages(ctx)), list)

	rows := h.now.Rows
	place := segments.None
	if len(rows) > 0 {
		place = rapid.SampledFrom(rows).Draw(h.t, "place").Position
	}
	h.checkBack(what, r, list, place, isLatest)
	since := segments.Millis(rapid.IntRange(0, 10).Draw(h.t, "since"))
	n := 1 + h.pick(12, "from the end")
	nthLast := segments.None
	if len(list) >= n {
		nthLast = list[len(list)-n].Position
	}
	for name, c := range map[string]struct {
		start readerlib.Start
		from  func(segments.Message) bool
	}{
		"after":  {readerlib.After(place), func(m segments.Message) bool { return m.Position.After(place) }},
		"at":     {readerlib.At(place), func(m segments.Message) bool { return !m.Position.Before(place) }},
		"since":  {readerlib.Since(since.Time()), func(m segments.Message) bool { return m.PublishTime >= since }},
		"last":   {readerlib.Last(n), func(m segments.Message) bool { return !m.Position.Before(nthLast) }},
		"latest": {readerlib.End(), func(segments.Message) bool { return false }},
	} {
		rest := list[len(list):]
		if i := slices.IndexFunc(list, c.from); i >= 0 {
			rest = list[i:]
		}
		what := fmt.Sprintf("%s: %s %s, %d, %d", what, name, place, since, n)
		h.Must(r.Seek(ctx, c.start))
		start := r.Place()
		for i := 0; i <= len(rest); i++ {
			has, err := r.HasMessageAvailable(ctx)
			h.Must(err)
			m, err := r.Next(ctx)
			if has != (i < len(rest)) || has != (err == nil) || !has && !errors.Is(err, io.EOF) || has && !reflect.DeepEqual(m, rest[i]) {
				h.t.Fatalf("%s: message %d of %d is available: %v; next is %+v, %v", what, i, len(rest), has, m, err)
			}
		}
		h.Must(r.Seek(ctx, readerlib.After(start)))
		h.same(what+": messages", all(h.t, r.Messages(ctx)), rest)
		h.Must(r.Seek(ctx, readerlib.After(start)))
		n := 0
		for _, b := range all(h.t, r.Batches(ctx)) {
			values := b.Column(b.Schema().FieldIndices("value")[0]).(*array.Binary)
			entries := b.Column(b.Schema().FieldIndices("entry")[0]).(*array.Int64)
			for i := range int(b.NumRows()) {
				if n == len(rest) || entries.Value(i) != rest[n].Position.Entry || string(values.Value(i)) != string(rest[n].Value) || values.IsNull(i) != (rest[n].Value == nil) {
					h.t.Fatalf("%s: row %d of batches is another one", what, n)
				}
				n++
			}
		}
		h.same(what+": rows of batches", n, len(rest))
	}
}

// checkBack reads list from a position back to its begin, and the messages of each key.
func (h *history) checkBack(what string, r *readerlib.Reader, list []segments.Message, from segments.Position, isLatest bool) {
	what = fmt.Sprintf("%s: back from %s", what, from)
	var want []segments.Message
	for _, m := range slices.Backward(list) {
		if m.Position.Before(from) {
			want = append(want, m)
		}
	}
	var got []segments.Message
	for p, n := from, 1+h.pick(5, "at a time"); p != segments.None; {
		h.Must(r.SeekBack(ctx, p, n))
		start := r.Place()
		var part []segments.Message
		for m := range r.Messages(ctx) {
			if !m.Position.Before(p) {
				break
			}
			part = append(part, m)
		}
		if len(part) < n && start != segments.None {
			h.t.Fatalf("%s: %d messages before %s, want %d", what, len(part), p, n)
		}
		slices.Reverse(part)
		if got = append(got, part...); start == segments.None {
			break
		}
		p = part[len(part)-1].Position
	}
	h.same(what, got, want)
	for _, key := range allKeys {
		if key == nil {
			continue
		}
		h.Must(r.Seek(ctx, readerlib.After(from)))
		later := slices.DeleteFunc(all(h.t, r.Messages(ctx)), func(m segments.Message) bool { return m.Key == nil || !bytes.Equal(m.Key, key) })
		h.Must(r.Seek(ctx, readerlib.After(from)))
		h.same(fmt.Sprintf("%s: key %q after it", what, key), all(h.t, r.MessagesOf(ctx, key)), later)
		if isLatest {
			continue
		}
		ofKey := slices.DeleteFunc(slices.Clone(want), func(m segments.Message) bool { return m.Key == nil || !bytes.Equal(m.Key, key) })
		var got []segments.Message
		for p, n := from, 1+h.pick(3, "at once"); p != segments.None; p = r.Place() {
			for m, err := range r.History(ctx, key, p) {
				h.Must(err)
				if got = append(got, m); len(got)%n == 0 {
					break
				}
			}
		}
		h.same(fmt.Sprintf("%s: key %q", what, key), got, ofKey)
	}
}

func (h *history) checkTable(table *readerlib.Table) {
	n := 0
	for _, key := range allKeys {
		got, ok := table.Get(key)
		if want := valueOf(h.now, key, false); ok != (want != nil) || ok && !reflect.DeepEqual(got, want.Message) {
			h.t.Fatalf("version %d: the table has %+v, %v for %q, want %+v", table.Version(), got, ok, key, want)
		}
		if ok {
			n++
		}
	}
	h.same("size of the table", table.Len(), n)
	h.same("values of the table", len(slices.Collect(table.All())), n)
}
