// Package audit compares a published table with its source. It is "compact audit".
//
//	files of the table, less the keys that have changed since --+
//	rows that the topic has for these keys ---------------------+--> comparison --> differences
//	source --ordinary import--> scratch topic ------------------+
//
// The table is read as it is, without a publish, which would replace what another program has written. The topic is first brought to the
// position at which the source is read again, so that pending changes are no differences. If the source cannot be read again, the table
// is compared with the log of its topic, which proves less.
//
//	table.go    the version of the table, and that of the topic which it shows
//	source.go   the catch-up, and the copy of the source
//	count.go    the source's own count of its rows, which shares no code with the import
//	excuses.go  the rows that a table may lack
//	log.go      the comparison with the log
//	sides.go    makes Parquet files of both sides, so that one reader defines when rows are equal
//	compare.go  sums of digests prove most rows equal; differences.go looks at the others
package audit

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/util/exit"
	"github.com/ledgerfold/ledgerfold/internal/util/jobreport"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/publish"
)

// Job is the audit of one table.
type Job struct {
	Topic  *manifest.Topic
	Jobs   *jobs.Runner // it has the format of the table
	To     string       // see jobs.PublishOptions
	Memory int64        // of the process, in bytes; 0: no limit

	// Match is the source of the topic, or nil. NoMatch then says why there is none that could be read again.
	Match   *source.Match
	NoMatch string
	Env     source.Env // for the imports; its Log and Progress are also those of the audit, and must be set
}

// What a table is compared with.
const (
	AgainstSource = "source"
	AgainstLog    = "log"
)

// Result is what an audit has found.
type Result struct {
	Topic        string `json:"topic"`
	State        string `json:"state"` // equal or different
	Table        string `json:"table"` // its address
	TableVersion int64  `json:"table_version"`

	Against string `json:"against"`          // source or log
	Reason  string `json:"reason,omitempty"` // why it is the log

	// HasFallenBack says that the last audit that passed was not against the log, or that there was none.
	HasFallenBack bool `json:"-"`

	Rows int64 `json:"rows"` // that were compared, on the side of the table
	Differences

	// These are no differences.
	PendingKeys  int64 `json:"pending_keys,omitempty"`     // have changed since the table was published; for an event table, its new rows
	ChangingKeys int64 `json:"changing_keys,omitempty"`    // have changed during the audit, and were not compared
	ErasedKeys   int64 `json:"erased_keys,omitempty"`      // of which the source still has records
	ExpiredRows  int64 `json:"expired_rows,omitempty"`     // of the source, which the topic lacks while its values expire
	Rejected     int64 `json:"rejected_records,omitempty"` // of the source

	Doubts     []manifest.DoubtKind `json:"doubts,omitempty"`      // that the audit has stored
	OpenDoubts []manifest.DoubtKind `json:"open_doubts,omitempty"` // that the topic still has, apart from those
}

// Differences counts the rows in which a table differs.
type Differences struct {
	Missing   int64 `json:"missing"`
	Extra     int64 `json:"extra"`
	Different int64 `json:"different"`

	Columns  []string  `json:"columns,omitempty"` // in which any rows differ
	Examples []Example `json:"examples,omitempty"`

	// Miscount says where the source has more or fewer rows than an import accounts for. They count as missing or extra, without examples.
	Miscount string `json:"miscount,omitempty"`

	// Damage names a wrong schema, and the objects of the table that cannot be read. The rows of these count as missing.
	Damage []string `json:"damage,omitempty"`
}

// Example is one of the rows that differ.
type Example struct {
	Kind    string   `json:"kind"`          // missing, extra or different
	Key     string   `json:"key,omitempty"` // empty if the row has none; bytes that are not UTF-8 are in base64
	Columns []string `json:"columns,omitempty"`
}

func (d *Differences) any() bool { return d.Missing+d.Extra+d.Different > 0 || len(d.Damage) > 0 }

func (d *Differences) summary() string {
	text := fmt.Sprintf("%d missing, %d extra and %d different rows", d.Missing, d.Extra, d.Different)
	if len(d.Damage) > 0 {
		text += ", and is damaged"
	}
	return text
}

var (
	// ErrDifferent says that the audit is complete, and has found differences.
	ErrDifferent = exit.New(exit.Corrupt, "the table is not right",
		"the topic is suspect now; run `compact repair`")

	// ErrNoTable says that the topic has not been published yet.
	ErrNoTable = exit.New(exit.NotFound, "the topic has no table",
		"`compact sync` or `compact publish TOPIC` makes one; compact-iceberg audits an Iceberg table")

	// ErrBackfill says that the topic was not audited, because an import of its backlog would make the plan of a backfill void.
	ErrBackfill = exit.New(exit.Retryable, "it has a running backfill, so it is not audited",
		"the backfill is not disturbed. `compact status TOPIC` shows its progress, and `compact sync` finishes it; then run the same command again")
)

// CheckNoBackfill returns ErrBackfill if the latest version of a topic has an unfinished backfill.
func CheckNoBackfill(ctx context.Context, t *manifest.Topic) error {
	m, err := t.Latest(ctx)
	if err != nil {
		return err
	}
	if plan := m.UnfinishedBackfill(); plan != "" {
		return fmt.Errorf("%w (plan %s)", ErrBackfill, plan)
	}
	return nil
}

// run is one try of a job.
type run struct {
	Job
	table  *table
	result Result

	published publish.Result // of the publish that came before this try, if any
	isStopped bool           // the topic no longer follows its source

	seen       *manifest.Manifest // the latest version when the comparison began
	wrongTable *Differences       // against the compacted view; nil: there are none
	wrongView  *Differences       // of the compacted view against the log
	wrongRows  *Differences       // of the topic against the source
}

// Run audits a table, and records the outcome with the topic. With ErrDifferent there is a result, too. After manifest.ErrConflict another
// try needs a new position in the source.
func Run(ctx context.Context, j Job) (Result, error) {
	r := &run{Job: j}
	err := r.compare(ctx)
	if err == errStale {
		var published jobs.Published
		if published, err = j.Jobs.Publish(ctx, j.Topic, j.publishOptions()); err != nil {
			return Result{}, err
		}
		r = &run{Job: j, published: published.Result}
		err = r.compare(ctx)
	}
	if err == nil && r.result.any() {
		err = r.checkUndisturbed(ctx)
	}
	if err != nil {
		return Result{}, j.Topic.Diagnose(ctx, err)
	}
	r.result.State = "equal"
	if r.result.any() {
		r.result.State = "different"
		err = fmt.Errorf("%w: against its %s, it has %s", ErrDifferent, r.result.Against, r.result.summary())
	}
	return r.result, errors.Join(err, r.record(ctx))
}

func (j Job) publishOptions() jobs.PublishOptions {
	o := jobs.PublishOptions{To: j.To}
	o.Policy.Memory = j.Memory
	return o
}

func (r *run) compare(ctx context.Context) (err error) {
	r.table, r.seen, err = r.openTable(ctx)
	if err != nil {
		return err
	}
	r.result = Result{Topic: r.Topic.Name(), Table: r.table.place.Address, TableVersion: r.table.snapshot.Version, Against: AgainstSource}
	r.result.Reason = r.whyNoSource()
	if r.result.Reason == "" {
		if err := r.compareWithSource(ctx); err != nil || r.result.Reason == "" {
			return err
		}
	}
	r.result.Against = AgainstLog
	r.result.HasFallenBack = r.seen.AuditOf(r.table.options.Place).Against != AgainstLog
	c, err := r.compareWithoutSource(ctx)
	if err != nil {
		return err
	}
	r.result.Rows, r.result.Differences = c.rows, c.Differences
	return nil
}

// checkUndisturbed returns a conflict if differences may be the work of an erasure or a purge, which delete files at once.
func (r *run) checkUndisturbed(ctx context.Context) error {
	now, m, err := r.openTable(ctx)
	if err != nil {
		return err
	}
	if m.ErasedIn != r.seen.ErasedIn || (len(r.result.Damage) > 0 && now.snapshot.Version != r.table.snapshot.Version) {
		return fmt.Errorf("%w: the table was changed during the audit", manifest.ErrConflict)
	}
	return nil
}

// record stores the outcome. The reason of a doubt has no key, because erasures do not reach it.
func (r *run) record(ctx context.Context) error {
	edit := manifest.SetAudit{Table: r.table.options.Place}
	raise := func(kind manifest.DoubtKind, what string, d *Differences) {
		if d != nil {
			edit.Doubts = append(edit.Doubts, manifest.Doubt{Kind: kind, Reason: "an audit has found that " + what + ": " + d.summary()})
			r.result.Doubts = append(r.result.Doubts, kind)
		}
	}
	raise(manifest.DoubtWrongTable, "a table differs from the topic", r.wrongTable)
	raise(manifest.DoubtFold, "the compacted view differs from the log", r.wrongView)
	raise(manifest.DoubtWrongRows, "the topic differs from its source", r.wrongRows)
	if r.result.Against == AgainstSource && r.wrongRows == nil {
		edit.Settles = r.seen.SettledBy(jobreport.Report{Job: jobreport.Audit})
	}
	edit.Change = func(a *manifest.Audit, m *manifest.Manifest) {
		a.Ended = m.Time
		if r.wrongTable != nil {
			a.WrongIn = m.Version
		} else if a.WrongIn <= r.seen.Version {
			a.WrongIn = 0
		}
		if !r.result.any() {
			a.Proved, a.Against = m.Time, r.result.Against
		}
	}
	now, err := r.Topic.Commit(ctx, manifest.Change{Edit: edit})
	if errors.Is(err, objstore.ErrDenied) {
		r.Env.Log.Warn("the store cannot be written, so the outcome of the audit is not recorded", "topic", r.Topic.Name())
		r.result.Doubts = nil
		now, err = r.seen, nil
	}
	if err != nil {
		return err
	}
	for _, d := range now.Doubts {
		if !slices.Contains(r.result.Doubts, d.Kind) {
			r.result.OpenDoubts = append(r.result.OpenDoubts, d.Kind)
		}
	}
	return nil
}
