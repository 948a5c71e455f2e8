package files

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/source"
)

const maxSampledFiles = 20

// Sample implements source.Sampler. Of many files it reads the first, the last, and some at even distances between them.
// If those have no records, it also reads the largest of the others.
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
	sample.IsOfDMS = !slices.ContainsFunc(files, func(f *File) bool { return !f.isOfDMS() })
	sample.HasSeveralTables = sample.IsOfDMS && findTablesOfDMS(files).areSeveral()
	preferred := files
	if sample.IsOfDMS && slices.ContainsFunc(files, (*File).isFullLoad) { // only there is each key once
		preferred = slices.DeleteFunc(slices.Clone(files), (*File).isChangeFile)
	}
	picked := pickEvenly(preferred, maxSampledFiles)
	sample.IsPartial = len(picked) < len(files)
	for _, f := range picked {
		if err := j.sampleFile(ctx, &sample, f, limit/len(picked)+1); err != nil {
			return sample, err
		}
	}
	if !slices.ContainsFunc(sample.Parts, func(part []source.SampledRecord) bool { return len(part) > 0 }) {
		// Empty files have about the same size, so the largest of the others are those with records.
		others := slices.DeleteFunc(slices.Clone(files), func(f *File) bool { return slices.Contains(picked, f) })
		largest := slices.SortedStableFunc(slices.Values(others), func(a, b *File) int { return cmp.Compare(b.Size, a.Size) })
		largest = largest[:min(len(largest), maxSampledFiles)]
		others = slices.DeleteFunc(others, func(f *File) bool { return !slices.Contains(largest, f) })
		picked = append(picked, others...)
		sample.IsPartial = len(picked) < len(files)
		for _, f := range others {
			if err := j.sampleFile(ctx, &sample, f, limit/len(others)+1); err != nil {
				return sample, err
			}
		}
	}
	for _, f := range picked {
		export := boundsOf(f.ID[len(routeOf(f).root):]).byDate
		if !hasDate(export) {
			sample.Exports = nil
			break
		}
		sample.Exports = append(sample.Exports, export)
		for _, folder := range datedFolders(export) {
			if name, _, isColumn := strings.Cut(folder, "="); isColumn && !slices.Contains(sample.DateNames, name) {
				sample.DateNames = append(sample.DateNames, name)
			}
		}
	}
	return sample, nil
}

// sampleFile adds a part with about limit records of a file to a sample.
func (j *job) sampleFile(ctx context.Context, sample *source.Sample, f *File, limit int) error {
	settings := j.formatOf(ctx, f)
	settings.IsFullLoad, settings.MayBeNarrow = f.isFullLoad(), new(target).mayBeNarrow(f)
	read := func() error {
		in, err := f.open(ctx)
		if err != nil {
			return err
		}
		return f.blame(sample.ReadInput(ctx, j.Job, limit, in, settings))
	}
	err := read()
	mayLackOperation := f.isFullLoad() && len(settings.Columns) > 1 && len(settings.DeleteWhen) == 0
	if errors.Is(err, format.ErrBadInput) && mayLackOperation {
		settings.Columns = settings.Columns[1:]
		if read() == nil {
			return nil
		}
	}
	return err
}

// pickEvenly returns at most so many files: the first, the last, and others at even distances between them.
func pickEvenly(files []*File, most int) []*File {
	picked := make([]*File, min(len(files), most))
	for i := range picked {
		picked[i] = files[i*(len(files)-1)/max(1, len(picked)-1)]
	}
	return picked
}
