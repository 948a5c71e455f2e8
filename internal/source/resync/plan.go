package resync

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/fold"
	"github.com/ledgerfold/ledgerfold/internal/source"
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
	rejected     int64
	keyChange    string // why the scratch topic has deleted its rows at a changed primary key, or ""
}

// awaitsSnapshot reports whether rows would be deleted only because their key has changed, and are not sent again yet.
func (p *plan) awaitsSnapshot(d ingest.Differences) bool {
	return p.keyChange != "" && d.Deleted > 0 && p.wanted.HasDoubt(manifest.DoubtBeginning)
}

// incomplete says why the source may lack rows that are right, or returns "".
func (p *plan) incomplete() string {
	switch {
	case p.gaps.Lost != "":
		return "the source no longer has " + p.gaps.Lost
	case p.wanted.HasDoubt(manifest.DoubtBeginning):
		return "the source no longer has its beginning, and no complete snapshot since"
	case p.match.Options.Snapshot:
		return ""
	case p.binding.Next.HasOthers || p.binding.HasMoved():
		return "the topic was also filled from other inputs"
	}
	return ""
}

// mayBeStale reports whether a row of the source may be older or less complete than that of the topic.
func (p *plan) mayBeStale() bool {
	lacksBeginning := p.gaps.Lost != "" || p.wanted.HasDoubt(manifest.DoubtBeginning)
	needsHistory := !fold.Of(p.base.Settings).IsPlain() || p.wanted.HasDoubt(manifest.DoubtLostValue)
	return p.gaps.HasHoles || lacksBeginning && needsHistory
}

// refusal returns an ErrRefused unless the differences are safe, or the user has said what to do.
func (p *plan) refusal(d ingest.Differences) error {
	if p.awaitsSnapshot(d) && p.Missing != Delete {
		return fmt.Errorf("%w: %s. Let the connector send all rows again with a blocking snapshot, and run this command again when that is complete. "+
			"An incremental snapshot does not mark its end: add --missing delete after it", ErrRefused, p.keyChange)
	}
	if p.Missing != "" {
		return nil
	}
	const choices = "add --missing keep to keep them, or --missing delete to delete them"
	live := d.Changed + d.Unchanged + d.Deleted + d.Absent
	switch why := p.incomplete(); {
	case p.gaps.HasHoles || p.mayBeStale() && d.Changed > 0:
		return fmt.Errorf("%w: %s, so its rows may be older than those of the topic; restore what it lacks. Or take its rows all the same, "+
			"and say what becomes of the %d rows that it has no record of: %s", ErrRefused, why, d.Absent, choices)
	case d.Absent == 0:
	case why != "":
		return fmt.Errorf("%w: the source has no record of %d of %d rows, which may be right because %s; restore what it lacks or let it send a new snapshot, or %s",
			ErrRefused, d.Absent, live, why, choices)
	case p.rejected > 0:
		return fmt.Errorf("%w: the source has no good record of %d of %d rows, which may be among its %d rejects; correct these, or %s",
			ErrRefused, d.Absent, live, p.rejected, choices)
	case d.Absent-d.Added > live/2 && !p.match.Options.AllowMassDelete: // new keys replace the old ones
		return fmt.Errorf("%w: the source has no record of %d of %d rows, which is more than half; %s", ErrRefused, d.Absent, live, choices)
	}
	return nil
}

// decide is ingest.ReconcileSettings.Decide.
func (p *plan) decide(d ingest.Differences) (ingest.Decision, error) {
	keeps := p.Missing == Keep
	r := &p.result
	r.Added, r.Changed, r.Unchanged, r.Deleted, r.Kept = d.Added, d.Changed, d.Unchanged, d.Deleted+d.Absent, 0
	if keeps {
		r.Deleted, r.Kept = d.Deleted, d.Absent
	}
	if err := p.refusal(d); err != nil {
		return ingest.Decision{}, err
	}
	decision := ingest.Decision{IsDryRun: p.DryRun, DeletesAbsent: !keeps, Takeover: p.takeover(r.Kept > 0)}
	decision.Settles, decision.Doubts = p.doubts(d)
	return decision, nil
}

func (p *plan) takeover(keepsRows bool) *manifest.Takeover {
	next := p.binding.Next
	next.HasOthers = keepsRows
	t := &manifest.Takeover{
		From: p.wanted, Sources: []manifest.Source{manifest.BindingSource(next.Text())},
		Erasures: slices.Collect(maps.Values(p.scratch.sieve.moved)),
	}
	if _, hasFiles := p.match.Source.(source.GapFinder); hasFiles && !keepsRows && !p.match.Options.Snapshot {
		name := cmp.Or(p.match.Options.Source, "files")
		t.Replaces = []string{name + ":", name + "="} // files that are gone no longer matter
	}
	return t
}

// doubts returns the kinds that the resync settles, and the doubts that the topic gets.
func (p *plan) doubts(d ingest.Differences) (settled []manifest.DoubtKind, raised []manifest.Doubt) {
	add := func(reason string, args ...any) {
		raised = append(raised, manifest.Doubt{Kind: manifest.DoubtResync, Reason: fmt.Sprintf(reason, args...)})
	}
	switch {
	case p.result.Kept > 0:
		add("a resync has kept %d rows of which the source has no record", p.result.Kept)
	case p.gaps.HasHoles || p.mayBeStale() && d.Changed > 0:
		add("a resync has taken the rows of an incomplete source: %s", p.incomplete())
	case p.binding.HasOtherKeys() && p.scratch.sieve.lostRows() > 0:
		add("%d rows that the source had sent again after their erasure could not be given new keys; let it send them once more", p.scratch.sieve.lostRows())
	case d.Ahead > 0:
		add("%d rows keep a later event time than the source has for them, and ignore changes before that time", d.Ahead)
	}
	settled = []manifest.DoubtKind{manifest.DoubtResync}
	if p.result.Kept == 0 && !p.gaps.HasHoles {
		for _, known := range p.base.Doubts {
			settled = append(settled, known.Kind)
		}
	}
	// If the topic has read the beginning, and the source has a record of each row, the loss of the beginning does not matter.
	needsBeginning := p.base.HasDoubt(manifest.DoubtBeginning) || p.base.HasDoubt(manifest.DoubtMissedRecords) || d.Absent > 0 && p.result.Kept == 0
	needsBeginning = needsBeginning || p.awaitsSnapshot(d)
	for _, found := range p.wanted.Doubts {
		if found.Kind != manifest.DoubtBeginning || needsBeginning {
			raised = append(raised, found)
		}
	}
	return settled, raised
}
