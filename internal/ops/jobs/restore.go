package jobs

import (
	"cmp"
	"context"
	"time"

	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/restore"
)

// RestoreOptions choose an earlier state: that at a time, or else that of a version.
type RestoreOptions struct {
	At      time.Time
	Version readerlib.Version
	restore.Settings
}

// Restore makes an earlier state of a topic the newest one, by appending messages. Tables get them with
// the next run.
func (j *Runner) Restore(ctx context.Context, t *manifest.Topic, o RestoreOptions) (restore.Result, error) {
	o.Writer = cmp.Or(o.Writer, j.Writer)
	if !o.At.IsZero() {
		return restore.ToTime(ctx, t, o.At, o.Settings)
	}
	return restore.ToVersion(ctx, t, o.Version, o.Settings)
}
