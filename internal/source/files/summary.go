package files

import (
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

	// Parallel counts the imports in which the writers of a group have shared no key; see writers.go.
	Parallel map[string]int `json:"parallel,omitempty"`

	SweptAt   time.Time `json:"swept_at,omitzero"`   // of the last search for files that are gone
	Forgotten string    `json:"forgotten,omitempty"` // the last file in order that a sweep has forgotten, for a resync

	// ForgottenSum is the sum of the checksums of all files through Forgotten, among which are all that were forgotten. So it shows
	// when the topic has read them all again. It is 0 if that cannot be told.
	ForgottenSum uint64 `json:"forgotten_sum,string,omitzero"`

	revision int64 // counts the changes, so that a slow import does not store an older summary
}

// loadSummary reads the summary of a set. It is zero if none is stored.
func loadSummary(set setName, stored storedSources) (summary, error) {
	record, err := loadRecord(set.summary(), stored)
	record.V.revision = record.Revision
	return record.V, err
}

// nextRevision returns the source that stores the summary as it is now.
func (s *summary) nextRevision(set setName) manifest.Source {
	s.revision++
	stored, _ := sourceOfRecord(set.summary(), *s, s.revision)
	return stored
}

// covers reports whether a summary is stored, and a listing begins with its files.
func (s *summary) covers(listing Found) bool {
	return s.revision > 0 && s.Count <= len(listing.digests) && listing.digest(s.Count) == s.Digest
}

// mark returns a stand-in for the high-water mark, or nil. Names from another folder say nothing about the order.
func (s *summary) mark(folder inputFolder) *File {
	if s.Mark == "" || s.Place == "" || s.Place != folder.place {
		return nil
	}
	return folder.standIn(s.Mark)
}

// raiseMark moves the high-water mark to the last of some stand-ins, unless it is behind them all. It may change read.
func (s *summary) raiseMark(folder inputFolder, read []*File) {
	if mark := s.mark(folder); mark != nil {
		read = append(read, mark)
	}
	if len(read) > 0 {
		s.Mark, s.Place = ordered(read)[len(read)-1].ID, folder.place
	}
}
