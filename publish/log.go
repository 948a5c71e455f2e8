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

// Salvager is a Log that can continue a table of which it has lost parts.
type Salvager interface {
	// Salvage is Latest, but returns what is left of a damaged log, with Snapshot.Damage. A commit after that
	// snapshot repairs the log. With isThorough it takes more requests to notice losses that engines do not.
	Salvage(ctx context.Context, isThorough bool) (*Snapshot, error)
}

// Damage is an object of a table that is missing or cannot be read.
type Damage = delta.Damage

// The errors of a Log.
var (
	// ErrKept says that a purge has left objects that a tag, a branch or a property of the table keeps.
	ErrKept = delta.ErrKept

	// ErrDamaged says that objects of the table are missing or cannot be read. A run with Options.Check repairs that.
	ErrDamaged = delta.ErrDamaged

	// ErrPurgePending says that a purge has released the old files, and the catalog has not deleted them yet.
	// Run reports it as Result.IsPurgePending.
	ErrPurgePending = errors.New("the catalog has not deleted the older files yet")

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

	// Basis is the version of the topic that the table was last published from.
	Basis Basis

	// LogVersion numbers the newest object of the log in the folder of the table; 0 if a catalog has the log.
	LogVersion int64

	// Damage lists the lost objects of the log. If IsPartial is set, Files cannot be trusted. See Salvager.
	Damage    []Damage
	IsPartial bool

	// IsUnlisted says that the folder of the table cannot be listed.
	IsUnlisted bool

	// PurgesThrough is the version of the topic that a successful Purge answers for, if that is an earlier one than
	// was just published; otherwise 0.
	PurgesThrough int64

	// IsAltered says that another program has changed the table, so that its files may not have its columns, or that
	// an earlier release has left it in a form that engines misread. A run then commits even if nothing is new.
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

	// Fence commits a version without changes after a snapshot, so that no run that began before can commit. Its
	// error is ErrConflict if that is not the newest. Run sets it for Maintain and Purge.
	Fence func(context.Context, *Snapshot) error

	// needsCheckpoint reports whether Maintain would copy bounds into a new object. Only Delta tables have it.
	needsCheckpoint func(now time.Time) bool
}

// File is a Parquet file of a table.
type File struct {
	Path    string // below the folder of the table
	Size    int64
	Rows    int64 // with the deleted ones
	Deleted int64
	Vector  Extent // of its deletion vector, with size and checksum; zero if it has none in the folder

	Statistics *Statistics // only of a file that a Change adds; can be nil
	IsAltered  bool        // another program has deleted rows of it

	missing string // a copy of its metaMissing, which saves a request; "" if the log has none
	key     string // of its object, if that differs from Path

	prepared  *[]storedStatistics // of a file that Prepare has written, until the columns are known
	lacksRows bool                // the log does not have Rows
}

// Extent is a part of an object of the table.
type Extent struct {
	Key           string
	Offset, Bytes int64
	ObjectBytes   int64 // of the whole object; 0: not known
}

// LiveRows returns the number of rows that are not deleted.
func (f *File) LiveRows() int64 { return f.Rows - f.Deleted }

// Change is what a run changes.
type Change struct {
	ID           string // no other run has it
	Time         time.Time
	Topic, Name  string // id and name of the topic
	TopicVersion int64
	TopicCommit  int64  // see Basis
	ErasedIn     int64  // version of the topic's last erasure, or 0
	Schema       string // text of the columns.Schema
	Columns      *arrow.Schema
	Remove, Add  []*File
	Mark         []Marked // files that the table has, or some of Add
	Purge        bool     // no reader may need an older version any more

	// SourcePosition is recorded with the version under KeySourcePosition, unless it is empty.
	SourcePosition string

	// IsCopyOnWrite says that the table is for readers that know no deletion vectors. It has none after the change.
	IsCopyOnWrite bool

	// Put stores an object of the log. If the commit fails, the object is deleted.
	Put func(ctx context.Context, key string, body objstore.Body) error

	erased int64 // see PropertyErased; 0: it stays as it is

	// For the log of Delta Lake; both can be nil.
	awaitFiles func() error // returns when the files of Add are stored
	later      func(func()) // see Overlap.Later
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
