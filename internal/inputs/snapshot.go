package inputs

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"iter"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/reading"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// addSnapshot makes the rows of all files the state of the topic. With a source, files that have not changed
// since they were its last snapshot are not read.
func (t *target) addSnapshot(ctx, working context.Context, in found) error {
	state, hasState := t.snapshotState(in.files)
	var known manifest.Source
	if hasState {
		var err error
		if known, _, err = t.latest.Source(ctx, state.Name); err != nil || !t.ResetReading && covers(known, state) {
			t.result.State = ingest.AlreadyIngested
			return err
		}
	}
	current, firstRead := in.files[0], firstReadOf(known, state)
	inputs := make([]ingest.Input, len(in.files))
	for i, f := range in.files {
		inputs[i].Open = func() (io.ReadCloser, ingest.Settings, error) {
			current = f
			return t.input(ctx, f, "", in.isSet).Open()
		}
	}
	result, err := ingest.Snapshot(working, t.topic, inputs, ingest.SnapshotSettings{
		MaxMemory: t.env.MaxMemory, AllowMassDelete: t.AllowMassDelete, AllowIncomplete: t.Format.AllowIncomplete,
		FirstRead: firstRead, Unfinished: in.unfinished,
		Warn: func(text string) { t.warn(text) },
		Messages: func(_ context.Context, m *manifest.Manifest) iter.Seq2[segments.Message, error] {
			if err := checkUnwritten(in.files); err != nil {
				return failing(err)
			}
			return read(ctx, t.topic, readerlib.Options{View: readerlib.Compacted, Version: readerlib.Numbered(m.Version)})
		},
	})
	t.add(&result.Result)
	t.result.Deleted = result.Deleted
	if err != nil {
		return current.blame(err)
	}
	t.warnOf(current, &result.Result)
	if !hasState || result.State == ingest.Empty {
		return nil
	}
	if !firstRead.Valid {
		if firstRead.V = result.Last; result.Last.IsNone() {
			firstRead.V = t.latest.Last
		}
	}
	if result.Rejected > 0 { // it covers no state, so the files are read again
		state.Origin = filesOf(state)
	}
	if state.Origin += firstReadMark + firstRead.V.String(); state == known {
		return nil
	}
	return t.commit(working, manifest.Append{Sources: []manifest.Source{state}})
}

// firstReadMark begins the last word of a stored state, which is ingest.SnapshotSettings.FirstRead.
const firstReadMark = " @"

// firstReadOf returns where the topic ended when it first had the files of a state, or null if they are new.
func firstReadOf(known, state manifest.Source) segments.Null[segments.Position] {
	_, text, _ := strings.Cut(known.Origin, firstReadMark)
	at, err := segments.ParsePosition(text)
	return segments.Null[segments.Position]{V: at, Valid: err == nil && filesOf(known) == filesOf(state)}
}

func (t *target) snapshotSource() string { return t.Source + "=" }

// refuseSnapshots returns an error if the source has brought snapshots. As plain rows they would delete nothing.
func (t *target) refuseSnapshots(ctx context.Context) error {
	if t.Source == "" {
		return nil
	}
	_, known, err := t.latest.Source(ctx, t.snapshotSource())
	if known {
		return usagef("source %q has brought snapshots, and without --snapshot the keys that it lacks would stay", t.Source).
			withHint("add --snapshot, or use another --source for files with changes")
	}
	return err
}

// snapshotState returns the source that stands for these files as they are now. Its Origin has words: a digest of the
// files, one of their ctimes, which chmod changes too, one of each flag that says how they are read, and with a TTL
// the quarter of it, so that a snapshot renews its rows.
func (t *target) snapshotState(files []*file) (manifest.Source, bool) {
	sum, ctimes := sha256.New(), sha256.New()
	for _, f := range files {
		if f.stream != nil {
			return manifest.Source{}, false
		}
		fmt.Fprintf(sum, "%q %d %d\n", f.id, f.size, f.stamp)
		fmt.Fprintln(ctimes, f.changed)
	}
	words := append([]string{hex.EncodeToString(sum.Sum(nil)), hex.EncodeToString(ctimes.Sum(nil))}, reading.WayOf(t.Format).Digests()...)
	if t.Snapshot && t.latest != nil && t.latest.Settings.ValueRetention != manifest.Forever {
		words = append(words, fmt.Sprint(t.env.now().Truncate(time.Duration(t.latest.Settings.ValueRetention/4)).UnixMilli()))
	}
	return manifest.Source{Name: t.snapshotSource(), Lines: 1, Origin: strings.Join(words, " ")}, t.Source != ""
}

// covers reports whether a state has nothing new. A flag that it lacks is one that the topic remembers.
func covers(known, state manifest.Source) bool {
	words := strings.Fields(known.Origin)
	return !slices.ContainsFunc(strings.Fields(state.Origin), func(w string) bool { return !slices.Contains(words, w) })
}

func filesOf(state manifest.Source) string {
	digest, _, _ := strings.Cut(state.Origin, " ")
	return digest
}

// checkUnwritten returns an error if a local file has changed since it was found. Its export is still under way.
func checkUnwritten(files []*file) error {
	for _, f := range files {
		if f.stream != nil || f.store != nil {
			continue
		}
		if info, err := os.Stat(f.name); err == nil && (info.Size() != f.size || localFile(f.name, info).stamp != f.stamp) {
			return fmt.Errorf("%w: %s was written while it was read; run the command again when it is complete", ingest.ErrDeletes, f.name)
		}
	}
	return nil
}
