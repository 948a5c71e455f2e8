package publish

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// pair is a segment and its file.
type pair struct {
	segment *manifest.Segment
	file    *File             // nil: it has to be written
	isNew   bool              // this run has written the file
	fitted  string            // the schema that the file is known to fit
	vector  *roaring64.Bitmap // all rows of the file that are deleted now; nil: as before

	isPrepared bool // the new file is one that Prepare has written, perhaps when the segment had more rows

	hasWidened bool // rows of the segment have widened the schema
}

// needsVector reports whether the file stays and gets another deletion vector.
func (p *pair) needsVector() bool { return p.vector != nil && (!p.isNew || p.isPrepared) }

// liveRows returns the number of rows that the file has after the change.
func (p *pair) liveRows() int64 {
	if p.needsVector() {
		return p.file.Rows - int64(p.vector.GetCardinality())
	}
	return p.file.LiveRows()
}

// maxRequests is how many small requests are made at the same time.
const maxRequests = 16

// change finds out what is new, and writes the files for it. It returns nil if nothing is new.
func (r *run) change(ctx context.Context) (*Change, error) {
	pairs, err := r.pairs(ctx)
	if err != nil {
		return nil, err
	}
	if err := r.dropUntrusted(ctx, pairs); err != nil {
		return nil, err
	}
	erased, err := r.checkErasure(ctx)
	if err != nil {
		return nil, err
	}
	if err := r.adoptPrepared(ctx, pairs); err != nil {
		return nil, err
	}
	if err := r.update(ctx, pairs); err != nil {
		return nil, err
	}
	found := r.schema
	if r.schema.IsTyped() {
		r.schema = r.schema.WithKey() // also before the first row
	}
	if was, err := columns.Decode(cmp.Or(r.snapshot.Schema, "*")); err == nil {
		r.result.Surprises = strings.Join(append(r.schema.Surprises(&was), r.renamed(&was)...), "; ")
		r.textColumns, err = r.newTextColumns(ctx, &was)
		if err != nil {
			return nil, err
		}
		r.result.HasNewText = r.result.HasNewText || len(r.textColumns) > 0
	}
	c := &Change{
		ID: r.id, Time: r.topic.Now(), Topic: string(r.topic.ID()), Name: r.topic.Name(), TopicVersion: int64(r.m.Version), Put: r.store,
		Schema: r.schema.Encode(), Columns: r.columns(), Purge: r.options.Purge, IsCopyOnWrite: r.m.Settings.CopyOnWrite, erased: erased,
		TopicCommit: digestOf(r.m.Commit), ErasedIn: int64(r.m.ErasedIn), SourcePosition: r.result.SourcePosition,
	}
	stays := make(map[*File]bool)
	for _, p := range pairs {
		stays[p.file] = true
		r.result.Rows += p.liveRows()
		if p.isPrepared {
			p.file.Statistics = restoredStatistics(*p.file.prepared, c.Columns)
		}
		if p.isNew {
			c.Add = append(c.Add, p.file)
		}
		if p.needsVector() {
			c.Mark = append(c.Mark, Marked{p.file, p.vector})
		}
	}
	for _, f := range r.snapshot.Files {
		if !stays[f] {
			c.Remove = append(c.Remove, f)
		}
	}
	if s := r.snapshot; c.IsEmpty() && s.Schema == c.Schema && s.Topic == c.Topic && s.IsCopyOnWrite == c.IsCopyOnWrite && !s.IsAltered && !c.Purge && !r.mustCommit {
		return nil, nil
	}
	return c, r.keepSchema(ctx, &found)
}

// renamed describes the columns that the format of the table gives another name: new ones of fields, those that must give
// their name to a new field, and all while the table may have the names of an earlier release. was is the schema of the
// table until now.
func (r *run) renamed(was *columns.Schema) (all []string) {
	if r.snapshot.Number == nil {
		return nil
	}
	inTable, wasInTable, known := r.columns(), r.snapshot.Number(was.Arrow()), was.Names()
	for i, name := range r.schema.Names() {
		other := inTable.Field(i).Name
		if other == name {
			continue
		}
		at := slices.Index(known, name)
		isNewField := i < len(r.schema.Columns()) && at < 0
		switch {
		case isNewField || r.snapshot.IsAltered:
			all = append(all, fmt.Sprintf("%s is called %s, because the format does not allow its name", name, other))
		case at >= 0 && wasInTable.Field(at).Name != other:
			all = append(all, fmt.Sprintf("%s is called %s and no longer %s, because other fields have come or gone", name, other, wasInTable.Field(at).Name))
		}
	}
	return all
}

// update gives the pairs their vectors and files. Both are made at the same time, unless deleted rows
// decide which files are written.
func (r *run) update(ctx context.Context, pairs []*pair) error {
	marked := r.mark(ctx, pairs)
	if r.allowsVectors() {
		err := r.complete(ctx, pairs)
		if err = cmp.Or(marked(), err); err != nil || r.allowsVectors() { // a new column can forbid them
			return err
		}
	}
	if err := marked(); err != nil {
		return err
	}
	for _, p := range pairs {
		if p.needsVector() || (p.file != nil && p.file.Deleted > 0) {
			p.file, p.isNew, p.isPrepared = nil, false, false
		}
	}
	return r.complete(ctx, pairs)
}

// allowsVectors reports whether the table may have deletion vectors, with the columns that the run has found so far.
func (r *run) allowsVectors() bool {
	_, isDelta := r.log.(deltaLog)
	confusesSpark := isDelta && slices.ContainsFunc(r.schema.Columns(), isNamedLikeSparksOwn)
	return !r.m.Settings.CopyOnWrite && !r.snapshot.ForbidsVectors && !confusesSpark
}

// pairs returns the compacted segments that may have rows of the table, with the files that the table
// has of them.
func (r *run) pairs(ctx context.Context) (pairs []*pair, err error) {
	files, err := r.known(ctx)
	if err != nil {
		return nil, err
	}
	for s, err := range r.m.Compacted(ctx, manifest.All) {
		if err != nil {
			return nil, err
		}
		rows, _ := r.rowsOf(s)
		if s.Object == "" || rows <= 0 {
			continue
		}
		p := &pair{segment: s, file: files[s.Object]}
		if !r.snapshot.IsAltered {
			p.fitted = r.snapshot.Schema
		}
		pairs = append(pairs, p)
		r.result.Keyless += rows // the rows of the table are taken off in the end
	}
	return pairs, nil
}

// known returns the files of the table by their segments. It leaves out what another program has written
// or changed: only the topic says which rows the table has.
func (r *run) known(ctx context.Context) (map[string]*File, error) {
	files := make(map[string]*File)
	if r.isWithoutOwner() {
		return files, nil
	}
	if r.snapshot.Topic != string(r.topic.ID()) {
		if r.snapshot.Topic == "" || !r.options.Replace {
			return nil, ErrOtherTable
		}
		return files, nil
	}
	if err := r.checkHistory(ctx); err != nil || r.options.Rebuild || r.snapshot.IsPartial || r.lineage == diverged || r.changesKind() || r.isAuditedWrong() {
		return files, err
	}
	for _, f := range r.snapshot.Files {
		segment := SegmentOf(f.Path)
		if segment == "" || files[segment] != nil || f.IsAltered {
			r.result.Replaced++
			continue
		}
		files[segment] = f
	}
	return files, nil
}
