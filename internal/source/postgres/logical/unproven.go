package logical

import (
	"math"

	"github.com/ledgerfold/ledgerfold/internal/source/postgres/tables"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// A server that has restarted with its slot before a topic may have been restored from a backup, or may only have forgotten an
// acknowledgement. Such a topic needs a proof that it has read the server's log. The stream gives one if it begins where the slot was
// after the restart, and has the transaction with which the topic ends; see checkHistory. Without a proof, for whatever reason, the topic
// is compared with its table. Each commit stores the run of the server in the cursor, so a restart costs one repair at most.
//
// The repair makes the latest rows right. The log gets a gap too, except in the one case in which a comparison shows all: see canRuleOutRestore.

// noteProofNeeds finds these topics. It must precede the first save of the record, which ends HasRestarted.
func (f *feed) noteProofNeeds(confirmed manifest.LSN) {
	p := f.Progress
	earlier := p.Unproven
	p.Unproven = nil // a topic without a fact gets a gap if the slot passes it, and until then its cursor tells of the restart
	isNew := func(position manifest.LSN) bool { return p.HasRestarted && confirmed != 0 && position > confirmed }
	for _, other := range p.Furthest() {
		if need, isNoted := earlier[other.Topic]; isNoted {
			p.AddProofNeed(other.Topic, need)
		}
		if isNew(other.Through) {
			p.AddProofNeed(other.Topic, tables.ProofNeed{From: confirmed})
		}
	}
	for _, t := range f.members {
		s := &t.Loaded
		delete(p.Unproven, s.Topic)
		if s.Cursor == nil || s.Cursor.Started == f.Started {
			continue
		}
		if need, isNoted := earlier[s.Topic]; isNoted && (need.Turn == 0 || need.Turn == s.Turn()) {
			p.AddProofNeed(s.Topic, tables.ProofNeed{Turn: s.Turn(), From: need.From})
		}
		isBeyondSlot := s.Cursor.Started != "" && confirmed != 0 && max(s.Cursor.Position, snapshotOf(s.Cursor)) > confirmed
		if isNew(s.Position()) || isBeyondSlot {
			p.AddProofNeed(s.Topic, tables.ProofNeed{Turn: s.Turn(), From: confirmed})
		}
		need, isNoted := p.Unproven[s.Topic]
		endsWithSnapshot := confirmed != 0 && snapshotOf(s.Cursor) > max(confirmed, provableThrough(s.Cursor))
		s.IsUnproven = isNoted && (need.From != confirmed || endsWithSnapshot)
		s.HasUnprovenChanges = isNoted && (provableThrough(s.Cursor) >= need.From || s.Cursor.PartsFrom > need.From)
	}
}

// snapshotOf returns a position before which the copied rows of a topic were committed.
func snapshotOf(c *manifest.Postgres) manifest.LSN {
	switch {
	case c.Copy.HasLaterRows:
		return math.MaxUint64
	case c.Last.Micros == 0:
		return max(c.Last.LSN, c.Copied)
	}
	return c.Copied
}

// provableThrough returns the position of the last transaction of a topic that the stream can repeat, or 0. It may have only a part of it.
func provableThrough(c *manifest.Postgres) manifest.LSN {
	switch {
	case c.Changes > 0:
		return c.Position
	case c.Last.Micros != 0:
		return c.Last.LSN
	}
	return 0
}

// repeatsEndOf reports whether the stream has the last transaction of a cursor. Of one that is unfinished, the cursor has only a time
// that is not before its commit.
func (l *lane) repeatsEndOf(c *manifest.Postgres) bool {
	if c.Changes > 0 {
		return l.first.LSN == c.Position && segments.Millis(l.first.Micros/1000) <= c.EventTime
	}
	return c.Last.Micros != 0 && l.before == c.Last
}

// proofOf returns the proof of the state that an import begins with. Another job may have committed since the cycle has loaded the topic.
func (t *table) proofOf(s tables.State) tables.Proof {
	switch {
	case s.Turn() == t.Loaded.Turn():
		return t.Loaded.Proof
	case s.Cursor == nil || s.Cursor.Started == "" || s.Cursor.Started == t.feed.Started:
		return tables.Proof{}
	}
	return tables.Proof{IsUnproven: true, HasUnprovenChanges: true} // that job has read another run of the server
}

// canRuleOutRestore reports whether the log of an unproven topic is right if its repair finds no difference. That holds if only a
// snapshot is in question, and nothing has happened to the table since that could hide a discarded row.
func (r *importer) canRuleOutRestore() bool {
	isUntouched := tables.IsSameTable(&r.State.Cursor.Table, &r.Cursor.Table) && !r.lane.hasChangesFrom(r.plan.Next.Position)
	return isUntouched && !r.plan.hasUnprovenChanges && len(r.Definition.Unpublished) == 0
}

// noteProof ends the need of a topic, or makes it unproven. The stream may have repeated the topic's last transaction, or may agree with
// a topic that has none to repeat.
func (t *table) noteProof(isRepeated, agrees bool) {
	p, s := t.feed.Progress, &t.Loaded
	if isRepeated && provableThrough(s.Cursor) >= s.Cursor.PartsFrom {
		s.HasUnprovenChanges = false
	}
	if _, isNoted := p.Unproven[s.Topic]; !isNoted || s.IsUnproven {
		return
	}
	if isRepeated || agrees {
		delete(p.Unproven, s.Topic)
	} else {
		s.IsUnproven = true
	}
}
