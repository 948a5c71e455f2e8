package files

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/lag"
	"github.com/ledgerfold/ledgerfold/manifest"
)

func (d Driver) Backlog(ctx context.Context, sourceJob *source.Job, m *manifest.Manifest, isImported func(string) bool) (l source.Backlog, _ error) {
	j := &job{sourceJob, d.Log}
	in, err := j.findFiles(ctx)
	if errors.Is(err, source.ErrEmpty) && mayBeEmpty(j.From) {
		l.IsEmpty, l.IsKnown = true, !j.Snapshot || m == nil // an export that stays away must raise the alarm
		return l, nil
	} else if err != nil {
		return l, err
	}
	if i := slices.IndexFunc(in.Files, func(f *File) bool { return f.stream != nil }); i >= 0 {
		return l, source.Usagef("%s is a pipe or a device, which cannot be read again and again", in.Files[i].Name)
	}
	export := j.exportOf(in.Files, m, spellings[0])
	l.Backlog = lag.None
	l.State = export.Files + " " + strings.Join(export.Details, " ")
	if !j.Snapshot && isImported(l.State) { // a snapshot has its record in the topic
		return l, nil
	}
	if m != nil && j.Snapshot {
		if _, isApplied, err := j.findExport(ctx, m, in.Files); err != nil || isApplied {
			return l, err
		}
	}
	l.Backlog, err = j.filesBeyond(ctx, m, in.Files)
	l.HasWork = l.Files > 0 || j.Snapshot || j.ResetReading || !countsLines(j.Format)
	return l, err
}

// filesBeyond returns the files that a version does not have to their ends. Nil has none.
func (j *job) filesBeyond(ctx context.Context, m *manifest.Manifest, files []*File) (lag.Backlog, error) {
	var set *fileSet
	if m != nil {
		var err error
		if set, err = loadFileSet(ctx, &target{Import: &source.Import{Job: j.Job, Latest: m}}, files); err != nil {
			return lag.Backlog{}, err
		}
	}
	left := lag.None
	for _, f := range files {
		if err := causeOf(ctx); err != nil {
			return lag.Backlog{}, err
		}
		if has, err := set.has(ctx, f); err != nil {
			return lag.Backlog{}, err
		} else if !has {
			left.Files++
			left.Bytes += f.Size
			if left.Files == 1 || f.modified.Before(left.Oldest) {
				left.Oldest = f.modified
			}
		}
	}
	return left, nil
}
