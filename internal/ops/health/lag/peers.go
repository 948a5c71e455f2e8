package lag

import (
	"maps"
	"slices"
	"time"
)

// peer is another writer after whose report a writer has come back. Knowing its peers saves a cycle from reading their reports.
type peer struct {
	IsRelated  bool          `json:"related,omitempty"` // it reads one of the same topics
	StaleAfter time.Duration `json:"stale_after_ns"`    // after which it has stopped, and is no peer any more
	Seen       int64         `json:"seen"`              // the time in the key of its report that was read last
	Turns      int           `json:"turns,omitempty"`   // how often the writer has come back after it, up to containerTurns
}

// news returns the other writers whose reports r must read, given the last object of each of them. As a rule there are none.
// isAll says that it must read all of them.
func (r report) news(last map[string]object) (writers []string, isAll bool) {
	isAll = r.Schedule.IsPartial
	var newest object
	for writer, o := range last {
		p, isKnown := r.Peers[writer]
		switch ahead := time.Duration(o.millis-r.At.UnixMilli()) * time.Millisecond; {
		case ahead < -forgetAfter:
			isAll = true // see Board.Forget
		case ahead <= 0, isKnown && o.millis == p.Seen: // its clock may be ahead
		case !isKnown, ahead > r.staleAfter():
			isAll = true
		case p.IsRelated && o.millis > newest.millis:
			newest = o
		}
	}
	switch {
	case isAll:
		return slices.Collect(maps.Keys(last)), true
	case newest.writer != "":
		return []string{newest.writer}, false
	}
	return nil, false
}

// since returns the reports that are newer than r, the oldest first.
func (all Reports) since(r report) (later []report) {
	for _, other := range all {
		if other.At.After(r.At) {
			later = append(later, other)
		}
	}
	slices.SortFunc(later, func(a, b report) int { return a.At.Compare(b.At) })
	return later
}

// others returns the reports of other writers that the cycle has read, the oldest first.
func (b *Board) others() []report {
	return slices.DeleteFunc(b.found.reports.since(report{}), func(r report) bool { return r.writer == b.writer })
}

// withSaved returns the reports that the cycle has read, with its own new one.
func (b *Board) withSaved() Reports {
	all := make(Reports)
	maps.Copy(all, b.found.reports)
	all[b.writer] = b.saved
	return all
}

// peersOf returns the Peers of the report that ends this cycle.
func (b *Board) peersOf(next report) map[string]peer {
	peers := make(map[string]peer)
	for writer, o := range b.found.last {
		if p, isKnown := b.last.Peers[writer]; isKnown && b.last.At.Sub(o.time()) <= p.StaleAfter {
			peers[writer] = p
		}
	}
	if b.last.At.IsZero() || b.schedule.IsPartial {
		return peers
	}
	for _, r := range b.found.reports.since(b.last) {
		if !r.Schedule.IsPartial {
			isRelated := r.Schedule.Program == next.Schedule.Program && r.sharesTopic(next)
			peers[r.writer] = peer{isRelated, r.staleAfter(), b.found.last[r.writer].millis, b.last.Peers[r.writer].Turns}
		}
	}
	for writer, p := range peers {
		if b.found.last[writer].millis > b.last.At.UnixMilli() {
			p.Turns = min(p.Turns+1, containerTurns)
			peers[writer] = p
		}
	}
	return peers
}

// after returns the time of the report that ends this cycle. It is later than those that the cycle has read, also on a coarse clock.
func (b *Board) after(now time.Time) time.Time {
	at := now.UTC()
	for _, r := range b.others() {
		if ahead := r.At.Sub(at); ahead > -time.Millisecond && ahead < time.Second {
			at = r.At.Add(time.Millisecond)
		}
	}
	return at
}
