package tabletest

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/publish"
)

// holders returns the objects of the table that have a text, also in compressed form.
func (w *world) holders(text string) (data, log []string) {
	for key, body := range w.objects() {
		if strings.HasSuffix(key, ".parquet") {
			r, row := parquet.NewGenericReader[any](bytes.NewReader(body)), make([]parquet.Row, 1)
			for range r.NumRows() {
				if _, err := r.ReadRows(row); err != io.EOF {
					w.Must(err)
				}
				for _, v := range row[0] {
					body = v.AppendBytes(body)
				}
			}
		} else if w.format.Bounds != nil {
			body = append(body, w.format.Bounds(key, body)...)
		}
		switch {
		case !bytes.Contains(body, []byte(text)):
		case publish.SegmentOf(key) != "":
			data = append(data, key)
		default:
			log = append(log, key)
		}
	}
	return data, log
}

// BoundsThatAnErasureHasLeftArePurged tests a Delta table whose old files were deleted without their log,
// as release 0.2.0 purges.
func BoundsThatAnErasureHasLeftArePurged(t *testing.T, format Format) {
	w := newWorld(t, format)
	w.add("aaron=1", "bob=2")
	w.mustPublish()
	_, err := erase.Keys(t.Context(), w.Topic.Topic, [][]byte{[]byte("aaron")}, erase.Settings{})
	w.Must(err)
	data, _ := w.holders("aaron")
	w.Must(w.table.Delete(t.Context(), data[0]))
	w.mustPublish()
	if _, log := w.holders("aaron"); len(log) > 0 || w.mustPublish().State != publish.StateAlreadyPublished {
		t.Errorf("the key is still in %q, or the table is purged again", log)
	}
}

// AnErasedBoundIsInNoObject tests that a purge reaches the statistics in commits, checkpoints and manifests.
func AnErasedBoundIsInNoObject(t *testing.T, format Format) {
	w := newWorld(t, format, "max_dead_share=1")
	w.add(`aaron={"mail":"zz@aaron.org"}`, `bob={"mail":"b"}`, `cy={"mail":"c"}`)
	for i := range 12 {
		w.add(fmt.Sprintf(`k%d={"mail":"k"}`, i))
		w.mustPublish()
		w.Now = w.Now.Add(time.Minute)
	}
	if data, log := w.holders("aaron"); len(data) == 0 || len(log) < 2 {
		t.Fatalf("before the erasure the key is in %q and %q", data, log)
	}
	_, err := erase.Keys(t.Context(), w.Topic.Topic, [][]byte{[]byte("aaron")}, erase.Settings{})
	w.Must(err)
	w.purge()
	if data, log := w.holders("aaron"); len(data)+len(log) > 0 {
		t.Errorf("the key is still in %q and %q", data, log)
	}
}
