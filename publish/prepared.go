package publish

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/segments"
)

// The tasks of a backfill write the files of its segments before these are committed. Each task leaves a list of its files among the
// checkpoints of the plan, and the first run after the commit adds them to the table:
//
//	write task   segments --> Prepare --> files in the table's folder, and a list
//	commit       segments --> Run     --> the files of the lists, and any others that are missing
//
// The files are named for the next version of the table, so no cleanup deletes them while that can still be committed (see
// deleteFiles in package delta). They only save work: Run checks each one as it checks the files that the table has.

// preparedPrefix begins the names of the lists.
const preparedPrefix = "table-"

// preparedList is the result of Prepare.
type preparedList struct {
	TableVersion int64          `json:"table_version"` // that the files were written for
	IsEventTable bool           `json:"events,omitempty"`
	Schema       string         `json:"schema"` // that all files fit
	Files        []preparedFile `json:"files"`

	Unfit      int64  `json:"unfit,omitempty"` // see Result
	UnfitField string `json:"unfit_field,omitempty"`
	Unparsed   int64  `json:"unparsed,omitempty"`
	NonObjects int64  `json:"non_objects,omitempty"`
}

type preparedFile struct {
	Path       string             `json:"path"`
	Size       int64              `json:"size"`
	Rows       int64              `json:"rows"`
	Missing    string             `json:"missing,omitempty"`   // see File
	Deletions  string             `json:"deletions,omitempty"` // see deletionsOf
	Statistics []storedStatistics `json:"statistics,omitempty"`
}

// deletionsOf identifies the deletion vector of a segment.
func deletionsOf(s *manifest.Segment) string {
	if s.Deletions == nil {
		return ""
	}
	return fmt.Sprintf("%s%x", s.Deletions.SHA256, sha256.Sum256(s.Deletions.Inline))
}

// Prepare is for the backfills of this module. It writes the files of compacted segments that one task of the backfill of m has made, and
// commits nothing. m has the messages of the backfill. Without segments, Prepare only checks that the topic can have the table.
// The error is ErrConflict if keys were erased since the backfill was planned.
func Prepare(ctx context.Context, t *manifest.Topic, to objstore.Store, m *manifest.Manifest, task int, compacted []manifest.Segment, o Options) error {
	o = o.withDefaults(to)
	planned := *m
	planned.Version = m.Backfill.PlannedIn // erasures must not take the files for those of a later version
	r := &run{topic: t, objects: to, log: o.Log, options: o, m: &planned, announcement: &announcement{topic: t}, announced: make(chan struct{})}
	defer r.announcement.end(ctx)
	list, err := r.prepare(ctx, compacted)
	if err == nil && len(list.Files) > 0 {
		// After an error the list may be in the store, so its files must stay.
		var isFirst bool
		isFirst, err = t.SaveCheckpoint(ctx, m.Backfill.Plan, preparedPrefix+strconv.Itoa(task), list)
		r.committed = isFirst || err != nil
	}
	if isErased, checkErr := r.isErasedSincePlan(ctx); isErased || checkErr != nil {
		r.committed = r.committed && !isErased
		if isErased { // the list has bounds of values
			_ = t.DeleteCheckpoints(ctx, m.Backfill.Plan)
		}
		err = cmp.Or(checkErr, errErased)
	}
	r.discard(ctx)
	if err != nil {
		return fmt.Errorf("write the table files of %q: %w", t.Name(), err)
	}
	return nil
}

func (r *run) isErasedSincePlan(ctx context.Context) (bool, error) {
	if !r.hasWritten {
		return false, nil
	}
	m, err := r.topic.Latest(ctx)
	return err == nil && m.ErasedIn > r.m.Version, err
}

func (r *run) prepare(ctx context.Context, compacted []manifest.Segment) (list preparedList, err error) {
	r.snapshot, err = latest(ctx, r.log, false)
	if err != nil {
		return list, err
	}
	isReplaced := r.options.Replace && r.snapshot.Topic != ""
	switch {
	case r.isWithoutOwner() && len(compacted) == 0:
		return list, r.checkFolder(ctx)
	case !r.isWithoutOwner() && r.snapshot.Topic != string(r.topic.ID()) && !isReplaced:
		return list, ErrOtherTable
	}
	var pairs []*pair
	for i := range compacted {
		s := &compacted[i]
		if rows, _ := r.rowsOf(s); s.Object != "" && rows > 0 {
			pairs = append(pairs, &pair{segment: s})
		}
	}
	if len(pairs) == 0 {
		return list, nil
	}
	r.id = runID(r.topic.NewCommitID(), r.snapshot.Version+1)
	r.schema, err = r.m.TableColumns(ctx)
	if err != nil {
		return list, err
	}
	if err := r.recordPlace(ctx); err != nil {
		return list, err
	}
	err = r.complete(ctx, pairs)
	if err := cmp.Or(err, r.awaitUploads()); err != nil {
		return list, err
	}
	list = preparedList{
		TableVersion: r.snapshot.Version + 1, IsEventTable: r.m.IsEventTable(), Schema: r.schema.Encode(),
		Unfit: r.result.Wrote.Unfit, UnfitField: r.result.UnfitField, Unparsed: r.result.Unparsed, NonObjects: r.result.NonObjects,
	}
	for _, p := range pairs {
		f := preparedFile{Path: p.file.Path, Size: p.file.Size, Rows: p.file.Rows, Deletions: deletionsOf(p.segment), Statistics: p.file.Statistics.stored()}
		if len(p.file.missing) <= maxTagBytes {
			f.Missing = p.file.missing
		}
		list.Files = append(list.Files, f)
	}
	return list, nil
}

// adoptPrepared gives the pairs without a file those that Prepare has written for them, and widens the schema for these.
func (r *run) adoptPrepared(ctx context.Context, pairs []*pair) error {
	backfill := r.m.Backfill
	isNews := backfill.CommittedIn > 0 && (r.isWithoutOwner() || r.snapshot.Basis.Version < int64(backfill.CommittedIn) || r.snapshot.Topic != string(r.topic.ID()))
	if !isNews || r.options.Rebuild || r.m.ErasedIn > backfill.PlannedIn {
		return nil
	}
	lists, err := r.preparedLists(ctx)
	if err != nil || len(lists) == 0 {
		return err
	}
	sizes, err := r.sizesInFolder(ctx)
	if err != nil {
		return err
	}
	lacking := make(map[string]*pair)
	for _, p := range pairs {
		if p.file == nil {
			lacking[p.segment.Object] = p
		}
	}
	checks, ctx := errgroup.WithContext(ctx)
	checks.SetLimit(maxRequests)
	for _, list := range lists {
		schema, err := columns.Decode(list.Schema)
		if err != nil {
			continue // of a later release
		}
		if r.schema.SpellsOtherwise(&schema) {
			continue // its files would have a column of their own for that name
		}
		isUsed := false
		for _, f := range list.Files {
			if p := lacking[SegmentOf(f.Path)]; p != nil && sizes[f.Path] == f.Size {
				delete(lacking, p.segment.Object)
				isUsed = true
				checks.Go(func() error { return r.adopt(ctx, p, f, list.Schema) })
			}
		}
		if isUsed {
			r.takeList(list, &schema)
		}
	}
	return checks.Wait()
}

// preparedLists returns the lists whose files were written for the next version of the table, in the order of their tasks.
func (r *run) preparedLists(ctx context.Context) ([]*preparedList, error) {
	plan := r.m.Backfill.Plan
	names, err := r.topic.Checkpoints(ctx, plan)
	if err != nil {
		return nil, err
	}
	names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, preparedPrefix) })
	slices.SortFunc(names, func(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b)) })
	lists := make([]*preparedList, len(names))
	reads, ctx := errgroup.WithContext(ctx)
	reads.SetLimit(maxRequests)
	for i, name := range names {
		reads.Go(func() error {
			list := new(preparedList)
			isFound, err := r.topic.LoadCheckpoint(ctx, plan, name, list)
			if errors.Is(err, segments.ErrCorrupt) {
				return nil // its files are written again
			}
			if isFound && list.TableVersion == r.snapshot.Version+1 && list.IsEventTable == r.m.IsEventTable() {
				lists[i] = list
			}
			return err
		})
	}
	err = reads.Wait()
	return slices.DeleteFunc(lists, func(l *preparedList) bool { return l == nil }), err
}

// sizesInFolder returns the sizes of the table's files, also of those that its log does not name.
func (r *run) sizesInFolder(ctx context.Context) (map[string]int64, error) {
	sizes := make(map[string]int64)
	if r.snapshot.IsUnlisted {
		return sizes, nil
	}
	for e, err := range r.objects.List(ctx, "d/", "") {
		if err != nil {
			return nil, err
		}
		sizes[e.Key] = e.Bytes
	}
	return sizes, nil
}

// takeList adds what the task of a list has found to the schema and the result.
func (r *run) takeList(list *preparedList, schema *columns.Schema) {
	if r.schema.CanWiden() && r.schema.Encode() != list.Schema {
		inferred := schema.Inferred()
		r.schema = r.schema.Join(&inferred)
	}
	r.result.Wrote.Unfit += list.Unfit
	r.result.Unparsed += list.Unparsed
	r.result.NonObjects += list.NonObjects
	r.result.UnfitField = cmp.Or(r.result.UnfitField, list.UnfitField)
}

// adopt gives a pair a prepared file that fits a schema, unless that hides rows which the segment shows.
func (r *run) adopt(ctx context.Context, p *pair, f preparedFile, schema string) error {
	p.file = &File{Path: f.Path, Size: f.Size, Rows: f.Rows, missing: f.Missing, prepared: &f.Statistics}
	if f.Deletions != deletionsOf(p.segment) {
		missing, err := r.missing(ctx, p.segment, p.file)
		if err != nil {
			return err
		}
		if hides, err := r.hidesLiveRows(ctx, p, missing); hides || err != nil {
			p.file = nil
			return err
		}
	}
	p.isNew, p.isPrepared, p.fitted = true, true, schema
	return nil
}
