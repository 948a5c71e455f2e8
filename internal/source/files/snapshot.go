package files

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"iter"
	"time"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/reading"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// addSnapshot makes the rows of all files the state of the topic. With a source, the files are not read if the
// topic's state is theirs already.
func (t *target) addSnapshot(ctx, working context.Context, in Found) error {
	settings := ingest.SnapshotSettings{
		MaxMemory: t.Env.MaxMemory, AllowMassDelete: t.AllowMassDelete, AllowIncomplete: t.Format.AllowIncomplete,
		Unfinished:   in.unfinished,
		Warn:         func(text string) { t.Warn(text) },
		CheckCurrent: func(context.Context) error { return t.job().checkCurrent(ctx, in) },
		Messages: func(_ context.Context, m *manifest.Manifest) iter.Seq2[segments.Message, error] {
			return source.Read(ctx, t.Topic, readerlib.Options{View: readerlib.Compacted, Version: readerlib.Numbered(m.Version)})
		},
	}
	if t.Source != "" && !in.hasStream() {
		export, isApplied, err := t.job().findExport(ctx, t.Latest, in.Files)
		settings.Source, settings.Export = t.job().snapshotSource(), export
		if err != nil || isApplied && !t.ResetReading {
			t.Result.State = ingest.AlreadyIngested
			return err
		}
	}
	if err := t.findDropped(ctx, in.Files); err != nil {
		return err
	}
	current := in.Files[0]
	inputs := make([]ingest.Input, len(in.Files))
	for i, f := range in.Files {
		inputs[i].Open = func() (io.ReadCloser, ingest.Settings, error) {
			current = f
			return t.input(ctx, f, "", in.isSet).Open()
		}
	}
	result, err := ingest.Snapshot(working, t.Topic, inputs, settings)
	t.Add(&result.Result)
	t.Result.Deleted = result.Deleted
	if err == nil {
		t.warnOf(current, &result.Result)
		return nil
	}
	if blamesInput(err) { // an export that is being replaced can look like anything
		if currentErr := t.job().checkCurrent(ctx, in); errors.Is(currentErr, source.ErrChanged) {
			return currentErr
		}
	}
	return current.blame(err)
}

func (j *job) snapshotSource() string { return j.Source + "=" }

// refuseSnapshots returns an error if the source has brought snapshots. As plain rows they would delete nothing.
func (t *target) refuseSnapshots(ctx context.Context) error {
	if t.Source == "" {
		return nil
	}
	_, known, err := t.Latest.Source(ctx, t.job().snapshotSource())
	if known {
		return source.Usagef("source %q has brought snapshots, and without {snapshot} the keys that it lacks would stay", t.Source).
			WithHint("add {snapshot true}, or use another {source} for files with changes")
	}
	return err
}

// exportOf identifies files as they were found. Its details are a digest of their ctimes, which chmod changes too,
// one of each flag that says how they are read, and with a TTL the current quarter of it, so that a snapshot renews
// its rows. m is nil if there is no topic yet.
func (j *job) exportOf(files []*File, m *manifest.Manifest, spell func(*File) string) manifest.Export {
	sum, ctimes := sha256.New(), sha256.New()
	for _, f := range files {
		fmt.Fprintf(sum, "%q %d %d\n", spell(f), f.Size, f.stamp)
		fmt.Fprintln(ctimes, f.changed)
	}
	details := append([]string{hex.EncodeToString(ctimes.Sum(nil))}, reading.WayOf(j.Format).Digests()...)
	if j.Snapshot && m != nil && m.Settings.ValueRetention != manifest.Forever {
		quarter := j.Env.Now().Truncate(time.Duration(m.Settings.ValueRetention / 4))
		details = append(details, fmt.Sprint(quarter.UnixMilli()))
	}
	return manifest.Export{Files: hex.EncodeToString(sum.Sum(nil)), Details: details}
}

// findExport returns the export that files are, and whether the state of a version is theirs. If the version's record
// has these files, the export spells their paths as the record does. Otherwise they are resolved.
func (j *job) findExport(ctx context.Context, m *manifest.Manifest, files []*File) (_ manifest.Export, isApplied bool, _ error) {
	record, err := m.ExportRecord(ctx, j.snapshotSource())
	if err != nil {
		return manifest.Export{}, false, err
	}
	for _, spell := range spellings {
		if export := j.exportOf(files, m, spell); export.Files == record.Files {
			return export, record.Equals(export, m), nil
		}
	}
	return j.exportOf(files, m, func(f *File) string { return f.resolved }), false, nil
}

// checkCurrent finds the files of the job again, and returns ErrChanged if they are not those of in any more.
func (j *job) checkCurrent(ctx context.Context, in Found) error {
	if in.hasStream() {
		return nil
	}
	now, err := j.findFiles(ctx)
	if err != nil && !errors.Is(err, source.ErrMissing) {
		return err
	}
	for i, f := range in.Files {
		if err != nil || i == len(now.Files) || !f.isSameAs(now.Files[i]) {
			return errChanged(f.Name)
		}
	}
	switch {
	case len(now.Files) > len(in.Files):
		return errChanged(now.Files[len(in.Files)].Name)
	case now.unfinished != in.unfinished:
		return errChanged(cmp.Or(now.unfinished, in.unfinished))
	}
	return nil
}
