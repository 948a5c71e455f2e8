package files

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// A folder can hold the files of several tables, as a dump of a database does. With Options.EachEntry, each file or subfolder is a source of
// its own. Without it they share a topic, in which the rows of one table would replace those of another. That raises a doubt.

// entriesOf returns a match for each file and subfolder of the folder that the options name.
func (d Driver) entriesOf(ctx context.Context, o source.Options, shared *source.Shared) ([]*source.Match, error) {
	o.EachEntry = false
	listing := o
	listing.Snapshot = true // which needs no digests
	j := &job{source.NewJob(listing, source.Env{Bucket: shared.Bucket}), d.Log}
	found, err := j.findOne(ctx, o.From)
	switch {
	case errors.Is(err, source.ErrEmpty):
		return nil, nil
	case err != nil:
		return nil, err
	case found.Folder == "":
		return nil, source.Usagef("%s is no folder, so it has no files or subfolders that could get topics of their own", o.From)
	}
	entries := make(map[string]bool)
	for _, f := range found.Files {
		parts := strings.Split(f.ID, "/")
		entries[parts[len(parts)-1-f.Depth]] = true
	}
	var matches []*source.Match
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		o.From = Below(listing.From, name)
		matches = append(matches, &source.Match{Name: strings.Trim(dataEndings.ReplaceAllString(name, ""), "."), Options: o, Source: d})
	}
	return matches, nil
}

// Below returns the address of a name in a folder.
func Below(folder, name string) string {
	if m := bucketAddress.FindStringSubmatch(folder); m != nil {
		return m[1] + "/" + path.Join(m[2], name) + m[3]
	}
	if source.Address.MatchString(folder) {
		return strings.TrimSuffix(folder, "/") + "/" + strings.NewReplacer("%", "%25", "?", "%3F", "#", "%23").Replace(name)
	}
	return filepath.Join(folder, name)
}

// parentOf returns the folder that has a file or a folder, in the spelling of Below(folder, "").
func parentOf(from string) string { return Below(from, "..") }

// findOtherTable returns a doubt if a new file seems to be of another table than its neighbour in the listing, and they share keys.
// It opens files only if their names differ in more than numbers and random ids.
func (p *planner) findOtherTable(pending []*step) (manifest.Doubt, error) {
	if p.isEventTable || p.mergesColumns || !p.hasKeys {
		return manifest.Doubt{}, nil
	}
	const maxCompared = 20 // pairs
	compared := make(map[[2]string]bool)
	for _, pair := range p.neighbours(pending) {
		series := [2]string{seriesOf(pair[0]), seriesOf(pair[1])}
		isOfDMS := pair[0].isFullLoad() || pair[1].isFullLoad() || pair[0].isChangeFile() || pair[1].isChangeFile()
		if isOfDMS && pair[0].folder() == pair[1].folder() {
			continue // its full load and its changes have different names
		}
		if series[0] == series[1] || compared[series] || len(compared) == maxCompared {
			continue
		}
		compared[series] = true
		areDifferent, err := p.areDifferentTables(pair[0], pair[1])
		if err != nil {
			return manifest.Doubt{}, err
		}
		if areDifferent {
			reason := fmt.Sprintf("%s has different columns than %s, so they seem to be different tables whose rows replace each other; "+
				"`topic: '*'` gives each file or subfolder a topic of its own", pair[1].Name, path.Base(pair[0].ID))
			return manifest.Doubt{Kind: manifest.DoubtInput, Reason: reason}, nil
		}
	}
	return manifest.Doubt{}, nil
}

// neighbours returns the adjacent files of the listing of which one is new. A file that is listed alone follows the high-water mark.
func (p *planner) neighbours(pending []*step) (pairs [][2]*File) {
	isNew := make(map[*File]bool)
	for _, s := range pending {
		isNew[s.file] = !s.isBegun()
	}
	for i := 1; i < len(p.listing); i++ {
		if first, second := p.listing[i-1], p.listing[i]; isNew[first] || isNew[second] {
			pairs = append(pairs, [2]*File{first, second})
		}
	}
	if mark := p.summary.mark(p.folder); mark != nil && len(pending) > 0 && len(pending) == len(p.listing) && isNew[p.listing[0]] {
		pairs = append(pairs, [2]*File{mark, p.listing[0]})
	}
	return pairs
}

// seriesOf returns the same for files whose paths below the named folder differ only in numbers, random ids and formats.
func seriesOf(f *File) string {
	r := routeOf(f)
	labels := slices.DeleteFunc(strings.Split(r.labels, "/"), isArchive)
	name, _ := cutRandomID(dataEndings.ReplaceAllString(r.rest, ""))
	return strings.Join(labels, "") + "/" + shapeOf(name)
}

// areDifferentTables compares two files. If the first is no longer listed, the columns of the topic stand for it.
func (p *planner) areDifferentTables(first, second *File) (bool, error) {
	isListed := slices.Contains(p.listing, first)
	var columns [2][]string
	var err error
	if isListed {
		columns[0], err = p.probe.columns(first)
	} else {
		columns[0], err = p.probe.topicColumns()
	}
	if err == nil {
		columns[1], err = p.probe.columns(second)
	}
	if err != nil || !source.AreDifferentTables(columns[0], columns[1]) {
		return false, err
	}
	if !isListed {
		return true, nil
	}
	var keys [2]keySet
	for i, f := range []*File{first, second} {
		keys[i], err = p.probe.keys(f, comparedKeys)
		if err != nil {
			return false, err
		}
	}
	return keys[0].countShared(keys[1]) > 0 || !keys[0].isWhole || !keys[1].isWhole, nil
}

func (p fileProbe) columns(f *File) (names []string, _ error) {
	const sampled = 200 // records
	if f.stream != nil {
		return nil, nil
	}
	err := p.readRecords(f, func(records *format.Reader) error {
		var sample source.Sample
		err := sample.Read(&source.Job{Options: source.Options{Rejects: "none"}}, sampled, records.Next)
		names = sample.Columns()
		return err
	})
	if err == io.EOF || endsComparison(err) {
		err = nil
	}
	return names, err
}

func (p fileProbe) topicColumns() (names []string, _ error) {
	s, err := p.target.Latest.TableColumns(p.ctx)
	for i, c := range s.Columns() {
		if field, _ := s.Describe(i); !s.IsMetadata(c.Name) {
			names = append(names, field)
		}
	}
	return names, err
}
