package publish

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/delta"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// deltaLog is the log of a table of Delta Lake.
type deltaLog struct{ table delta.Table }

// DeltaApp is the writer under whose name the commits of a Delta table have the version of the topic.
const DeltaApp = "ledgerfold"

// The rest of the Basis is recorded under the names of two more writers. A table property would change the
// metadata with each commit, which fails the transactions of other engines. Earlier releases advance only
// DeltaApp, so the commit counts only while its own version is the same.
const (
	appCommit        = DeltaApp + ".commit"
	appCommitVersion = DeltaApp + ".commit.version"
)

// maxTagBytes bounds the tag of a file, which the log repeats with each new deletion vector.
const maxTagBytes = 1 << 10

// sparksOwnColumns are those that Spark adds to a scan in order to apply deletion vectors. It cannot read a table that has
// both vectors and a column with such a name. Delta Lake cannot rename a column without column mapping, so such a table
// keeps its names and gets no vectors.
var sparksOwnColumns = []string{"_metadata", "_tmp_metadata_row_index", "__delta_internal_is_row_deleted", "__delta_internal_row_index"}

func isNamedLikeSparksOwn(c columns.Column) bool {
	return slices.ContainsFunc(sparksOwnColumns, func(name string) bool { return strings.EqualFold(name, c.Name) })
}

// NewDeltaLog returns the log of the table of Delta Lake in a folder.
func NewDeltaLog(folder objstore.Store) Log { return deltaLog{delta.Table{Objects: folder}} }

func (l deltaLog) Latest(ctx context.Context) (*Snapshot, error) {
	d, err := l.table.Latest(ctx)
	if err != nil {
		return nil, err
	}
	return l.withBounds(d), nil
}

func (l deltaLog) Salvage(ctx context.Context, isThorough bool) (*Snapshot, error) {
	d, err := l.table.Salvage(ctx, isThorough)
	if err != nil {
		return nil, err
	}
	return l.withBounds(d), nil
}

// withBounds returns a snapshot that can look for stale bounds, unless these could not be deleted anyway.
func (l deltaLog) withBounds(d *delta.State) *Snapshot {
	s := snapshotOf(d)
	if d.KeepsLog() {
		return s
	}
	s.HasStaleBounds = func(ctx context.Context, erased int64) (bool, error) {
		if d.Property(PropertyErased) == strconv.FormatInt(erased, 10) {
			return false, nil
		}
		key, err := l.table.StaleBounds(ctx, DeltaApp, erased)
		return key != "", err
	}
	return s
}

func deltaBasis(d *delta.State) (o Basis) {
	o.Version, _ = d.AppVersion(DeltaApp)
	if v, ok := d.AppVersion(appCommitVersion); ok && v == o.Version {
		o.Commit, _ = d.AppVersion(appCommit)
	}
	o.IsStale = d.HasForeignAdds
	return o
}

func snapshotOf(d *delta.State) *Snapshot {
	if d == nil {
		return nil
	}
	s := &Snapshot{Version: d.Version, ID: d.ID(), Topic: d.Property(PropertyTopic), Schema: d.Property(PropertySchema), Own: d, Due: d.Due, Measure: deltaMeasure(d)}
	s.IsCopyOnWrite = d.Property(PropertyCopyOnWrite) == "true"
	s.Required = d.Required()
	s.ForbidsVectors = !s.IsCopyOnWrite && !d.AllowsVectors()
	s.Basis, s.LogVersion, s.needsCheckpoint = deltaBasis(d), d.Version, d.NeedsCheckpoint
	s.Damage, s.IsPartial = d.Damage, d.IsPartial
	for _, f := range d.Files {
		file := &File{Path: f.Path, Size: f.Size, IsAltered: d.IsAltered(f), missing: f.Tags[metaMissing], key: f.Key(), lacksRows: !f.HasRows()}
		if v := f.Vector; v != nil {
			const sizeAndChecksum = 8
			file.Deleted = v.Cardinality
			file.Vector = Extent{Key: v.Key(), Offset: int64(v.Offset), Bytes: int64(v.Bytes) + sizeAndChecksum}
		}
		file.Rows = f.Rows() + file.Deleted
		s.Files = append(s.Files, file)
	}
	return s
}

func (l deltaLog) Commit(ctx context.Context, s *Snapshot, c Change) (*Snapshot, error) {
	was := s.Own.(*delta.State)
	known := make(map[string][]*delta.File) // a damaged log can have a file with several vectors
	for _, f := range was.Files {
		known[f.Path] = append(known[f.Path], f)
	}
	next := delta.Change{
		ID: c.ID, Time: c.Time, Schema: c.Columns, Name: c.Name, Properties: c.Properties(),
		App: DeltaApp, AppVersion: c.TopicVersion,
		OtherApps: map[string]int64{appCommit: c.TopicCommit, appCommitVersion: c.TopicVersion},
	}
	if c.SourcePosition != "" {
		next.Info = map[string]string{KeySourcePosition: c.SourcePosition}
	}
	next.DropVectors, next.AllowVectors = c.IsCopyOnWrite && !s.IsCopyOnWrite, s.IsCopyOnWrite && !c.IsCopyOnWrite
	for _, f := range c.Remove {
		next.Remove = append(next.Remove, known[f.Path]...)
		delete(known, f.Path)
	}
	added := make(map[string]*delta.File)
	for _, f := range c.Add {
		stats, err := deltaStats(f)
		if err != nil {
			return nil, err
		}
		file := &delta.File{Path: f.Path, Size: f.Size, Modified: c.Time.UnixMilli(), Stats: stats}
		if f.missing != "" && len(f.missing) <= maxTagBytes {
			file.Tags = map[string]string{metaMissing: f.missing}
		}
		next.Add, added[f.Path] = append(next.Add, file), file
	}
	vectors := was.NewVectors(c.ID)
	for _, m := range c.Mark {
		vector, err := vectors.Add(m.Rows)
		if err != nil {
			return nil, err
		}
		if file := added[m.File.Path]; file != nil {
			file.Vector = vector
			continue
		}
		file := *known[m.File.Path][0]
		if !file.HasRows() {
			file.SetRows(m.File.Rows) // the format demands it of a file with a vector
		}
		file.Vector = vector
		next.Remove, next.Add = append(next.Remove, known[m.File.Path]...), append(next.Add, &file)
	}
	if !vectors.IsEmpty() {
		if err := c.Put(ctx, vectors.Key(), vectors.Body()); err != nil {
			return nil, err
		}
	}
	if c.awaitFiles != nil {
		if err := c.awaitFiles(); err != nil {
			return nil, err
		}
	}
	next.Later = c.later
	d, err := l.table.Commit(ctx, was, next)
	return snapshotOf(d), err
}

func (l deltaLog) Purge(ctx context.Context, s *Snapshot) error {
	return l.table.Purge(ctx, s.Own.(*delta.State).WithOwner(s.Owner))
}

func (l deltaLog) Maintain(ctx context.Context, s *Snapshot, now time.Time) error {
	return l.table.Maintain(ctx, s.Own.(*delta.State).WithOwner(s.Owner), now)
}
