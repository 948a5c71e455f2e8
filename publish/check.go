package publish

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/delta"
	"github.com/ledgerfold/ledgerfold/internal/store/conflict"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/segments"
	"github.com/ledgerfold/ledgerfold/segments/parquet"
)

// Depth says how closely the objects of a table are checked.
type Depth int

// The depths. Each includes those before it.
const (
	CheckNothing  Depth = iota
	CheckSizes          // the log is complete, and a listing has all files with their sizes
	CheckContents       // the footers of Parquet files and the deletion vectors can be read
	CheckPages          // all pages of the Parquet files have their checksums; this reads the whole table
)

// Health is what Check has found.
type Health struct {
	Damage         []Damage
	IsOtherHistory bool // see ErrOtherHistory

	// IsAhead says that the table is of a later version than the topic has, which makes it one of another history.
	// A backup of a store sees the tables of that store so.
	IsAhead bool

	// Rows is how many rows the log of the table counts. It is null unless the table is that of the topic, and its log is whole.
	Rows segments.Null[int64]
}

// Check looks for damage in the newest version of the table of a topic, and changes nothing. It finds none if the
// folder has no table, or one of another topic.
//
// Other writers delete a file only after a later commit. So a file counts as lost only if its version is still
// the newest after the look. If the table changes each time, the error is ErrConflict.
func Check(ctx context.Context, t *manifest.Topic, objects objstore.Store, log Salvager, depth Depth) (h Health, err error) {
	err = conflict.Policy{On: []error{ErrConflict, delta.ErrOvertaken}, MaxTries: 5}.Retry(ctx, t, func() error {
		h, err = checkOnce(ctx, t, objects, log, depth)
		return err
	})
	return h, err
}

func checkOnce(ctx context.Context, t *manifest.Topic, objects objstore.Store, log Salvager, depth Depth) (Health, error) {
	s, err := log.Salvage(ctx, true)
	switch {
	case err != nil:
		return Health{}, err
	case s.hasLostMetadata():
		return Health{Damage: s.Damage}, nil
	case s.Version < 0:
		_, isDelta := s.Own.(*delta.State)
		return checkWithoutLog(ctx, t, objects, log, isDelta)
	case s.Topic != string(t.ID()):
		return Health{}, nil
	}
	m, err := t.Latest(ctx)
	if err != nil {
		return Health{}, err
	}
	lineage, err := lineageOf(ctx, t, m, s)
	if err != nil {
		return Health{}, err
	}
	h := Health{Damage: s.Damage, IsOtherHistory: lineage == diverged, IsAhead: manifest.Version(s.Basis.Version) > m.Version}
	if s.IsPartial {
		return h, nil
	}
	h.Rows.Valid = true
	for _, f := range s.Files {
		h.Rows.V += f.LiveRows()
	}
	causes, err := findDamage(ctx, objects, s, depth)
	if err == nil && len(causes) == 0 && depth >= CheckContents && lineage == unproven {
		h.IsOtherHistory, err = hidesRowsOf(ctx, t, m, objects, s)
	}
	if err != nil || len(causes) == 0 {
		return h, err
	}
	now, err := log.Salvage(ctx, true)
	if err != nil {
		return Health{}, err
	}
	if now.ID != s.ID || now.Version != s.Version {
		return Health{}, ErrConflict
	}
	h.Damage = append(h.Damage, damageOf(causes)...)
	return h, nil
}

// checkWithoutLog looks at a folder that has no log. A first run that was killed leaves files in such a folder, but only
// for the first version. A file of the topic for a later version shows that the log is lost.
func checkWithoutLog(ctx context.Context, t *manifest.Topic, objects objstore.Store, log Salvager, isDelta bool) (Health, error) {
	for e, err := range objects.List(ctx, "d/", "") {
		if err != nil {
			return Health{}, err
		}
		if version, _ := VersionOf(e.Key); version == 0 || !fileName().MatchString(e.Key) {
			continue
		}
		footer, err := parquet.ReadFooter(objstore.NewReader(ctx, objects, e.Key, e.Bytes), e.Bytes)
		if isLoss(err) {
			continue
		}
		if err != nil || footer.Metadata[metaTopic] != string(t.ID()) {
			return Health{}, err
		}
		if isDelta == (len(footer.FieldIDs) > 0) {
			return Health{}, nil // the folder has a table in the other format
		}
		now, err := log.Salvage(ctx, true)
		if err != nil || now.Version >= 0 {
			return Health{}, cmp.Or(err, ErrConflict)
		}
		return Health{Damage: []Damage{{Object: e.Key, Cause: "the log that had this file is missing"}}}, nil
	}
	return Health{}, nil
}

// hidesRowsOf reports whether a table hides rows that m shows. Release 0.3.0 could leave such a table after
// a restore of the store.
func hidesRowsOf(ctx context.Context, t *manifest.Topic, m *manifest.Manifest, objects objstore.Store, s *Snapshot) (bool, error) {
	intact := *s
	intact.Damage = nil
	r := &run{topic: t, objects: objects, m: m, snapshot: &intact}
	pairs, err := r.pairs(ctx)
	if err == nil {
		err = r.dropUntrusted(ctx, pairs)
	}
	if isLoss(err) || errors.Is(err, manifest.ErrMissing) {
		err = fmt.Errorf("%w: %v", ErrConflict, err) // a purge or a collection has gone on
	}
	return r.result.HadOtherHistory, err
}

// dropDamaged takes the damaged files away from the pairs. If a file only seems lost because another writer
// has gone on, the commit of this run is refused.
func (r *run) dropDamaged(ctx context.Context, pairs []*pair) error {
	depth := r.options.Check
	if len(r.snapshot.Damage) > 0 {
		depth = max(depth, CheckSizes)
	}
	if depth == CheckNothing || !slices.ContainsFunc(pairs, func(p *pair) bool { return p.file != nil }) {
		return nil
	}
	causes, err := findDamage(ctx, r.objects, r.snapshot, depth)
	if err != nil {
		return err
	}
	for _, p := range pairs {
		if p.file != nil && (causes[p.file.object()] != "" || causes[p.file.Vector.Key] != "") {
			p.file = nil
		}
	}
	r.noteDamage(damageOf(causes))
	return nil
}

func (r *run) noteDamage(found []Damage) {
	if r.result.Repaired == 0 && len(found) > 0 {
		r.result.FirstDamage = found[0]
	}
	r.result.Repaired += len(found)
}

func damageOf(causes map[string]string) (all []Damage) {
	for _, key := range slices.Sorted(maps.Keys(causes)) {
		all = append(all, Damage{Object: key, Cause: causes[key]})
	}
	return all
}

func (f *File) object() string { return cmp.Or(f.key, f.Path) }

// wantedSize is the size that the log gives an object. Of Delta's vectors it only says where each ends.
type wantedSize struct {
	bytes   int64
	isExact bool
}

// findDamage returns what is wrong with the files and vectors of a snapshot, by the keys of their objects.
func findDamage(ctx context.Context, objects objstore.Store, s *Snapshot, depth Depth) (map[string]string, error) {
	wanted := make(map[string]wantedSize)
	for _, f := range s.Files {
		wanted[f.object()] = wantedSize{f.Size, true}
		if v := f.Vector; v.ObjectBytes > 0 {
			wanted[v.Key] = wantedSize{v.ObjectBytes, true}
		} else {
			wanted[v.Key] = wantedSize{bytes: max(wanted[v.Key].bytes, v.Offset+v.Bytes)}
		}
	}
	// Other engines can add files outside the folder.
	maps.DeleteFunc(wanted, func(key string, _ wantedSize) bool { return objstore.CheckKey(key) != nil })
	causes, unlisted := make(map[string]string), maps.Clone(wanted)
	if !s.IsUnlisted {
		err := compareListing(ctx, objects, unlisted, causes)
		if err != nil && !errors.Is(err, objstore.ErrDenied) && !errors.Is(err, errors.ErrUnsupported) {
			return nil, err
		}
	}

	// A listing can be behind, so only a read shows that an object is missing.
	var reads []probe
	for _, key := range slices.Sorted(maps.Keys(unlisted)) {
		reads = append(reads, probe{key, func(ctx context.Context) error {
			return objects.ReadAt(ctx, key, make([]byte, 1), max(0, wanted[key].bytes-1))
		}})
	}
	if depth >= CheckContents {
		for _, f := range s.Files {
			reads = append(reads, contentProbes(objects, f, depth)...)
		}
	}
	reads = slices.DeleteFunc(reads, func(p probe) bool { return wanted[p.key] == wantedSize{} })
	return causes, runProbes(ctx, reads, causes)
}

// compareListing deletes the objects from wanted that are listed, and notes those that have a wrong size.
func compareListing(ctx context.Context, objects objstore.Store, wanted map[string]wantedSize, causes map[string]string) error {
	if len(wanted) == 0 {
		return nil
	}
	// The log is often the larger part of the folder, and lies before or after the files.
	keys := slices.Sorted(maps.Keys(wanted))
	first, last := keys[0], keys[len(keys)-1]
	for e, err := range objects.List(ctx, "", first[:len(first)-1]) {
		if err != nil || e.Key > last {
			return err
		}
		want, isWanted := wanted[e.Key]
		if isWanted && (e.Bytes < want.bytes || want.isExact && e.Bytes != want.bytes) {
			causes[e.Key] = fmt.Sprintf("it has %d bytes, want %d", e.Bytes, want.bytes)
		}
		delete(wanted, e.Key)
	}
	return nil
}

// probe is a read that fails if an object is damaged.
type probe struct {
	key  string
	read func(context.Context) error
}

func contentProbes(objects objstore.Store, f *File, depth Depth) (all []probe) {
	if SegmentOf(f.Path) != "" { // other engines can write other formats
		all = append(all, probe{f.object(), func(ctx context.Context) error {
			file := objstore.NewReader(ctx, objects, f.object(), f.Size)
			if depth >= CheckPages {
				return parquet.CheckPages(file, f.Size)
			}
			_, err := parquet.ReadFooter(file, f.Size)
			return err
		}})
	}
	if f.Vector.Bytes > 0 && !f.IsAltered {
		all = append(all, probe{f.Vector.Key, func(ctx context.Context) error {
			_, err := readVector(ctx, objects, f.Vector)
			return err
		}})
	}
	return all
}

// runProbes makes the reads, and adds what they show to causes.
func runProbes(ctx context.Context, probes []probe, causes map[string]string) error {
	losses := make([]error, len(probes))
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(maxRequests)
	for i, p := range probes {
		g.Go(func() error {
			err := p.read(ctx)
			if isLoss(err) {
				losses[i], err = err, nil
			}
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	for i, err := range losses {
		switch key := probes[i].key; {
		case err == nil || causes[key] != "":
		case errors.Is(err, objstore.ErrNotFound):
			causes[key] = "it is missing"
		case errors.Is(err, objstore.ErrRange):
			causes[key] = "it is too short"
		default:
			causes[key] = "it cannot be read: " + err.Error()
		}
	}
	return nil
}

// isLoss reports whether a read has failed because of its object, and not because of the store.
func isLoss(err error) bool {
	return errors.Is(err, objstore.ErrNotFound) || errors.Is(err, objstore.ErrRange) || errors.Is(err, parquet.ErrFile) || errors.Is(err, ErrDamaged)
}

func readVector(ctx context.Context, objects objstore.Store, v Extent) (*roaring64.Bitmap, error) {
	const maxBytes = 1 << 30
	if v.Key == "" || v.Bytes <= 0 || v.Bytes > maxBytes {
		return nil, fmt.Errorf("%w: the log does not say where a deletion vector is", ErrUnsupported)
	}
	stored := make([]byte, v.Bytes)
	if err := objects.ReadAt(ctx, v.Key, stored, v.Offset); err != nil {
		return nil, err
	}
	return delta.DecodeVector(stored)
}
