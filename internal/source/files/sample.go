package files

import (
	"context"
	"errors"
	"slices"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/source"
)

const maxSampledFiles = 20

// Sample implements source.Sampler. Of many files it reads the first, the last, and some at even distances between them.
func (d Driver) Sample(ctx context.Context, sourceJob *source.Job, limit int) (sample source.Sample, _ error) {
	j := &job{sourceJob, d.Log}
	found, err := j.findFiles(ctx)
	switch {
	case errors.Is(err, source.ErrEmpty) && mayBeEmpty(j.From):
		return sample, nil
	case err != nil:
		return sample, err
	case found.HasStream():
		return sample, source.Usagef("%s is a pipe or a device, and a sync needs files that it can read again", j.From)
	case d.Log != nil: // its files cannot be decoded one by one
		return source.Sample{IsPartial: true}, nil
	}
	files := found.Files
	if j.Newest {
		exports := j.groupExports(found, func(b exportBounds) (string, string) { return b.byDate, b.byDate })
		files = exports[len(exports)-1].files
	}
	all := len(files)
	sample.IsOfDMS = !slices.ContainsFunc(files, func(f *File) bool { return !f.isOfDMS() })
	sample.HasSeveralTables = sample.IsOfDMS && findTablesOfDMS(files).areSeveral()
	if sample.IsOfDMS && slices.ContainsFunc(files, (*File).isFullLoad) { // only there is each key once
		files = slices.DeleteFunc(slices.Clone(files), (*File).isChangeFile)
	}
	picked := pickEvenly(files, maxSampledFiles)
	sample.IsPartial = len(picked) < all
	areDated := true
	for _, f := range picked {
		settings := j.formatOf(ctx, f)
		settings.IsFullLoad, settings.MayBeNarrow = f.isFullLoad(), new(target).mayBeNarrow(f)
		read := func() error {
			in, err := f.open(ctx)
			if err != nil {
				return err
			}
			return f.blame(sample.ReadInput(ctx, j.Job, limit/len(picked)+1, in, settings))
		}
		err := read()
		mayLackOperation := f.isFullLoad() && len(settings.Columns) > 1 && len(settings.DeleteWhen) == 0
		if errors.Is(err, format.ErrBadInput) && mayLackOperation {
			settings.Columns = settings.Columns[1:]
			if read() == nil {
				err = nil
			}
		}
		if err != nil {
			return sample, err
		}
		export := boundsOf(f.ID[len(routeOf(f).root):]).byDate
		sample.Exports = append(sample.Exports, export)
		areDated = areDated && (datePart().MatchString(export) || isoDate().MatchString(export) || yearLastDate().MatchString(export))
	}
	if !areDated {
		sample.Exports = nil
	}
	return sample, nil
}

// pickEvenly returns at most so many files: the first, the last, and others at even distances between them.
func pickEvenly(files []*File, most int) []*File {
	picked := make([]*File, min(len(files), most))
	for i := range picked {
		picked[i] = files[i*(len(files)-1)/max(1, len(picked)-1)]
	}
	return picked
}
