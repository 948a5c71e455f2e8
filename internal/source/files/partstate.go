package files

import (
	"io"
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/append/cursor"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// partState says what has become of a file of a full load since the topic has read it.
type partState int

const (
	partUntouched partState = iota
	partRewritten           // with the same rows
	partNew
	partGrown
	partReplaced
)

func (s partState) hasOtherRows() bool { return s == partGrown || s == partReplaced }

// partStateOf compares a listed file of a full load with what the topic has of it.
func (p *planner) partStateOf(s *step) (partState, error) {
	k := p.full.listed[s.file]
	switch {
	case s.isUpToDate:
		return partUntouched, nil
	case k == nil:
		return p.stateAfterResync(s.file)
	case k.hadNoRows() && s.file.store == nil && k.state.Last == s.file.fingerprint():
		return partUntouched, nil // as after chmod
	case k.isStillEmpty(s.file) && p.wasCopiedWithChanges(s.file):
		return partRewritten, nil // otherwise only its time could show a new load
	case p.wasWholeLoad(s.file) && k.state.Last.Line != s.file.Size:
		return partReplaced, nil
	}
	state, err := comparePart(p.probe, s.file, k.cursor, k.state)
	if state == partGrown && k.IsSuperseded { // a reload has taken back its first rows, so the new ones alone are not enough
		state = partReplaced
	}
	return state, err
}

// wasCopiedWithChanges reports whether a part has got its time together with a change file that the topic has read.
func (p *planner) wasCopiedWithChanges(part *File) bool {
	return slices.ContainsFunc(p.steps, func(s step) bool { return s.wasRead && s.move == nil && s.file.isCopiedWith(part) })
}

// hadNoRows reports whether a part that still counts was read to its end, and had bytes but no rows.
func (k *knownPath) hadNoRows() bool {
	return k.state.Last.Line > 0 && k.cursor.Lines == 0 && !k.IsSuperseded
}

// isStillEmpty reports whether a part had no rows, and has kept its size.
func (k *knownPath) isStillEmpty(part *File) bool {
	return k.hadNoRows() && k.state.Last.Line == part.Size
}

// isEmptyAndFiledAway reports whether a part had no rows, has kept its size, and lies in an archive or has made room for another file. Without
// rows to compare, it would count as new after a copy, but DMS does not write there.
func (p *planner) isEmptyAndFiledAway(part *File, k *knownPath) bool {
	if k.cursor.Lines > 0 || k.state.Last.Line != part.Size {
		return false
	}
	former := p.full.byKey[p.set.key(k.From)]
	hasMadeRoom := k.From != "" && former != nil && former.listed != nil && former.listed != part
	return routeOf(part).isArchived || hasMadeRoom
}

// wasWholeLoad reports whether the topic has read a listed part as the load of an empty table. An empty segment or partition is none.
func (p *planner) wasWholeLoad(part *File) bool {
	k := p.full.listed[part]
	return k != nil && k.hadNoRows() && part.isFirstPart() && p.hasOneSeries()
}

// hasOneSeries reports whether all parts that are listed or were read are numbered together, so that a first part begins a load.
func (p *planner) hasOneSeries() bool {
	files := slices.Clone(p.listing)
	for _, d := range p.full.deliveries {
		files = append(files, d.first)
	}
	series := make(map[string]bool)
	for _, f := range files {
		if f.isFullLoad() {
			series[f.loadSeries()] = true
		}
	}
	return len(series) == 1
}

// comparePart compares a file of a full load with the cursor and the state that were stored under its name.
func comparePart(probe probe, f *File, counted, stored manifest.Source) (partState, error) {
	switch {
	case counted.Lines == 0:
		return partNew, nil
	case counted.First.Line == 0, routeOf(f).isArchived:
		return partUntouched, nil // the ordinary import compares it
	case f.store == nil && stored.Last == f.fingerprint():
		return partUntouched, nil // as after chmod
	}
	state := partReplaced
	err := probe.tally(f, func(lines *cursor.Tally) error {
		if first, err := lines.First(); err != nil || first != counted.First {
			return err
		}
		if isSame, err := lines.Reaches(counted); err != nil || !isSame {
			return err
		}
		if stored.Last == (manifest.Fingerprint{}) { // an earlier import has not got to its end
			state = partUntouched
			return nil
		}
		state = partRewritten
		err := lines.Next()
		if err != io.EOF {
			state = partGrown
		}
		return err
	})
	if endsComparison(err) {
		err = nil
	}
	return state, err
}

// isTouched reports whether a part was written again with the same rows, now or before an earlier cycle.
func (l listedLoad) isTouched(s *step) bool {
	return l.states[s] == partRewritten || (l.states[s] == partUntouched && l.wasTouched(s))
}

func (l listedLoad) wasTouched(s *step) bool {
	k := l.full.listed[s.file]
	return k != nil && k.IsTouched
}

// addEarlierTouches counts the parts that an earlier cycle took for touched as written again, if a part with other rows soon follows. A new
// load can begin with parts whose rows have not changed. It cannot if changes came since, or if the touch included a part that differs now.
func (l listedLoad) addEarlierTouches() {
	var differing *File
	beginsTouched := make(map[string]bool) // by series
	for _, s := range l.parts {
		if s.file.isFirstPart() {
			beginsTouched[s.file.loadSeries()] = l.isTouched(s)
		}
		if !l.states[s].hasOtherRows() {
			continue
		}
		if l.wasTouched(s) {
			return
		}
		differing = newer(differing, s.file)
	}
	if differing == nil {
		return
	}
	var lastChange time.Time
	for _, d := range l.full.deliveries {
		if d.matters() && d.first.isChangeFile() && d.first.writtenAt().After(lastChange) {
			lastChange = d.first.writtenAt()
		}
	}
	for _, s := range l.parts {
		isRecent := s.file.modified.After(lastChange) && differing.modified.Sub(s.file.modified) <= copyTime
		if isRecent && l.isTouched(s) && beginsTouched[s.file.loadSeries()] {
			l.states[s] = partRewritten
		}
	}
}
