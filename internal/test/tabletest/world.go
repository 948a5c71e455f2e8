package tabletest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/parquet-go/parquet-go"
	"pgregory.net/rapid"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/publish"
	"github.com/ledgerfold/ledgerfold/segments"
)

// world is a topic and its table.
type world struct {
	*testtopic.Topic
	format Format
	table  *mem.Store
	next   int64 // entry
}

func newWorld(t testtopic.TB, f Format, settings ...string) *world {
	w := &world{format: f, Topic: testtopic.New(t, append([]string{"segment_bytes=1KiB", "tombstone_retention=1h"}, settings...)...), table: new(mem.Store)}
	w.Topic.Store.Now = func() time.Time { return w.Now }
	w.table.Now = func() time.Time { return w.Now }
	return w
}

// add appends messages, as "a=1", and compacts them.
func (w *world) add(messages ...string) {
	w.Helper()
	w.append(messages...)
	w.compact()
}

func (w *world) append(messages ...string) {
	w.Helper()
	for i, m := range messages {
		messages[i] = fmt.Sprintf("0:%d %s", w.next, m)
		w.next++
	}
	w.Add(messages...)
}

func (w *world) compact() {
	w.Helper()
	_, err := compactor.Run(context.Background(), w.Topic.Topic, compactor.Job{})
	w.Must(err)
}

// publish publishes the topic to a store that has the table.
func (w *world) publish(to objstore.Store) (publish.Result, error) {
	return publish.Run(context.Background(), w.Topic.Topic, to, publish.Options{Log: w.format.Log(to, Address)})
}

// Address is that of a table in memory.
const Address = "s3://bucket/table"

// want returns the positions of the keys that are compacted.
func (w *world) want() map[string]string {
	rows := map[string]string{}
	for _, m := range w.Compacted() {
		if m.Key != nil && m.Kind != segments.KindTombstone {
			rows[string(m.Key)] = m.Position.String()
		}
	}
	return rows
}

// row is a row of a file, as far as the tests look at it.
type row struct {
	Key    *string `parquet:"_key,optional"`
	Ledger *int64  `parquet:"_ledger,optional"`
	Entry  *int64  `parquet:"_entry,optional"`
	Rest   *string `parquet:"_rest,optional"`
}

// rows reads the table as an engine does: the files in the log, without their deleted rows.
func (w *world) rows() map[string]string {
	w.Helper()
	ctx := context.Background()
	snapshot, err := w.format.Log(w.table, Address).Latest(ctx)
	w.Must(err)
	vectors, err := w.format.Vectors(ctx, w.table, snapshot)
	w.Must(err)
	all := map[string]string{}
	for _, f := range snapshot.Files {
		deleted := vectors[f.Path]
		if deleted == nil {
			deleted = roaring64.New()
		}
		body, err := w.table.Get(ctx, f.Path, 1<<30)
		w.Must(err)
		list, err := parquet.Read[row](bytes.NewReader(body), int64(len(body)))
		w.Must(err)
		if n := int64(len(list)) - int64(deleted.GetCardinality()); n != f.LiveRows() {
			w.Fatalf("%s has %d rows, and the log says %d", f.Path, n, f.LiveRows())
		}
		for i, r := range list {
			if deleted.Contains(uint64(i)) {
				continue
			}
			if all[*r.Key] != "" {
				w.Fatalf("key %s is there twice", *r.Key)
			}
			if r.Rest != nil {
				w.Fatalf("key %s has %s in _rest", *r.Key, *r.Rest)
			}
			all[*r.Key] = segments.At(*r.Ledger, *r.Entry).String()
		}
	}
	return all
}

func (w *world) check(what string) {
	w.Helper()
	if got, want := w.rows(), w.want(); !maps.Equal(got, want) {
		w.Fatalf("%s: the table has %v, want %v", what, got, want)
	}
}

// values make columns of all types, and widen them.
var values = rapid.SampledFrom([]string{"=1", "=2.5", "=text", `={"a":1}`, `={"a":1,"b":true}`, `={"a":1.5}`, `={"b":"x"}`, ""})

func drawMessages(t *rapid.T) (messages []string) {
	for range rapid.IntRange(1, 12).Draw(t, "messages") {
		key := rapid.SampledFrom([]string{"a", "b", "c", "d", "e", "f", "g", ""}).Draw(t, "key")
		value := values.Draw(t, "value")
		if key == "" && value == "" {
			value = "=1"
		}
		messages = append(messages, key+value)
	}
	return messages
}

func draw(t *rapid.T, w *world) {
	messages := drawMessages(t)
	w.Now = w.Now.Add(time.Duration(rapid.IntRange(1, 90).Draw(t, "minutes")) * time.Minute)
	w.add(messages...)
}

// TheTableIsACompactedVersion tests that, whatever fails, and whoever else publishes meanwhile, the table
// has exactly what some version had, never an older one than before, and in the end the newest.
func TheTableIsACompactedVersion(t *testing.T, format Format) {
	faults := []fault.Fault{fault.None, fault.Before, fault.After, fault.Late, fault.Short, fault.Missing, fault.Twice, fault.Denied}
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t, format, "max_dead_share="+rapid.SampledFrom([]string{"0.1", "0.5", "1"}).Draw(t, "share"))
		before := map[string]string{}
		for range rapid.IntRange(1, 8).Draw(t, "runs") {
			draw(t, w)
			w.Set("table_mode=" + rapid.SampledFrom([]string{"merge-on-read", "merge-on-read", "copy-on-write"}).Draw(t, "mode"))
			now := w.want()
			n, f := rapid.Int64Range(0, 12).Draw(t, "call"), rapid.SampledFrom(faults).Draw(t, "fault")
			other := rapid.Bool().Draw(t, "two publishers")
			failing := fault.New(w.table, func(op fault.Op) fault.Fault {
				if op.N != n {
					return fault.None
				}
				if other {
					_, err := w.publish(w.table)
					w.Must(err)
				}
				return f
			})
			_, err := w.publish(failing)
			if got := w.rows(); !maps.Equal(got, now) && (err == nil || other && failing.Calls() > n || !maps.Equal(got, before)) {
				t.Fatalf("after %v the table has %v, want %v, or %v if it failed", err, got, now, before)
			}
			_ = failing.Deliver(context.Background())
			if got := w.rows(); maps.Equal(got, now) {
				before = now
			} else if !maps.Equal(got, before) {
				t.Fatalf("after late requests the table has %v, want %v or %v", got, now, before)
			}
		}
		_, err := w.publish(w.table)
		w.Must(err)
		w.check("in the end")
		again, err := w.publish(w.table)
		w.Must(err)
		if again.State != publish.StateAlreadyPublished || again.Wrote.Bytes > 0 {
			t.Fatalf("a repetition has %+v", again)
		}
	})
}

// OldFilesAreCollected tests that old files are deleted, and what a stopped run has left, but nothing that the table or readers
// of its last versions need.
func OldFilesAreCollected(t *testing.T, format Format) {
	ctx := t.Context()
	w := newWorld(t, format)
	w.add("a=0")
	for call := int64(0); len(w.objects()) == 0; call++ {
		w.kill(call)
	}
	left := w.objects()
	var atMost int
	for day := range 60 {
		w.Now = w.Now.Add(24 * time.Hour)
		w.add(fmt.Sprintf("a=%d", day), fmt.Sprintf("k%d=%d", day%9, day), fmt.Sprintf("k%d", (day+4)%9))
		_, err := w.publish(w.table)
		w.Must(err)
		w.check(fmt.Sprint("day ", day))
		n := 0
		for e, err := range w.table.List(ctx, "", "") {
			w.Must(err)
			if left[e.Key] != nil && day > 20 {
				t.Fatal("the file of a stopped run is still there")
			}
			n++
		}
		atMost = max(atMost, n)
	}
	if atMost > 130 {
		t.Errorf("there were up to %d objects", atMost)
	}
}

// ATableOfAnotherTopicIsKept tests that a table is replaced only on request.
func ATableOfAnotherTopicIsKept(t *testing.T, format Format) {
	ctx := t.Context()
	w, other := newWorld(t, format), newWorld(t, format)
	w.add("a=1")
	other.NewID() // or both topics would have one id
	_, err := w.publish(w.table)
	w.Must(err)
	topic, err := manifest.Create(ctx, other.Store, manifest.NewTopic{Name: "other", Settings: manifest.DefaultSettings()}, manifest.Env{})
	w.Must(err)
	if _, err := publish.Run(ctx, topic, w.table, publish.Options{Log: format.Log(w.table, Address)}); !errors.Is(err, publish.ErrOtherTable) {
		t.Errorf("got %v, want ErrOtherTable", err)
	}
	w.check("after the other topic")
	if r, err := publish.Run(ctx, topic, w.table, publish.Options{Log: format.Log(w.table, Address), Replace: true}); err != nil || r.Rows != 0 || len(w.rows()) != 0 {
		t.Errorf("replaced: got %+v, %v", r, err)
	}
}

// ASchemaThatIsSetChangesTheTable tests that it does, and back.
func ASchemaThatIsSetChangesTheTable(t *testing.T, format Format) {
	w := newWorld(t, format)
	w.add(`a={"x":1,"y":"t"}`, `b={"x":2}`)
	for _, schema := range []string{"inferred", "x long", "x string, y string", "inferred"} {
		w.Set("schema=" + schema)
		r, err := w.publish(w.table)
		w.Must(err)
		if unfit := r.Wrote.Unfit > 0; r.State != publish.StatePublished || unfit != (schema == "x long") {
			t.Errorf("%s: got %+v", schema, r)
		}
		if schema != "x long" {
			w.check(schema)
		}
	}
	// A schema that is no longer closed gives columns to what is in _rest, also if it has the same ones at first.
	w = newWorld(t, format)
	for _, step := range []struct{ schema, message string }{{"inferred", `a={"x":1}`}, {"x long", `b={"x":2,"y":3}`}, {"x long, *", `c={"x":3}`}} {
		w.Set("schema=" + step.schema)
		w.add(step.message)
		_, err := w.publish(w.table)
		w.Must(err)
	}
	w.check("with other columns")
}

// CopyOnWriteRewritesOnlyWhatChanged tests a table without deletion vectors, and changes of its mode.
func CopyOnWriteRewritesOnlyWhatChanged(t *testing.T, format Format) {
	w := newWorld(t, format, "max_dead_share=1", "table_mode=copy-on-write")
	for file := range 4 {
		var messages []string
		for row := range 5 {
			messages = append(messages, fmt.Sprintf("k%d-%d=%s", file, row, strings.Repeat("x", 150)))
		}
		w.add(messages...)
	}
	all := w.mustPublish().Wrote.Rows
	for i, mode := range []string{"copy-on-write", "merge-on-read", "copy-on-write"} {
		w.Set("table_mode=" + mode)
		w.add(fmt.Sprintf("k0-%d", i))
		r := w.mustPublish()
		s, err := format.Log(w.table, Address).Latest(t.Context())
		w.Must(err)
		vectors, err := format.Vectors(t.Context(), w.table, s)
		w.Must(err)
		if (len(vectors) > 0) != (mode == "merge-on-read") || r.Wrote.Rows > all/2 || r.KeepsFormat != (i == 2 && format.Name == "iceberg") {
			t.Errorf("step %d, %s: %d vectors, and %+v", i, mode, len(vectors), r)
		}
	}
}
