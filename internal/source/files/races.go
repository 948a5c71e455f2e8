package files

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// Other programs write, replace and remove files while an import reads them, and other imports read the same files.
// Such a race can look like a missing, cut or overwritten file. But the next import will succeed, so the error must
// be one that says to try again, and must not advise a repair.

func errChanged(name string) error { return fmt.Errorf("%s: %w", name, source.ErrChanged) }

// blamesInput reports whether an error would ask a person to look at the input.
func blamesInput(err error) bool {
	return errors.Is(err, ingest.ErrBadInput) || errors.Is(err, ingest.ErrDeletes) || errors.Is(err, fs.ErrNotExist)
}

// isSameAs reports whether two looks at a file have found it unchanged.
func (f *File) isSameAs(other *File) bool {
	return f.ID == other.ID && f.Size == other.Size && f.stamp == other.stamp && f.changed == other.changed
}

// raceBehind returns the race that has caused the error of a file, or nil if the file is to blame. source counts
// the lines of the file, and result is what this import has added of them.
func (t *target) raceBehind(ctx context.Context, f *File, source string, result *ingest.Result, err error) error {
	switch {
	case !blamesInput(err):
		return nil
	case f.stream == nil && f.isReplaced():
		return errChanged(f.Name)
	case errors.Is(err, ingest.ErrBadRecord) || !t.wasReadByOthers(ctx, source, result):
		return nil
	}
	return fmt.Errorf("%s: %w: another import has read more of it meanwhile", f.Name, manifest.ErrConflict)
}

// isReplaced reports whether a local file was removed, replaced or truncated since it was found. One that has only
// grown is not: a bad line in a busy log must still be reported.
func (f *File) isReplaced() bool {
	if !f.isLocal {
		return false
	}
	now, err := stat(f.Name)
	return errors.Is(err, fs.ErrNotExist) || err == nil && (!now.inode.is(f.inode) || now.size < f.Size)
}

// isUnchanged reports whether a file is still as it was found. An object that has changed cannot be read.
func (f *File) isUnchanged() bool {
	if !f.isLocal {
		return true
	}
	now, err := stat(f.Name)
	return err == nil && f.isSameAs(localFile(f.Name, now))
}

// wasReadByOthers reports whether another import has counted lines of a source since this one began. That import has
// seen a later state of the file, so a comparison with its count says nothing about the file.
func (t *target) wasReadByOthers(ctx context.Context, source string, own *ingest.Result) bool {
	if source == "" {
		return false
	}
	latest, err := t.Topic.Latest(ctx)
	if err != nil {
		return false
	}
	now, _, err := latest.Source(ctx, source)
	if err != nil || own.State == ingest.Ingested && now.Lines == own.Lines {
		return false
	}
	was, _, err := t.Latest.Source(ctx, source)
	return err != nil || now.Lines != was.Lines || now.Origin != was.Origin && was.Origin != ""
}

// The times of files have a limited resolution: one tick of the kernel, or up to two seconds on FAT and on some network
// file systems. A write within the same tick as the one before changes no time.
const fineTick, coarseTick = 16 * time.Millisecond, 2 * time.Second

// awaitTick waits until the tick is over in which a local file was last changed. What is read afterwards includes all
// writes that have left its times as they were found, so these times identify it.
func (f *File) awaitTick(ctx context.Context) error {
	if !f.isLocal {
		return nil
	}
	changed := f.modified
	if f.changed != 0 {
		changed = time.Unix(0, int64(f.changed))
	}
	tick := fineTick
	if changed.Nanosecond()%int(10*time.Millisecond) == 0 {
		tick = coarseTick
	}
	if f.found.Sub(changed) > tick && hasOurClock(f.Name) {
		return nil
	}
	wait := tick - time.Since(f.found)
	if wait <= 0 || f.found.Sub(changed) > time.Hour { // the hour allows for the clock of a file server
		return nil
	}
	return manifest.Sleep(ctx, wait)
}
