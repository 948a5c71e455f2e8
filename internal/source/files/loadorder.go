package files

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/manifest"
)

// DMS does not say to which full load a file belongs. But the files of one load and its changes follow three rules:
//
//  1. All parts have one format and one kind of name, and lie either in the folder of the table or in those of its partitions.
//  2. The first part of a series is written before its later parts.
//  3. All parts are written before the first change file.
//
// A file that is older than a first part, and breaks a rule together with it, is left over from an earlier load. So is each file of the
// table that is no newer than that one. This file applies the rules to a listing, and leftovers.go acts on the result.

const (
	// uploadTime is how long after the time in its name a change file can have been written by DMS itself.
	uploadTime = 5 * time.Minute

	// copyTime is how much earlier than a first part a file of the same load may have been written, if the folder is a copy.
	copyTime = time.Hour
)

func (f *File) hasTimeOfDMS() bool { return f.modified.Sub(f.writtenAt()).Abs() < uploadTime }

func (f *File) seriesInLayout() string { return f.loadSeries() + f.layout() }

// leftOver is the evidence that a file is from an earlier full load.
type leftOver struct {
	load      *File // a first part of a later load
	isCertain bool  // a copy of the folder, or an edit, would not explain the file
}

// doubt returns that of a file whose rows count although it is left over.
func (left leftOver) doubt(f *File) manifest.Doubt {
	if f.isChangeFile() {
		reason := fmt.Sprintf("%s is older than the full load %s, and was added after it; remove the files from before that load", f.Name, left.load.Name)
		return manifest.Doubt{Kind: manifest.DoubtLateFile, Reason: reason}
	}
	reason := fmt.Sprintf("%s is older than %s, and was taken for a part of the same full load; remove it if it is none", f.Name, left.load.Name)
	return manifest.Doubt{Kind: manifest.DoubtLateFile, Reason: reason, OldPartsIn: onlyOldParts}
}

// loadOrder has the files of one table of DMS, and the newest of its first parts.
type loadOrder struct {
	files  []*File
	isCopy bool // the change files do not have the times at which DMS wrote them

	newest          *File
	inFolder, below map[string]*File // by folder
	ofSeries        map[string]*File
}

// newLoadOrder takes the files of a table. timesAreOfCopy says that the user has ruled their times out.
func newLoadOrder(files []*File, timesAreOfCopy bool) *loadOrder {
	o := &loadOrder{
		files: files, isCopy: timesAreOfCopy,
		inFolder: make(map[string]*File), below: make(map[string]*File), ofSeries: make(map[string]*File),
	}
	for _, f := range files {
		if !f.isFirstPart() {
			continue
		}
		home, series := f.home(), f.seriesInLayout()
		o.newest, o.inFolder[home], o.ofSeries[series] = newer(o.newest, f), newer(o.inFolder[home], f), newer(o.ofSeries[series], f)
		for folder := range foldersOf(home[:max(0, len(home)-1)]) {
			o.below[folder] = newer(o.below[folder], f)
		}
	}
	o.isCopy = o.isCopy || slices.ContainsFunc(files, func(f *File) bool {
		return o.newest != nil && f.isChangeFile() && !f.hasTimeOfDMS() && f.modified.Sub(o.newest.modified).Abs() < copyTime
	})
	return o
}

// newer returns the later of two files. known may be nil.
func newer(known, f *File) *File {
	if known == nil || f.modified.After(known.modified) {
		return f
	}
	return known
}

// breaches returns the files that break one of the three rules.
func (o *loadOrder) breaches() map[*File]leftOver {
	found := make(map[*File]leftOver)
	if o.newest == nil {
		return found
	}
	for _, f := range o.files {
		find := o.laterLoadOfPart
		if f.isChangeFile() {
			find = o.laterLoadOfChanges
		}
		if left := find(f); left.load != nil {
			found[f] = left
		}
	}
	return found
}

// laterLoadOfChanges applies rule 3. It returns the zero value if the file follows it.
func (o *loadOrder) laterLoadOfChanges(f *File) leftOver {
	age := o.newest.modified.Sub(f.modified)
	isCertain := !o.isCopy && f.hasTimeOfDMS()
	if age <= 0 || !f.writtenAt().Before(o.newest.modified) || (!isCertain && age <= copyTime) {
		return leftOver{}
	}
	return leftOver{load: o.newest, isCertain: isCertain}
}

// laterLoadOfPart applies the rules 1 and 2. It returns the zero value if the part follows them.
func (o *loadOrder) laterLoadOfPart(part *File) leftOver {
	home := part.home()
	others := []*File{o.inFolder[home], o.below[home]}
	for folder := range foldersOf(home) {
		others = append(others, o.inFolder[folder])
	}
	for _, first := range others {
		if first != nil && first.modified.After(part.modified) && hasOtherLayout(part, first) {
			return leftOver{load: first, isCertain: first.home() == home}
		}
	}
	first := o.ofSeries[part.seriesInLayout()]
	if first == nil { // the segments of a load can share one count
		first = o.inFolder[home]
	}
	if first != nil && !part.isFirstPart() && first.modified.Sub(part.modified) > copyTime {
		return leftOver{load: first}
	}
	return leftOver{}
}

// withOlder returns some breaches together with the files that are no newer than one of them, or that continue the series of one.
func (o *loadOrder) withOlder(breaches map[*File]leftOver) map[*File]leftOver {
	var last *File
	lastCertain := make(map[string]*File) // of the parts in each folder
	for _, f := range o.files {
		left, isBreach := breaches[f]
		if !isBreach {
			continue
		}
		last = newer(last, f)
		if left.isCertain && f.isFullLoad() {
			lastCertain[f.home()] = newer(lastCertain[f.home()], f)
		}
	}
	found := maps.Clone(breaches)
	if last == nil {
		return found
	}
	for _, f := range o.files {
		_, isBreach := breaches[f]
		if !isBreach && !f.modified.After(last.modified) {
			found[f] = leftOver{load: breaches[last].load}
		}
		if !f.isFullLoad() {
			continue
		}
		if left, continues := breaches[o.ofSeries[f.seriesInLayout()]]; !isBreach && continues && f.modified.Before(left.load.modified) {
			found[f] = leftOver{load: left.load}
		}
		if later := lastCertain[f.home()]; later != nil && f.modified.Before(later.modified) { // a load in another layout came between
			found[f] = breaches[later]
		}
	}
	return found
}
