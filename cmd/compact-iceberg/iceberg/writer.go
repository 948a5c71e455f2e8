package iceberg

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/table"

	"github.com/ledgerfold/ledgerfold/publish"
)

// writer writes the objects of a snapshot.
type writer struct {
	log      *Log
	change   *publish.Change
	snapshot int64 // id
	schema   *iceberg.Schema
	version  int // of the format

	manifests []iceberg.ManifestFile
	files     totals
	vectors   totals
}

// totals are of the files or the vectors of a snapshot.
type totals struct{ added, removed, all, rows, bytes int64 }

func (w *writer) writeManifests(ctx context.Context, old content) error {
	removed, keepsVector := make(map[string]bool), make(map[string]bool)
	for _, f := range w.change.Remove {
		removed[f.Path] = true
	}
	for _, e := range old.files {
		keepsVector[w.log.keyOf(e)] = !removed[w.log.keyOf(e)]
	}
	var added []vector
	for _, m := range w.change.Mark {
		keepsVector[m.File.Path] = false
		added = append(added, vector{file: w.log.address(m.File.Path), rows: m.Rows})
	}
	for _, e := range w.log.sharedVectors(old.vectors) {
		if file := w.log.key(referenced(e)); keepsVector[file] {
			keepsVector[file] = false
			added = append(added, vector{file: referenced(e), was: e})
		}
	}
	var files []iceberg.DataFile
	for _, f := range w.change.Add {
		file, err := dataFile(iceberg.EntryContentData, w.log.address(f.Path), iceberg.ParquetFile, f.Rows, f.Size)
		if err != nil {
			return err
		}
		if err := addMetrics(file, f); err != nil {
			return err
		}
		files = append(files, file.Build())
	}
	vectors, err := w.writeVectors(ctx, added)
	if err != nil {
		return err
	}
	isRemoved := func(e iceberg.ManifestEntry) bool { return removed[w.log.keyOf(e)] }
	w.files, err = w.writeManifest(ctx, iceberg.ManifestContentData, old.files, isRemoved, files)
	if err != nil {
		return err
	}
	isReplaced := func(e iceberg.ManifestEntry) bool { return !keepsVector[w.log.key(referenced(e))] }
	w.vectors, err = w.writeManifest(ctx, iceberg.ManifestContentDeletes, old.vectors, isReplaced, vectors)
	return err
}

func dataFile(content iceberg.ManifestEntryContent, address string, format iceberg.FileFormat, rows, size int64) (*iceberg.DataFileBuilder, error) {
	return iceberg.NewDataFileBuilder(*iceberg.UnpartitionedSpec, content, address, format, nil, nil, nil, rows, size)
}

// writeManifest writes a manifest that has the old entries and new files. It says which of the old
// ones are gone.
func (w *writer) writeManifest(ctx context.Context, of iceberg.ManifestContent, old []iceberg.ManifestEntry, isGone func(iceberg.ManifestEntry) bool, add []iceberg.DataFile) (t totals, err error) {
	if len(old)+len(add) == 0 {
		return t, nil // a manifest can't be empty
	}
	var body bytes.Buffer
	to, err := iceberg.NewManifestWriter(w.version, &body, *iceberg.UnpartitionedSpec, w.schema, w.snapshot, iceberg.WithManifestWriterContent(of))
	if err != nil {
		return t, err
	}
	count := func(f iceberg.DataFile) {
		t.all++
		t.rows += f.Count()
		t.bytes += f.FileSizeBytes()
	}
	for _, e := range old {
		if isGone(e) {
			t.removed++
			err = errors.Join(err, remove(to, e))
			continue
		}
		count(e.DataFile())
		err = errors.Join(err, to.Existing(e))
	}
	for _, f := range add {
		t.added++
		count(f)
		err = errors.Join(err, to.Add(iceberg.NewManifestEntry(iceberg.EntryStatusADDED, &w.snapshot, nil, nil, f)))
	}
	if err = errors.Join(err, to.Close()); err != nil {
		return t, err
	}
	key := fmt.Sprintf("metadata/%s-%s.avro", of, w.change.ID)
	manifest, err := to.ToManifestFile(w.log.address(key), int64(body.Len()))
	if err != nil {
		return t, err
	}
	w.manifests = append(w.manifests, manifest)
	return t, w.change.Put(ctx, key, bytes.NewReader(body.Bytes()))
}

// remove adds the entry of a file that the snapshot does not have any more.
func remove(to *iceberg.ManifestWriter, e iceberg.ManifestEntry) (err error) {
	if e.DataFile().FileFormat() != iceberg.PuffinFile {
		if e, err = withoutMetrics(e); err != nil {
			return err
		}
	}
	return to.Delete(e)
}

// listKey returns the key of the manifest list, once the manifests are written.
//
// Release 0.4.0 and earlier recognize their own snapshots by this name, and take two shortcuts for them. They keep the
// objects of such a snapshot by name, and would delete all its vectors but the first. And they trust that its files have the
// columns that they would give the table, so a renamed column would become null. A number in the name makes them
// treat the snapshot like that of another engine: they read its manifests, and check its files.
func (w *writer) listKey() string {
	if w.vectors.added > 1 || slices.ContainsFunc(w.schema.Fields(), mayBeRenamed) {
		return "metadata/snap-2." + w.change.ID + ".avro"
	}
	return "metadata/snap-" + w.change.ID + ".avro"
}

// writeList writes the list of the manifests of a snapshot. From version 3 on, each row has a number; the
// new ones begin at firstRow.
func (w *writer) writeList(ctx context.Context, s *table.Snapshot, firstRow int64) (err error) {
	var body bytes.Buffer
	var list *iceberg.ManifestListWriter
	if w.version == plainVersion {
		list, err = iceberg.NewManifestListWriterV2(&body, s.SnapshotID, s.SequenceNumber, s.ParentSnapshotID)
	} else {
		list, err = iceberg.NewManifestListWriterV3(&body, s.SnapshotID, s.SequenceNumber, firstRow, s.ParentSnapshotID)
	}
	if err != nil {
		return err
	}
	if err := errors.Join(list.AddManifests(w.manifests), list.Close()); err != nil {
		return err
	}
	if w.version > plainVersion {
		s.FirstRowID, s.AddedRows = &firstRow, new(*list.NextRowID()-firstRow)
	}
	return w.change.Put(ctx, w.log.key(s.ManifestList), bytes.NewReader(body.Bytes()))
}

// summary has the names of the specification.
func (w *writer) summary() *table.Summary {
	p := iceberg.Properties{propertyVersion: strconv.FormatInt(w.change.TopicVersion, 10)}
	for name, n := range map[string]int64{
		"added-data-files": w.files.added, "deleted-data-files": w.files.removed, "total-data-files": w.files.all,
		"added-delete-files": w.vectors.added, "removed-delete-files": w.vectors.removed, "total-delete-files": w.vectors.all,
		"total-records": w.files.rows, "total-position-deletes": w.vectors.rows, "total-equality-deletes": 0, "total-files-size": w.files.bytes,
	} {
		p[name] = strconv.FormatInt(n, 10)
	}
	if w.change.SourcePosition != "" {
		p[publish.KeySourcePosition] = w.change.SourcePosition
	}
	operation := table.OpOverwrite
	if w.files.removed+w.vectors.added+w.vectors.removed == 0 {
		operation = table.OpAppend // incremental readers follow only these
	}
	return &table.Summary{Operation: operation, Properties: p}
}
