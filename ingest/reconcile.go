package ingest

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"iter"
	"math"
	"slices"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/internal/topic/reconcile"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// ReconcileSettings say how Reconcile works. With, Stored, Wanted and Decide are required.
type ReconcileSettings struct {
	With   *manifest.Manifest                 // the version that is compared
	Stored iter.Seq2[segments.Message, error] // its compacted view

	// Wanted yields a log that is folded by the rule of the topic. Its messages without a key are appended as they
	// are, unless they have no value either.
	Wanted iter.Seq2[segments.Message, error]
	Types  *declared.Type // of its rows; may be nil

	// HeldBack yields those messages with keys of the wanted log that the topic has never had, in order. They are appended as they are,
	// before the differences, so that the log of the topic has each change. It may be nil.
	HeldBack iter.Seq2[segments.Message, error]

	// Decide is asked when all differences are known, before any is added. Its error ends the call.
	Decide func(Differences) (Decision, error)

	// HasOtherKeys says that the log may have other keys for the same rows. Otherwise an erased key that has got a value
	// again keeps it if the log has no message of it, since the log lacks the older messages of erased keys.
	HasOtherKeys bool

	// AddsTimedDeletes also adds the deletes of keys that have no value, if they have a later event time than the topic
	// has for the key. They change no row and are not counted, but with order=event_time an older row that comes late loses against them.
	AddsTimedDeletes bool

	// HadRecord reports whether the source has a record of an erased key, which the log may lack. A key without any is absent
	// like every other. If it is nil, all erased keys had one.
	HadRecord func(key []byte) bool

	// ContinuesLedger adds the differences to the last ledger, because later ledgers belong to the source.
	ContinuesLedger bool

	MaxMemory int64  // of the process, in bytes; 512 MiB when 0
	Writer    string // see Settings
}

// Differences counts the keys of a comparison.
type Differences struct {
	Added, Changed, Unchanged int64

	Deleted int64 // the topic has a value, and the log a delete
	Absent  int64 // the topic has a value, and the log no message
	Ahead   int64 // with order=event_time: the key keeps a later event time than the log has

	Inexact int64 // of the changed keys, those whose wanted row is marked

	// Overtaken counts the keys whose last held-back message is not their last wanted one.
	Overtaken int64
}

// Decision says what is done with the differences, and what else is committed with the last of them.
type Decision struct {
	IsDryRun      bool // nothing is committed
	DeletesAbsent bool

	Takeover *manifest.Takeover
	Settles  []manifest.DoubtKind
	Doubts   []manifest.Doubt

	Interim []manifest.Source // are stored with each commit before the last one
}

// Reconcile makes the state of a topic that of another log, by adding the differences. It is Snapshot for a resync. While
// only some differences are committed, the topic has manifest.DoubtResync. If the topic has changed since the version that
// is compared, the error is manifest.ErrConflict. The other errors are those of Run.
func Reconcile(ctx context.Context, t *manifest.Topic, settings ReconcileSettings) (Result, error) {
	base := settings.With
	if base.MaxRead != base.Last {
		return Result{}, fmt.Errorf("%w: topic %q has an open transaction, whose end may change its state; end it first", manifest.ErrConflict, base.Name)
	}
	s := &snapshot{topic: t, types: []typesFrom{{0, settings.Types}}}
	s.MaxMemory = cmp.Or(settings.MaxMemory, 512<<20)
	d := &differences{snapshot: s, rule: fold.Of(base.Settings), comparison: &manifest.Comparison{With: base}}
	s.wanted, d.join = spooledFor(base, s.MaxMemory), reconcile.NewJoin(t.Hasher(), d.rule, s.MaxMemory)
	defer s.wanted.Close()
	defer d.join.Close()
	r := &reconciliation{
		differenceReader: differenceReader{differences: d, types: s.types},
		continuesLedger:  settings.ContinuesLedger, hasOtherKeys: settings.HasOtherKeys, hadRecord: settings.HadRecord,
		addsTimedDeletes: settings.AddsTimedDeletes, mayLackMarks: slices.ContainsFunc(base.Doubts, isUnmarkedLoss),
	}
	if err := r.read(settings.Wanted); err != nil {
		return Result{}, err
	}
	if err := r.compareDigests(ctx, &settings); err != nil {
		return Result{}, err
	}
	if settings.HeldBack != nil {
		if err := d.join.ReadPending(settings.HeldBack); err != nil {
			return Result{}, err
		}
	}
	err := d.join.Each(ctx, func(held, want *reconcile.State) error { return r.compare(ctx, held, want) })
	if err != nil {
		return Result{}, err
	}
	if r.decision, err = settings.Decide(r.counts); err != nil || r.decision.IsDryRun {
		return Result{}, err
	}
	r.next, err = d.join.Differences(ctx)
	if err != nil {
		return Result{}, err
	}
	adding := Settings{Writer: settings.Writer, MaxMemory: s.MaxMemory}
	added, err := appender.RunAfter(ctx, t, base, r, adding.options(format.Messages, s))
	return resultOf(added, nil, err), withAdvice(err, errRunAgain)
}

// reconciliation is a call of Reconcile, and the appender.Reader of its differences.
type reconciliation struct {
	differenceReader
	continuesLedger  bool
	hasOtherKeys     bool
	addsTimedDeletes bool
	hadRecord        func(key []byte) bool
	mayLackMarks     bool // an earlier release has stored inexact rows without marks

	counts     Differences
	keepsMarks bool // the table has a marked row afterwards, so only a compaction can settle lost_value
	decision   Decision
}

// isUnmarkedLoss reports whether release 0.4.0 or an earlier one has found that rows lack values.
func isUnmarkedLoss(d manifest.Doubt) bool {
	return d.Kind == manifest.DoubtLostValue && !d.Resending.HasMarks
}

// read sorts in the wanted log.
func (r *reconciliation) read(log iter.Seq2[segments.Message, error]) error {
	for m, err := range log {
		r.count++
		switch {
		case err != nil:
		case m.Key != nil:
			err = r.wanted.Add(&m, r.count)
		case m.Value != nil:
			err = r.join.Emit(reconcile.Place{Part: reconcile.Keyless, Number: r.count}, m)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// compareDigests counts the keys that are plainly unchanged, and gives the others to the join.
func (r *reconciliation) compareDigests(ctx context.Context, s *ReconcileSettings) error {
	how := reconcile.Comparing{Stored: func() iter.Seq2[segments.Message, error] { return s.Stored }, Passes: 1, IgnoresEarlierRows: true}
	if s.HeldBack == nil { // otherwise a key can have messages that only the join sees
		how.MayStay = func(*segments.Message) bool { return true }
	}
	settled, err := r.wanted.Compare(ctx, r.join, how)
	r.counts.Unchanged = settled.Unchanged
	return err
}

// compare adds the differences of one key. They are counted against what the topic has now, and apply after the held-back messages.
func (r *reconciliation) compare(ctx context.Context, topic, log *reconcile.State) error {
	held, want, base := topic.Stored(), &log.Message, r.comparison.With
	if fold.HasValue(held) && !r.hasOtherKeys {
		// The log lacks the older messages of an erased key, so what the key holds is the start.
		_, isErased, err := reconcile.Erasure(ctx, base, r.topic.Hasher(), held.Key)
		switch {
		case err != nil:
			return err
		case isErased && want.Key == nil:
			if r.hadRecord == nil || r.hadRecord(held.Key) {
				*want = *held
			}
		case isErased && r.rule.Merges():
			*want = r.rule.Apply(*held, *want)
		}
	}
	if r.rule.ByEvent() && fold.HasValue(want) && want.EventTime.Valid && fold.Rank(want).Before(fold.Rank(held)) {
		r.counts.Ahead++ // a full load of DMS has no times, and the changes after it have later ones
	}
	outcome := r.outcomeOf(held, log)
	r.countKey(outcome, want)
	if topic.HasPending() {
		held = &topic.Message
		outcome = r.outcomeOf(held, log)
		isSettled := outcome == reconcile.Unchanged || outcome == reconcile.NoRow
		if !isSettled && r.rule.IsPlain() {
			r.counts.Overtaken++
		}
	}
	r.keepsMarks = r.keepsMarks || want.Exactness != segments.Exact
	at := reconcile.Place{Part: reconcile.Rows, Number: log.Number}
	switch outcome {
	case reconcile.Unchanged:
		return nil
	case reconcile.NoRow:
		isLaterDelete := !fold.HasValue(want) && fold.Rank(held).Before(fold.Rank(want))
		if !r.addsTimedDeletes || !isLaterDelete {
			return nil
		}
	case reconcile.Deleted:
		at = reconcile.Place{Part: reconcile.Deletes, Number: topic.Number}
	case reconcile.Absent:
		at = reconcile.Place{Part: reconcile.Absences, Number: topic.Number}
	}
	_, err := r.join.Overwrite(at, held, want)
	return err
}

// outcomeOf is reconcile.Compare with the expiry and the event times of the topic. It clears the mark of a wanted row that the topic
// knows to be exact.
func (r *reconciliation) outcomeOf(held *segments.Message, log *reconcile.State) reconcile.Outcome {
	want := &log.Message
	outcome := reconcile.Compare(held, want)
	switch outcome {
	case reconcile.Added:
		if fold.IsOld(log.Published, r.comparison.With.ValuesSince) {
			return reconcile.NoRow // it has expired
		}
	case reconcile.Unchanged:
		if !r.mayLackMarks {
			want.Exactness = held.Exactness
		}
		if r.rule.ByEvent() && fold.Rank(held).Before(fold.Rank(want)) {
			return reconcile.Changed
		}
	}
	return outcome
}

func (r *reconciliation) countKey(outcome reconcile.Outcome, want *segments.Message) {
	switch outcome {
	case reconcile.Unchanged:
		r.counts.Unchanged++
	case reconcile.Added:
		r.counts.Added++
	case reconcile.Changed:
		r.counts.Changed++
		if want.Exactness != segments.Exact {
			r.counts.Inexact++
		}
	case reconcile.Deleted:
		r.counts.Deleted++
	case reconcile.Absent:
		r.counts.Absent++
	}
}

func (r *reconciliation) Load(ctx context.Context, a *appender.Appender) error {
	if r.continuesLedger {
		a.ContinueLedger(a.Version().Last.Ledger)
	}
	return r.differenceReader.Load(ctx, a)
}

func (r *reconciliation) Next(ctx context.Context, rec *appender.Record) error {
	err := r.differenceReader.Next(ctx, rec)
	if err == nil && r.record.Part == reconcile.Absences && !r.decision.DeletesAbsent {
		r.isRead = true
		return io.EOF
	}
	return err
}

func (r *reconciliation) Save(to *manifest.Append, _ bool) appender.Urgency {
	to.Comparison = r.comparison
	if !r.completesExport {
		to.Doubts = []manifest.Doubt{{Kind: manifest.DoubtResync, Reason: "a resync has added only a part of its differences"}}
		to.Sources = append(to.Sources, r.decision.Interim...)
		return appender.Required
	}
	to.Takeover, to.Doubts = r.decision.Takeover, r.decision.Doubts
	settled := append(slices.Clip(r.decision.Settles), manifest.DoubtResync) // of the earlier commits
	if r.keepsMarks {
		settled = slices.DeleteFunc(settled, func(kind manifest.DoubtKind) bool { return kind == manifest.DoubtLostValue })
	}
	to.Settles = manifest.Settle{Kinds: settled, Through: math.MaxUint64} // a new case would have come with rows, which conflict
	return appender.Required
}

func (*reconciliation) Committed(context.Context) {}
