package files

import (
	"cmp"
	"context"
	"errors"
	"io"
	"sync"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// countsLines reports whether the records of an input are counted, and not known by their offsets or entries.
func countsLines(s format.Settings) bool {
	return s.Unit() != format.Offsets && s.Unit() != format.Entries
}

// AddJoined adds files that are read as one input.
func AddJoined(ctx, working context.Context, to *source.Import, files []*File, s ingest.Settings) error {
	in := Join(ctx, files)
	defer in.Close()
	result, err := ingest.Run(working, to.Topic, in, s)
	to.Add(&result)
	if err == nil {
		(&target{Import: to}).warnOf(files[0], &result)
	} else if len(files) == 1 {
		err = files[0].blame(err)
	}
	return err
}

// A batch of files is read ahead and committed together. It ends with one of these limits.
const (
	batchFiles = 1000
	batchBytes = 16 << 20 // of small files
)

// addFiles adds files one after the other. An error ends the run, because the messages of a later file would
// replace those that are missing.
func (t *target) addFiles(ctx, working context.Context, in Found) error {
	if err := t.refuseSnapshots(ctx); err != nil {
		return err
	}
	set, err := t.openFileSet(ctx, in)
	if err != nil {
		return err
	}
	if err := set.prepare(ctx, working, in); err != nil {
		return err
	}
	t.findMarkers(ctx, in.Files)
	files := make([]source.FileResult, len(in.Files))
	if in.isSet {
		t.Result.Files = files
	}
	var batch []int
	var size int64
	findDropped := sync.OnceValue(func() error { return t.findDropped(ctx, in.Files) })
	for i, f := range in.Files {
		if err := causeOf(ctx); err != nil {
			return err
		}
		files[i] = source.FileResult{File: f.Name, State: ingest.AlreadyIngested}
		if isUnchanged, err := set.has(ctx, f); err != nil {
			return err
		} else if isUnchanged {
			t.Add(new(t.Nothing(ingest.AlreadyIngested)))
			t.Progress(f.Size)
		} else if err := findDropped(); err != nil {
			return err
		} else {
			batch, size = append(batch, i), size+min(f.Size, smallBytes)
		}
		if len(batch) == batchFiles || size >= batchBytes || i == len(in.Files)-1 {
			isLast := i == len(in.Files)-1
			err := t.addBatch(ctx, working, in, batch, set, files, isLast)
			set.save(working, in, err != nil || isLast)
			if err := cmp.Or(err, set.savePartlyRead(working)); err != nil {
				return err
			}
			batch, size = nil, 0
		}
	}
	for i := 1; i < len(files); i++ {
		if files[i].Messages > 0 && files[i-1].Messages > 0 && lacksZeros(files[i-1].File, files[i].File) {
			t.warnAbout(in.Files[i], "a file was added after one with a higher number, and replaces its rows; write numbers with zeros, as in 09", "after", files[i-1].File)
			break
		}
	}
	return nil
}

// addBatch adds the files with some indexes, and sets their results in done.
func (t *target) addBatch(ctx, working context.Context, in Found, batch []int, set *fileSet, done []source.FileResult, isLast bool) error {
	if err := set.saveAliases(working); err != nil {
		return err
	}
	files, inputs := make([]*File, len(batch)), make([]ingest.Input, len(batch))
	for n, i := range batch {
		files[n] = new(*in.Files[i]) // what is read ahead goes with the copy
		files[n].hasSuccessor = n < len(batch)-1 || !isLast
		inputs[n] = set.guarded(files[n], t.input(ctx, files[n], cmp.Or(set.source(files[n]), t.Source), in.isSet))
	}
	if n := len(inputs); n > 0 && isLast && set != nil {
		inputs[n-1].Closing = func(ctx context.Context, results []ingest.Result) []manifest.Source {
			return set.foretell(ctx, in, files, results)
		}
	}
	readAhead(ctx, files)
	results, err := ingest.RunAll(working, t.Topic, inputs)
	for n, result := range results {
		f, i, before := files[n], batch[n], t.Result.Messages
		t.Add(&result)
		source := cmp.Or(set.source(f), t.Source)
		if err != nil && n == len(results)-1 {
			if result.Messages > 0 && !errors.Is(err, ingest.ErrBadInput) { // removing a bad file is one of its remedies
				set.noteEnd(ctx, f, false, true)
			}
			if race := t.raceBehind(ctx, f, source, &result, err); race != nil {
				err = race
			}
			if err = set.explain(f, f.blame(err)); in.isSet {
				err = option.Errorf("%w\n%s", err, leftOver(in.Files, i, before, set != nil))
			}
			break
		}
		set.read(f, &result)
		if result.Lacks == 0 {
			set.noteEnd(working, f, !result.Waits, result.Messages > 0)
		}
		if result.Lacks > 0 && t.wasReadByOthers(ctx, source, &result) {
			t.Result.Lacks -= result.Lacks
			result.Lacks = 0
		}
		t.warnOf(f, &result)
		set.doubtIfShrunk(f, &result)
		done[i].State, done[i].Messages = result.State, result.Messages
	}
	return err
}

// input returns a file as the input of a run. Of several files, each reject names its own.
func (t *target) input(ctx context.Context, f *File, source string, isOfSeveral bool) ingest.Input {
	progress, warned := t.NewObserver(), make(map[string]bool) // once, also if it is opened again
	warn := func(message string) {
		if !warned[message] {
			warned[message] = true
			t.warnAbout(f, message)
		}
	}
	return ingest.Input{IsSmall: f.isSmall(), Open: func() (io.ReadCloser, ingest.Settings, error) {
		in, s, err := t.open(ctx, f, warn)
		s.Source, s.Observer, s.Format.Warn = source, progress, warn
		s.Name = f.Name
		s.Grows = source != "" && f.store == nil && countsLines(s.Format)
		s.IsBeingWritten = func() bool { return t.isBeingWritten(ctx, f, source) }
		if isOfSeveral {
			t.NameRejects(f.Name)
		}
		return in, s, err
	}}
}

// leftOver says what a run did with the files around that of an error, and how to go on.
func leftOver(files []*File, failed int, messages int64, hasSource bool) option.Phrase {
	text := option.Sprintf("the %d files before it are in the topic, with %d new messages; the %d after it were not read",
		failed, messages, len(files)-failed-1)
	if !hasSource && messages > 0 {
		text = option.Sprintf("%s. There is no {source}, so begin with %s the next time", text, files[failed].Name)
	}
	return text
}

// warnOf warns of what is unusual in the result of a file.
func (t *target) warnOf(f *File, result *ingest.Result) {
	if result.State == ingest.Empty && !result.Waits {
		t.warnAbout(f, "the input had no messages; if it comes from another program, see whether that one has failed")
	}
	if result.Lacks > 0 {
		t.warnAbout(f, "the input is shorter than what this source has already delivered, so nothing was added; "+
			"if the file was rotated, use a new --source; if it has the whole state, use --snapshot", "source", t.Source, "lines", result.Lacks)
	}
	if result.Ahead > 0 {
		t.Warn("a message has a publish time in the future, so its age is not known; compaction and trim do not wait for it",
			"publish_time", result.Ahead)
	}
}

func (t *target) warnAbout(f *File, message string, attributes ...any) {
	if f.Name != "" {
		attributes = append([]any{"file", f.Name}, attributes...)
	}
	t.Warn(message, attributes...)
}
