package publish

import (
	"context"
	"strconv"
	"time"

	"github.com/ledgerfold/ledgerfold/delta"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// deltaLog is the log of a table of Delta Lake.
type deltaLog struct{ table delta.Table }

// DeltaApp is the writer under whose name the commits of a Delta table have the version of the topic.
const DeltaApp = "ledgerfold"

// maxTagBytes bounds the tag of a file, which the log repeats with each new deletion vector.
const maxTagBytes = 1 << 10

// NewDeltaLog returns the log of the table of Delta Lake in a folder.
func NewDeltaLog(folder objstore.Store) Log { return deltaLog{delta.Table{Objects: folder}} }

func (l deltaLog) Latest(ctx context.Context) (*Snapshot, error) {
	d, err := l.table.Latest(ctx)
	if err != nil {
		return nil, err
	}
	s := snapshotOf(d)
	s.HasStaleBounds = func(ctx context.Context, erased int64) (bool, error) {
		if d.Property(PropertyErased) == strconv.FormatInt(erased, 10) {
			return false, nil
		}
		key, err := l.table.StaleBounds(ctx, DeltaApp, erased)
		return key != "", err
	}
	return s, nil
}

func snapshotOf(d *delta.State) *Snapshot {
	if d == nil {
		return nil
	}
	s := &Snapshot{Version: d.Version, ID: d.ID(), Topic: d.Property(PropertyTopic), Schema: d.Property(PropertySchema), Own: d, Due: d.Due, Measure: deltaMeasure(d)}
	s.IsCopyOnWrite = d.Property(PropertyCopyOnWrite) == "true"
	s.Required = d.Required()
	s.ForbidsVectors = !s.IsCopyOnWrite && !d.AllowsVectors()
	for _, f := range d.Files {
		var deleted int64
		if f.Vector != nil {
			deleted = f.Vector.Cardinality
		}
		s.Files = append(s.Files, &File{Path: f.Path, Size: f.Size, Rows: f.Rows() + deleted, Deleted: deleted, IsAltered: d.IsAltered(f), missing: f.Tags[metaMissing]})
	}
	return s
}

func (l deltaLog) Commit(ctx context.Context, s *Snapshot, c Change) (*Snapshot, error) {
	was := s.Own.(*delta.State)
	known := make(map[string]*delta.File)
	for _, f := range was.Files {
		known[f.Path] = f
	}
	next := delta.Change{
		ID: c.ID, Time: c.Time, Schema: c.Columns, Name: c.Name, Properties: c.Properties(),
		App: DeltaApp, AppVersion: c.TopicVersion,
	}
	next.DropVectors, next.AllowVectors = c.IsCopyOnWrite && !s.IsCopyOnWrite, s.IsCopyOnWrite && !c.IsCopyOnWrite
	for _, f := range c.Remove {
		next.Remove = append(next.Remove, known[f.Path])
	}
	for _, f := range c.Add {
		stats, err := deltaStats(f)
		if err != nil {
			return nil, err
		}
		file := &delta.File{Path: f.Path, Size: f.Size, Modified: c.Time.UnixMilli(), Stats: stats}
		if f.missing != "" && len(f.missing) <= maxTagBytes {
			file.Tags = map[string]string{metaMissing: f.missing}
		}
		next.Add = append(next.Add, file)
	}
	vectors := was.NewVectors(c.ID)
	for _, m := range c.Mark {
		file := *known[m.File.Path]
		vector, err := vectors.Add(m.Rows)
		if err != nil {
			return nil, err
		}
		file.Vector = vector
		next.Remove, next.Add = append(next.Remove, known[m.File.Path]), append(next.Add, &file)
	}
	if !vectors.IsEmpty() {
		if err := c.Put(ctx, vectors.Key(), vectors.Body()); err != nil {
			return nil, err
		}
	}
	d, err := l.table.Commit(ctx, was, next)
	return snapshotOf(d), err
}

func (l deltaLog) Purge(ctx context.Context, s *Snapshot) error {
	return l.table.Purge(ctx, s.Own.(*delta.State).WithOwner(s.Owner))
}

func (l deltaLog) Maintain(ctx context.Context, s *Snapshot, now time.Time) error {
	return l.table.Maintain(ctx, s.Own.(*delta.State).WithOwner(s.Owner), now)
}
