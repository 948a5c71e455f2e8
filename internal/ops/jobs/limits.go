package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/count"
)

// workTime is how much of its total time a run can work. The rest is for the commit in progress and
// for deleting unfinished objects: a tenth, but 0.5 to 5 seconds.
func workTime(total time.Duration) time.Duration {
	return total - min(max(total/10, 500*time.Millisecond), 5*time.Second, total/2)
}

// ErrNoAnswer is the cause of a context that ended before the store answered. It is a
// context.DeadlineExceeded.
var ErrNoAnswer error = noAnswer{}

type noAnswer struct{}

func (noAnswer) Error() string        { return "out of time: the store did not answer" }
func (noAnswer) Is(target error) bool { return target == context.DeadlineExceeded }

// Deadline returns the contexts of work that starts now and takes at most maxDuration. until ends
// first, or when lifetime ends: then the work commits what is complete. The other one is for all
// requests. It only ends if the store does not answer, and leaves some time to report that. Call
// stop after the work.
func Deadline(ctx, lifetime context.Context, maxDuration manifest.Duration) (requests, until context.Context, stop func()) {
	if maxDuration == manifest.Forever {
		until, stop = context.WithCancel(lifetime)
		return ctx, until, stop
	}
	total := time.Duration(maxDuration)
	until, stopWork := context.WithTimeout(lifetime, workTime(total))
	requests, stopRequests := context.WithTimeoutCause(ctx, (workTime(total)+total)/2, ErrNoAnswer)
	return requests, until, func() { stopWork(); stopRequests() }
}

// WithCause adds to an error that requests had to end because the time was over.
func WithCause(requests context.Context, err error) error {
	if context.Cause(requests) != ErrNoAnswer || !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, ErrNoAnswer) {
		return err
	}
	return fmt.Errorf("%w (%w)", ErrNoAnswer, err)
}

// MinMemory is the smallest limit of memory, in bytes. The program itself needs much of it.
const MinMemory = 32 << 20

// ParseMemory reads a limit of memory, and returns it in bytes.
func ParseMemory(text string) (int64, error) {
	n, err := humanize.ParseBytes(text)
	if err != nil || n < MinMemory || n > math.MaxInt64 {
		return 0, fmt.Errorf("%q is not a size of at least %s (want 256MiB, 2GiB)", text, humanize.IBytes(MinMemory))
	}
	return int64(n), nil
}

// SmallMemory is the most that the jobs of a small topic take, in bytes.
const SmallMemory = 64 << 20

// Shares returns how much memory n runs have together, and how much of it each may use. With 512
// MiB a run works well, so more than that is shared.
func Shares(limit int64, n int) (all, each int64) {
	const enough = 512 << 20
	all = cmp.Or(limit, enough)
	return all, max(all/int64(max(n, 1)), min(all, enough))
}

// warnOfSegments logs that the segments of a topic are too large for the memory.
func (j *Runner) warnOfSegments(memory int64, m *manifest.Manifest) {
	if memory > 0 && memory/4 < (compactor.Policy{Memory: memory}).SegmentBytes(m.Settings) {
		j.log().Warn("a run needs about four times segment_bytes, which is more than its memory",
			"topic", m.Name, "segment_bytes", humanize.IBytes(uint64(m.Settings.SegmentBytes)), "memory", humanize.IBytes(uint64(memory)))
	}
}

// Counting returns a store that counts its requests, and a function that returns the counts.
func Counting(store objstore.Store) (objstore.Store, func() compactor.Cost) {
	counted := count.New(store)
	before := counted.Snapshot()
	return counted, func() compactor.Cost {
		used := counted.Snapshot().Sub(before)
		return compactor.Cost{
			Gets:       used.Gets + used.Reads + used.Lists,
			Puts:       used.Puts,
			ReadBytes:  used.BytesRead,
			WriteBytes: used.BytesPut,
		}
	}
}
