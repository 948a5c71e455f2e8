package files

import (
	"context"
	"errors"
	"io"
	"slices"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/appender"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// foreseenRecords is how many records of a file a dry run reads at most to find doubts.
const foreseenRecords = 100_000

// foreseeLast tells the doubts that the import of the last file that was found would raise. in is that file, which s reads.
func (t *target) foreseeLast(ctx context.Context, found Found, in io.Reader, s format.Settings) error {
	last := found.Files[len(found.Files)-1]
	switch {
	case !countsLines(s):
		return nil
	case t.Snapshot:
		record, err := t.Latest.ExportRecord(ctx, t.job().snapshotSource())
		if err == nil && record.Files != t.job().exportAs(record, found.Files, t.Latest).Files {
			t.job().foresee(last, in, s, 0)
		}
		return err
	}
	set, err := loadFileSet(ctx, t, found)
	if err != nil {
		return err
	}
	if err := set.foreseeOrder(ctx, found.Files, &s); err != nil {
		return err
	}
	if isUnchanged, err := set.has(ctx, last); isUnchanged || err != nil {
		return err
	}
	counted, _, err := t.Latest.Source(ctx, set.source(last))
	if err == nil {
		t.job().foresee(last, in, s, counted.Lines)
	}
	return err
}

// foreseeOrder reports, for a dry run, the doubts that the order of the new files would raise. It leaves out files
// that have changed, since they may add no row, and a listing with a new full load, which replaces the earlier files.
func (s *fileSet) foreseeOrder(ctx context.Context, listing []*File, way *format.Settings) error {
	if s.Env.Doubted == nil {
		return nil
	}
	pending, err := s.pending(ctx, listing)
	if err != nil || len(pending) == 0 || slices.ContainsFunc(pending, (*File).isFullLoad) {
		return err
	}
	if err := s.loadWidth(ctx, pending); err != nil {
		return err
	}
	v, err := s.survey(ctx, pending, listing)
	if err != nil {
		return err
	}
	pending = slices.DeleteFunc(pending, func(f *File) bool { return f.Size == 0 || v.listed[f] != nil })
	if err := s.checkOrder(ctx, pending, listing, v); err != nil {
		return err
	}
	told := map[manifest.DoubtKind]bool{"": true}
	for _, f := range pending {
		if d := s.orderDoubt(f, s.Latest, way); !told[d.Kind] {
			told[d.Kind] = true
			s.Env.Doubted(d)
		}
	}
	return nil
}

// firstFormatOf is formatOf for the dry run of a topic that does not exist yet.
func (j *job) firstFormatOf(ctx context.Context, f *File) format.Settings {
	s := j.formatOf(ctx, f)
	if j.Env.KeepsAll && s.Value == "" && !s.HasEvents() {
		s.Value = "."
	}
	return s
}

// foreseeFirst tells the doubts that the first import of a topic would raise for a file.
func (j *job) foreseeFirst(ctx context.Context, f *File) error {
	in, err := f.open(ctx)
	if err != nil {
		return err
	}
	defer in.Close()
	s := j.firstFormatOf(ctx, f)
	s.NeedsKeys = j.Env.NeedsKeys && !j.Env.KeepsAll
	j.foresee(f, in, s, 0)
	return nil
}

// foresee tells the doubts of the records of a file that come after a line. It ends at an error that would stop the import.
func (j *job) foresee(f *File, in io.Reader, s format.Settings, after int64) {
	if j.Env.Doubted == nil {
		return
	}
	s.Partial, s.IsSnapshot, s.Warn, s.Doubt = true, j.Snapshot, nil, nil
	records, err := format.Open(in, s)
	if err != nil {
		return
	}
	defer records.Close()
	told := make(map[manifest.DoubtKind]bool)
	var rec format.Record
	for range foreseenRecords {
		var d manifest.Doubt
		switch err := records.Next(&rec); {
		case errors.Is(err, format.ErrBadRecord) && !errors.Is(err, format.ErrCutOff) && j.Rejects != "":
			d = manifest.Doubt{Kind: manifest.DoubtRejects, Reason: appender.RejectReason(f.Name, err)}
		case err != nil:
			return
		case rec.Unsure != "":
			d = manifest.Doubt{Kind: manifest.DoubtInput, Reason: appender.UnsureReason(f.Name, s.Unit(), &rec)}
		}
		if d.Kind != "" && rec.Line > after && !told[d.Kind] {
			told[d.Kind] = true
			j.Env.Doubted(d)
		}
	}
}
