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
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/value/colname"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/append/reading"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// addSnapshot makes the rows of an export the state of the topic. With a source, its files are not read if the
// topic's state is theirs already.
func (t *target) addSnapshot(ctx, working context.Context, in Found) error {
	j := t.job()
	probe := rememberKeys(fileProbe{ctx, t}) // each commit checks the plan again
	p, err := j.planExport(ctx, t.Latest, in, probe)
	if err != nil {
		return err
	}
	if p.usesSuccess {
		if err := t.CommitState(working, manifest.Append{Sources: []manifest.Source{{Name: setName(j.Source).success(), Lines: 1}}}); err != nil {
			return err
		}
	}
	t.warnOfWaiting(p)
	isRecorded := t.Source != "" && !in.HasStream()
	if p.export == nil || (isRecorded && p.isApplied && !t.ResetReading) {
		t.Result.State = ingest.AlreadyIngested
		return nil
	}
	settings := t.snapshotSettings(ctx)
	settings.Unfinished = p.unfinished
	settings.IsOld = p.isOld
	settings.CheckCurrent = func(context.Context) error { return t.checkCurrent(ctx, in, p.export, probe) }
	if len(t.Files) <= 1 { // who names several inputs lets the later ones correct the earlier ones
		settings.CheckRepeated = t.checkRepeated
	}
	if isRecorded {
		settings.Source, settings.Export = j.snapshotSource(), p.identity
	}
	if p.warning != "" {
		t.Warn(p.warning)
	}
	t.raise(p.doubt)
	t.doubtMisfits(ctx, nil, p.files[:1])
	var members colname.Set
	if len(t.headings.list) > 0 && t.headings.list[0].isSparse { // only all rows show that a column has gone
		settings.OnMember = members.Add
	}
	noteRejects := func(ingest.SnapshotResult, error) error { return nil }
	if isRecorded && t.Rejects != "" {
		noteRejects, err = t.keepRejectsOnce(working, p.identity)
		if err != nil {
			return err
		}
	}
	result, err := t.applySnapshot(ctx, working, p.files, settings, in.isSet)
	err = cmp.Or(err, noteRejects(result, err))
	if err != nil {
		return err
	}
	if settings.OnMember != nil {
		names, areAll := members.Names()
		h := &t.headings.list[0]
		h.columns, h.isSparse = t.headingOf(h.name, names, h.constants).columns, !areAll || len(names) == 0
	}
	return t.noteLostColumns(working, true)
}

// snapshotSettings returns what all snapshots of an import have in common. Reading ends with ctx.
func (t *target) snapshotSettings(ctx context.Context) ingest.SnapshotSettings {
	return ingest.SnapshotSettings{
		MaxMemory: t.Env.MaxMemory, AllowMassDelete: t.AllowMassDelete, AllowIncomplete: t.Format.AllowIncomplete,
		Warn: func(text string) { t.Warn(text) },
		Messages: func(_ context.Context, m *manifest.Manifest) iter.Seq2[segments.Message, error] {
			return source.Read(ctx, t.Topic, readerlib.Options{View: readerlib.Compacted, Version: readerlib.Numbered(m.Version)})
		},
	}
}

// applySnapshot makes the rows of some files the state of the topic. The settings need a CheckCurrent.
func (t *target) applySnapshot(ctx, working context.Context, files []*File, settings ingest.SnapshotSettings, isSet bool) (ingest.SnapshotResult, error) {
	if t.IsOfSync() {
		settings.CheckUndo = t.Env.CheckUndo
	}
	if err := t.Env.CheckUndo(t.Latest); err != nil { // so that the files are not read in vain
		return ingest.SnapshotResult{}, err
	}
	if err := t.findDropped(ctx, files); err != nil {
		return ingest.SnapshotResult{}, err
	}
	current := files[0]
	inputs := make([]ingest.Input, len(files))
	for i, f := range files {
		inputs[i].Open = func() (io.ReadCloser, ingest.Settings, error) {
			current = f
			return t.input(ctx, f, "", isSet).Open()
		}
	}
	result, err := ingest.Snapshot(working, t.Topic, inputs, settings)
	t.Add(&result.Result)
	t.Result.Deleted = result.Deleted
	if err == nil {
		err = t.checkCount(ctx, files, result.Rows+result.Skipped+result.Rejected)
	}
	if err == nil {
		t.warnOf(current, &result.Result)
		return result, nil
	}
	if blamesInput(err) { // an export that is being replaced can look like anything
		if currentErr := settings.CheckCurrent(ctx); errors.Is(currentErr, source.ErrChanged) {
			return result, currentErr
		}
	}
	return result, current.blame(err)
}

func (j *job) snapshotSource() string { return j.Source + "=" }

// refuseSnapshots returns an error if the source has brought snapshots. As plain rows they would delete nothing.
func (t *target) refuseSnapshots(ctx context.Context) error {
	if t.Source == "" {
		return nil
	}
	record, isKnown, err := t.Latest.Source(ctx, t.job().snapshotSource())
	// With a full load, release 0.4.0 could store the state of a file under the same name.
	isFileState := record.Origin == "" || noteOf(record) != (note{})
	if isKnown && !isFileState {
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

// exportAs is exportOf with the spelling and the order of paths that fit a record, or else with resolved paths.
func (j *job) exportAs(record manifest.ExportRecord, files []*File, m *manifest.Manifest) manifest.Export {
	resolved := j.exportOf(files, m, func(f *File) string { return f.resolved })
	if record.Files == "" || record.Files == resolved.Files {
		return resolved
	}
	for _, order := range slices.CompactFunc([][]*File{files, inFormerOrder(files)}, slices.Equal) {
		for _, spell := range spellings {
			if export := j.exportOf(order, m, spell); export.Files == record.Files {
				return export
			}
		}
	}
	return resolved
}

// checkCurrent finds the files of the job again, and returns ErrChanged if an export is no longer the one to apply.
func (t *target) checkCurrent(ctx context.Context, in Found, was *export, probe probe) error {
	if in.HasStream() {
		return nil
	}
	found, err := t.job().findFiles(ctx)
	if errors.Is(err, source.ErrMissing) {
		return errChanged(was.files[0].Name)
	} else if err != nil {
		return err
	}
	p, err := t.job().planExport(ctx, t.Latest, found, probe)
	if err != nil {
		return err
	}
	now := cmp.Or(p.export, new(export))
	for i, f := range was.files {
		if i == len(now.files) || !f.isSameAs(now.files[i]) {
			return errChanged(f.Name)
		}
	}
	switch {
	case len(now.files) > len(was.files):
		return errChanged(now.files[len(was.files)].Name)
	case now.unfinished != was.unfinished:
		return errChanged(cmp.Or(now.unfinished, was.unfinished))
	}
	return nil
}

// warnOfWaiting reports the exports that a plan leaves for a later import.
func (t *target) warnOfWaiting(p exportPlan) {
	if len(p.waiting) > 0 {
		t.Result.Waits = true
		t.Warn("an export is not complete, and waits for " + p.waitsFor + "; --allow-incomplete takes it as it is")
	}
}
