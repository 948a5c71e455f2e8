package files

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/manifest"
)

// summary is what a set knows of its files as a whole. It is committed with the states of the last files of an import.
// Earlier releases do not update it, which is harmless: all that it says stays true.
type summary struct {
	// The first Count files of a listing had this Digest, and were all read to their ends. While a listing begins with
	// the same files, none of them is looked up, so a new file costs the same in a large folder as in a small one.
	Count  int    `json:"count"`
	Digest string `json:"digest"`

	// Mark is the high-water mark: of all files that were read from Place, the ID of the last one in order. A new file
	// before it is late, even if the files behind it were removed or the set has forgotten it.
	Mark  string `json:"mark,omitempty"`
	Place string `json:"place,omitempty"`

	// Written is the high-water mark with file-order=time: the latest time of a file that was read.
	Written time.Time `json:"written,omitzero"`

	// Last is the last entry of the topic when the summary was written. If the topic has more, Mark may be too low.
	Last string `json:"last,omitempty"`

	// Parallel counts the imports in which the lanes of a group have shared no key; see lanes.go.
	Parallel map[string]int `json:"parallel,omitempty"`

	SweptAt   time.Time `json:"swept_at,omitzero"`   // of the last search for files that are gone
	Forgotten string    `json:"forgotten,omitempty"` // the last file in order that a sweep has forgotten, for a resync

	revision int64 // counts the changes, so that a slow import does not store an older summary
}

// A large set looks for files that are gone every sweepEvery, and forgets those that all looks have missed for forgetAfter.
// A single look proves little: a volume may not have been mounted.
const (
	sweepEvery  = 7 * 24 * time.Hour
	forgetAfter = 30 * 24 * time.Hour
)

func (s *fileSet) summaryName() string { return "\x00files:" + s.Source }

// loadSummary reads the summary, and notes the files that it covers.
func (s *fileSet) loadSummary(ctx context.Context, in Found) error {
	stored, isKnown, err := s.Latest.Source(ctx, s.summaryName())
	if !isKnown {
		return err
	}
	if err := json.Unmarshal([]byte(stored.Origin), &s.summary); err != nil {
		return errors.Join(manifest.ErrUnsupported, err)
	}
	s.summary.revision = stored.Lines
	n := s.summary.Count
	s.isIntact = n <= len(in.digests) && in.digest(n) == s.summary.Digest
	if s.isIntact {
		for _, f := range in.Files[:n] {
			s.members[f.ID] = member{isOld: true, isRead: true}
		}
	}
	return nil
}

// summarize adds the new summary to an edit, and the result of a sweep if one is due.
func (s *fileSet) summarize(ctx context.Context, in Found, edit *manifest.Append) error {
	next := &s.summary
	next.Count = slices.IndexFunc(in.Files, func(f *File) bool { return !s.members[f.ID].isRead })
	if next.Count < 0 {
		next.Count = len(in.Files)
	}
	next.Digest, next.Last = in.digest(next.Count), s.seen.String()
	s.raiseMark(s.added)
	now := s.Topic.Now()
	if next.SweptAt.IsZero() {
		next.SweptAt = now
	}
	if s.isSweepDue() {
		next.SweptAt = now
		if err := s.sweep(ctx, in.Files, now, edit); err != nil {
			return err
		}
		if err := s.noteForgotten(ctx, in.Files, edit.Forget); err != nil {
			return err
		}
	}
	edit.Sources = append(slices.Clip(edit.Sources), s.nextSummary())
	return nil
}

func (s *fileSet) isSweepDue() bool {
	last := s.summary.SweptAt
	return s.Latest.HasManySources() && len(s.reloaded) == 0 && !last.IsZero() && s.Topic.Now().Sub(last).Abs() >= sweepEvery
}

// nextSummary returns the source that stores the summary as it is now.
func (s *fileSet) nextSummary() manifest.Source {
	s.summary.revision++
	text, _ := json.Marshal(s.summary, jsontext.AllowInvalidUTF8(true))
	return manifest.Source{Name: s.summaryName(), Lines: s.summary.revision, Origin: string(text)}
}

// noteForgotten keeps in the summary that the topic has rows of files that it no longer knows.
func (s *fileSet) noteForgotten(ctx context.Context, files []*File, forget []string) error {
	if len(forget) == 0 {
		return nil
	}
	v, err := s.takeInventory(ctx, files)
	if err != nil {
		return err
	}
	isForgotten := make(map[string]bool)
	for _, name := range forget {
		isForgotten[name] = true
	}
	var names []*File
	if s.summary.Forgotten != "" {
		names = append(names, s.standIn(s.summary.Forgotten))
	}
	for _, d := range v.deliveries {
		if d.matters() && !slices.ContainsFunc(d.paths, func(k *knownFile) bool { return !isForgotten[k.state.Name] }) {
			names = append(names, d.first)
		}
	}
	if len(names) > 0 {
		s.summary.Forgotten = ordered(names)[len(names)-1].ID
	}
	return nil
}

// place returns the folder that the files of the import come from, or "" if they are in the order of several arguments.
func (s *fileSet) place() string {
	from := s.From
	if from == "" && len(s.Files) == 1 {
		from = s.Files[0]
	}
	if from == "" {
		return ""
	}
	return rootOf(from)
}

// sweep adds to an edit which files are gone, which are back, and which are forgotten.
func (s *fileSet) sweep(ctx context.Context, files []*File, now time.Time, edit *manifest.Append) error {
	listed, rewritten := make(map[string]bool), make(map[string]bool)
	for _, f := range files {
		id, _, _, err := s.identify(ctx, f)
		if err != nil {
			return err
		}
		listed[s.name("=", id)] = true
	}
	s.aliases = nil // those of new files are stored already
	for _, state := range edit.Sources {
		rewritten[state.Name] = true
	}
	for state, err := range s.Latest.SourcesWithPrefix(ctx, s.Source+"=") {
		if err != nil {
			return err
		}
		id := strings.TrimPrefix(state.Name, s.Source+"=")
		file := cmp.Or(state.Target(), id)
		isGone := !listed[s.name("=", file)] && s.isGone(file)
		wasGone := !state.GoneSince.IsZero()
		switch {
		case rewritten[state.Name]:
		case state.Target() != "": // an alias goes after its file
			_, isKnown, err := s.Latest.Source(ctx, s.name("=", file))
			if err != nil {
				return err
			}
			if isGone && !isKnown {
				edit.Forget = append(edit.Forget, state.Name, s.Source+":"+id)
			}
		case !isGone && wasGone:
			state.GoneSince = time.Time{}
			edit.Sources = append(edit.Sources, state)
		case isGone && !wasGone:
			state.GoneSince = now
			edit.Sources = append(edit.Sources, state)
		case isGone && now.Sub(state.GoneSince) >= forgetAfter:
			edit.Forget = append(edit.Forget, state.Name, s.Source+":"+id)
		}
	}
	return nil
}

// isGone reports whether a file that the import has not found no longer exists. Its pattern may just not match the file.
func (s *fileSet) isGone(id string) bool {
	if !bucketAddress.MatchString(id) {
		name := filepath.FromSlash(id)
		_, err := os.Lstat(name)
		return filepath.IsAbs(name) && errors.Is(err, fs.ErrNotExist)
	}
	return slices.ContainsFunc(append([]string{s.From}, s.Files...), func(arg string) bool { return lists(arg, id) })
}
