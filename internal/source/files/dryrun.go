package files

import (
	"context"
	"errors"
	"io"
	"slices"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/append/change"
	"github.com/ledgerfold/ledgerfold/internal/append/cursor"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// sampledRecords is how many records a dry run reads at most of the first files of an import, and again of the last one.
const sampledRecords = 100_000

// DryRun makes the plan that an import would make, and reports its refusal and its doubts. It then reads a sample of the files
// that the plan adds, which shows a missing permission, a wrong column, an overwritten file or a bad record.
func (d Driver) DryRun(ctx context.Context, sourceJob *source.Job, to *source.Import) error {
	isNewTopic := to == nil
	if isNewTopic && !countsLines(sourceJob.Format) {
		return nil
	}
	if isNewTopic {
		var err error
		if to, err = sourceJob.BeginEmpty(ctx); err != nil {
			return err
		}
	}
	_, err := (&target{Import: to, log: d.Log}).dryRun(ctx)
	return err
}

// dryRun is Driver.DryRun. It returns the files from which the import would take rows, up to the error if there is one.
func (t *target) dryRun(ctx context.Context) ([]*File, error) {
	in, err := t.job().findFiles(ctx)
	mayHaveLostFiles := errors.Is(err, source.ErrEmpty) && !t.Snapshot
	if err != nil && !mayHaveLostFiles {
		return nil, err
	}
	run := &dryRun{target: t, filesLeft: maxSampledFiles, recordsLeft: sampledRecords}
	switch {
	case t.Snapshot:
		err = run.tryExport(ctx, in)
	case countsLines(t.Format):
		err = run.tryFiles(ctx, in)
	default:
		err = run.tryOptions(ctx, in.Files)
	}
	if n := len(run.adds); n > 0 {
		t.Env.Log.Info("the import would add rows of files", "files", n, "first", run.adds[0].Name, "last", run.adds[n-1].Name)
	}
	return run.adds, err
}

// dryRun goes through a plan as an execution does, and commits nothing.
type dryRun struct {
	*target
	adds []*File

	// What is left of the sample.
	filesLeft   int
	recordsLeft int64
}

// tryFiles is the dry run of files with changes.
func (r *dryRun) tryFiles(ctx context.Context, in Found) error {
	if err := r.refuseSnapshots(ctx); err != nil {
		return err
	}
	p, err := r.plan(ctx, in)
	if err != nil {
		return err
	}
	if p.refusal != nil {
		return p.refusal
	}
	var adding []*step
	for i := range p.steps {
		s := &p.steps[i]
		if s.move != nil {
			r.raise(s.move.doubt)
		}
		if s.action == addFile {
			adding = append(adding, s)
		}
	}
	r.width = p.width.columns
	if p.reload != nil {
		r.raise(p.reload.doubt)
		r.width = 0
		if err := r.trySnapshot(ctx, p.reload.files(), len(adding) == 0); err != nil {
			return err
		}
	}
	r.raise(p.openingDoubt)
	r.raise(p.doubts...)
	if len(adding) == 0 && p.reload == nil {
		return r.tryOptions(ctx, in.Files)
	}

	// Files beyond the sample are taken to be read as the last one within it, and to have rows if they are new.
	var way format.Settings
	for i, s := range adding {
		found := sampled{hasRows: !s.isBegun() && s.file.Size > 0, way: way}
		if r.takesSample(i == len(adding)-1) {
			if found, err = r.sampleStep(ctx, p, s); err != nil {
				return r.explain(s, s.file.blame(err))
			}
		}
		way = found.way
		if !found.hasRows {
			continue
		}
		r.adds = append(r.adds, s.file)
		if orderMatters(r.Latest.Settings, &way) {
			r.raise(s.orderDoubt)
		}
	}
	return nil
}

// tryExport is the dry run of a snapshot.
func (r *dryRun) tryExport(ctx context.Context, in Found) error {
	p, err := r.job().planExport(ctx, r.Latest, in, fileProbe{ctx, r.target})
	if err != nil {
		return err
	}
	r.warnOfWaiting(p)
	if p.export == nil {
		return nil
	}
	if !p.isApplied || r.ResetReading {
		r.raise(p.doubt)
	}
	if p.wasRead { // its records have raised their doubts then
		return r.tryOptions(ctx, p.files)
	}
	return r.trySnapshot(ctx, p.files, true)
}

// tryOptions opens the last of some files, which shows whether the options contradict what the topic remembers.
func (r *dryRun) tryOptions(ctx context.Context, files []*File) error {
	if len(files) == 0 {
		return nil
	}
	in, _, err := r.openQuietly(ctx, files[len(files)-1])
	if err != nil {
		return err
	}
	return in.Close()
}

// trySnapshot samples files that are together the whole state. areLast says that the import reads no file after them.
func (r *dryRun) trySnapshot(ctx context.Context, files []*File, areLast bool) error {
	for i, f := range files {
		if !r.takesSample(areLast && i == len(files)-1) {
			continue
		}
		if _, err := r.sample(ctx, f, sampling{isSnapshot: true}); err != nil {
			return f.blame(err)
		}
	}
	r.adds = append(r.adds, files...)
	return nil
}

// takesSample reports whether the sample has room for one more file. It always has for the last one of the import, which is
// the most likely to show a change in the source.
func (r *dryRun) takesSample(isLast bool) bool {
	if isLast {
		r.filesLeft, r.recordsLeft = 1, sampledRecords
	}
	r.filesLeft--
	return r.filesLeft >= 0 && r.recordsLeft > 0
}

// sampling says how a file is sampled.
type sampling struct {
	cursor     string // the name of the source that counts its lines, or ""
	counted    int64  // lines that the topic has already
	isSnapshot bool
}

// sampled is what a file has shown.
type sampled struct {
	hasRows bool // that are new to the topic
	way     format.Settings
}

// sampleStep compares the file of a step with its cursor, and samples the rest of it.
func (r *dryRun) sampleStep(ctx context.Context, p *plan, s *step) (sampled, error) {
	f := new(*s.file)
	f.isCounted = s.lines > 0
	how := sampling{cursor: r.cursorOf(p, s), counted: s.lines}
	if i := slices.IndexFunc(p.opening, func(c manifest.Source) bool { return c.Name == how.cursor }); i >= 0 {
		how.counted = p.opening[i].Lines
	}
	isCompared := s.move != nil // by the plan
	if 0 < s.lines && s.lines <= r.recordsLeft && !isCompared {
		if err := r.compare(ctx, f, how.cursor); err != nil {
			return sampled{}, err
		}
	}
	return r.sample(ctx, f, how)
}

// compare returns an error if a file no longer begins with the lines that its cursor has counted. If it only lacks some of
// them, that is a doubt.
func (r *dryRun) compare(ctx context.Context, f *File, name string) error {
	in, s, err := r.openQuietly(ctx, f)
	if err != nil {
		return err
	}
	defer in.Close()
	stream := cursor.NewStream(
		cursor.Settings{Format: s.Format, Unit: s.Format.Unit(), Source: name, Grows: f.mayGrow(name, s.Format)},
		func(m *manifest.Manifest) (*format.Reader, error) { return ingest.Records(ctx, m, in, s) })
	defer stream.Close()
	if err := cursor.Compare(ctx, r.Topic, stream, change.NewStage(nil, 0)); err != nil {
		return err
	}
	r.raise(r.doubtIfShrunk(f, stream.Lacks(), stream.Waits()))
	return nil
}

// sample reads records of a file as the import would, and raises the doubts of the new ones. It returns an error that would
// stop the import.
func (r *dryRun) sample(ctx context.Context, f *File, how sampling) (found sampled, _ error) {
	in, s, err := r.openQuietly(ctx, f)
	if err != nil {
		return found, err
	}
	defer in.Close()
	s.Format.IsSnapshot, found.way = how.isSnapshot, s.Format
	if !countsLines(s.Format) {
		return found, nil
	}
	mayGrow := f.mayGrow(how.cursor, s.Format)
	records, err := ingest.Records(ctx, r.Latest, in, s)
	if mayGrow && errors.Is(err, format.ErrCutOff) {
		return found, nil // not even the header is complete
	} else if err != nil {
		return found, err
	}
	defer records.Close()

	var rec format.Record
	for ; r.recordsLeft > 0; r.recordsLeft-- {
		err := records.Next(&rec)
		isBad := errors.Is(err, format.ErrBadRecord)
		isCutOff := errors.Is(err, format.ErrCutOff)
		waits := mayGrow && (isCutOff || (isBad && rec.Unended))
		isRejected := isBad && r.Rejects != "" && !(isCutOff && how.isSnapshot)
		isCounted := 0 < rec.Line && rec.Line <= how.counted
		switch {
		case err == io.EOF, waits:
			return found, nil
		case isCounted && (err == nil || isBad):
		case isRejected:
			r.Doubts.Raise(manifest.DoubtRejects, "%s", appender.RejectReason(f.Name, err))
		case err != nil:
			return found, err
		default:
			found.hasRows = found.hasRows || len(rec.Messages) > 0 || rec.Truncates != nil
			if rec.Unsure != "" {
				r.Doubts.Raise(manifest.DoubtInput, "%s", appender.UnsureReason(f.Name, s.Format.Unit(), &rec))
			}
		}
	}
	return found, nil
}
