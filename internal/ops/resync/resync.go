// Package resync reads a source again, and reconciles its topic with it. It is "compact sync FILE --resync TOPIC".
//
//	source --ordinary import--> scratch topic --+
//	                                            +--> differences --> topic
//	                       compacted view ------+
//
// The scratch topic lies in a temporary file. Since it is filled by the ordinary import, a resync works for each source and
// each way of reading, and repairs whatever a first import gets right. The last commit of the differences also gives the topic
// the cursors and the doubts of the scratch topic. Until then the topic has the doubt partial_resync, and ordinary cycles
// go on from the old cursors, so a resync can be killed at any time and run again.
//
// Where to find it:
//
//   - Whether a record was sent before or after an erasure: cursors.go.
//   - What becomes of the Avro schemas that only one of the two topics has read: schemas.go.
//   - How the rows of a Postgres table without a key are matched: twins.go.
package resync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/append/appender/doubt"
	"github.com/ledgerfold/ledgerfold/internal/append/reading"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/store/conflict"
	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/internal/util/exit"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Missing says what becomes of the rows of which the source has no record.
type Missing string

// The choices. Without one, such rows are deleted if the source is known to be complete, and else the resync is refused.
const (
	Keep   Missing = "keep"
	Delete Missing = "delete"
)

// Options can be empty.
type Options struct {
	Missing Missing
	DryRun  bool

	// Confirm gets the counts before any difference is added, and its error stops the resync. It is called again if another
	// writer changes the topic meanwhile. It can be nil.
	Confirm func(Result) error
}

// Declined returns the error of a question as one that is an ErrRefused, too, and so says nothing about the health of the topic. nil stays nil.
func Declined(err error) error {
	if err == nil {
		return nil
	}
	return declined{err}
}

type declined struct{ error }

func (d declined) Unwrap() []error { return []error{d.error, ErrRefused} }

// Result counts keys. After a dry run it is what would be done.
type Result struct {
	Added     int64 `json:"added"`
	Changed   int64 `json:"changed"`
	Deleted   int64 `json:"deleted"`
	Unchanged int64 `json:"unchanged"`
	Kept      int64 `json:"kept,omitempty"` // although the source has no record of them

	// Rekeyed counts the rows that have got a new primary key. If that was all that the topic needed, nothing was
	// compared, and the counts above are 0.
	Rekeyed int64 `json:"rekeyed,omitempty"`

	Rejected int64 `json:"rejected,omitempty"` // records, not keys

	Messages int64 `json:"-"` // that were appended, also by the import that has come first

	Absent      int64  `json:"-"` // rows that the source has no record of, whatever becomes of them
	Overwritten string `json:"-"` // see source.Gaps
}

// ErrRefused says that a resync could delete or overwrite rows that are right. It has added no differences.
var ErrRefused = exit.New(exit.Corrupt, "the resync is refused",
	"the resync has changed no row")

// Undecided is a refusal that a value of Missing ends. It is an ErrRefused.
type Undecided struct {
	Reason string  // up to the place where the message names the option
	Value  Missing // that ends it; empty if both do, because it is about rows that the source lacks
}

func undecided(value Missing, format string, args ...any) error {
	return &Undecided{fmt.Sprintf(format, args...), value}
}

func (u *Undecided) Error() string {
	if u.Value == "" {
		return fmt.Sprintf("%v: %s add --missing keep to keep them, or --missing delete to delete them", ErrRefused, u.Reason)
	}
	return fmt.Sprintf("%v: %s add --missing %s", ErrRefused, u.Reason, u.Value)
}

func (*Undecided) Unwrap() error { return ErrRefused }

// maxTries bounds the comparisons if other writers keep changing the topic.
const maxTries = 10

// Run makes the state of a topic that of its source, as the options of the match read it.
func Run(ctx context.Context, env source.Env, match *source.Match, t *manifest.Topic, o Options) (Result, error) {
	r := &run{Options: o, env: env, match: match, topic: t}
	r.env.Stop = nil
	defer r.close()
	if isDone, err := r.catchUp(ctx); isDone || err != nil {
		return r.result, err
	}
	policy := conflict.Policy{On: []error{manifest.ErrConflict, readerlib.ErrSnapshotExpired, manifest.ErrVersionNotFound}, MaxTries: maxTries}
	err := policy.Retry(ctx, t, func() error { return t.Diagnose(ctx, r.reconcile(ctx)) })
	return r.result, err
}

type run struct {
	Options
	env    source.Env
	match  *source.Match
	topic  *manifest.Topic
	result Result

	hasCaughtUp bool // the ordinary import has succeeded

	// followsResync says that the topic has the doubt of an earlier resync. Once mayHaveEvolved is set, this run may have raised it.
	followsResync, mayHaveEvolved bool

	hasOtherSchemaIDs bool // the source may number its schemas otherwise than the topic remembers

	// evolved is the last position of the topic after it has followed newer schemas; see schemas.go.
	evolved segments.Null[segments.Position]

	scratch *scratch // is kept for the next try, which reads only what is new
}

func (r *run) close() {
	if r.scratch != nil {
		r.scratch.close()
		r.scratch = nil
	}
}

// catchUp adds the backlog as a cycle does, so that the log gets each of its records. Whatever stops that import is what the resync
// is for. If that is only a changed primary key, re-keying the rows is all that is needed, and the source may lack its beginning.
func (r *run) catchUp(ctx context.Context) (isDone bool, _ error) {
	if r.DryRun {
		return false, nil
	}
	added, err := r.match.Import(ctx, r.env, r.topic)
	r.result.Messages += added.Messages
	r.hasCaughtUp = err == nil
	if errors.Is(err, source.ErrRebound) {
		return false, r.catchUpWithBothDrops(ctx)
	}
	if !errors.Is(err, source.ErrKeyChanged) {
		return false, context.Cause(ctx)
	}
	env := r.env
	env.OnKeyChange = source.Rekey
	added, err = r.match.Import(ctx, env, r.topic)
	r.result.Messages += added.Messages
	r.result.Rekeyed = added.Rekeyed
	if err != nil {
		return false, context.Cause(ctx)
	}
	m, err := r.topic.Latest(ctx)
	return err == nil && !m.IsSuspect(), err
}

// catchUpWithBothDrops adds the backlog of a database after a change of drop. Unlike other sources, a database sends its changes
// only once, and the resync reads just a snapshot. If the import fails, the scratch topic reports the gap.
func (r *run) catchUpWithBothDrops(ctx context.Context) error {
	m, err := r.topic.Latest(ctx)
	if err != nil || m.Database() == nil {
		return err
	}
	binding, err := r.match.Rebind(ctx, m)
	if err != nil || binding.HasMoved() {
		return err
	}
	earlier, env := *r.match, r.env
	earlier.Options.Format.Drop = nil
	env.AlsoDrop = append([]string{}, r.match.Options.Format.Drop...)
	added, _ := earlier.Import(ctx, env, r.topic)
	r.result.Messages += added.Messages
	return context.Cause(ctx)
}

// reconcile is one try. The version is read before the source, so the scratch topic is never behind it.
func (r *run) reconcile(ctx context.Context) error {
	reader, err := readerlib.Open(ctx, r.topic, readerlib.Options{View: readerlib.Compacted})
	if err != nil {
		return err
	}
	base := reader.Snapshot()
	if err := base.CheckWritable(); err != nil {
		return err
	}
	if !r.mayHaveEvolved {
		r.followsResync = base.HasDoubt(manifest.DoubtResync)
	}
	binding, err := r.match.Rebind(ctx, base)
	if err != nil {
		return err
	}
	if !binding.AllowsResync(&r.match.Options, base) {
		return fmt.Errorf("%w: it compares rows by key, and cannot correct the events of a topic with fold=all. "+
			"To correct them, %s. To keep them, use `compact acknowledge`, and take a corrected file out of the source",
			ErrRefused, doubt.ReloadAdvice(base.Name))
	}
	if r.scratch != nil && !r.scratch.holdsFor(base) {
		r.close()
	}
	if r.scratch == nil {
		if r.scratch, err = r.newScratch(ctx, reader, &binding); err != nil {
			return err
		}
	}
	r.scratch.sieve.setVersion(base) // a cycle may have read more of the source since the last try
	wanted, err := r.scratch.fill(ctx)
	if err != nil {
		r.close() // a changed input would not fit what it has
		if errors.Is(err, source.ErrEmpty) {
			return fmt.Errorf("%w: %w", ErrRefused, err)
		}
		return err
	}
	p := &plan{run: r, base: base, wanted: wanted, binding: &binding, gaps: r.scratch.sieve.gaps}
	if err := p.inspect(ctx); err != nil {
		return err
	}
	if p.mayBeRecreated && r.scratch.env.Schemas.HasKnown() { // only reading the source has shown that
		r.close()
		r.hasOtherSchemaIDs = true
		return r.reconcile(ctx)
	}
	types, err := wanted.DeclaredTypes(ctx)
	if err != nil {
		return err
	}
	memory, err := reading.Of(ctx, wanted)
	if err != nil {
		return err
	}
	decide := func(d ingest.Differences) (ingest.Decision, error) {
		decision, err := p.decide(d)
		if err != nil || r.DryRun || r.result.Kept == 0 {
			return decision, err
		}
		if err := p.evolve(ctx, memory); err != nil {
			return decision, err
		}
		decision.Takeover.From, err = p.withKeptRows(ctx, memory)
		return decision, err
	}
	// No event replaces or deletes a row under an earlier primary key, so an erased key must not keep one there.
	hadRecord := func(key []byte) bool { return r.scratch.sieve.hasMet(key) && memory.Keys.Allow(key) }
	// With unchanged options, the topic has had the deletes of the source and their times already.
	addsTimedDeletes := len(binding.Changed) > 0 && !r.scratch.sieve.hasPositions
	added, err := ingest.Reconcile(ctx, r.topic, ingest.ReconcileSettings{
		With: base, Stored: reader.Messages(ctx), Wanted: r.wantedMessages(ctx, base, wanted), HeldBack: r.scratch.heldBack(ctx), Types: &types,
		HasOtherKeys: binding.HasOtherKeys(), HadRecord: hadRecord, AddsTimedDeletes: addsTimedDeletes,
		Decide: decide, ContinuesLedger: r.scratch.sieve.hasPositions, MaxMemory: r.env.MaxMemory, Writer: r.env.Writer,
	})
	r.result.Messages += added.Messages
	if errors.Is(err, errEvolved) {
		return r.reconcile(ctx)
	}
	return err
}

// scratch is the topic into which the source is read again.
type scratch struct {
	store    *scratchStore
	topic    *manifest.Topic
	match    source.Match
	env      source.Env
	sieve    *sieve
	rejected int64

	hasRekeyed bool
	keyChange  string // see source.Result.KeyChange
}

// newScratch returns an empty scratch topic for the version that a reader has.
func (r *run) newScratch(ctx context.Context, reader *readerlib.Reader, binding *source.Rebinding) (_ *scratch, err error) {
	base := reader.Snapshot()
	s := &sieve{
		cursors: cursors{version: base, areFilesUnchanged: r.hasCaughtUp, unreadFiles: make(map[string]bool)},
		topic:   r.topic, reader: reader, hasOtherKeys: binding.HasOtherKeys(),
		passed: make(map[string]bool), held: make(map[string]segments.Message), verdicts: make(map[place]verdict), moved: make(map[segments.Digest]manifest.Erasure),
		undated: make(map[string]fold.Row),
	}
	if finder, ok := r.match.Source.(source.GapFinder); ok {
		if s.gaps, err = finder.Gaps(ctx, source.NewJob(r.match.Options, r.env), base); err != nil {
			return nil, err
		}
	}
	if base.ErasedIn > 0 && (len(binding.Changed) > 0 || r.match.Options.ResetReading) {
		if err := r.findErased(ctx, s, binding); err != nil {
			return nil, fmt.Errorf("find the records of erased keys with the earlier options: %w", err)
		}
	}
	memory, err := binding.Memory.ForResync(binding.Stored.Options, binding.Changed)
	if err != nil {
		return nil, err
	}
	opened, err := r.openScratch(ctx, s, r.match.Options, memory)
	if err != nil {
		return nil, err
	}
	opened.env.Schemas = source.NewSchemaReplay(r.knownSchema(base, binding))
	return opened, nil
}

// findErased is the first pass of the sieve. It leaves the options to what the topic remembers.
func (r *run) findErased(ctx context.Context, s *sieve, binding *source.Rebinding) error {
	o := r.match.Options
	earlier := reading.Way{Format: o.Format.Name}
	if slices.Contains(binding.Changed, "format") {
		earlier.Format = binding.Stored.Options.Text("format")
	}
	if slices.Contains(binding.Changed, "schema") {
		o.Schema, o.Registry, o.RegistrySecret = "", "", ""
	}
	o.Format, o.ResetReading, o.Snapshot = earlier.In(o.Format), false, binding.Stored.Options["snapshot"] != nil
	o.Rejects, o.MaxRejects = "none", math.MaxInt64
	memory, err := binding.Memory.ForResync(nil, nil)
	if err != nil {
		return err
	}
	first, err := r.openScratch(ctx, s, o, memory)
	if err != nil {
		return err
	}
	defer first.close()
	s.isFirst = true
	_, err = first.fill(ctx)
	s.isFirst = false
	if errors.Is(err, ingest.ErrBadInput) && !errors.As(err, new(limits.NeedsMemory)) {
		return nil // the topic could not read beyond this place either
	}
	return err
}

func (r *run) openScratch(ctx context.Context, sieve *sieve, o source.Options, memory manifest.Reading) (_ *scratch, err error) {
	base := sieve.version
	s := &scratch{match: *r.match, env: r.env, sieve: sieve}
	if s.store, err = newScratchStore(); err != nil {
		return nil, err
	}
	o.Format.KeysAsWritten = o.Format.KeysAsWritten || base.Upgraded
	if r.match.IsLog {
		o.Source = base.LogName(o.Source)
	}
	s.match.Options = o
	s.env.Store, s.env.Topics = s.store, manifest.Env{Now: r.env.Topics.Now, Sleep: r.env.Topics.Sleep, MaxMemory: r.env.Topics.MaxMemory, Pages: r.env.Topics.Pages}
	s.env.ResyncOf, s.env.OnKeyChange, s.env.Omit = base, source.RekeyOrReplace, sieve.omits
	if o.Snapshot && base.ErasedIn == 0 { // an export has no records that were held back, so its rows can come in batches
		s.env.Omit = nil
	}
	if !r.match.IsLog && sieve.mayPassBatches() {
		s.env.OmitsNone = sieve.omitsNone
	}
	s.env.RejectsOf = &source.RejectsOf{Topic: r.topic, Env: r.env}
	if r.DryRun || base.ErasedIn > 0 { // the rejects of erased keys must not come back
		s.env.RejectsOf.Topic = nil
	}
	like := manifest.NewTopic{Name: base.Name, Settings: base.Settings, Secret: r.topic.Hasher().Secret(), WithoutColumnChecksums: base.ColumnChecksums == ""}
	if !like.WithoutColumnChecksums {
		like.Settings.Layout = segments.LayoutColumns // so that its sources get the same kind of checksum
	}
	s.topic, err = manifest.Create(ctx, s.store, like, s.env.Topics)
	if err == nil {
		_, err = s.topic.Commit(ctx, manifest.Change{Edit: manifest.Append{After: segments.None, Reading: memory}})
	}
	if err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

func (s *scratch) close() { _ = s.store.Close() } // nothing in it is needed

// holdsFor reports whether what the scratch topic has was read as a later version of the topic needs it.
func (s *scratch) holdsFor(m *manifest.Manifest) bool {
	was := s.sieve.version
	hasReadHeldBack := s.sieve.hasHeldBack && m.Last != was.Last
	return m.ErasedIn == was.ErasedIn && m.Settings == was.Settings && !hasReadHeldBack
}

// fill imports what the scratch topic lacks, and returns its latest version.
func (s *scratch) fill(ctx context.Context) (*manifest.Manifest, error) {
	added, err := s.match.Import(ctx, s.env, s.topic)
	s.rejected += added.Rejected
	s.hasRekeyed = s.hasRekeyed || added.Rekeyed > 0
	s.keyChange = cmp.Or(added.KeyChange, s.keyChange)
	if err != nil && !errors.Is(err, ingest.ErrRejected) {
		return nil, source.OfComparison(err)
	}
	s.match.Options.ResetReading = false
	if err := s.followKnownSchema(ctx); err != nil {
		return nil, err
	}
	return s.topic.Latest(ctx)
}
