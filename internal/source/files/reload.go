package files

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/append/cursor"
	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// When DMS loads a table again, it writes the full load under the same names as before, and usually deletes the old files
// first. The new load is then the whole state of the table:
//
//  1. It is applied as a snapshot, which also deletes the rows that it lacks.
//  2. One commit gives its files their cursors, marks the older files as superseded, and counts the load.
//  3. The import goes on with the change files that are new.
//
// After a kill before 2, the next import finds the same reload, and repeats it. An import that overlaps sees the count of
// loads change, and ends with a conflict. DMS does not say when a load is complete, so parts that come later are simply added.
//
// leftovers.go and oldparts.go deal with old files that DMS has not deleted.

// reload is the part of a plan in which a full load replaces the rows of the topic.
type reload struct {
	parts   []*step
	changes []*File            // that the topic has read already, and that still come after the load
	older   map[*File]leftOver // the parts that may be left from the old load
	doubt   manifest.Doubt     // zero unless the result may be wrong

	isNew   bool // DMS has sent all rows again. Otherwise the load is the old one, with a late or corrected part
	isClean bool // see isCleanLoad

	keepsParts bool // the topic has read some of the parts as they are

	// partlyRead has changes of that list. They are stored before the load counts as applied, so an import that is killed
	// in between stores them again.
	partlyRead partlyReadFiles

	// The commit of step 2 stores these, beside the cursors of the parts.
	states  []manifest.Source // of the parts, and of the files that they supersede
	rewound []manifest.Source // the cursors of old parts that are gone
	summary summary
}

// files returns the files whose rows are the new state of the topic, in their order. Those of the changes are marked copies.
func (r *reload) files() []*File {
	files := filesOf(r.parts)
	for _, f := range r.changes {
		replayed := *f
		replayed.isReplayed = true
		files = append(files, &replayed)
	}
	return files
}

// firstOlder returns the first of the parts that may be left from the old load, or nil.
func (r *reload) firstOlder() *File {
	for _, s := range r.parts {
		if _, isOlder := r.older[s.file]; isOlder {
			return s.file
		}
	}
	return nil
}

func (r *reload) setDoubt(reason string, args ...any) {
	r.doubt = manifest.Doubt{Kind: manifest.DoubtLateFile, Reason: fmt.Sprintf(reason, args...)}
}

// listedLoad is the full load that a listing has, compared with the one that the topic has read.
type listedLoad struct {
	*planner
	parts  []*step
	states map[*step]partState
}

// planReload adds a reload to the plan if the listing has a full load that replaces the rows of the topic.
func (p *planner) planReload(pending []*step) error {
	hasPendingPart := slices.ContainsFunc(pending, func(s *step) bool { return s.action == addFile && s.file.isFullLoad() })
	if !hasPendingPart || !p.hasKeys { // rows without keys replace nothing
		return nil
	}
	for _, s := range pending {
		s.IsTouched = s.IsTouched && s.action != addFile // until its rows are compared
	}
	if err := p.findLeftOvers(pending); err != nil {
		return err
	}
	load := listedLoad{planner: p, states: make(map[*step]partState)}
	for i := range p.steps {
		s := &p.steps[i]
		k := p.full.listed[s.file]
		isOfOldLoad := k != nil && k.IsSuperseded && (s.isUpToDate || p.isEmptyAndFiledAway(s.file, k))
		if !s.file.isFullLoad() || isOfOldLoad || p.replacement(s.file) != nil {
			continue
		}
		state, err := p.partStateOf(s)
		if err != nil {
			return err
		}
		load.parts, load.states[s] = append(load.parts, s), state
	}
	touched := slices.DeleteFunc(slices.Clone(load.parts), func(s *step) bool { return !load.isTouched(s) })
	load.addEarlierTouches()
	r := load.decide()
	p.replacesOldParts = load.areOldPartsReplaced(r)
	if r == nil {
		for _, s := range touched {
			s.IsTouched = true
		}
		return nil
	}
	other, err := load.findOtherTable(r)
	if err != nil {
		return err
	}
	if isFolder := strings.HasSuffix(other, "/"); isFolder && load.isOfFurtherShard() {
		reason := fmt.Sprintf("a new full load was taken for that of a further shard, so the rows of %s remain; acknowledge that, unless the table has only moved", other)
		p.doubts = append(p.doubts, manifest.Doubt{Kind: manifest.DoubtInput, Reason: reason})
		p.replacesOldParts = false
		return nil
	}
	if other != "" {
		p.refusal = fmt.Errorf("%w: %s is a new full load, but the topic also has rows of %s. If the source has all files of both, or those "+
			"rows should go, run %w. Otherwise use a new topic", ingest.ErrDeletes, r.parts[0].file.Name, other,
			commandline.Run("compact repair TOPIC --missing delete", p.topic))
		return nil
	}
	p.addReload(r)
	return nil
}

// decide returns the reload that the parts call for, or nil if they are simply added.
func (l listedLoad) decide() *reload {
	if !slices.ContainsFunc(l.parts, func(s *step) bool { return s.file.isFirstPart() }) {
		return nil // these files are not the whole table
	}
	oldParts, hasChanges, hasAllFiles := 0, l.full.hasChanges(), true
	for _, d := range l.full.deliveries {
		if !d.matters() {
			continue
		}
		hasAllFiles = hasAllFiles && d.isListed()
		if d.first.isFullLoad() {
			oldParts++
		}
	}
	has := func(state partState) bool {
		return slices.ContainsFunc(l.parts, func(s *step) bool { return l.states[s] == state })
	}
	filedAway := l.findFiledAway()
	beginsAnew := slices.ContainsFunc(l.parts, func(s *step) bool { return s.file.isFirstPart() && l.states[s] != partUntouched })
	isAllNew := beginsAnew && !slices.ContainsFunc(l.parts, func(s *step) bool { return l.states[s] != partNew && !filedAway[s] })

	// A part has other rows than the topic has read of it.
	wasOverwritten := has(partReplaced)
	// A part has more rows, although DMS had finished it, since changes or further parts came after it.
	grewAfterItsLoad := has(partGrown) && (hasChanges || (beginsAnew && oldParts > 1))
	// The parts have new paths, and the topic has had a load before: with its changes, or in another layout.
	isSecondLoad := (isAllNew && oldParts > 0 && hasChanges) || l.hadOtherLayout(filedAway)
	// The load has no rows, like the one before it, so only its time shows that it is new.
	isEmptyAgain := slices.ContainsFunc(l.parts, func(s *step) bool { return l.states[s] == partNew && l.wasWholeLoad(s.file) })
	// The folder was cleared for the load, and the topic has rows of the files that are gone, or a doubt about them.
	hasOnlyNewFiles := isAllNew && !slices.ContainsFunc(l.steps, func(s step) bool {
		return s.action != addFile || (s.wasRead && !s.file.isFullLoad())
	})
	hasOnlySuperseded := !slices.ContainsFunc(l.full.deliveries, func(d *delivery) bool { return d.matters() || !d.furthest().IsSuperseded })
	hasNoOtherSeries := l.summary.Forgotten == "" && (hasOnlySuperseded || l.hasOneSeries()) // of another partition or shard
	doubtsLostFiles := l.hasLateFile && len(l.full.deliveries) > 0 && hasNoOtherSeries
	followsClearing := (isEmptyAgain && !hasAllFiles) || (hasOnlyNewFiles && doubtsLostFiles)
	// The load is new, and DMS has written it after files that the topic has.
	isNewPart := make(map[*File]bool)
	for _, s := range l.parts {
		isNewPart[s.file] = l.states[s] == partNew
	}
	followsOldFiles := slices.ContainsFunc(l.listing, func(f *File) bool {
		k := l.full.listed[f]
		return k != nil && !k.IsSuperseded && isNewPart[l.replacement(f)]
	})
	// A later part of the load has the name and the rows of one that a load in another format had replaced.
	returned := slices.IndexFunc(l.parts, l.hasReturned)
	continuesLoad := returned >= 0 && !beginsAnew && !hasChanges
	// The load, or a part of it, comes after its changes.
	comesLate := has(partNew) && hasChanges && (hasAllFiles || isAllNew)
	// The load was written again with the same rows, and files are gone.
	mayBeReload := has(partRewritten) && beginsAnew && !hasAllFiles

	const lostChanges = "%s has replaced the rows of files that are gone, and that may have been newer"
	r := &reload{parts: slices.Clone(l.parts), older: make(map[*File]leftOver)}
	switch {
	case wasOverwritten, grewAfterItsLoad, isSecondLoad, followsClearing, followsOldFiles:
		if beginsAnew {
			r.parts = slices.DeleteFunc(r.parts, func(s *step) bool { return filedAway[s] })
		}
		l.replace(r)
		r.isNew = r.isNew && beginsAnew
		if !r.isNew && !hasAllFiles && r.doubt.Kind == "" {
			r.setDoubt(lostChanges, r.parts[0].file.Name)
		}
	case continuesLoad:
		r.setDoubt("%s is left from an earlier full load, but has a new time, so it was taken for a part of the last one; remove it if it belongs to an earlier load",
			l.parts[returned].file.Name)
	case comesLate: // all changes are applied again after it
		r.changes = slices.DeleteFunc(slices.Clone(l.listing), func(f *File) bool {
			return f.isFullLoad() || l.full.listed[f] == nil || l.full.listed[f].IsSuperseded
		})
		if first, second := findTwoLoads(filesOf(r.parts)); first != nil {
			r.doubt = twoLoadsDoubt(first, second)
		}
		if !hasAllFiles {
			r.setDoubt(lostChanges, r.parts[0].file.Name)
		}
	case mayBeReload:
		l.doubtIfCleared()
		return nil
	default:
		return nil
	}
	l.doubtOldFiles(r)
	if r.doubt.Kind == "" {
		l.doubtReplayedChanges(r)
	}
	return r
}

// findFiledAway returns the parts that a person has moved out of the way of a new load. A moved part can also belong to that load: if it
// was moved together with the new parts, or if it only has the rows of an old part and lies beside the new partitions.
func (l listedLoad) findFiledAway() map[*step]bool {
	newDepths, newLayouts := make(map[int]bool), make(map[string]string) // the layouts are by folder
	for _, s := range l.parts {
		if l.states[s] != partUntouched {
			newDepths[s.file.Depth], newLayouts[l.folder.standIn(s.file.resolved).folder()] = true, s.file.layout()
		}
	}
	found := make(map[*step]bool)
	for _, s := range l.parts {
		switch {
		case l.states[s] != partUntouched:
		case routeOf(s.file).isArchived:
			found[s] = true
		case s.From != "":
			was, now := l.folder.standIn(s.From), l.folder.standIn(s.file.resolved)
			isBesideNewParts := newLayouts[now.folder()] == now.layout()
			mayBePartition := newDepths[s.file.Depth] && !isFiledAway(was, now)
			found[s] = newLayouts[was.folder()] != "" || !(isBesideNewParts || mayBePartition)
		}
	}
	return found
}

// hadOtherLayout reports whether the topic has rows of a part that cannot be of the same load as a first part that it has not read. If the
// two are in different folders, the old one must be gone or filed away: otherwise the new one may be a copy, or of another table.
func (l listedLoad) hadOtherLayout(filedAway map[*step]bool) bool {
	var files []*File
	stays := make(map[*File]bool)
	for _, s := range l.parts {
		stays[s.file] = !filedAway[s]
		if s.file.isFirstPart() && l.states[s] == partNew && !routeOf(s.file).isArchived {
			files = append(files, l.folder.standIn(s.file.resolved))
		}
	}
	firsts := newFirstParts(files)
	return slices.ContainsFunc(l.full.deliveries, func(d *delivery) bool {
		if !d.matters() || !d.first.isFullLoad() || d.isLeftOver() {
			return false
		}
		isInPlace := slices.ContainsFunc(d.paths, func(k *knownPath) bool { return stays[k.listed] })
		return slices.ContainsFunc(firsts.inOtherLayout(d.first), func(first *File) bool { return !isInPlace || first.home() == d.first.home() })
	})
}

// hasReturned reports whether a superseded part was written again with the same rows, and in the layout of the load that counts.
func (l listedLoad) hasReturned(part *step) bool {
	k := l.full.listed[part.file]
	if k == nil || !k.IsSuperseded || l.states[part] != partRewritten {
		return false
	}
	return slices.ContainsFunc(l.parts, func(s *step) bool { return s.file.isFirstPart() && s.file.layout() == part.file.layout() })
}

// replace completes a reload whose files were written again.
func (l listedLoad) replace(r *reload) {
	changed := r.parts[slices.IndexFunc(r.parts, func(s *step) bool { return l.states[s] != partUntouched })]
	first := changed.file
	mayBeCopy := l.states[changed] == partNew && l.wasWholeLoad(first) // it has no rows again, so only its time is new
	isCorrection := l.full.listed[first] != nil && cursor.HasRejects(l.full.listed[first].cursor)
	r.isNew = !isCorrection
	r.keepsParts = slices.ContainsFunc(r.parts, func(s *step) bool { return l.states[s] == partUntouched })
	for _, f := range l.listing {
		k := l.full.listed[f]
		if k == nil || k.IsSuperseded {
			continue
		}
		if f.isFullLoad() && l.replacement(f) != nil {
			r.doubt = replacedDoubt(f, first)
		}
		if !f.isChangeFile() {
			continue
		}
		written := f.modified
		if k.From != "" {
			written = f.writtenAt() // a move in a bucket renews the time
		}
		switch {
		case written.After(first.modified), mayBeCopy && written.Equal(first.modified): // as when a copy of the folder got the changes before the load
			r.changes = append(r.changes, f)
		case isCorrection:
			r.changes = append(r.changes, f)
			r.setDoubt("%s had rejects and was written again; it was taken for a correction, so %s still counts", first.Name, f.Name)
		case !routeOf(f).isArchived, written.Equal(first.modified):
			r.doubt = replacedDoubt(f, first)
		}
	}
	l.doubtSupersededChanges(r, first)
	l.findUnwritten(r, first)
}

// doubtIfCleared plans a doubt about a full load that was written again with the same rows, if the files after it are
// gone. That is how a reload looks, but also a copy of a folder that was cleared up.
func (l listedLoad) doubtIfCleared() {
	lacksFile := false
	for _, d := range l.full.deliveries {
		switch {
		case !d.matters():
		case d.first.isChangeFile() && d.isListed():
			return
		case d.first.isChangeFile(), d.first.isFullLoad() && !d.isListed():
			lacksFile = true
		}
	}
	if lacksFile {
		reason := l.parts[0].file.Name + " was written again with the same rows, and the files after it are gone; it may be a new full load"
		l.doubts = append(l.doubts, manifest.Doubt{Kind: manifest.DoubtInput, Reason: reason})
	}
}

// findOtherTable names the origin of rows that a reload would delete although they are of another table, or returns "".
func (l listedLoad) findOtherTable(r *reload) (string, error) {
	for item, err := range l.inv.stored.scan("") {
		if err != nil {
			return "", err
		}
		name, _, _ := strings.Cut(strings.Replace(item.Name, "=", ":", 1), ":")
		isOfSet := name == string(l.set) || strings.HasPrefix(item.Name, string(l.set)+":") || strings.HasPrefix(item.Name, string(l.set)+"=")
		if !isOfSet && !strings.HasPrefix(item.Name, "\x00") {
			return fmt.Sprintf("the source %q", name), nil
		}
	}
	reloaded := make(map[string]bool) // the folders of the load, and those above them
	for _, s := range r.parts {
		for folder := range foldersOf(l.folder.standIn(s.file.resolved).home()) {
			reloaded[folder] = reloaded[folder] || l.states[s] != partUntouched
		}
	}
	others := l.findShards(reloaded) // and the folders of other loads
	for _, d := range l.full.deliveries {
		if !d.matters() || !d.first.isFullLoad() {
			continue
		}
		if !d.isListed() && !d.hasVanished(l.probe) {
			return d.first.Name, nil
		}
		others[d.first.home()] = !reloaded[d.first.home()]
	}
	isReplayed := func(k *knownPath) bool { return slices.Contains(r.changes, k.listed) }
	for _, d := range l.full.deliveries {
		if !d.matters() || !d.first.isChangeFile() || slices.ContainsFunc(d.paths, isReplayed) {
			continue
		}
		for folder := range foldersOf(d.first.home()) {
			if others[folder] {
				return folder, nil
			}
		}
	}
	return "", nil
}

// isOfFurtherShard reports whether a topic that has forgotten files gets new parts beside all folders that it has rows of. They are simply
// added, since a resync would lose the rows of the forgotten files.
func (l listedLoad) isOfFurtherShard() bool {
	if l.summary.Forgotten == "" {
		return false
	}
	return !slices.ContainsFunc(l.parts, func(s *step) bool {
		home := l.folder.standIn(s.file.resolved).home()
		sharesFolder := func(d *delivery) bool {
			return d.first.isOfDMS() && (strings.HasPrefix(home, d.first.home()) || strings.HasPrefix(d.first.home(), home))
		}
		return l.states[s] != partUntouched && (l.states[s] != partNew || slices.ContainsFunc(l.full.deliveries, sharesFolder))
	})
}

// findShards returns the folders of change files that lie beside a new load, and are of other shards. That is so if such a folder has a load
// of its own. Otherwise a second task may write the changes of the new load there, unless that load has ever had changes in a folder that
// leaves this one out.
func (l listedLoad) findShards(reloaded map[string]bool) map[string]bool {
	var known []*File
	hasLoad := make(map[string]bool) // by folder, with those below it
	for _, d := range l.full.deliveries {
		if !d.matters() || !d.first.isOfDMS() {
			continue
		}
		known = append(known, d.first)
		for folder := range foldersOf(d.first.home()) {
			hasLoad[folder] = hasLoad[folder] || d.first.isFullLoad()
		}
	}
	tables := tableFolders(known)

	var own []string
	for _, d := range l.full.deliveries {
		if !d.first.isChangeFile() {
			continue
		}
		table := cmp.Or(tables[d.first], d.first.homeWithoutDate()) // those of earlier loads count, too
		if reloaded[table] && !slices.Contains(own, table) {
			own = append(own, table)
		}
	}

	shards := make(map[string]bool)
	for f, table := range tables {
		if !f.isChangeFile() || reloaded[table] {
			continue
		}
		isLeftOut := slices.ContainsFunc(own, func(folder string) bool { return !strings.HasPrefix(table, folder) })
		isOfEarlierSource := l.hasOtherSource && !l.folder.contains(f) // the topic has a doubt about those rows
		if hasLoad[table] || (isLeftOut && !isOfEarlierSource) {
			shards[table] = true
		}
	}
	return shards
}

// addReload completes a reload, and makes the rest of the plan start from the state after it.
func (p *planner) addReload(r *reload) {
	for _, s := range r.parts {
		s.action, s.wasRead, s.isUpToDate = reloadFile, true, true
		k := cmp.Or(p.full.listed[s.file], new(knownPath))
		_, isOlder := r.older[s.file]
		s.note = note{From: k.From, IsTouched: k.IsTouched && !r.isNew, IsLeftOver: isOlder}
		k.note = s.note
		r.states = append(r.states, s.state(p.set, s.file))
		p.partlyRead.remove(s.id)
	}
	if r.isNew {
		for id := range p.partlyRead.entries {
			p.partlyRead.remove(id)
		}
	}
	r.partlyRead = p.partlyRead.takeChanges()

	stays := make(map[*File]bool)
	for _, f := range slices.Concat(filesOf(r.parts), r.changes) {
		stays[f] = true
	}
	superseded := p.supersede(r, stays)
	var names []*File
	for i := range p.steps {
		s := &p.steps[i]
		if k := superseded[s.file]; k != nil {
			s.note = k.note
		}
		if stays[s.file] {
			names = append(names, p.folder.firstName(s.file, s.note))
		}
	}
	p.summary.Count, p.summary.Mark = 0, ""
	p.summary.Forgotten, p.summary.ForgottenSum = "", 0
	p.summary.raiseMark(p.folder, names)
	r.summary = p.summary
	p.reload = r
}

// supersede adds to a reload that the files from before it no longer matter, and returns the listed ones. Parts of the old load
// that are gone lose their cursors, so that later parts of the new one can have their names.
func (p *planner) supersede(r *reload, stays map[*File]bool) map[*File]*knownPath {
	listed := make(map[*File]*knownPath)
	for _, d := range p.full.deliveries {
		isReplayed := d.first.isChangeFile() && slices.ContainsFunc(d.paths, func(k *knownPath) bool { return stays[k.listed] })
		for _, k := range d.paths {
			isGonePart := k.listed == nil && d.first.isFullLoad()
			isGoneChange := d.first.isChangeFile() && !d.isListed()
			isNewlyGone := (isGonePart && k.state.Last != (manifest.Fingerprint{})) || (isGoneChange && k.state.Last.Digest != goneStamp)
			if isReplayed || stays[k.listed] || (k.IsSuperseded && !isNewlyGone) {
				continue
			}
			k.IsSuperseded = true
			state := k.noted(p.set)
			switch {
			case k.listed != nil:
				listed[k.listed] = k
			case isGonePart:
				state.Last = manifest.Fingerprint{}
				r.rewound = append(r.rewound, manifest.Source{Name: p.set.cursor(k.id)})
			case isGoneChange:
				state.Last.Digest = goneStamp
			}
			r.states = append(r.states, state)
		}
	}
	return listed
}
