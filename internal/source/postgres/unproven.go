package postgres

import (
	"maps"

	"github.com/ledgerfold/ledgerfold/manifest"
)

// A topic's last transaction shows whether the stream repeats the log that the topic has read; see checkHistory. A topic that has had no
// change since its snapshot has no such transaction. If the server has restarted with its slot before that snapshot, it may have been
// restored from a backup, or may only have forgotten an acknowledgement. So the topic is compared with its table, and raises no doubt by itself.

// nextTurn stands in record.Unproven for the turn that the next cycle of a topic finds.
const nextTurn = 0

// noteUnproven finds these topics, from the position of the slot. It must precede the first save of the record, which ends hasRestarted.
func (f *feed) noteUnproven(confirmed manifest.LSN) {
	p := f.progress
	mayBeLost := func(last manifest.PostgresCommit) bool {
		return p.hasRestarted && confirmed != 0 && last.Micros == 0 && last.LSN > confirmed
	}
	keeps := make(map[manifest.TopicID]bool) // a topic without a fact gets a gap when the slot advances
	for _, other := range p.furthest() {
		keeps[other.Topic] = true
		if mayBeLost(other.Last) {
			p.setUnproven(other.Topic, nextTurn)
		}
	}
	for _, t := range f.members {
		s := &t.loaded
		if s.cursor == nil {
			continue
		}
		turn, isNoted := p.Unproven[s.topic]
		s.isUnproven = mayBeLost(s.cursor.Last) || isNoted && (turn == nextTurn || turn == s.turn())
		keeps[s.topic] = s.isUnproven
		if s.isUnproven {
			p.setUnproven(s.topic, s.turn())
		}
	}
	maps.DeleteFunc(p.Unproven, func(topic manifest.TopicID, _ int64) bool { return !keeps[topic] })
}

func (r *record) setUnproven(topic manifest.TopicID, turn int64) {
	if r.Unproven == nil {
		r.Unproven = make(map[manifest.TopicID]int64)
	}
	r.Unproven[topic] = turn
}
