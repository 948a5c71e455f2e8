package files

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/appender/doubt"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/util/shell"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// fileSet is a --source of several files. The topic counts the lines of each file by itself, so a later
// command with more files adds only what is new. These are the sources of a set named "events":
//
//	events                      a file that was ingested alone, before there were others
//	events:                     says that events is a set
//	events:/data/10.ndjson      the lines of a file
//	events=/data/10.ndjson      its size, the time of its last change or its ETag, and a note
//	events=/mnt/10.ndjson       an alias of that file, if /data is a link to /mnt; see identity.go
//
// A file that has not changed since it was read is not read again. A nil set knows no file.
type fileSet struct {
	*target
	summary summary           // as the import has found it
	members map[string]member // by File.ID
	states  []manifest.Source // that are not stored yet
	aliases []manifest.Source // likewise

	partly, partlyChanged partlyReadFiles // as the import has left the list so far, and what of that is not stored yet

	paths *resolver
	root  string // the folder that the files come from, with a slash at its end; "" if they are in the order of several arguments

	isIntact    bool    // the listing begins with the files of the summary
	hasForetold bool    // see foretell
	hasSaved    bool    // states, so that the summary is out of date
	added       []*File // stand-ins for the files that this import has read, for the high-water mark
	reloaded    []*File // the full load that it has applied
	storedWidth int

	seen            segments.Position // the last append that is this import's own, or that it has looked at
	rivals          []*File           // see findRivals
	hasWarnedOfLate bool
	isOutOfOrder    bool // see manifest.Reading; one commit can have the rows of several files
}

// member is what the topic had of a file before the import.
type member struct {
	id    string // under which the topic knows it
	isOld bool   // it was read to its end
	size  int64  // the largest that it has had

	note

	isRead   bool // the topic has all of it as it is now; this also follows the import
	hasLines bool // it is not read, but the topic has counted lines of it

	precedes  *File          // a later file that the topic has read, or a stand-in for it; can be nil
	unordered manifest.Doubt // why it may be older than a file that comes before it; can be zero
}

// loadFileSet returns the set of the target's source, for an import that has found some files.
func loadFileSet(ctx context.Context, t *target, in Found) (*fileSet, error) {
	s := &fileSet{target: t, members: make(map[string]member), paths: newResolver(), seen: t.Latest.Last}
	s.root = strings.TrimPrefix(s.place(), " ")
	partly, _, err := s.loadPartlyRead(ctx, t.Latest)
	if err != nil {
		return nil, err
	}
	s.partly, s.partlyChanged = partly, make(partlyReadFiles)
	return s, s.loadSummary(ctx, in)
}

// openFileSet returns the set of files that the source names, or nil if it names none. With several files it
// becomes a set: the file that was ingested alone keeps its count. Objects are a set from the first one on.
func (t *target) openFileSet(ctx context.Context, in Found) (*fileSet, error) {
	if t.Source == "" || in.Files[0].ID == "" || !countsLines(t.Format) {
		return nil, nil
	}
	s, err := loadFileSet(ctx, t, in)
	if err != nil {
		return nil, err
	}
	if _, known, err := t.Latest.Source(ctx, t.Source+":"); known || err != nil {
		return s, err
	}
	if !in.isSet && in.Files[0].store == nil && t.From == "" {
		return nil, nil
	}
	alone, known, err := t.Latest.Source(ctx, t.Source)
	if err != nil {
		return nil, err
	}
	sources := []manifest.Source{{Name: t.Source + ":", Lines: 1}}
	for i := 0; known && i < len(in.Files); i++ {
		isAlone, err := s.continues(ctx, in.Files[i])
		if err != nil {
			return nil, err
		}
		if isAlone {
			alone.Name, known = s.source(in.Files[i]), false
			sources = append(sources, alone)
		}
	}
	return s, t.CommitState(ctx, manifest.Append{Sources: sources})
}

// continues reports whether a file is the one that the source has counted alone.
func (s *fileSet) continues(ctx context.Context, f *File) (bool, error) {
	if f.stream != nil {
		return false, nil // it can be read only once
	}
	in, settings, err := s.open(ctx, f, func(string) {})
	if err != nil {
		return false, err
	}
	defer in.Close()
	return ingest.IsCounted(ctx, s.Topic, in, settings)
}

// has reports whether a file was read, and has not changed since.
func (s *fileSet) has(ctx context.Context, f *File) (bool, error) {
	if s == nil {
		return false, nil
	}
	if m, isKnown := s.members[f.ID]; isKnown {
		return m.isRead, nil
	}
	id, known, isOld, err := s.identify(ctx, f)
	isSame := known.Last == manifest.Fingerprint{Line: f.Size, Digest: f.stamp} && (known.Changed == 0 || known.Changed == f.changed)
	isSame = isSame && known.GoneSince.IsZero() // a file that is back is read again, which stores that
	m := member{id: id, isOld: isOld, size: known.Lines, note: noteOf(known), isRead: isOld && isSame}
	if m.IsSuperseded && known.Last == (manifest.Fingerprint{}) && f.isFullLoad() { // a part of the new load has the name now
		m.isOld, m.note = false, note{}
	}
	s.members[f.ID] = m
	return m.isRead, err
}

// unfinished returns the files that the topic does not have to their ends.
func (s *fileSet) unfinished(ctx context.Context, files []*File) (left []*File, _ error) {
	for _, f := range files {
		if err := causeOf(ctx); err != nil {
			return nil, err
		}
		if has, err := s.has(ctx, f); err != nil {
			return nil, err
		} else if !has {
			left = append(left, f)
		}
	}
	return left, nil
}

// read notes a file that was read to its end. Its state is that from before, because it may have grown meanwhile.
func (s *fileSet) read(f *File, result *ingest.Result) {
	if s == nil || f.stream != nil {
		return
	}
	m := s.members[f.ID]
	m.IsEmpty = result.State == ingest.Empty && !m.hasLines
	m.IsSuperseded = m.IsSuperseded && result.Messages == 0
	m.IsLeftOver = m.IsLeftOver && !m.isOld // it was written again
	m.isRead = result.Lacks == 0 && !result.Waits
	s.members[f.ID] = m
	if m.isRead {
		s.states = append(s.states, s.state(f))
	}
	if !m.IsEmpty && !m.IsSuperseded {
		s.added = append(s.added, s.firstName(f))
		if s.FileOrder == source.ByTime && f.modified.After(s.summary.Written) {
			s.summary.Written = f.modified.UTC()
		}
	}
}

// doubtIfShrunk raises a doubt if a file of a lasting source has lost lines that the topic has. Its state is stored with the
// doubt, so that only its next change raises it again. A file that is empty or cut off may just be written anew.
func (s *fileSet) doubtIfShrunk(f *File, result *ingest.Result) {
	if s == nil || s.From == "" || result.Lacks == 0 || result.Waits || f.Size == 0 {
		return
	}
	s.Doubts.Raise(manifest.DoubtInput, "%s has %d lines less than the topic has read of it, so nothing of it was added", f.Name, result.Lacks)
	s.states = append(s.states, s.state(f))
}

// save stores the states of the files that were read, and with the last batch of an import its summary.
func (s *fileSet) save(ctx context.Context, in Found, isLast bool) {
	if s == nil || len(s.states) == 0 && !(isLast && s.hasSaved) {
		return
	}
	edit, err := s.stateEdit(ctx, in, isLast)
	if err == nil && !s.isStored(ctx, edit) {
		err = s.CommitState(ctx, edit)
	}
	if err != nil {
		s.Env.Log.Info("the next run reads these files again, and adds nothing twice", "files", len(s.states), "err", err)
		return // the states stay, because a summary must not cover a file without one
	}
	s.states, s.hasSaved, s.storedWidth = nil, true, s.width
}

func (s *fileSet) stateEdit(ctx context.Context, in Found, isLast bool) (manifest.Append, error) {
	edit := manifest.Append{Sources: append(s.widthChange(), s.states...)}
	if !isLast {
		return edit, nil
	}
	err := s.summarize(ctx, in, &edit)
	return edit, err
}

// foretell returns what save will store if the last files of an import come to some results. It is committed with their last rows, which
// makes it true, and changes nothing in s. It is empty for the rare imports that need more than that.
func (s *fileSet) foretell(ctx context.Context, in Found, files []*File, results []ingest.Result) []manifest.Source {
	next := *s
	next.members, next.states, next.added = maps.Clone(s.members), slices.Clone(s.states), slices.Clone(s.added)
	for i := range results {
		if results[i].Lacks > 0 {
			return nil
		}
		next.read(files[i], &results[i])
		if results[i].State == ingest.Ingested {
			next.seen = results[i].Last
		}
	}
	if s.isSweepDue() || len(next.states) == 0 {
		return nil
	}
	edit, err := next.stateEdit(ctx, in, true)
	if err != nil {
		return nil
	}
	s.summary.SweptAt = next.summary.SweptAt // the first one is the time of the call
	s.hasForetold = true
	return edit.Sources
}

// isStored reports whether the last commit of the import has stored all of an edit already.
func (s *fileSet) isStored(ctx context.Context, edit manifest.Append) bool {
	if !s.hasForetold || len(edit.Forget) > 0 {
		return false
	}
	m, err := s.Topic.Recent(ctx)
	return err == nil && !slices.ContainsFunc(edit.Sources, func(want manifest.Source) bool {
		stored, _, err := m.Source(ctx, want.Name)
		return err != nil || !reflect.DeepEqual(stored, want)
	})
}

// explain adds the way out to the error of a file that was read before.
func (s *fileSet) explain(f *File, err error) error {
	if s != nil && s.members[f.ID].isOld && errors.Is(err, ingest.ErrBadInput) && !errors.Is(err, ingest.ErrBadRecord) {
		if s.Latest.IsEventTable() && !s.Format.HasEvents() {
			return fmt.Errorf("%w\nan event table keeps the rows that %s had. Rename the file if all its rows are new, or restore or remove it. "+
				"To replace its rows, %s", err, f.Name, doubt.ReloadAdvice(s.Topic.Name()))
		}
		return fmt.Errorf("%w\nif %s was overwritten, rename it only if all its rows are new: a renamed file is imported from its first row. "+
			"If it was corrected, run `compact sync FILE --resync %s`. Otherwise restore the rows that were added, and append the new ones",
			err, f.Name, shell.Quote(s.Topic.Name()))
	}
	return err
}

// maxName is the longest name of a source, in bytes.
const maxName = 512

// name returns the name of a source of a file. A path that cannot be a part of it is replaced by its digest.
func (s *fileSet) name(separator, id string) string {
	name := s.Source + separator + id
	if len(name) > maxName || !utf8.ValidString(name) {
		name = fmt.Sprintf("%s%s%x", s.Source, separator, sha256.Sum256([]byte(id)))
	}
	return name
}

// source is the source that counts the lines of a file, or "" without a set.
func (s *fileSet) source(f *File) string {
	if s == nil {
		return ""
	}
	return s.name(":", s.idOf(f))
}

// state is the source that has the state of a file. A source is replaced only if its Lines do not fall.
func (s *fileSet) state(f *File) manifest.Source {
	known := s.members[f.ID]
	return manifest.Source{
		Name: s.name("=", known.id), Lines: max(f.Size, known.size), Last: manifest.Fingerprint{Line: f.Size, Digest: f.stamp}, Changed: f.changed,
		Origin: known.note.String(),
	}
}
