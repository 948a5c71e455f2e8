package files

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/appender/cursor"
	"github.com/ledgerfold/ledgerfold/internal/util/shell"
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

// reload is a full load that replaces the rows of the topic.
type reload struct {
	parts   []*File
	changes []*File // that the topic has read already, and that still come after the load
	doubt   string  // why the result may be wrong, or ""
	older   []*File // the last parts, if they may be left from the old load

	isNew bool // DMS has sent all rows again. Otherwise the load is the old one, with a late or corrected part
}

func (r *reload) files() []*File { return slices.Concat(r.parts, r.changes) }

// partState says what has become of a file of a full load since the topic has read it.
type partState int

const (
	partUntouched partState = iota
	partRewritten           // with the same rows
	partNew
	partGrown
	partReplaced
)

// partStateOf compares a listed file of a full load with what the topic has of it. k is nil if that is nothing.
func (s *fileSet) partStateOf(ctx context.Context, f *File, k *knownFile) (partState, error) {
	switch {
	case s.members[f.ID].isRead:
		return partUntouched, nil
	case k == nil:
		return s.stateAfterResync(ctx, f)
	case k.cursor.Lines == 0:
		return partNew, nil
	case k.cursor.First.Line == 0, routeOf(f).isArchived:
		return partUntouched, nil // the ordinary import compares it
	case f.store == nil && k.state.Last == manifest.Fingerprint{Line: f.Size, Digest: f.stamp}:
		return partUntouched, nil // as after chmod
	}
	state := partReplaced
	err := s.tally(ctx, f, func(lines *cursor.Tally) error {
		if first, err := lines.First(); err != nil || first != k.cursor.First {
			return err
		}
		if isSame, err := lines.Reaches(k.cursor); err != nil || !isSame {
			return err
		}
		if k.state.Last == (manifest.Fingerprint{}) { // an earlier import has not got to its end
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

// isFirstPart reports whether a file begins a full load, or that of a partition.
func (f *File) isFirstPart() bool { return strings.Contains(f.Base(), "LOAD00000001.") }

// findReload returns the full load that replaces the rows of the topic, or nil if the listing has none.
func (s *fileSet) findReload(ctx context.Context, files []*File, v *inventory) (*reload, error) {
	if !slices.ContainsFunc(files, func(f *File) bool { return f.isFullLoad() && !s.members[f.ID].isRead }) {
		return nil, nil
	}
	var oldParts []*delivery
	hasChanges, hasAll := false, true
	for _, d := range v.deliveries {
		if !d.matters() {
			continue
		}
		hasChanges, hasAll = hasChanges || d.first.isChangeFile(), hasAll && d.isListed()
		if d.first.isFullLoad() {
			oldParts = append(oldParts, d)
		}
	}

	r := new(reload)
	states := make(map[*File]partState)
	for _, f := range files {
		if k := v.listed[f]; f.isFullLoad() && !(k != nil && k.IsSuperseded && s.members[f.ID].isRead) {
			state, err := s.partStateOf(ctx, f, k)
			if err != nil {
				return nil, err
			}
			r.parts, states[f] = append(r.parts, f), state
		}
	}
	has := func(state partState) bool {
		return slices.ContainsFunc(r.parts, func(f *File) bool { return states[f] == state })
	}
	isFiled := func(f *File) bool {
		return states[f] == partUntouched && (routeOf(f).isArchived || s.members[f.ID].From != "")
	}
	begins := slices.ContainsFunc(r.parts, func(f *File) bool { return f.isFirstPart() && states[f] != partUntouched })
	isAllNew := begins && !slices.ContainsFunc(r.parts, func(f *File) bool { return states[f] != partNew && !isFiled(f) })

	switch {
	case !slices.ContainsFunc(r.parts, (*File).isFirstPart):
		return nil, nil // these files are not the whole table
	case has(partReplaced), has(partGrown) && (hasChanges || begins && len(oldParts) > 1), isAllNew && hasChanges && len(oldParts) > 0:
		if begins {
			r.parts = slices.DeleteFunc(r.parts, isFiled)
		}
		r.replace(files, v, states)
		r.isNew = r.isNew && begins
		if !r.isNew && !hasAll {
			r.doubt = cmp.Or(r.doubt, r.lostChanges())
		}
	case has(partNew) && hasChanges && (hasAll || isAllNew):
		// The load, or a part of it, comes late. All changes are applied again after it.
		r.changes = slices.DeleteFunc(slices.Clone(files), func(f *File) bool {
			return f.isFullLoad() || v.listed[f] == nil || v.listed[f].IsSuperseded
		})
		if left := leftOversOfDMS(r.changes, r.parts); len(left) > 0 {
			r.doubt = left[0].reason
		}
		if !hasAll {
			r.doubt = r.lostChanges()
		}
	case has(partRewritten) && begins && !hasAll:
		s.suspectReload(r.parts[0], v)
		return nil, nil
	default:
		return nil, nil
	}
	for _, f := range r.changes {
		f.isReplayed = true
	}
	return r, s.checkOneTable(ctx, r, v, states)
}

func (r *reload) lostChanges() string {
	return fmt.Sprintf("%s has replaced the rows of files that are gone, and that may have been newer", r.parts[0].Name)
}

// replace completes a reload whose files were written again.
func (r *reload) replace(files []*File, v *inventory, states map[*File]partState) {
	first := r.parts[slices.IndexFunc(r.parts, func(f *File) bool { return states[f] != partUntouched })]
	isCorrection := v.listed[first] != nil && cursor.HasRejects(v.listed[first].cursor)
	r.isNew = !isCorrection
	for _, f := range files {
		k := v.listed[f]
		if k == nil || k.IsSuperseded || !f.isChangeFile() {
			continue
		}
		written := f.modified
		if k.From != "" {
			written = f.writtenAt() // a move in a bucket renews the time
		}
		switch {
		case written.After(first.modified): // as when a copy of the folder got the changes before the load
			r.changes = append(r.changes, f)
		case isCorrection:
			r.changes = append(r.changes, f)
			r.doubt = fmt.Sprintf("%s had rejects and was written again; it was taken for a correction, so %s still counts", first.Name, f.Name)
		case !routeOf(f).isArchived:
			r.doubt = fmt.Sprintf("%s was taken for a new full load, so %s and the other files from before it no longer count; if that is right, remove them", first.Name, f.Name)
		}
	}
	for _, f := range slices.Backward(r.parts) {
		if states[f] != partUntouched || !f.modified.Before(first.modified) {
			break
		}
		r.older, r.doubt = append(r.older, f), olderPart(f, first)
	}
}

func olderPart(f, first *File) string {
	return fmt.Sprintf("%s is older than %s, and was taken for a part of the same full load; remove it if it is none", f.Name, first.Name)
}

// suspectReload raises a doubt about a full load that was written again with the same rows, if the files after it are
// gone. That is how a reload looks, but also a copy of a folder that was cleared up.
func (s *fileSet) suspectReload(first *File, v *inventory) {
	lacksPart, hasChange, lacksChange := false, false, false
	for _, d := range v.deliveries {
		if d.matters() {
			lacksPart = lacksPart || d.first.isFullLoad() && !d.isListed()
			hasChange = hasChange || d.first.isChangeFile() && d.isListed()
			lacksChange = lacksChange || d.first.isChangeFile() && !d.isListed()
		}
	}
	if !hasChange && (lacksPart || lacksChange) {
		s.Doubts.Raise(manifest.DoubtInput, "%s was written again with the same rows, and the files after it are gone; it may be a new full load", first.Name)
	}
}

// checkOneTable returns an error if the topic has rows that a reload would delete although they are of another table.
func (s *fileSet) checkOneTable(ctx context.Context, r *reload, v *inventory, states map[*File]partState) error {
	refuse := func(other string) error {
		return fmt.Errorf("%w: %s is a new full load, but the topic also has rows of %s; with all of its files in one source, run "+
			"`compact sync FILE --resync %s --missing delete`, or use a new topic", ingest.ErrDeletes, r.parts[0].Name, other, shell.Quote(s.Topic.Name()))
	}
	for item, err := range s.Latest.AllSources(ctx) {
		if err != nil {
			return err
		}
		name, _, _ := strings.Cut(strings.Replace(item.Name, "=", ":", 1), ":")
		if !strings.HasPrefix(item.Name, "\x00") && name != s.Source && !strings.HasPrefix(item.Name, s.Source+":") && !strings.HasPrefix(item.Name, s.Source+"=") {
			return refuse(fmt.Sprintf("the source %q", name))
		}
	}
	reloaded := make(map[string]bool) // the folders of the load, and those above them
	for _, f := range r.parts {
		for folder := range foldersOf(s.standIn(f.resolved).home()) {
			reloaded[folder] = reloaded[folder] || states[f] != partUntouched
		}
	}
	others := make(map[string]bool) // folders of other loads
	for _, d := range v.deliveries {
		if !d.matters() || !d.first.isFullLoad() {
			continue
		}
		if !d.isListed() && !s.hasVanished(d) {
			return refuse(d.first.Name)
		}
		others[d.first.home()] = !reloaded[d.first.home()]
	}
	for _, d := range v.deliveries {
		if !d.matters() || !d.first.isChangeFile() || slices.ContainsFunc(d.paths, func(k *knownFile) bool { return slices.Contains(r.changes, k.listed) }) {
			continue
		}
		for folder := range foldersOf(d.first.home()) {
			if others[folder] {
				return refuse(folder)
			}
		}
	}
	return nil
}

// reloadIfDue replaces the rows of the topic if the listing has a new full load.
func (s *fileSet) reloadIfDue(ctx, working context.Context, in Found, v *inventory) error {
	if s.Format.Key == "" && len(s.Saved.Ways) == 0 {
		return nil // rows without keys replace nothing
	}
	r, err := s.findReload(ctx, in.Files, v)
	if r == nil || err != nil {
		return err
	}
	if r.doubt != "" {
		s.Doubts.Raise(manifest.DoubtLateFile, "%s", r.doubt)
	}
	s.width = 0
	settings := s.snapshotSettings(ctx)
	settings.AllowMassDelete = true
	settings.IsOld = !r.isNew
	settings.CheckRepeated = func(int64, int64) error { return nil }
	settings.CheckCurrent = func(context.Context) error { return s.checkLoadIsCurrent(ctx, in) }
	result, err := s.applySnapshot(ctx, working, r.files(), settings, true)
	if err != nil {
		return err
	}
	if result.Rejected > 0 {
		s.Doubts.Raise(manifest.DoubtRejects, "the full load %s has rejects, so the rows that it lacks were not deleted", r.parts[0].Name)
	}
	s.Env.Log.Info("a full load has replaced the rows of the topic", "topic", s.Topic.Name(), "file", r.parts[0].Name, "deleted", result.Deleted)
	return s.commitReload(working, r, v)
}

// checkLoadIsCurrent returns a conflict if the files of the load have changed, or another import has applied one.
func (s *fileSet) checkLoadIsCurrent(ctx context.Context, in Found) error {
	latest, err := s.Topic.Latest(ctx)
	if err != nil {
		return err
	}
	now, err := s.job().findFiles(ctx)
	if err != nil {
		return err
	}
	parts := func(files []*File) []*File {
		return slices.DeleteFunc(slices.Clone(files), func(f *File) bool { return !f.isFullLoad() })
	}
	if was := parts(in.Files); !slices.EqualFunc(was, parts(now.Files), (*File).isSameAs) {
		return errChanged(was[0].Name)
	}
	return s.checkSameLoad(ctx, latest)
}

func (s *fileSet) loadsName() string { return "\x00loads:" + s.Source }

var errReloaded = fmt.Errorf("%w: another import has just applied a new full load", manifest.ErrConflict)

// checkSameLoad returns a conflict if another import has applied a full load since this one began.
func (s *fileSet) checkSameLoad(ctx context.Context, now *manifest.Manifest) error {
	was, _, err := s.Latest.Source(ctx, s.loadsName())
	if err != nil {
		return err
	}
	if len(s.reloaded) > 0 {
		was.Lines++
	}
	loads, _, err := now.Source(ctx, s.loadsName())
	if err == nil && loads.Lines != was.Lines {
		err = errReloaded
	}
	return err
}

// commitReload stores that the topic has a full load. Its files are counted only now, because a snapshot counts no lines.
func (s *fileSet) commitReload(ctx context.Context, r *reload, v *inventory) error {
	if err := s.saveAliases(ctx); err != nil {
		return err
	}
	edit := manifest.Append{Rewound: []manifest.Source{{Name: s.widthName(), Lines: int64(s.width)}}}
	for _, f := range r.parts {
		err := s.tally(ctx, f, func(lines *cursor.Tally) error {
			counted, err := lines.Finish(s.source(f))
			edit.Rewound = append(edit.Rewound, counted)
			return err
		})
		if err != nil {
			return f.blame(err)
		}
		if !f.isUnchanged() {
			return errChanged(f.Name)
		}
		m := s.members[f.ID]
		m.isOld, m.isRead, m.IsSuperseded, m.IsEmpty = true, true, false, false
		m.IsLeftOver = slices.Contains(r.older, f)
		s.members[f.ID] = m
		edit.Sources = append(edit.Sources, s.state(f))
	}
	s.supersede(r, v, &edit)
	if err := s.dropPartlyRead(ctx, r); err != nil {
		return err
	}
	s.summary.Count, s.summary.Mark, s.summary.Forgotten = 0, "", ""
	var names []*File
	for _, f := range r.files() {
		names = append(names, s.firstName(f))
	}
	s.raiseMark(names)
	edit.Sources = append(edit.Sources, s.nextSummary())

	err := s.CommitStateFor(ctx, func(base *manifest.Manifest) (manifest.Append, error) {
		if err := s.checkSameLoad(ctx, base); err != nil {
			return manifest.Append{}, err
		}
		loads, _, err := base.Source(ctx, s.loadsName())
		s.seen = base.Last
		counted := edit
		counted.Sources = append(slices.Clip(edit.Sources), manifest.Source{Name: s.loadsName(), Lines: loads.Lines + 1})
		return counted, err
	})
	s.reloaded, s.storedWidth, s.hasSaved = r.parts, s.width, true
	return err
}

// supersede adds to an edit that the files from before a load no longer matter. Parts of the old load that are gone lose their
// cursors, so that later parts of the new one can have their names.
func (s *fileSet) supersede(r *reload, v *inventory, edit *manifest.Append) {
	stays := make(map[*File]bool)
	for _, f := range r.files() {
		stays[f] = true
	}
	for _, d := range v.deliveries {
		isKept := d.first.isChangeFile() && slices.ContainsFunc(d.paths, func(k *knownFile) bool { return stays[k.listed] })
		for _, k := range d.paths {
			if isKept || stays[k.listed] || k.IsSuperseded {
				continue
			}
			k.IsSuperseded = true
			state := k.state
			state.Name, state.Origin = s.name("=", k.id), k.note.String()
			if k.listed != nil {
				m := s.members[k.listed.ID]
				m.note = k.note
				s.members[k.listed.ID] = m
			} else if d.first.isFullLoad() {
				state.Last = manifest.Fingerprint{}
				edit.Rewound = append(edit.Rewound, manifest.Source{Name: s.name(":", k.id)})
			}
			edit.Sources = append(edit.Sources, state)
		}
	}
}

// copyTime is how much earlier than its full load a change file may have been written, if the folder is a copy.
const copyTime = time.Hour

// strayFile is a file that does not seem to belong to the full load that it is added after.
type strayFile struct {
	file    *File
	reason  string
	isOlder bool // otherwise it is not known which of the two is older
}

// leftOversOfDMS returns those of some files that do not seem to belong to their full load. The load is among the files, or in applied.
func leftOversOfDMS(files, applied []*File) (found []strayFile) {
	parts := make(map[string]*File)
	firsts := make(map[string]*File) // by their folders
	for i, f := range slices.Concat(applied, files) {
		if f.isFullLoad() {
			other, first := parts[f.home()+f.Base()], firsts[f.home()]
			switch {
			case other != nil && other.Size != f.Size:
				found = append(found, strayFile{f, fmt.Sprintf("%s and %s are of different full loads; remove the files of the older one", other.Name, f.Name), false})
			case f.isFirstPart() && !routeOf(f).isArchived:
				firsts[f.home()] = f
			case i >= len(applied) && first != nil && first.modified.Sub(f.modified) > copyTime:
				found = append(found, strayFile{f, olderPart(f, first), true})
			}
			parts[f.home()+f.Base()] = f
		}
		if len(firsts) == 0 || !f.isChangeFile() {
			continue
		}
		for folder := range foldersOf(f.home()) {
			if load := firsts[folder]; load != nil && load.modified.Sub(f.modified) > copyTime && f.writtenAt().Before(load.modified) {
				reason := fmt.Sprintf("%s is older than the full load %s, and was added after it; remove the files from before that load", f.Name, load.Name)
				found = append(found, strayFile{f, reason, true})
				break
			}
		}
	}
	return found
}
