// Package source is the contract between the systems that records come from and the jobs that import them.
//
//	Driver   finds the sources that options name: files, topics of Kafka, ledgers of Pulsar
//	Source   tells what a topic lacks of one of them, and imports it
//	Import   is the topic's side of that: how it is read, its rejects, its result
//
// Each system has a folder below this one, and a row in the table of package drivers. Package sourcetest proves
// the contract for each of them. docs/internals/architecture.md says how to add one.
//
// Where to find it:
//
//   - Detecting changed source options, or two sources for one topic: binding.go.
package source

import (
	"cmp"
	"context"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/util/names"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// Driver has the sources of one kind of address or format. It has no state.
type Driver interface {
	// Accepts reports whether options name a source of this driver. The first driver that accepts them gets them.
	Accepts(o *Options) bool

	// Definitions lists the driver's own options. They become flags, keys of sync files, and rows of the reference.
	Definitions() []Definition

	// Validate returns a UsageError if options do not go together. It makes no request.
	Validate(o *Options) error

	// Complete makes the relative paths of options begin in a folder, and fills in secrets from variables.
	Complete(o *Options, folder string, getenv func(string) string)

	// Describe tells what valid options stand for in a sync. It makes no request.
	Describe(o Options) (Description, error)

	// Discover returns the sources that options name. A pattern can have none. They may use shared until it is closed.
	Discover(ctx context.Context, o Options, shared *Shared) ([]*Match, error)

	// Ingest is "compact ingest": it imports all that the job names into a topic, or into several that are named
	// after it. It creates no topic for an input that does not exist.
	Ingest(ctx context.Context, job *Job, topic string) error
}

// Description is what a sync knows of a source without asking it.
type Description struct {
	// Name is the name or the pattern that the source's own system has for it. It can be empty.
	Name string

	// DefaultPrefix is a beginning of names that people may leave out, as the schema public of Postgres.
	DefaultPrefix string

	// Service is equal for sources that are discovered in the same place.
	Service string

	// Parent is the Service of a pattern that would find this source, too, if that is another one.
	Parent string

	// Group is equal for sources that are read in one pass, and empty for others. It is the key of their Group in Shared.
	Group string

	// Account tells two services apart that have the same address in a sync file. It may be empty.
	Account string

	// Slot is the name of the replication slot that the source reads, if it has one.
	Slot string

	HasPartitions bool // the source can have several, which are merged or become a Match each
	IsBroker      bool // it can be followed, and discovering it can take until a connection times out

	// TopicName returns the default topic for the name of a Match. Nil is that name.
	TopicName func(name string) string

	// Contains reports whether the source would read the files at an address. It may be nil.
	Contains func(address string, isFile bool) bool
}

// TopicFor returns the topic for the name of a Match. Each * of template stands for what the same * of the pattern has
// matched. An empty template gives the default topic.
func (d Description) TopicFor(template, name string) string {
	switch {
	case template == "" && d.TopicName != nil:
		return d.TopicName(name)
	case template == "":
		return name
	case !strings.Contains(template, "*"):
		return template
	}
	parts, matched := strings.Split(template, "*"), names.Pattern(d.Name).FindStringSubmatch(name)
	for i := 1; i < min(len(parts), len(matched)); i++ {
		parts[i] = matched[i] + parts[i]
	}
	return strings.Join(parts, "")
}

// Source is an input that is imported into one topic again and again. Any number of processes may do that at once,
// and each may be killed at any moment: every record is added exactly once and in order.
type Source interface {
	// Backlog compares the source with a version, which is nil if there is no topic yet. It reads no records, and
	// writes nothing. isImported reports whether the version is known to have all of a Backlog.State, which saves requests.
	Backlog(ctx context.Context, job *Job, m *manifest.Manifest, isImported func(state string) bool) (Backlog, error)

	// Import adds what the topic lacks, through the end that the source has now. If there is nothing to add, it commits
	// nothing. It returns an error if the source no longer continues what the topic has.
	Import(ctx context.Context, to *Import) error

	// DryRun returns the error that Import would, as far as that can be told without writing. to is nil if there
	// is no topic yet.
	DryRun(ctx context.Context, job *Job, to *Import) error
}

// Successor is a Source that can take over where another one has stopped, as a broker does after offloaded ledgers.
type Successor interface {
	// Continues reports whether it goes on with the same log that a version has from another source.
	Continues(ctx context.Context, m *manifest.Manifest) (bool, error)
}

// Departing is a Source that a Group can find after it has lost its name.
type Departing interface {
	// IsGone reports whether the topic no longer follows the source, apart from its last records. It is known after Group.Read.
	IsGone() bool
}

// Positioned is a Source that is read at one position of its system in each pass of its Group.
type Positioned interface {
	// IsAt reports whether a version is at that position, given that an import of this pass has come to its end before.
	IsAt(m *manifest.Manifest) bool
}

// Counter is a Positioned source that can count its rows without importing them. An audit uses that as a second opinion.
type Counter interface {
	// CountRows returns how many rows an import into an empty topic would find in this pass.
	CountRows(ctx context.Context) (int64, error)
}

// Subscriber is a Source whose system keeps records until an import acknowledges them.
type Subscriber interface {
	// Unsubscribe removes what makes the system keep them, and returns its name. m is nil if the topic does not exist.
	// The next Import subscribes again.
	Unsubscribe(ctx context.Context, job *Job, m *manifest.Manifest) (name string, _ error)
}

// Unsubscriber is a Driver whose sources share what makes their system keep records.
type Unsubscriber interface {
	// Unsubscribe removes that, and returns its name. topic may be empty, or not exist. It calls approve once it has looked at the
	// server, also if there is nothing to remove, and stops at its error.
	Unsubscribe(ctx context.Context, job *Job, topic string, approve func(Slot) error) (name string, _ error)
}

// Slot is what an Unsubscriber has found.
type Slot struct {
	ID, Name string // see SlotID

	// HasOtherReader says that it exists, and that this store has not left it at its position.
	HasOtherReader bool
}

// SlotID identifies a replication slot among all servers, also if its server gets another address.
func SlotID(system, name string) string { return system + "/" + name }

// Backlog is what a topic lacks of a source.
type Backlog struct {
	Lag
	HasWork bool   // an import has something to add, to note or to refuse
	IsEmpty bool   // the source has nothing so far, as a folder without files
	State   string // stays the same as long as the source does

	// IsRefused comes with an error that names a table of the source which cannot be followed. Its topic is created empty, so
	// that the list of topics has every table.
	IsRefused bool

	Absence  string // why it is empty, unless it is a folder
	Position string // in the log of a database, at which the topic stands once it has the backlog

	ScannedRows int64 // that a database has read to tell the backlog

	RecordBytes  int64 // a generous estimate of the mean size of its messages; 0: unknown
	IsCompressed bool  // Bytes is a fraction of the size of its messages

	// Listing is what the driver has found, or nil. An import that follows at once gets it, and need not look again.
	Listing any
}

// Match is a source that a driver has discovered.
type Match struct {
	Name    string // see Description.Name; no pattern
	Suffix  string // for the name of its topic, if it is one of several partitions
	Options Options
	Source  Source

	// A sync sets these, so that the topic is bound to its source; see Binding. Without a Place it is not.
	Place     string // identifies the source
	From      string // names it for people, without secrets
	IsLog     bool   // its cursor has the name that manifest.Manifest.LogName gives it
	WasSynced bool   // an earlier cycle has read it into the topic
	IsFormer  bool   // Group.Follow has found it, so the topic keeps its place

	SchemaOrigin string // a sync sets it to SchemaOriginOf the Place and the Options

	looked looked // by the last Backlog
}

// IsFirstPartition reports whether the match is the first of several partitions.
func (m *Match) IsFirstPartition() bool { return m.Suffix != "" && m.Options.Format.Partition.V == 0 }

// Backlog is Source.Backlog. If the topic does not match the options, the error is ErrRebound, and the backlog is still known.
func (m *Match) Backlog(ctx context.Context, env Env, version *manifest.Manifest, isImported func(state string) bool) (Backlog, error) {
	b, err := m.Source.Backlog(ctx, NewJob(m.Options, env), version, isImported)
	m.looked = looked{}
	if err == nil && version != nil && b.HasWork {
		m.looked = looked{b.Listing, version.Version, time.Now()}
	}
	b.Listing = nil
	if err != nil || version == nil || version.Last.IsNone() || m.Place == "" {
		return b, err
	}
	r, err := m.Rebind(ctx, version)
	if err != nil {
		return b, err
	}
	// The doubt outlasts its cause if an import was killed before settleDeleteColumn.
	maySettle := version.HasDoubt(manifest.DoubtDeleteColumn) && r.Memory.Markers.AreFound()
	b.HasWork = b.HasWork || !b.IsEmpty && (maySettle || r.text != r.Next.Text())
	return b, r.refusal(&m.Options, version)
}

// Import is Source.Import for an open topic. After an error the result is what was added before.
func (m *Match) Import(ctx context.Context, env Env, t *manifest.Topic) (Result, error) {
	return NewJob(m.Options, env).importInto(ctx, t, func(to *Import) error {
		if err := to.bind(ctx, m); err != nil {
			return err
		}
		to.Listing, to.schemaOrigin = m.looked.take(to.Latest), m.SchemaOrigin
		return m.Source.Import(ctx, to)
	})
}

// looked is a Backlog.Listing that was made after a version had been read.
type looked struct {
	listing any
	version manifest.Version
	at      time.Time
}

// take returns the listing once, or nil if it is stale. It must not be older than the topic, or files that an overlapping job has
// imported would seem to be gone.
func (l *looked) take(latest *manifest.Manifest) any {
	was := *l
	*l = looked{}
	if was.version != latest.Version || time.Since(was.at) > time.Second {
		return nil
	}
	return was.listing
}

// DryRun is Source.DryRun, and checks the schema or the registry. t is nil if there is no topic yet.
func (m *Match) DryRun(ctx context.Context, env Env, t *manifest.Topic, backlog Backlog) error {
	job := NewJob(m.Options, env)
	isIdle := backlog.IsEmpty && !backlog.HasWork
	if err := job.checkSchemas(ctx); err != nil || isIdle {
		return err
	}
	if t == nil {
		return m.Source.DryRun(ctx, job, nil)
	}
	to, err := job.begin(ctx, t)
	if err != nil {
		return err
	}
	return cmp.Or(m.Source.DryRun(ctx, job, to), to.choice.Refusal())
}

// Matching returns a name, or the keys of topics that match a pattern. Brokers and their tools begin the names of
// their own topics with an underscore, which no wildcard stands for.
func Matching[T any](name string, topics map[string]T) []string {
	if !names.IsPattern(name) {
		return []string{name}
	}
	pattern := names.Pattern(name)
	return slices.DeleteFunc(slices.Sorted(maps.Keys(topics)), func(topic string) bool {
		return !pattern.MatchString(topic) || path.Base(topic)[0] == '_' && path.Base(name)[0] != '_'
	})
}
