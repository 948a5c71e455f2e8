package ledgerfold

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/internal/ops/health"
	"github.com/ledgerfold/ledgerfold/internal/ops/health/lag"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/restore"
)

// The methods in this file do what the commands of compact with the same names do, by the same code. Each
// can be interrupted and called again.

// ErrHeld says that something still has a key that was erased, or may have it. The result of the call says
// what, and how to finish.
var ErrHeld = erase.ErrHeld

// Ages say how long GC and Erase wait for other processes. Zero waits for none: their jobs and reads
// fail then, and no data is lost.
type Ages struct {
	Keep time.Duration // for jobs that have not committed, and readers of a version that was replaced
	Hold time.Duration // for readers that hold a version
}

func (a *Ages) orDefault() jobs.Ages {
	if a == nil {
		return jobs.DefaultAges()
	}
	return jobs.Ages{Keep: max(a.Keep, 0), Hold: max(a.Hold, 0)}
}

// PublishOptions can be empty.
type PublishOptions struct {
	To    string // folder or URL of the table; "": the folder tables/TOPIC of the store
	Purge bool   // delete at once the files that only older versions of the table need

	// ResetTypes learns the types of the columns again, after a wrong input has made text of one.
	ResetTypes bool
}

// Published has the fields of publish.Result, and the address of the table in Table.
type Published = jobs.Published

// Publish compacts the topic, and brings a Delta table up to date that has a row for each key.
func (t *Topic) Publish(ctx context.Context, o PublishOptions) (Published, error) {
	return t.runner.Publish(ctx, t.topic, jobs.PublishOptions{To: o.To, Purge: o.Purge, ResetTypes: o.ResetTypes})
}

// RebuildOptions can be empty.
type RebuildOptions struct {
	Memory int64 // that the process may use, in bytes; 0: 512 MiB
}

// Rebuilt has the fields of compactor.RebuildResult, the Doubts that are left, and what was Published.
type Rebuilt = jobs.Rebuilt

// Rebuild computes the compacted view again from the original messages, under the current settings fold and order.
// Tables follow with the next Publish or Sync. If the result could be wrong, as after a Trim, the error is
// compactor.ErrCannotRebuild.
func (t *Topic) Rebuild(ctx context.Context, o RebuildOptions) (Rebuilt, error) {
	return t.runner.Rebuild(ctx, t.topic, compactor.Policy{Memory: o.Memory})
}

// RewriteOptions can be empty.
type RewriteOptions struct {
	Memory int64 // that the process may use, in bytes; 0 is 512 MiB
}

// Rewritten has the fields of compactor.RewriteResult, and what was Published.
type Rewritten = jobs.Rewritten

// Rewrite writes the segments again that have another layout than the setting layout. No message changes. After an error,
// another call does the rest.
func (t *Topic) Rewrite(ctx context.Context, o RewriteOptions) (Rewritten, error) {
	return t.runner.Rewrite(ctx, t.topic, compactor.Policy{Memory: o.Memory})
}

// Trim removes from Read the messages that are compacted and older than the setting retention. Latest and
// Get stay the same. GC frees the space.
func (t *Topic) Trim(ctx context.Context) (compactor.TrimResult, error) {
	return t.runner.Trim(ctx, t.topic)
}

// GCOptions can be empty.
type GCOptions struct {
	Ages     *Ages // nil: 24 hours, and a week for holds
	Versions int   // how many of the newest versions are always kept; at least one
	AllJobs  bool  // also look for objects of jobs that earlier calls have dealt with
	DryRun   bool  // change nothing

	// Each is called for each object that was deleted, or would be. An error ends GC. It can be nil.
	Each func(manifest.Garbage) error
}

// Collected counts the Objects and Bytes that GC has deleted, or would delete.
type Collected = jobs.Collected

// GC deletes old versions of the topic, and the objects that no version needs.
func (t *Topic) GC(ctx context.Context, o GCOptions) (Collected, error) {
	keep := o.Ages.orDefault().At(t.topic.Now())
	keep.Versions, keep.AllJobs = o.Versions, o.AllJobs
	return t.runner.GC(ctx, t.topic, jobs.GCOptions{Keep: keep, DryRun: o.DryRun, Each: o.Each})
}

// EraseOptions can be empty.
type EraseOptions struct {
	Ages     *Ages // nil: 24 hours, and a week for holds
	DryRun   bool  // change nothing
	Mentions bool  // also erase rejects whose key cannot be read, if their text has one of the keys

	// BothKeys says that the keys include the earlier and the present key of each row. After a resync has changed the
	// key of the topic, Erase returns ErrHeld without it.
	BothKeys bool
}

// Erase removes all messages of some keys for good: from the topic, its Delta tables, dead letters and
// rejects. It also deletes all earlier versions. A key is understood as ingest understands it. Keys that
// were found nowhere are in NotFound, and are no error.
//
// If the error is nil, and this is no dry run, none of these places has the keys. With ErrHeld, Held says
// what is left. With erase.ErrTagged, nothing was changed. A Postgres topic with a composite key refuses keys
// that are not JSON objects of its key columns.
func (t *Topic) Erase(ctx context.Context, keys [][]byte, o EraseOptions) (erase.Result, error) {
	r, err := t.runner.Erase(ctx, t.topic, keys, jobs.EraseOptions{Ages: new(o.Ages.orDefault()), DryRun: o.DryRun, Mentions: o.Mentions, BothKeys: o.BothKeys, ChecksForm: true})
	return r.Result, err
}

// RestoreOptions choose an earlier state: that at a time, or else that of a version.
type RestoreOptions struct {
	At      time.Time
	Version readerlib.Version // as readerlib.Tagged("backup")
	restore.Settings
}

// Restore makes an earlier state the newest one. It appends a message for each key that has changed since,
// and removes nothing. If the state is not known any more, the error is restore.ErrUnknownState or
// manifest.ErrVersionNotFound.
func (t *Topic) Restore(ctx context.Context, o RestoreOptions) (restore.Result, error) {
	if o.At.IsZero() == (o.Version == readerlib.Newest()) {
		return restore.Result{}, fmt.Errorf("restore %q: want either a time or a version", t.topic.Name())
	}
	return t.runner.Restore(ctx, t.topic, jobs.RestoreOptions(o))
}

// VerifyOptions can be empty.
type VerifyOptions struct {
	Quick  bool // only look for missing objects, and read no messages
	Repair bool // first make missing and damaged key indexes again
}

// Verified has the fields of compactor.Proof, what was Repaired, and an erase.Proof in Erased.
type Verified = jobs.Verified

// Verify reads and checks all objects of the newest version, and looks for erased keys wherever Erase does.
// If the result has Findings, the error is segments.ErrCorrupt, or manifest.ErrDamaged with Quick. If another
// place has an erased key, it is ErrHeld. If only tables are damaged, it is also publish.ErrDamaged.
func (t *Topic) Verify(ctx context.Context, o VerifyOptions) (Verified, error) {
	return t.runner.Verify(ctx, t.topic, jobs.VerifyOptions{Quick: o.Quick, Repair: o.Repair})
}

// Health has a State (ok, new, waiting, stale, suspect, failing, damaged or quarantined), Advice, the Doubts, the Damaged
// objects, and the DamagedTables.
type Health = health.Health

// Health says whether the topic can be read and compacted, and whether it follows its sources, as "compact status"
// does. It reads no messages.
func (t *Topic) Health(ctx context.Context) (Health, error) {
	m, err := t.topic.Latest(ctx)
	if err != nil {
		return Health{}, err
	}
	reports, lagErr := lag.Read(ctx, t.topic.Objects())
	st, err := t.runner.StateOf(ctx, t.topic, m, reports)
	return st.Health, cmp.Or(err, lagErr)
}

// Doubt is a stored reason why a topic may differ from its source. It has a Kind, a Reason and a Remedy.
type Doubt = health.Doubt

// Acknowledged has the doubts that Acknowledge has Removed, and the Doubts that are left.
type Acknowledged = jobs.Acknowledged

// Acknowledge removes the doubts of some kinds, or all if no kind is given, so that the topic is no longer suspect.
// It changes no row. A new case makes the topic suspect again.
func (t *Topic) Acknowledge(ctx context.Context, kinds ...manifest.DoubtKind) (Acknowledged, error) {
	return t.runner.Acknowledge(ctx, t.topic, kinds)
}
