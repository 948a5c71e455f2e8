package source

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/ingest/schema"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Env connects an import with its program. Only Store is required.
type Env struct {
	Store  objstore.Store // of the topics
	Topics manifest.Env
	Create bool      // missing topics are created, with the defaults of the store
	Stdin  io.Reader // nil: there is none
	Writer string    // name of the program, which segments keep
	Log    Logger

	MaxMemory int64 // of the process, in bytes; 0: unknown

	// Each calls work for each of the topics that an input goes to. Without it they are opened in Store, and a
	// failing one does not hold up the others.
	Each func(ctx context.Context, topics []string, work Work) error

	// Done gets the result of each topic whose input was read to its end, also with rejects.
	Done func(*Result) error

	// Paths counts the records that are read in batches, and the others. It can be nil.
	Paths *record.Paths

	// Doubted gets the first doubt of each kind that an import or a dry run finds. If it is nil, Log gets a warning.
	Doubted func(manifest.Doubt)

	// NeedsKeys says that the topic has a table, so records without a key are a doubt.
	NeedsKeys bool

	// NewSettings tells a dry run how a topic that does not exist yet will differ from the store's defaults, as in "fold=all".
	NewSettings []string

	// Again waits until a live source is to be read again. Without it the source is read once.
	Again func(context.Context) error

	// A resync imports into a scratch topic with these. ResyncOf is the version of the real topic, and Omit and OmitsNone are
	// those of ingest.Settings. Each may be nil. A source must not acknowledge what a scratch topic has.
	ResyncOf  *manifest.Manifest
	Omit      func(ctx context.Context, source string, rec *format.Record, message int) (bool, error)
	OmitsNone func(ctx context.Context, source string, b *record.ColumnBatch) (bool, error)
	RejectsOf *RejectsOf
	Schemas   *SchemaReplay

	// AlsoDrop is not nil if a resync imports the backlog of a database with the topic's earlier options. It has the new drop.
	AlsoDrop []string

	// ConfirmUndo is called before the comparison with a database or an export returns the rows of a restore or a manual import to those of
	// the source. Its error stops the import. It must not wait for a person, because a database holds a snapshot meanwhile. It can be nil.
	ConfirmUndo func() error

	// OnKeyChange says what happens when the primary key of a change stream changes. By default the import stops.
	OnKeyChange KeyChangePolicy

	// BacklogBytes is the size in the source of all that is going to be imported, if the source does not know it; else 0.
	BacklogBytes int64

	// MergeBytes bounds the records of merged partitions that wait for their turn; see kafka.MergeSettings.
	MergeBytes int64

	// Stop is asked wherever the import of a Source can end without a loss of work, and true ends it. A snapshot has
	// no such place. It can be nil.
	Stop func() bool

	// IsAudit says that the import is compared with ResyncOf, and replaces nothing. So it must write values as that topic does.
	IsAudit bool

	// Miscounted, if it is not nil, makes an import count the records of each file a second time, with code of its own. It is told of each
	// file that has more of them than the import has stored, skipped or rejected. The import must be into an empty topic.
	Miscounted func(file string, has, accounted int64)

	// Progress starts a display for so many bytes, or for an unknown number if it is 0.
	Progress func(topic string, bytes int64) (add func(bytes int64), stop func())

	// Bucket opens a bucket with inputs. Without it credentials come from the environment, as those of stores.
	Bucket func(ctx context.Context, address string) (objstore.Store, error)

	// Grace returns the context of commits, which may end later than that of reading. A commit that is cut
	// short has an unknown outcome.
	Grace func(context.Context) (context.Context, func())

	// Closing outlasts an import that is stopped, and is for recording what it has left unread. It can be nil.
	Closing context.Context
}

// RejectsOf keeps the rejects of an import as those of another topic, in the store of Env. Without a Topic they are dropped.
type RejectsOf struct {
	Topic *manifest.Topic
	Env   Env

	// Hold gets the rejects instead, unless it is nil.
	Hold func(context.Context, []segments.Message) error
}

// Work adds an input to a topic. After an error the result is what was added before.
type Work func(*manifest.Topic) (Result, error)

// Logger takes what people should know. A *slog.Logger is one.
type Logger interface {
	Info(message string, attributes ...any)
	Warn(message string, attributes ...any)
}

// Result is what an import has added to one topic.
type Result struct {
	ingest.Result
	Topic   string
	Deleted int64        // keys that a snapshot lacks
	Lag     Lag          // what it has left in the input, also after an error
	Files   []FileResult // if the input is a set of files

	IsUnfinished bool // the import has succeeded, and has left work for the next cycle

	Doubts []manifest.Doubt // that the topic has after an import that was read to its end

	ScannedRows int64 // of a table that the import has read whole, unless Backlog has counted them

	Rekeyed int64 // rows that have got a new primary key

	// Repair says why the import has begun or continued to compare the topic with a database table, or is empty.
	Repair string

	// KeyChange says why RekeyOrReplace has deleted the rows, or is empty.
	KeyChange string
}

// FileResult is what an import did with one of several files.
type FileResult struct {
	File     string       `json:"file"`
	State    ingest.State `json:"state"`
	Messages int64        `json:"messages"`
}

func (e Env) withDefaults() Env {
	if e.Log == nil {
		e.Log = silent{}
	}
	if e.Each == nil {
		e.Each = e.each
	}
	if e.Done == nil {
		e.Done = func(*Result) error { return nil }
	}
	if e.Progress == nil {
		e.Progress = func(string, int64) (func(int64), func()) { return func(int64) {}, func() {} }
	}
	if e.Bucket == nil {
		e.Bucket = openBucket
	}
	if e.Grace == nil {
		e.Grace = func(ctx context.Context) (context.Context, func()) { return ctx, func() {} }
	}
	return e
}

func (e Env) each(ctx context.Context, topics []string, work Work) (all error) {
	for _, name := range topics {
		t, err := e.OpenTopic(ctx, name, e.Create)
		if err == nil {
			_, err = work(t)
		}
		all = errors.Join(all, err)
	}
	return all
}

// OpenTopic opens a topic of the store, and creates it if it is missing and create is set.
func (e Env) OpenTopic(ctx context.Context, name string, create bool) (*manifest.Topic, error) {
	if create {
		return manifest.OpenOrCreate(ctx, e.Store, manifest.NewTopic{Name: name}, e.Topics)
	}
	return manifest.Open(ctx, e.Store, name, e.Topics)
}

// Now returns the time at which the topics are written.
func (e Env) Now() time.Time {
	if e.Topics.Now != nil {
		return e.Topics.Now()
	}
	return time.Now()
}

type silent struct{}

func (silent) Info(string, ...any) {}
func (silent) Warn(string, ...any) {}

// Job is options with their environment. Its inputs share their decoders.
type Job struct {
	Options
	Env      Env
	decoders map[[2]string]*schema.Decoder // by schema file and registry
}

// NewJob returns the job of valid options.
func NewJob(o Options, env Env) *Job {
	return &Job{Options: o, Env: env.withDefaults(), decoders: make(map[[2]string]*schema.Decoder)}
}

// LatestOf returns the latest version of a topic, or nil if there is no such topic.
func (j *Job) LatestOf(ctx context.Context, name string) (*manifest.Manifest, error) {
	t, err := j.Env.OpenTopic(ctx, name, false)
	if errors.Is(err, manifest.ErrTopicNotFound) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	return t.Latest(ctx)
}
