package files

import (
	"github.com/ledgerfold/ledgerfold/manifest"
)

// inventory is what a version of a topic has stored about the files of a listing. It is cheap to take: the files that the
// summary covers are not looked up, and neither are those that the listing lacks. fullInventory has those, too.
type inventory struct {
	set    setName
	stored storedSources // for what only few plans need

	summary  summary
	isIntact bool // the listing begins with the files of the summary

	records    []record          // one for each file of the listing
	aliases    []manifest.Source // that the new files need; see identity.go
	partlyRead partlyReadFiles
}

// record is what a topic knows of one listed file.
type record struct {
	id   string // the path under which the topic knows the file
	size int64  // the largest that the file has had
	note

	wasRead    bool // an import has read the file to its end
	isUpToDate bool // and the file has not changed since

	hasReturned bool // see wasGoneAtReload
}

// takeInventory looks up the files of a listing.
func takeInventory(set setName, stored storedSources, listing Found) (*inventory, error) {
	inv := &inventory{set: set, stored: stored, records: make([]record, len(listing.Files))}
	var err error
	if inv.partlyRead, _, err = loadPartlyRead(set, stored); err != nil {
		return nil, err
	}
	if inv.summary, err = loadSummary(set, stored); err != nil {
		return nil, err
	}
	inv.isIntact = inv.summary.covers(listing)
	covered := 0
	if inv.isIntact {
		covered = inv.summary.Count
	}
	for i, f := range listing.Files[:covered] {
		inv.records[i] = record{id: f.ID, wasRead: true, isUpToDate: true}
	}
	others := listing.Files[covered:]
	err = identifyAll(set, stored, others, func(i int, found identity) {
		inv.records[covered+i] = recordOf(others[i], found)
		inv.aliases = append(inv.aliases, found.aliases...)
	})
	return inv, err
}

// recordOf compares a listed file with its stored state.
func recordOf(f *File, found identity) record {
	state := found.state
	hasSameTimes := state.Last == f.fingerprint() && (state.Changed == 0 || state.Changed == f.changed)
	isBack := !state.GoneSince.IsZero() // such a file is read again, which stores that it is back
	r := record{id: found.id, size: state.Lines, note: noteOf(state), wasRead: found.hasState}

	// DMS never uses the name of a change file again, so a new time only shows a copy or a touch.
	isOldChange := r.IsSuperseded && state.Last.Line == f.Size && f.isChangeFile()
	r.hasReturned = wasGoneAtReload(f, state)
	r.isUpToDate = found.hasState && (hasSameTimes || (isOldChange && !r.hasReturned)) && !isBack

	isPartOfNewLoad := r.IsSuperseded && state.Last == (manifest.Fingerprint{}) && f.isFullLoad()
	if isPartOfNewLoad { // it only has the name of an old part
		r.wasRead, r.note = false, note{}
	}
	return r
}

// fingerprint returns the size and the stamp of a file, as its state stores them.
func (f *File) fingerprint() manifest.Fingerprint {
	return manifest.Fingerprint{Line: f.Size, Digest: f.stamp}
}

// state returns the source that stores the record of a file. A source is replaced only if its Lines do not fall.
func (r record) state(set setName, f *File) manifest.Source {
	return manifest.Source{
		Name: set.state(r.id), Lines: max(f.Size, r.size), Last: f.fingerprint(), Changed: f.changed, Origin: r.note.String(),
	}
}
