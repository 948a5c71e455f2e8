package files

import (
	"context"
	"io"
	"slices"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/value/colname"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// A new file must continue the one before it: they share a column, and it keeps the column that marks deletes. The rule needs no stored
// state, so a resync raises the doubt again as long as the source has both files. The columns of the topic stand for a file that is gone.

// heading has the columns of the first rows of a file, or those of a topic.
type heading struct {
	name      string   // for messages
	columns   []string // without the key, the markers and the columns from folder names
	markers   []string // the columns of delete-when that it has
	isSparse  bool     // its rows may leave columns out, as in JSON
	constants []format.Constant

	// These are only for sparse rows; see lostcolumns.go.
	source.Regularity
	missing []string // the columns that it lacks, and that all rows before it had
	isProof bool     // that these columns have gone
}

// ofTopic is the name of the heading of a topic.
const ofTopic = "the topic"

func (h heading) overlap(later heading) source.ColumnOverlap {
	o := source.OverlapOf(h.columns, later.columns)
	o.IsSparse = h.isSparse || later.isSparse
	return o
}

// tells reports whether the heading has a column by which a table can be known. A file of deletes may have none.
func (h heading) tells() bool { return source.OverlapOf(h.columns, nil).OnlyFirst > 0 }

// misfit returns a doubt if a later file does not continue this one, and else the zero value.
func (h heading) misfit(later heading) manifest.Doubt {
	if h.overlap(later).IsEmpty() {
		return otherColumns("%s shares only the key with %s, so it seems to be of another table", later.name, h.name)
	}
	for _, marker := range h.markers {
		mayBeLeftOut := later.isSparse && h.isSparse && !hasColumn(h.InAllRows, marker)
		if h.gains(later) && !mayBeLeftOut && !hasColumn(later.markers, marker) {
			return otherColumns("%s has a new column, but lacks %q, which marks deletes. So its deletes may be stored as rows, until delete-when "+
				"has a condition for the new name, too", later.name, marker)
		}
	}
	return manifest.Doubt{}
}

// gains reports whether a later file has a column that this one lacks.
func (h heading) gains(later heading) bool {
	return slices.ContainsFunc(later.columns, func(name string) bool { return !hasColumn(h.columns, name) })
}

// with returns the heading with the columns of another one, too.
func (h heading) with(other heading) heading {
	gained := slices.DeleteFunc(slices.Clone(other.columns), func(name string) bool { return hasColumn(h.columns, name) })
	h.columns = slices.Concat(h.columns, gained)
	return h
}

func hasColumn(names []string, name string) bool {
	return slices.ContainsFunc(names, func(other string) bool { return colname.Same(other, name) })
}

// doubtMisfits raises a doubt if one of some new files does not continue the one before it. earlier has the last files before them all. Errors
// are left to the import, which reads the same objects next.
func (t *target) doubtMisfits(ctx context.Context, earlier, files []*File) {
	if t.Latest.IsEventTable() || t.Latest.Settings.Fold == manifest.FoldPartial || t.Format.Key == "" || t.Format.HasEvents() {
		return
	}
	p := fileProbe{ctx, t}
	table, _ := p.topicColumns()
	last := table
	if !last.tells() && len(earlier)+len(files) < 2 && !t.isSplit {
		return
	}
	for _, f := range t.filesToCompare(files) {
		next, _ := p.columns(f)
		if !next.tells() {
			continue
		}
		// The topic also has the columns of files that were wrong. A file that has them all needs no request for the one before it.
		if !last.tells() || last.overlap(next).OnlyFirst > 0 || t.mayHaveLostMarker(last, next) {
			last = p.lastHeading(earlier, last)
		}
		switch {
		case !f.isFullLoad():
			doubt := last.misfit(next)
			t.raise(doubt)
			if doubt.Kind == "" {
				t.headings.add(table, next.after(last))
			}
		default: // the parts of a load give the table the columns that its changes may lack
			table = table.with(next)
		}
		last, earlier = next, nil
	}
}

// mayHaveLostMarker reports whether the file before next is needed to tell if a marker was renamed. last may be the heading of the topic,
// which lacks the markers that are dropped, and has columns that the file before lacks. Sparse rows often have no marker, so they need
// another sign.
func (t *target) mayHaveLostMarker(last, next heading) bool {
	if len(next.markers) >= len(t.Format.DeleteWhen) || t.Format.Value != "" {
		return false
	}
	isMissing := func(marker string) bool { return !hasColumn(next.markers, marker) }
	hasNone := len(next.markers) == 0 && !next.isSparse
	return hasNone || last.gains(next) || slices.ContainsFunc(last.markers, isMissing)
}

// filesToCompare picks some files at even distances, so that a load of many small files does not open each twice. A resync ends doubts,
// so it takes all.
func (t *target) filesToCompare(files []*File) []*File {
	const most = 16
	if t.Env.ResyncOf != nil {
		return files
	}
	return pickEvenly(files, most)
}

// earlierFiles is how many files before a new one are opened at most.
const earlierFiles = 3

// lastHeading returns the last heading of some files that tells anything, or else a fallback. It opens only a few.
func (p fileProbe) lastHeading(files []*File, fallback heading) heading {
	for _, f := range slices.Backward(files[max(0, len(files)-earlierFiles):]) {
		if h, _ := p.columns(f); h.tells() {
			return h
		}
	}
	return fallback
}

// isMarker reports whether delete-when tests a column.
func (t *target) isMarker(column string) bool {
	conditions, _ := mapping.ParseConditions(t.Format.DeleteWhen) // the import reports this error
	return slices.ContainsFunc(conditions, func(c mapping.Condition) bool { return colname.Same(c.Path.String(), column) })
}

// headingOf sorts the members of some rows into a heading.
func (t *target) headingOf(name string, members []string, constants []format.Constant) heading {
	keys, _ := mapping.ParseKey(t.Format.Key) // the import reports this error
	h := heading{name: name, constants: constants}
	for _, member := range members {
		isKey := func(key mapping.Path) bool { return hasColumn(key[:min(1, len(key))], member) }
		isConstant := func(c format.Constant) bool { return colname.Same(c.Name, member) }
		switch {
		case t.isMarker(member):
			if t.Format.Value == "" { // otherwise a stored row does not tell what its file has
				h.markers = append(h.markers, member)
			}
		case !slices.ContainsFunc(keys, isKey) && !slices.ContainsFunc(constants, isConstant):
			h.columns = append(h.columns, member)
		}
	}
	return h
}

func (p fileProbe) columns(f *File) (heading, error) {
	const sampled = 200 // records
	if f.stream != nil {
		return heading{}, nil
	}
	in, settings, err := p.open(f)
	if err != nil {
		return heading{}, unlessOfInput(err)
	}
	defer in.Close()
	settings.Format.Findings = new(mapping.Findings) // the import warns only of what it is the first to find
	settings.Format.Drop = slices.DeleteFunc(slices.Clone(settings.Format.Drop), p.target.isMarker)
	records, err := ingest.Records(p.ctx, p.target.Latest, in, settings)
	if err != nil {
		return heading{}, unlessOfInput(err)
	}
	defer records.Close()
	var sample source.Sample
	err = sample.Read(&source.Job{Options: source.Options{Rejects: "none"}}, sampled, records.Next)
	h := p.target.headingOf(f.Name, sample.Columns(), settings.Format.Constants)
	h.isSparse = settings.Format.Name == "" || settings.Format.Name == format.NDJSON
	if h.isSparse {
		h.Regularity = sample.Regularity()
	}
	return h, unlessOfInput(err)
}

// unlessOfInput drops an error that the import reports itself.
func unlessOfInput(err error) error {
	if err == io.EOF || endsComparison(err) {
		return nil
	}
	return err
}

func (p fileProbe) topicColumns() (heading, error) {
	s, err := p.target.Latest.TableColumns(p.ctx)
	var members []string
	for i, c := range s.Columns() {
		if field, _ := s.Describe(i); !s.IsMetadata(c.Name) {
			members = append(members, field)
		}
	}
	return p.target.headingOf(ofTopic, members, nil), err
}
