package files

import (
	"context"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/manifest"

	"github.com/ledgerfold/ledgerfold/internal/colname"
)

// If the files of several tables share a topic, the rows of one replace those of another. Two checks raise a doubt about that. Files with
// different names must have similar columns, and the last new file must have at least one column of the topic, whatever its name.

// findOtherTable returns a doubt if a new file seems to be of another table than the others, and else the zero value.
func (p *planner) findOtherTable(pending []*step) (manifest.Doubt, error) {
	if p.isEventTable || p.mergesColumns || !p.hasKeys {
		return manifest.Doubt{}, nil
	}
	for _, pair := range p.pairsOfSeries(pending) {
		areDifferent, err := p.areDifferentTables(pair[0], pair[1])
		if err != nil {
			return manifest.Doubt{}, err
		}
		if areDifferent {
			return otherColumns("%s has different columns than %s, so they seem to be different tables whose rows replace each other; "+
				"`topic: '*'` gives each file or subfolder a topic of its own", pair[1].Name, path.Base(pair[0].ID)), nil
		}
	}
	return manifest.Doubt{}, nil
}

func otherColumns(format string, args ...any) manifest.Doubt {
	return manifest.Doubt{Kind: manifest.DoubtOtherColumns, Reason: fmt.Sprintf(format, args...)}
}

// pairsOfSeries returns the files to compare: a new one that begins or ends a series, and one of each other series.
func (p *planner) pairsOfSeries(pending []*step) (pairs [][2]*File) {
	const maxPairs = 20
	isCompared := make(map[[2]string]bool)
	add := func(first, second *File) {
		series := [2]string{seriesOf(first), seriesOf(second)}
		slices.Sort(series[:])
		isOfDMS := first.isFullLoad() || second.isFullLoad() || first.isChangeFile() || second.isChangeFile()
		if isOfDMS && first.folder() == second.folder() {
			return // its full load and its changes have different names
		}
		if series[0] != series[1] && !isCompared[series] && len(pairs) < maxPairs {
			isCompared[series] = true
			pairs = append(pairs, [2]*File{first, second})
		}
	}
	for _, pair := range p.neighbours(pending) {
		add(pair[0], pair[1])
	}
	for _, pair := range slices.Clone(pairs) {
		for _, s := range pending {
			if s.isBegun() || !slices.Contains(pair[:], s.file) {
				continue
			}
			at := slices.Index(p.listing, s.file)
			for _, earlier := range p.listing[:at] {
				add(earlier, s.file)
			}
			for _, later := range p.listing[at+1:] {
				add(s.file, later)
			}
		}
	}
	return pairs
}

// doubtMisfit raises a doubt if the columns of a file do not fit the topic. A renamed column of delete-when would turn its deletes
// into rows, so that counts, too. Errors are left to the import, which reads the same objects next.
func (t *target) doubtMisfit(ctx context.Context, f *File) {
	p := fileProbe{ctx, t}
	if t.Latest.IsEventTable() || t.Latest.Settings.Fold == manifest.FoldPartial || t.Format.Key == "" || t.Format.HasEvents() {
		return
	}
	known, err := p.topicColumns()
	if err != nil || len(known) == 0 {
		return
	}
	names, err := p.columns(f)
	if err != nil || len(names) == 0 {
		return
	}
	keys, _ := mapping.ParseKey(t.Format.Key) // the import reports these errors
	conditions, _ := mapping.ParseConditions(t.Format.DeleteWhen)
	var ignored []string
	for _, key := range keys {
		ignored = append(ignored, key.String())
	}
	for _, c := range conditions {
		ignored = append(ignored, c.Path.String())
	}
	overlap := source.OverlapOf(known, names, ignored...)
	if overlap.IsEmpty() {
		t.raise(otherColumns("%s has none of the usual columns of the topic, so it seems to be of another table", f.Name))
	}
	name := t.job().formatOf(ctx, f).Name
	hasFixedColumns := name != "" && name != format.NDJSON // JSON may have the marker only in its deletes
	for _, marker := range ignored[len(keys):] {
		isMarker := func(column string) bool { return colname.Same(column, marker) }
		isRenamed := overlap.OnlySecond > 0 && slices.ContainsFunc(known, isMarker) && !slices.ContainsFunc(names, isMarker)
		if isRenamed && hasFixedColumns && !f.isFullLoad() {
			t.raise(otherColumns("%s has a new column, but lacks %q, which marks deletes. So its deletes may be stored as rows", f.Name, marker))
		}
	}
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
	if err != nil || !source.OverlapOf(columns[0], columns[1]).IsSmall() {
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

func (p fileProbe) columns(f *File) ([]string, error) {
	const sampled = 200 // records
	if f.stream != nil {
		return nil, nil
	}
	in, settings, err := p.open(f)
	if err != nil {
		return nil, unlessOfInput(err)
	}
	defer in.Close()
	settings.Format.Findings = new(mapping.Findings) // the import warns only of what it is the first to find
	records, err := ingest.Records(p.ctx, p.target.Latest, in, settings)
	if err != nil {
		return nil, unlessOfInput(err)
	}
	defer records.Close()
	var sample source.Sample
	err = sample.Read(&source.Job{Options: source.Options{Rejects: "none"}}, sampled, records.Next)
	return sample.Columns(), unlessOfInput(err)
}

// unlessOfInput drops an error that the import reports itself.
func unlessOfInput(err error) error {
	if err == io.EOF || endsComparison(err) {
		return nil
	}
	return err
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
