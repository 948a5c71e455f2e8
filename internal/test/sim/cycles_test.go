package sim

import (
	"context"
	"fmt"
	"iter"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/drivers"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
)

// deliver puts the next file into the folder, if one is left.
func (w *world) deliver() {
	if w.delivered < len(w.folder) {
		w.log("%s is there", w.folder[w.delivered].name)
		w.delivered++
	}
}

// folderBucket is the bucket with the folder, as one cycle sees it. Its requests take turns and fail as all others do.
type folderBucket struct {
	objstore.Store // nil: an import only lists and reads
	actor          *actor
	files          map[string][]byte // that were listed, by their keys
	listed         []*client         // by the first listing
}

func (b *folderBucket) List(ctx context.Context, prefix, after string) iter.Seq2[objstore.Entry, error] {
	return func(yield func(objstore.Entry, error) bool) {
		w := b.actor.w
		var there []*client
		err := view{b.actor}.request(ctx, &call{verb: fault.List, key: "folder/" + prefix, more: "after " + after, do: func() error {
			there = w.folder[:w.delivered]
			return nil
		}})
		if err != nil {
			yield(objstore.Entry{}, err)
			return
		}
		if b.listed == nil && prefix == "" {
			b.listed = there
		}
		for _, c := range there {
			key := c.name + "." + c.file.format
			if b.files[key] == nil {
				b.files[key] = []byte(c.input(len(c.lines)))
			}
			entry := objstore.Entry{Key: key, Bytes: int64(len(b.files[key])), Tag: objstore.TagOf(b.files[key])}
			if strings.HasPrefix(key, prefix) && key > after && !yield(entry, nil) {
				return
			}
		}
	}
}

func (b *folderBucket) ReadAt(ctx context.Context, key string, p []byte, off int64) error {
	more := fmt.Sprintf("%d bytes at %d", len(p), off)
	return view{b.actor}.request(ctx, &call{verb: fault.ReadAt, key: "folder/" + key, more: more, do: func() error {
		copy(p, b.files[key][off:])
		return nil
	}})
}

// cycle imports the folder as sync does. Other actors compact meanwhile.
func (a *actor) cycle() {
	t, m, err := a.open()
	if err != nil {
		a.done(err)
		return
	}
	bucket := &folderBucket{actor: a, files: map[string][]byte{}}
	hasBatches, overlaps := false, false
	progress := func(int64) {
		if !hasBatches && testtopic.IsAfterBatch() {
			hasBatches = true
			overlaps = a.w.batchingCycles.Add(1) > 1
		}
	}
	env := source.Env{
		Store: a.store(), Topics: a.env(), Writer: "sim", MaxMemory: 16 << 20,
		Bucket:   func(context.Context, string) (objstore.Store, error) { return bucket, nil },
		Progress: func(string, int64) (func(int64), func()) { return progress, func() {} },
		Each: func(_ context.Context, _ []string, work source.Work) error {
			_, err := work(t)
			return err
		},
	}
	a.newID = func() string { return string(a.jobID(m)) }
	err = drivers.Ingest(a.ctx, topicName, source.Options{From: "s3://folder/", Format: a.w.profile.files.format("")}, env)
	a.newID = nil
	for what, is := range map[string]bool{"in a cycle": true, "in a killed cycle": a.dead, "in overlapping cycles": overlaps} {
		if is && hasBatches {
			a.w.count("batches: " + what)
		}
	}
	if hasBatches {
		a.w.batchingCycles.Add(-1)
	}
	if err == nil && !a.dead {
		for _, c := range bucket.listed {
			c.acknowledged(a.w, a.truth(t), len(c.lines))
		}
	}
	a.done(err)
}

// importFolder delivers the files that are left, and checks that a cycle in a calm world imports them all.
func (w *world) importFolder(t *topic) error {
	if len(w.folder) == 0 {
		return nil
	}
	w.delivered = len(w.folder)
	w.start("cycle", (*actor).cycle)
	w.finish()
	for _, c := range w.folder {
		if w.broken == "" && c.acked[t.id] != len(c.lines) {
			return fmt.Errorf("a quiet cycle has not imported %s", c.name)
		}
	}
	return nil
}
