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
	p.Unproven = nil // a topic that has no fact and is no member gets a gap when the slot advances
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
		if isNew(s.position()) {
			p.addProofNeed(s.topic, proofNeed{s.turn(), confirmed})
		}
		need, isNoted := p.Unproven[s.topic]
		hasNoTransaction := s.cursor.Last.Micros == 0 && s.cursor.Last.LSN > confirmed // as after a snapshot
		s.isUnproven = isNoted && (need.From != confirmed || hasNoTransaction)
	}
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
