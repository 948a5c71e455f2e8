package resync

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/dustin/go-humanize/english"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/internal/util/jobreport"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// plan decides what a resync may do with the differences that it has found, and which doubts the topic has afterwards.
//
// A delete in the source is always applied. But a row of which the source has no record at all is stale only if the source
// is complete. And if it lacks records in the middle, or the beginning of a value that is made of several records, even
// the rows that it has may be older than those of the topic.
type plan struct {
	*run
	base, wanted *manifest.Manifest // of the topic, and of the scratch topic
	binding      *source.Rebinding
	gaps         source.Gaps
	isOfAudit    bool // nothing is done with the differences
	isRecreated  bool // the source is a log with another id than the topic has read
	newFiles     []manifest.Source
	hadBeginning bool // the topic has the rows of the records that the source has lost at its beginning
	skipsRecords bool // the source has removed records that the topic has not read

	// mayBeRecreated is isRecreated, and also holds for a log without an id that does not go on where the topic has read it.
	mayBeRecreated bool
}

// inspect compares what the topic and the scratch topic have read.
func (p *plan) inspect(ctx context.Context) error {
	if p.wanted.MaxRead != p.wanted.Last {
		return fmt.Errorf("%w: the source ends within a transaction; try again when that has ended", ErrRefused)
	}
	if p.base.Database().IsAfter(p.wanted.Database()) {
		return fmt.Errorf("%w: a cycle has brought the topic beyond the snapshot of the resync", manifest.ErrConflict)
	}
	name := p.base.LogName(p.match.Options.Source)
	was, _, err := p.base.MergedSource(ctx, name)
	if err != nil {
		return err
	}
	now, _, err := p.wanted.MergedSource(ctx, name)
	if err != nil {
		return err
	}
	p.isRecreated = was.ID != "" && now.ID != "" && was.ID != now.ID
	if err := p.inspectRemoved(ctx); err != nil {
		return err
	}
	hasGap := p.skipsRecords || p.base.HasDoubt(manifest.DoubtMissedRecords)
	p.mayBeRecreated = p.isRecreated || (now.ID == "" && hasGap)
	p.newFiles, err = p.scratch.sieve.newFiles(ctx, p.wanted)
	if err != nil {
		return err
	}
	if p.scratch.sieve.hasPositions {
		return p.findLostLedgers(ctx)
	}
	return nil
}

// inspectRemoved finds out whether the topic has read the records that the source has removed. It has their rows if it has also followed
// this source alone from the start, with these options and without a doubt. The source is asked after it was read, because retention
// goes on meanwhile.
func (p *plan) inspectRemoved(ctx context.Context) error {
	b := p.binding
	if p.gaps.HasReadRemoved == nil || b.HasMoved() {
		return nil
	}
	hasRead, err := p.gaps.HasReadRemoved(ctx)
	hasFollowed := b.Next.IsFromStart && !b.Next.HasOthers && len(b.Changed) == 0 && !p.base.IsSuspect()
	p.hadBeginning = hasRead && hasFollowed
	p.skipsRecords = !hasRead && !p.base.Last.IsNone()
	return err
}

// findLostLedgers adds to the gaps the ledgers that the topic has and the source lacks.
func (p *plan) findLostLedgers(ctx context.Context) error {
	has, first := make(map[int64]bool), int64(math.MaxInt64)
	for l, err := range p.wanted.Ledgers(ctx, 0) {
		if err != nil {
			return err
		}
		has[l.Ledger], first = true, min(first, l.Ledger)
	}
	for l, err := range p.base.Ledgers(ctx, 0) {
		if err != nil {
			return err
		}
		if !has[l.Ledger] {
			p.gaps.Lost = fmt.Sprint("ledger ", l.Ledger)
			p.gaps.HasHoles = p.gaps.HasHoles || l.Ledger > first
		}
	}
	return nil
}

// awaitsSnapshot reports whether rows would be deleted only because their key has changed, and are not sent again yet.
func (p *plan) awaitsSnapshot(d ingest.Differences) bool {
	return p.scratch.keyChange != "" && d.Deleted > 0 && p.wanted.HasDoubt(manifest.DoubtBeginning)
}

// incomplete says why the source may lack rows that are right, or returns "".
func (p *plan) incomplete() string {
	switch {
	case p.gaps.Lost != "":
		return "the source no longer has " + p.gaps.Lost
	case p.wanted.HasDoubt(manifest.DoubtBeginning):
		return "the source no longer has its beginning, and no complete snapshot since"
	case p.match.Options.Snapshot, p.isOfAudit && p.base.Database() != nil: // it has all rows that there are
		return ""
	case p.binding.Next.HasOthers || p.binding.HasMoved():
		return "the topic also has rows from other inputs, or from a resync that kept them"
	case p.mayLackMovedRows():
		return "the records of erased keys are left out, and their rows may have been sent again before the primary key changed"
	}
	return ""
}

// mayLackMovedRows reports whether the sieve may have left out a row that the topic has under a later primary key. It
// knows a row that was sent again only as long as the erased key holds it.
func (p *plan) mayLackMovedRows() bool {
	mayBeRekeyed := p.scratch.hasRekeyed || p.binding.Memory.HasEvents() && !p.binding.HasOtherKeys()
	return p.scratch.sieve.hasOmitted && mayBeRekeyed
}

// risk says why the differences may overwrite rows that are right, or returns "".
func (p *plan) risk(d ingest.Differences) string {
	lacksBeginning := p.gaps.Lost != "" || p.wanted.HasDoubt(manifest.DoubtBeginning)
	needsHistory := !fold.Of(p.base.Settings).IsPlain()
	hasExpired := p.base.ExpiredRows() > 0
	switch {
	case p.gaps.HasHoles:
		return p.incomplete() + ", so its rows may be older than those of the topic"
	case hasExpired && d.Added > 0 && !p.match.IsLog && !p.match.Options.Snapshot:
		return "rows of the topic have expired, and files do not tell which of theirs these were"
	case d.Changed == 0:
		return ""
	case d.Inexact > 0:
		return "the source has no value for some unsent columns, which the topic may still have"
	case p.scratch.rejected > 0:
		return fmt.Sprintf("the source has %s, so its rows may be older than those of the topic", english.Plural(int(p.scratch.rejected), "rejected record", ""))
	case needsHistory && lacksBeginning:
		return p.incomplete() + ", which the topic's fold needs"
	case needsHistory && p.gaps.IsCompacted:
		return "the source may have been compacted, and the topic's fold needs the older records of a key"
	case needsHistory && hasExpired:
		return "values of the topic have expired, which the fold would take from the source again"
	}
	return ""
}

// refusal returns an ErrRefused unless the differences are safe, or the user has said what to do.
func (p *plan) refusal(d ingest.Differences) error {
	if p.awaitsSnapshot(d) && p.Missing != Delete {
		return undecided(Delete, "%s. Let the connector send all rows again with a blocking snapshot, and run this command again when that is complete. "+
			"An incremental snapshot does not mark its end, so after one", p.scratch.keyChange)
	}
	// Differences get the positions behind the last one, and only an offloaded ledger is certain to end there.
	mayGrow := p.scratch.sieve.hasPositions && p.match.Options.Format.Name != format.PulsarOffload
	if r := p.result; mayGrow && r.Added+r.Changed+r.Deleted > 0 {
		return fmt.Errorf("%w: the source assigns the positions, so none is free for the differences; give it a new topic", ErrRefused)
	}
	if p.Missing != "" {
		return nil
	}
	live := d.Changed + d.Unchanged + d.Deleted + d.Absent
	value, goOn := Keep, ""
	if d.Absent > 0 {
		value, goOn = "", fmt.Sprintf(" say what becomes of the %d rows that it has no record of:", d.Absent)
	}
	switch why := p.incomplete(); {
	case p.mayUnerase():
		return undecided(value, "keys were erased, and the options that made them were reset, so their rows would come back with other keys. "+
			"To take the rows of the source and erase them again,%s", goOn)
	case p.risk(d) != "":
		return undecided(value, "%s; correct the source or let it send a new snapshot. To take its rows all the same,%s", p.risk(d), goOn)
	case d.Absent == 0:
	case why != "":
		return undecided("", "the source has no record of %d of %d rows. They may still be valid, because %s; give the source back what it lacks, or",
			d.Absent, live, why)
	case p.scratch.rejected > 0:
		return undecided("", "the source has no good record of %d of %d rows, which may be among its %d rejects; correct these, or",
			d.Absent, live, p.scratch.rejected)
	case d.Absent-d.Added > live/2 && !p.match.Options.AllowMassDelete: // new keys replace the old ones
		return undecided("", "the source has no record of %d of %d rows, which is more than half;", d.Absent, live)
	}
	return nil
}

// hasHoles reports whether records are missing in the middle of the source. They no longer count once the user has said
// that the source is the whole truth.
func (p *plan) hasHoles() bool { return p.gaps.HasHoles && p.Missing != Delete }

// becomesSnapshot reports whether files that were read as plain rows are exports from now on.
func (p *plan) becomesSnapshot() bool {
	return p.match.Options.Snapshot && slices.Contains(p.binding.Changed, "snapshot")
}

// mayIgnoreRows reports whether rows of the source may have lost against the later event times of an earlier source. An erased
// key then does not hold the row that was sent again.
func (p *plan) mayIgnoreRows() bool {
	return p.base.Settings.EventTimeOrder && p.base.HasDoubt(manifest.DoubtOtherSource)
}

// mayUnerase reports whether the sieve cannot tell which records had the erased keys.
func (p *plan) mayUnerase() bool { return p.base.ErasedIn > 0 && p.binding.Stored.HasOtherKeys }

// decide is ingest.ReconcileSettings.Decide.
func (p *plan) decide(d ingest.Differences) (ingest.Decision, error) {
	keeps := p.Missing == Keep
	r, before := &p.result, p.result
	r.Added, r.Changed, r.Unchanged, r.Deleted, r.Kept = d.Added, d.Changed, d.Unchanged, d.Deleted+d.Absent, 0
	r.Rejected = p.scratch.rejected
	r.Absent = d.Absent
	r.Overwritten = p.gaps.Overwritten
	if keeps {
		r.Deleted, r.Kept = d.Deleted, d.Absent
	}
	if err := p.refusal(d); err != nil {
		return ingest.Decision{}, err
	}
	isConfirmed := p.evolved.Valid && p.evolved.V == p.base.Last && before.Absent == r.Absent
	if isConfirmed { // the rows that the schemas have changed still count
		r.Changed, r.Unchanged = max(r.Changed, before.Changed), min(r.Unchanged, before.Unchanged)
	}
	if p.Confirm != nil && !p.DryRun && !isConfirmed {
		if err := p.Confirm(*r); err != nil {
			return ingest.Decision{}, Declined(err)
		}
	}
	decision := ingest.Decision{IsDryRun: p.DryRun, DeletesAbsent: !keeps, Takeover: p.takeover(r.Kept > 0)}
	decision.Takeover.LogGap = p.logGap(d)
	decision.Settles, decision.Doubts = p.doubts(d)
	if stored := p.binding.Stored; stored.Place != "" && p.changesKeys() {
		stored.HasEarlierKeys = true // an erasure must know that even if the resync is killed
		decision.Interim = []manifest.Source{manifest.BindingSource(stored.Text())}
	}
	return decision, nil
}

// changesKeys reports whether the differences give rows other keys. They may add no row if a killed resync has done that.
func (p *plan) changesKeys() bool {
	mayChange := p.binding.HasOtherKeys() || p.scratch.keyChange != ""
	return slices.Contains(p.binding.Changed, "key") || mayChange && (p.result.Added > 0 || p.followsResync)
}

// logGap says why the log may not have each change of the source once and in order, although the held-back ones were appended.
func (p *plan) logGap(d ingest.Differences) string {
	showsEvents := p.base.IsEventTable() && p.base.Database() == nil && !p.match.Options.Snapshot
	switch {
	case p.isRecreated:
		return "the source was created again, and a resync has taken only the last state of its records"
	case p.scratch.sieve.hasHeldBack && p.followsResync:
		return "an interrupted resync may have appended some changes twice"
	case d.Overtaken > 0:
		return "a resync has appended held-back changes that are older than rows which the topic had"
	case p.scratch.sieve.rewritten.mayBeSkipped:
		return "a file was rewritten, and a resync has recorded only the net effect of its new lines"
	case p.skipsRecords:
		return "the source has removed records before they were read, and a resync has gone on without them"
	case p.wanted.Database() == nil && p.wanted.LatentGaps[manifest.ForHistory] != "" && p.result.Added+p.result.Changed > 0:
		return p.wanted.LatentGaps[manifest.ForHistory] // some of the differences may be inexact, and have no mark
	case showsEvents && p.result.Added+p.result.Changed+p.result.Deleted > 0:
		return "a resync has recorded differences in place of the events of the source"
	}
	return ""
}

func (p *plan) takeover(keepsRows bool) *manifest.Takeover {
	next := p.binding.Next
	next.HasOthers, next.HasOtherKeys = keepsRows, false
	next.HasEarlierKeys = next.HasEarlierKeys || p.changesKeys()
	next.IsFromStart = true
	t := &manifest.Takeover{
		From: p.wanted, Sources: append(p.newFiles, manifest.BindingSource(next.Text())),
		Erasures: slices.Collect(maps.Values(p.scratch.sieve.moved)),
	}
	if !p.match.IsLog && !keepsRows && !p.hasHoles() && !p.match.Options.Snapshot {
		name := cmp.Or(p.match.Options.Source, "files")
		t.Replaces = []string{name + ":", name + "="} // files that are gone no longer matter
		t.Sources = append(t.Sources, p.gaps.Notes...)
	}
	return t
}

// doubts returns the kinds that the resync settles, and the doubts that the topic gets.
func (p *plan) doubts(d ingest.Differences) (settled []manifest.DoubtKind, raised []manifest.Doubt) {
	add := func(reason string, args ...any) {
		raised = append(raised, manifest.Doubt{Kind: manifest.DoubtResync, Reason: fmt.Sprintf(reason, args...), IsFinal: true})
	}
	sieve := p.scratch.sieve
	switch {
	case p.mayUnerase():
		add("a resync may have brought erased rows back with other keys; erase them again")
	case p.result.Kept > 0:
		add("%s", p.keptReason(d))
	case p.risk(d) != "" && !(p.gaps.HasHoles && p.Missing == Delete):
		add("a resync has taken the rows of the source although %s", p.risk(d))
	case sieve.lostRows() > 0 && (len(p.binding.Changed) > 0 || p.followsResync): // a second resync reads them no better
		add("%d rows that the source had sent again after their erasure could not be read with the new options; let it send all rows again", sieve.lostRows())
	}
	if sieve.isUnsure() || sieve.hasOmitted && (p.isRecreated || p.becomesSnapshot() || p.mayIgnoreRows()) {
		const reason = "a resync has left out rows of erased keys, which the source may have sent after the erasure or under other keys"
		raised = append(raised, manifest.Doubt{Kind: manifest.DoubtErasedRows, Reason: reason})
	}
	if d.Ahead > 0 {
		reason := fmt.Sprintf("%d rows keep a later event time than the source has for them, and ignore changes before that time", d.Ahead)
		raised = append(raised, manifest.Doubt{Kind: manifest.DoubtLaterTime, Reason: reason})
	}
	done := jobreport.Report{
		Job: jobreport.Resync, KeptRows: p.result.Kept > 0 || p.hasHoles(),
		IsSameLog: p.match.IsLog && !p.isRecreated && !p.binding.HasMoved(),
	}
	settled = p.base.SettledBy(done).Kinds
	for _, found := range p.wanted.Doubts {
		if !p.isDisproved(found.Kind, d) {
			raised = append(raised, found)
		}
	}
	return settled, raised
}

// keptReason is that of the doubt after a resync that has kept rows. A topic has one doubt of a kind, so it names the other risks, too.
func (p *plan) keptReason(d ingest.Differences) string {
	reason := fmt.Sprintf("a resync has kept %s of which the source has no record", english.Plural(int(p.result.Kept), "row", ""))
	isNew := func(name string) bool { return !slices.Contains(p.binding.Memory.Drop, name) }
	if slices.ContainsFunc(p.match.Options.Format.Drop, isNew) {
		reason += ", with the columns that are dropped now"
	}
	if risk := p.risk(d); risk != "" {
		reason += "; it has taken the other rows from the source although " + risk
	}
	return reason
}

// isDisproved reports whether a doubt of the scratch topic does not hold for the topic: it is about the scratch log,
// or only due to first records that the topic has read, and whose rows the differences leave alone.
func (p *plan) isDisproved(kind manifest.DoubtKind, d ingest.Differences) bool {
	losesRows := d.Absent > p.result.Kept || p.scratch.keyChange != "" && d.Deleted > 0
	switch kind {
	case manifest.DoubtBeginning:
		return p.hadBeginning && !losesRows
	case manifest.DoubtLostValue: // marked rows raise it themselves if they are copied
		return true
	case manifest.DoubtLogGap: // the source of a database raises it in the scratch topic on behalf of the real one
		return p.wanted.Database() == nil
	}
	return false
}
