package files

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/append/reading"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/manifest"
)

func (d Driver) Backlog(ctx context.Context, sourceJob *source.Job, m *manifest.Manifest, isImported func(string) bool) (l source.Backlog, _ error) {
	j := &job{sourceJob, d.Log}
	in, err := j.findFiles(ctx)
	if errors.Is(err, source.ErrEmpty) && mayBeEmpty(j.From) {
		l.IsEmpty, l.IsKnown = true, !j.Snapshot || m == nil // an export that stays away must raise the alarm
		if j.Snapshot {
			return l, nil
		}
		_, l.HasWork, err = j.filesBeyond(ctx, m, Found{})
		return l, err
	} else if err != nil {
		return l, err
	}
	if i := slices.IndexFunc(in.Files, func(f *File) bool { return f.stream != nil }); i >= 0 {
		return l, source.Usagef("%s is a pipe or a device, which cannot be read again and again", in.Files[i].Name)
	}
	l.IsCompressed = slices.ContainsFunc(in.Files, looksCompressed)
	if j.Snapshot {
		export, err := j.exportBacklog(ctx, m, in)
		export.IsCompressed = l.IsCompressed
		return export, err
	}
	l.Lag = source.NoLag
	l.State = in.digest(len(in.Files)) + " " + strings.Join(reading.WayOf(j.Format).Digests(), " ")
	if isImported(l.State) {
		return l, nil
	}
	l.Listing = in
	l.Lag, l.HasWork, err = j.filesBeyond(ctx, m, in)
	l.HasWork = l.HasWork || j.ResetReading || !countsLines(j.Format)
	return l, err
}

// looksCompressed goes by the name of a file, which is enough for an estimate.
func looksCompressed(f *File) bool {
	return slices.Contains([]string{".gz", ".gzip", ".zst", ".zstd", ".parquet", ".pq", ".arrow", ".feather"}, strings.ToLower(path.Ext(f.Name)))
}

// exportBacklog is Backlog for snapshots, which have their record in the topic.
func (j *job) exportBacklog(ctx context.Context, m *manifest.Manifest, in Found) (l source.Backlog, _ error) {
	p, err := j.planExport(ctx, m, in, nil)
	if err != nil {
		return l, err
	}
	left := p.waiting
	if p.export != nil {
		if !p.isApplied {
			left = slices.Concat(p.files, left)
		}
		l.State = p.identity.Files + " " + strings.Join(p.identity.Details, " ")
	}
	l.Lag, l.HasWork = backlogOf(left), len(left) > 0 || p.usesSuccess || p.needsKeys
	return l, nil
}

// filesBeyond returns the files that a version does not have to their ends. Nil has none. An import has work if there are
// any, and also if a partly read file is gone, or a backfill has left a search.
func (j *job) filesBeyond(ctx context.Context, m *manifest.Manifest, in Found) (_ source.Lag, hasWork bool, _ error) {
	if m == nil {
		return backlogOf(in.Files), len(in.Files) > 0, nil
	}
	inv, err := takeInventory(setName(j.Source), versionSources{ctx, m}, in)
	if err != nil {
		return source.Lag{}, false, err
	}
	var left []*File
	for i, f := range in.Files {
		if !inv.records[i].isUpToDate {
			left = append(left, f)
		}
	}
	probe := fileProbe{ctx, &target{Import: &source.Import{Job: j.Job}}}
	hasWork = len(left) > 0 || len(inv.partlyReadAndGone(in.Files, probe)) > 0
	if !hasWork && len(in.Files) > 0 {
		hasWork, err = awaitsSearch(ctx, m)
	}
	return backlogOf(left), hasWork, err
}

func backlogOf(files []*File) source.Lag {
	left := source.NoLag
	for _, f := range files {
		left.Files++
		left.Bytes += f.Size
		if left.Files == 1 || f.modified.Before(left.Oldest) {
			left.Oldest = f.modified
		}
	}
	return left
}
