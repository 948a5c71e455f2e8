package postgres

import (
	"github.com/ledgerfold/ledgerfold/manifest"
)

// A server that has restarted with its slot before a topic may have been restored from a backup, or may only have forgotten an
// acknowledgement. Such a topic needs a proof that it has read the server's log. The stream gives one if it begins where the slot was
// after the restart, and agrees with the topic's last transaction; see checkHistory. Without a proof, for whatever reason, the topic is
// compared with its table.

// proofNeed is what a record keeps of such a topic.
type proofNeed struct {
	Turn int64        `json:"turn"` // of its cursor; 0 until a cycle has read that
	From manifest.LSN `json:"from"` // where the slot was after the restart
}

// noteProofNeeds finds these topics. It must precede the first save of the record, which ends hasRestarted.
func (f *feed) noteProofNeeds(confirmed manifest.LSN) {
	p := f.progress
	earlier := p.Unproven
	p.Unproven = nil // a topic without a fact gets a gap if the slot passes it, and until then its cursor tells of the restart
	isNew := func(position manifest.LSN) bool { return p.hasRestarted && confirmed != 0 && position > confirmed }
	for _, other := range p.furthest() {
		if need, isNoted := earlier[other.Topic]; isNoted {
			p.addProofNeed(other.Topic, need)
		}
		if isNew(other.Through) {
			p.addProofNeed(other.Topic, proofNeed{From: confirmed})
		}
	}
	for _, t := range f.members {
		s := &t.loaded
		delete(p.Unproven, s.topic)
		if s.cursor == nil {
			continue
		}
		if need, isNoted := earlier[s.topic]; isNoted && (need.Turn == 0 || need.Turn == s.turn()) {
			p.addProofNeed(s.topic, proofNeed{s.turn(), need.From})
		}
		hasBareSnapshot := confirmed != 0 && endsWithSnapshot(s.cursor, confirmed)
		if started := s.cursor.Copied.Started; isNew(s.position()) || hasBareSnapshot && started != "" && started != f.started {
			p.addProofNeed(s.topic, proofNeed{s.turn(), confirmed})
		}
		need, isNoted := p.Unproven[s.topic]
		s.isUnproven = isNoted && (need.From != confirmed || hasBareSnapshot)
	}
}

// endsWithSnapshot reports whether a topic has rows of a snapshot after a position, and no later transaction that could prove them.
func endsWithSnapshot(c *manifest.Postgres, after manifest.LSN) bool {
	if c.Last.Micros == 0 {
		return max(c.Last.LSN, c.Copied.LSN) > after
	}
	return c.Copied.LSN > max(c.Last.LSN, after)
}

// doubtRestored reports that the repair of an unproven topic has found a difference, or cannot find one.
func (r *importer) doubtRestored() {
	if !r.audit.hasDoubtedRestore {
		r.doubtLog(forAllUses, "Postgres has restarted with its slot before the topic, and the topic may have changes that a restore of the database has discarded")
	}
	r.audit.hasDoubtedRestore = true
}

// noteProof ends the need of a topic, or makes it unproven if the stream could not be compared with it.
func (t *table) noteProof(wasCompared bool) {
	p, s := t.feed.progress, &t.loaded
	if _, isNoted := p.Unproven[s.topic]; !isNoted || s.isUnproven {
		return
	}
	if wasCompared {
		delete(p.Unproven, s.topic)
	} else {
		s.isUnproven = true
	}
}

// addProofNeed keeps the more careful values if the topic has a need already.
func (r *record) addProofNeed(topic manifest.TopicID, need proofNeed) {
	if r.Unproven == nil {
		r.Unproven = make(map[manifest.TopicID]proofNeed)
	}
	known, isNoted := r.Unproven[topic]
	switch {
	case !isNoted:
		r.Unproven[topic] = need
	case known.Turn == 0 || need.Turn == 0:
		r.Unproven[topic] = proofNeed{From: min(known.From, need.From)}
	default:
		r.Unproven[topic] = proofNeed{max(known.Turn, need.Turn), min(known.From, need.From)}
	}
}
