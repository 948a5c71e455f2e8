// Package publish keeps a table that has the last message of each key of a topic, or with fold=all every message.
//
//	result, err := publish.Run(ctx, topic, table, publish.Options{})
//
// Engines such as DuckDB, Polars and Spark query the table where it is. It is a table of Delta Lake,
// or of another format that has a Log. It has what was compacted:
// messages after the horizon come with the next compaction.
//
// Each compacted segment has one Parquet file in the table. Compaction never changes a segment,
// so the file stays, too. If later messages replace rows of the segment, these rows are in the
// deletion vector of the file. So what a run writes follows the new messages, not the size of the
// table. With the setting table_mode=copy-on-write, such a file is written again instead.
//
// A run changes the table by one commit. If it is stopped before that, the table is as it was.
// All that a run needs to know is in the table, so it can be done again, and by several processes
// at a time.
//
// To read the code: change.go finds out what is new, file.go makes a Parquet file, complete.go makes many at
// a time, mark.go finds their deleted rows, owned.go tells them from those of others, history.go and check.go
// decide which of them can be trusted, erased.go deals with erasures, points.go with transactions of a database,
// prepared.go with the files of a backfill, and log.go has what a format must do.
package publish

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/delta"
	"github.com/ledgerfold/ledgerfold/internal/store/conflict"
	"github.com/ledgerfold/ledgerfold/internal/util/exit"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Where to find it in this package:
//
//   - How a small cycle makes its table file while the compaction commits: early.go.
//   - A damaged table: check.go; Salvage in delta/read.go.

// ErrOtherTable says that there is a table that another topic or program has made.
var ErrOtherTable = exit.New(exit.Conflict, "there is a table that is not of this topic",
	"nothing was changed. Publish to another folder, or delete this one if nobody needs the table")

// Options can be empty.
type Options struct {
	// Replace makes Run replace a table of another topic. Otherwise this is an error.
	Replace bool

	// Purge makes Run commit a version even if nothing is new, and then delete all that only older
	// versions need. Queries of these fail. Messages that were erased from the topic are gone then.
	Purge bool

	// Rebuild makes Run write all files again. It also takes over a table that was published from another
	// history of the topic, which is ErrOtherHistory otherwise. Replace does that, too, but not in a catalog.
	Rebuild bool

	// Check says how closely Run looks for lost files, which it then writes again. A damaged log that
	// it cannot read is repaired in any case.
	Check Depth

	// Changed is a version that the caller has just committed, so that the table probably needs an update. It saves
	// a request, and can be nil.
	Changed *manifest.Manifest

	Overlap *Overlap // can be nil

	Log Log // nil: that of Delta Lake

	// Place is recorded with the topic, so that erasures reach the table. A Kind without an Address says that
	// it is in its manifest.TableFolder. With a zero Place, erasures only know that there is a table, and
	// wait for a run with Purge.
	Place manifest.Place

	MaxTries int // how often in a row a run may lose against other writers; 0: 5

	// Memory is how many bytes the process may use; 0: 1 GiB. With less, fewer files are written at a time, and
	// below 256 MiB they have smaller row groups. A single value takes several times its size in any case.
	Memory int64

	Progress Progress // can be nil
}

func (o Options) withDefaults(table objstore.Store) Options {
	if o.MaxTries == 0 {
		o.MaxTries = 5
	}
	if o.Memory <= 0 {
		o.Memory = 1 << 30
	}
	if o.Log == nil {
		o.Log = NewDeltaLog(table)
	}
	return o
}

// Progress counts the bytes that a run has written to its table. Several goroutines can call Add at once.
type Progress interface {
	Add(bytes int64)
}

// Result is what a run has done.
type Result struct {
	Topic        string            `json:"topic"`
	State        State             `json:"state"`
	Version      manifest.Version  `json:"version,string"` // of the topic
	Horizon      segments.Position `json:"horizon"`        // the table has the messages up to here, unless the state is one of waiting
	Last         segments.Position `json:"last"`           // the topic has messages up to here
	TableVersion int64             `json:"table_version"`
	Rows         int64             `json:"rows"` // of the table

	// SourcePosition is the position in the log of the source whose state the table has, such as an LSN of Postgres. It is
	// empty if the source has no such positions, if another writer has changed the topic since, and in a state of waiting.
	SourcePosition string `json:"source_position,omitempty"`

	// Keyless counts the compacted messages that have no row because they have no key. It is 0 with fold=all.
	Keyless int64 `json:"keyless,omitempty"`

	// Replaced counts the files that another program had written or changed, as OPTIMIZE does. The run
	// has taken them out of the table, and written the rows of the topic again.
	Replaced int `json:"replaced_files,omitempty"`

	// Repaired counts the objects of the table that were missing or damaged, and that it no longer needs.
	// FirstDamage is one of them.
	Repaired    int    `json:"repaired_objects,omitempty"`
	FirstDamage Damage `json:"-"`

	// HadOtherHistory says that the table was published from another history of the topic, as before its store was
	// restored from a backup. Now it has the rows of this one.
	HadOtherHistory bool `json:"other_history,omitempty"`

	// IsPurgePending says that the catalog deletes the files that the purge has released, and has not done so yet.
	// Erasures wait until a later purge finds them gone.
	IsPurgePending bool `json:"purge_pending,omitempty"`

	// LogVersion is that of the Snapshot after the run.
	LogVersion int64 `json:"-"`

	// Surprises describes, for people, the columns that are gone, have got another type, or lack the name of their field.
	Surprises string `json:"-"`

	// HasNewText says that one of the Surprises is a column that has become text.
	HasNewText bool `json:"-"`

	// UnfitField is the name of one of the fields that the run has written to _rest.
	UnfitField string `json:"-"`

	// Unparsed counts the written rows whose value begins like a JSON object and is none, so that it fills no columns of fields.
	Unparsed int64 `json:"unparsed,omitempty"`

	// NonObjects counts these rows, and in a table with columns of fields all others whose value is no object.
	NonObjects int64 `json:"-"`

	// KeepsFormat says that the table was made before table_mode=copy-on-write, and old readers still refuse it.
	KeepsFormat bool `json:"keeps_format,omitempty"`

	// Due is when a run should delete old files, even if nothing is new by then; zero: never, or not known.
	Due time.Time `json:"-"`

	// What was written: rows, among them those with something in the column _rest, and bytes of
	// files, deletion vectors and the commit.
	Wrote struct {
		Files int   `json:"files"`
		Rows  int64 `json:"rows"`
		Unfit int64 `json:"unfit"`
		Bytes int64 `json:"bytes"`
	} `json:"wrote"`

	// IsUnrecorded says that the store of the topic refused the record of Options.Place.
	IsUnrecorded bool `json:"unrecorded,omitempty"`
}

// State is what a run has come to.
type State string

// The states.
const (
	StatePublished        State = "published"
	StateAlreadyPublished State = "already_published" // the table had everything

	// In these states the compacted rows are no state that the source ever had, so the run has left the table as it
	// was, or has made none. Without a table, Result.TableVersion is -1.
	StateAwaitingSnapshot   State = "awaiting_snapshot"   // the first snapshot of the source is not complete
	StateAwaitingCompaction State = "awaiting_compaction" // the compaction has stopped between two consistent points
)

// IsWaiting reports whether the run could not bring the table up to date yet.
func (s State) IsWaiting() bool { return s == StateAwaitingSnapshot || s == StateAwaitingCompaction }

// Run brings a table up to date with what is compacted of a topic. Its files are in the store to.
// If that has no table yet, but other files, the error is ErrUsedFolder. Run deletes only files of the table.
//
// A topic with consistent points (see manifest.Point) is published only while its horizon is at one. Otherwise the state
// of the result is one of waiting, or with Options.Purge or Options.Rebuild the error is ErrInconsistent.
func Run(ctx context.Context, t *manifest.Topic, to objstore.Store, o Options) (Result, error) {
	o = o.withDefaults(to)
	a := &announcement{topic: t}
	defer o.Overlap.later(func() { a.end(ctx) })
	var early *earlyRead
	if o.Overlap != nil && o.Overlap.Meanwhile != nil {
		var err error
		if early, err = readEarly(ctx, a, o); err != nil {
			return Result{}, err
		}
	}
	isPurgeAsked := o.Purge
	// Another writer has committed, or what this one has read was compacted and collected.
	policy := conflict.Policy{On: []error{ErrConflict, manifest.ErrMissing, delta.ErrOvertaken}, MaxTries: o.MaxTries}
	var r *run
	try := func() error {
		r = &run{topic: t, objects: to, log: o.Log, options: o, announcement: a, isPurgeAsked: isPurgeAsked, early: early, announced: make(chan struct{})}
		early = nil
		err := r.run(ctx)
		isErased, checkErr := r.isErasedSince(ctx, err)
		if isErased {
			a.needsPurge, o.Purge = true, true
			return errErased
		}
		return cmp.Or(err, checkErr)
	}
	if err := policy.Retry(ctx, t, func() error {
		err := try()
		if err != nil && !policy.IsConflict(err) && isLoss(err) && o.Check < CheckContents {
			// A purge has deleted a file of the table, or it is damaged. The next try finds out.
			o.Check = CheckContents
			return try()
		}
		return err
	}); err != nil {
		return Result{}, fmt.Errorf("publish %q: %w", t.Name(), err)
	}
	if !r.result.State.IsWaiting() { // otherwise the announcement stays, and the upkeep of sync purges the table
		a.needsPurge = false
	}
	return r.result, nil
}

// run is one try.
type run struct {
	textColumns []manifest.TextColumn // that its commit of the schema records

	topic   *manifest.Topic
	objects objstore.Store // of the table
	log     Log
	options Options
	id      string // of the commit, and in the names of all objects that the run puts

	announcement *announcement // of all tries
	isPurgeAsked bool          // by the caller, and not because of an erasure

	early *earlyRead // nil: the run reads the table by itself

	m        *manifest.Manifest
	snapshot *Snapshot
	schema   columns.Schema

	lineage    lineage // of the snapshot
	mustCommit bool    // even if no file changes

	memory *semaphore.Weighted // for drafts, in bytes
	drafts int                 // whose results were taken

	uploads *errgroup.Group // of the last files, until they are awaited

	mu        sync.Mutex // for store
	put       []string   // keys of objects
	committed bool       // or maybe so

	isAnnouncing  atomic.Bool
	announced     chan struct{} // closed once announceErr is set
	announceErr   error
	hasWritten    bool // rows or their bounds may be in the table's folder
	hasMaintained bool // a checkpoint or a purge has followed the commit

	result Result
}

func (r *run) run(ctx context.Context) error {
	// The table is read first. So the topic is at least as new as what the table has.
	var err error
	if r.snapshot, err = r.readTable(ctx); err != nil {
		return err
	}
	if r.early != nil {
		r.id, r.drafts = r.early.id, len(r.early.drafts)
	} else {
		r.id = runID(r.topic.NewCommitID(), r.snapshot.Version+1)
	}
	if r.isWithoutOwner() {
		if err := r.checkFolder(ctx); err != nil {
			return err
		}
	}
	if r.options.Changed != nil {
		if err := r.announcement.begin(ctx, r.options.Changed); err != nil {
			return err
		}
	}
	if r.m, err = r.readTopic(ctx); err != nil {
		return err
	}
	if err := r.m.CheckWritable(); err != nil {
		return err
	}
	if r.schema, err = r.m.TableColumns(ctx); err != nil {
		return err
	}
	r.result = Result{Topic: r.topic.Name(), State: StateAlreadyPublished, Version: r.m.Version, Horizon: r.m.Horizon, Last: r.m.Last}
	point, isConsistent := r.m.HorizonPoint()
	if !isConsistent {
		return r.wait()
	}
	r.result.SourcePosition = point.Source
	r.noteDamage(r.snapshot.Damage)
	r.mustCommit = len(r.snapshot.Damage) > 0 || r.options.Rebuild || r.isAuditedWrong()
	if err := r.recordPlace(ctx); err != nil {
		return err
	}
	next := r.snapshot
	c, err := r.change(ctx)
	if err == nil && c != nil {
		next, err = r.commit(ctx, c)
	}
	if err = cmp.Or(err, r.awaitUploads()); err != nil {
		r.discard(ctx)
		return err
	}
	r.result.TableVersion, r.result.LogVersion = next.Version, next.LogVersion
	r.result.Keyless -= r.result.Rows
	r.result.KeepsFormat = next.KeepsFormat && next.IsCopyOnWrite
	if next.Due != nil {
		r.result.Due = next.Due(r.topic.Now())
	}
	if err := r.recordID(ctx, next); err != nil {
		return err
	}
	if err := r.recordRepair(ctx); err != nil {
		return err
	}
	return r.cleanUp(ctx, next)
}

// latest returns the newest version of a table, or what is left of it.
func latest(ctx context.Context, log Log, isThorough bool) (*Snapshot, error) {
	if s, ok := log.(Salvager); ok {
		return s.Salvage(ctx, isThorough)
	}
	return log.Latest(ctx)
}

// cleanUp purges or maintains the table, whose newest version is s.
func (r *run) cleanUp(ctx context.Context, s *Snapshot) error {
	owned, now := *s, r.topic.Now()
	owned.Owner, owned.Fence = r, r.fence
	r.hasMaintained = r.options.Purge || s.needsCheckpoint != nil && s.needsCheckpoint(now)
	if r.hasMaintained {
		if err := r.beforeWrite(ctx); err != nil {
			return err
		}
	}
	if !r.options.Purge {
		return r.log.Maintain(ctx, &owned, now)
	}
	switch err := r.log.Purge(ctx, &owned); {
	case errors.Is(err, ErrPurgePending):
		r.result.IsPurgePending = true
		return nil
	case errors.Is(err, ErrKept) && !r.isPurgeAsked:
		return nil // the erasure reports what is left
	case err != nil:
		return err
	}
	return r.recordPurge(ctx, s)
}

// fence commits a version after s that changes nothing.
func (r *run) fence(ctx context.Context, s *Snapshot) error {
	if err := r.beforeWrite(ctx); err != nil {
		return err
	}
	schema := r.schema.Arrow()
	if s.Number != nil {
		schema = s.Number(schema)
	}
	_, err := r.log.Commit(ctx, s, Change{
		ID: runID(r.topic.NewCommitID(), s.Version+1), Time: r.topic.Now(), Topic: s.Topic, Name: r.topic.Name(),
		TopicVersion: int64(r.m.Version), TopicCommit: digestOf(r.m.Commit), ErasedIn: int64(r.m.ErasedIn),
		Schema: s.Schema, Columns: schema, IsCopyOnWrite: s.IsCopyOnWrite, Put: r.store, SourcePosition: r.result.SourcePosition,
	})
	return err
}

// columns returns the columns as the format of the table wants them in its files.
func (r *run) columns() *arrow.Schema {
	if r.snapshot.Number == nil {
		return r.schema.Arrow()
	}
	return r.snapshot.Number(r.schema.Arrow())
}

// pathOf returns the path of the nth file of a run, as that of a segment:
//
//	d/<job>/<name>_<place>.arrow.<run>_v<version of the table>-<n>.parquet
func (r *run) pathOf(s *manifest.Segment, n int) string {
	return fmt.Sprintf("%s.%s-%d.parquet", s.Object, r.id, n)
}

// SegmentOf returns the object of the segment of a file, or "" if another program has written it.
func SegmentOf(path string) string {
	name, _, ok := strings.Cut(path, ".arrow.")
	if !ok {
		return ""
	}
	return name + ".arrow"
}

// keepSchema keeps a schema that was widened with the topic, for other tables and for readers.
func (r *run) keepSchema(ctx context.Context, s *columns.Schema) error {
	known, err := r.m.TableColumns(ctx)
	inferred := s.Inferred()
	getsTypes := r.m.Schema != "" && !inferred.IsPlain()
	if err != nil || (known.Equal(s) && !getsTypes && len(r.textColumns) == 0) {
		return err
	}
	_, err = r.topic.Commit(ctx, manifest.Change{Edit: manifest.Widen{Schema: inferred, Texts: r.textColumns}})
	return err
}

func (r *run) commit(ctx context.Context, c *Change) (*Snapshot, error) {
	if err := r.beforeWrite(ctx); err != nil {
		return nil, err
	}
	// The log of Delta Lake puts its deletion vectors while the last files are on their way.
	c.awaitFiles, c.later = r.awaitUploads, r.options.Overlap.later
	if _, isDelta := r.log.(deltaLog); !isDelta {
		if err := r.awaitUploads(); err != nil {
			return nil, err
		}
	}
	next, err := r.log.Commit(ctx, r.snapshot, *c)
	if uploadErr := r.awaitUploads(); uploadErr != nil {
		return nil, uploadErr // no commit was tried
	}
	r.committed = !errors.Is(err, ErrConflict) && !errors.Is(err, ErrUnsupported)
	if r.committed && !errors.Is(err, delta.ErrOvertaken) {
		r.announcement.noteWrite(err)
	}
	if err == nil {
		r.result.State = StatePublished
	}
	return next, err
}

// store puts an object of the table.
func (r *run) store(ctx context.Context, key string, body objstore.Body) error {
	if err := r.beforeWrite(ctx); err != nil {
		return err
	}
	r.mu.Lock()
	r.put = append(r.put, key)
	r.result.Wrote.Bytes += body.Size()
	r.mu.Unlock()
	err := r.objects.Put(ctx, key, body)
	if errors.Is(err, objstore.ErrExists) {
		err = nil // the store has received the request twice: no other run has this id
	}
	r.announcement.noteWrite(err)
	if err == nil && r.options.Progress != nil {
		r.options.Progress.Add(body.Size())
	}
	return err
}

// discard deletes what the run has put, unless the table may have it. What is left is collected
// later.
func (r *run) discard(ctx context.Context) {
	if r.committed {
		return
	}
	for _, key := range r.put {
		limited, cancel := cleanupContext(ctx)
		err := r.objects.Delete(limited, key)
		cancel()
		if errors.Is(err, context.DeadlineExceeded) {
			return
		}
	}
}

// cleanupContext returns the context for one request that is also sent after ctx has ended. Without its deadline, a store
// that throttles could hold a job for minutes after the job's own deadline or a signal.
func cleanupContext(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), 20*time.Second)
}
