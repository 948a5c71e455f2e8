package tabletest

import (
	"bytes"
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/parquet-go/parquet-go"
	"pgregory.net/rapid"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/topic/preview"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/publish"
)

// publishDuring publishes a topic while meanwhile runs, which gets the channel for its preview.
func (w *world) publishDuring(topic *manifest.Topic, meanwhile func(*preview.Channel) error) {
	w.Helper()
	ctx, early := context.Background(), preview.New()
	overlap := &publish.Overlap{Meanwhile: func() error { return meanwhile(early) }, Preview: early}
	_, err := publish.Run(ctx, topic, w.table, publish.Options{Log: w.format.Log(w.table, Address), Changed: w.Head(), Overlap: overlap})
	w.Must(err)
}

// APreviewNeverChangesTheTable tests that files which are made before their segments are committed are used only if they are right.
func APreviewNeverChangesTheTable(t *testing.T, format Format) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t, format, "max_dead_share=1")
		for range rapid.IntRange(2, 8).Draw(t, "runs") {
			w.append(drawMessages(t)...)
			interference := rapid.SampledFrom([]string{"none", "none", "other rows", "compaction", "setting", "publish"}).Draw(t, "interference")
			w.publishDuring(w.Topic.Topic, func(early *preview.Channel) error {
				ctx := context.Background()
				if interference == "other rows" { // as from a run that then loses against another
					var whole []manifest.Segment
					originals, err := manifest.Collect(w.Head().Originals(ctx, manifest.All))
					w.Must(err)
					for _, s := range originals {
						whole = append(whole, *s)
					}
					early.Offer(whole)
				}
				_, err := compactor.Run(ctx, w.Topic.Topic, compactor.Job{Preview: early})
				w.Must(err)
				switch interference {
				case "compaction":
					w.add(drawMessages(t)...)
				case "setting":
					w.Set("table_mode=" + rapid.SampledFrom([]string{"merge-on-read", "copy-on-write"}).Draw(t, "mode"))
				case "publish":
					_, err = w.publish(w.table)
				}
				return err
			})
			w.check(interference)
		}
	})
}

// APreviewIsReadOnlyOnce tests that the file of a previewed segment is begun before the compaction has ended, and is not made again.
func APreviewIsReadOnlyOnce(t *testing.T, format Format) {
	readsWith := func(hasPreview bool) int64 {
		w := newWorld(t, format)
		w.add(`a={"x":1}`)
		w.mustPublish()
		w.append(`b={"x":2}`)
		var reads atomic.Int64
		isRead := make(chan struct{})
		noteRead := sync.OnceFunc(func() { close(isRead) })
		counted := fault.New(w.Topic.Store, func(op fault.Op) fault.Fault {
			if strings.HasSuffix(op.Key, ".arrow") {
				reads.Add(1)
				noteRead()
			}
			return fault.None
		})
		w.publishDuring(w.Through(counted), func(early *preview.Channel) error {
			ctx := context.Background()
			if !hasPreview {
				ctx = context.Background()
			}
			_, err := compactor.Run(ctx, w.Topic.Topic, compactor.Job{Preview: early})
			if err == nil && hasPreview {
				<-isRead
			}
			return err
		})
		w.check("after an update")
		return reads.Load()
	}
	if with, without := readsWith(true), readsWith(false); with != without {
		t.Errorf("a publish reads segments %d times with a preview, and %d times without", with, without)
	}
}

// APreviewIsDroppedIfTheColumnsChange has two new segments, of which the second changes the type of a column.
func APreviewIsDroppedIfTheColumnsChange(t *testing.T, format Format) {
	w, padding := newWorld(t, format), strings.Repeat("p", 900)
	w.add(`a={"x":1,"p":"` + padding + `"}`)
	w.mustPublish()
	w.append(`b={"x":2,"p":"` + padding + `"}`)
	w.append(`c={"x":"three","p":"` + padding + `"}`)
	w.publishDuring(w.Topic.Topic, func(early *preview.Channel) error {
		ctx := context.Background()
		_, err := compactor.Run(ctx, w.Topic.Topic, compactor.Job{Preview: early})
		return err
	})
	snapshot, err := format.Log(w.table, Address).Latest(t.Context())
	w.Must(err)
	if len(snapshot.Files) != 3 {
		t.Fatalf("the table has %d files, want one for each row", len(snapshot.Files))
	}
	for _, f := range snapshot.Files {
		body, err := w.table.Get(t.Context(), f.Path, f.Size)
		w.Must(err)
		file, err := parquet.OpenFile(bytes.NewReader(body), f.Size)
		w.Must(err)
		if kind := file.Root().Column("x").Type().Kind(); kind != parquet.ByteArray {
			t.Errorf("%s has x as %v, want a string", f.Path, kind)
		}
	}
}
