package publish

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/ledgerfold/ledgerfold/delta"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// Log says which files and deleted rows a table has. Each format of tables has another one.
type Log interface {
	// Latest returns the newest version of the table.
	Latest(context.Context) (*Snapshot, error)

	// Commit makes the version after s. If another writer was faster, the error is ErrConflict, and
	// nothing has changed. After any other error, the commit may have been made.
	Commit(ctx context.Context, s *Snapshot, c Change) (*Snapshot, error)

	// Maintain deletes objects of the table that no reader needs. It is called at the end of each run, with the
	// newest version.
	Maintain(ctx context.Context, s *Snapshot, now time.Time) error

	// Purge deletes all objects of the table that s, which was just committed, does not need.
	Purge(ctx context.Context, s *Snapshot) error
}

// The errors of a Log.
var (
	// ErrKept says that a purge has left files that a tag or branch of the table needs.
	ErrKept = errors.New("the table keeps older files")

	ErrConflict    = delta.ErrConflict
	ErrUnsupported = delta.ErrUnsupported // another program has changed the table
)

// Snapshot is a version of a table. It must not be changed.
type Snapshot struct {
	Version int64                             // -1: there is no table
	ID      string                            // UUID of the table; "" if there is none
	Topic   string                            // id of the topic that made the table; "" if another program did
	Schema  string                            // text of the columns.Schema; "" if another program made the table
	Number  func(*arrow.Schema) *arrow.Schema // adds the parquet.FieldID of columns; nil: the format has none
	Files   []*File
	Own     any // what the Log knows besides

	// IsAltered says that another program has changed the table, so that its files may not have its columns.
	IsAltered bool

	// Required has the paths of the columns, and of their parts, that a user has made NOT NULL. The part of a list
	// is called element, and that of a map value. A run that would write a null there fails with ErrUnsupported.
	Required [][]string

	IsCopyOnWrite  bool // the last Change was
	ForbidsVectors bool // a user or a catalog has decided that the table gets no deletion vectors

	// KeepsFormat says that the table has a version of its format for deletion vectors, and can't go back.
	KeepsFormat bool

	// Measure returns the statistics that the table wants of a column, which has a rank from 0 on: tables
	// limit how many columns have any. Nil: none.
	Measure func(rank int, name string) Measure

	// HasStaleBounds reports whether the log has bounds of deleted files from before the erasure that made
	// a version of the topic. It need not look if PropertyErased has that version. Nil: it never has.
	HasStaleBounds func(ctx context.Context, erased int64) (bool, error)

	// Due returns when Maintain has work next, if it was just called and nothing is committed: zero for
	// never. Nil: that is not known.
	Due func(now time.Time) time.Time

	// Owner knows the Parquet files of runs that made no commit. Run sets it for Maintain and Purge.
	Owner delta.Owner
}

// File is a Parquet file of a table.
type File struct {
	Path    string // below the folder of the table
	Size    int64
	Rows    int64 // with the deleted ones
	Deleted int64

	Statistics *Statistics // only of a file that a Change adds; can be nil
	IsAltered  bool        // another program has deleted rows of it, or the log does not tell which it has

	missing string // a copy of its metaMissing, which saves a request; "" if the log has none
}

// LiveRows returns the number of rows that are not deleted.
func (f *File) LiveRows() int64 { return f.Rows - f.Deleted }

// Change is what a run changes.
type Change struct {
	ID           string // no other run has it
	Time         time.Time
	Topic, Name  string // id and name of the topic
	TopicVersion int64
	Schema       string // text of the columns.Schema
	Columns      *arrow.Schema
	Remove, Add  []*File
	Mark         []Marked
	Purge        bool // no reader may need an older version any more

	// IsCopyOnWrite says that the table is for readers that know no deletion vectors. It has none after the change.
	IsCopyOnWrite bool

	// Put stores an object of the log. If the commit fails, the object is deleted.
	Put func(ctx context.Context, key string, body objstore.Body) error

	erased int64 // see PropertyErased; 0: it stays as it is
}

// IsEmpty reports whether all files stay as they are.
func (c *Change) IsEmpty() bool { return len(c.Remove)+len(c.Add)+len(c.Mark) == 0 }

// The properties that a table must have.
const (
	PropertyTopic  = "ledgerfold.topic"
	PropertySchema = "ledgerfold.schema"
)

// PropertyCopyOnWrite is "true" while the table follows table_mode=copy-on-write. So deletion vectors
// are turned on again only if that setting has turned them off.
const PropertyCopyOnWrite = "ledgerfold.copy-on-write"

// Properties returns the properties that the change gives to the table.
func (c *Change) Properties() map[string]string {
	p := map[string]string{PropertyTopic: c.Topic, PropertySchema: c.Schema, PropertyCopyOnWrite: strconv.FormatBool(c.IsCopyOnWrite)}
	if c.erased > 0 {
		p[PropertyErased] = strconv.FormatInt(c.erased, 10)
	}
	return p
}

// Marked is a file of the table that gets another deletion vector.
type Marked struct {
	File *File
	Rows *roaring64.Bitmap // all that are deleted now
}
