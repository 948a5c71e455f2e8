package fetch

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/util/ahead"
	"github.com/ledgerfold/ledgerfold/internal/util/exit"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib/internal/head"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Why a position failed or was not attempted. There are also the errors of the store and
// the context, segments.ErrCorrupt, and readerlib.ErrSnapshotExpired.
var (
	// ErrNotSettled means that the position lies after the max read position. A later
	// version may have a message there.
	ErrNotSettled = errors.New("not settled yet")

	// ErrBudget means that MaxBytes are used up. Another Fetch can continue there.
	ErrBudget = errors.New("the byte limit of a fetch is reached")

	// ErrTooLarge means that a single block has more than MaxBytes.
	ErrTooLarge = exit.New(exit.Usage, "larger than the byte limit of a fetch", "")
)

// Settings bound the work of a Fetcher. Zero values mean the defaults.
type Settings struct {
	Cache *Cache // on disk; nil: none

	// MaxBytes is how much one Fetch may decompress, which is also about the size of its
	// result: 256 MiB. With layout=columns, a Fetch of one block can exceed a limit below six times batch_bytes.
	MaxBytes int64

	// MaxReads and MaxReadBytes bound the ranged reads that run at the same time: 8, and
	// 64 MiB with the decompressed data.
	MaxReads     int
	MaxReadBytes int64
}

// maxFailures is how many reads may fail in a row before a Fetch stops. Each was retried
// for as long as the store's retries take.
const maxFailures = 8

// Fetcher reads from one version of a topic. It is safe for concurrent use.
type Fetcher struct {
	topic    *manifest.Topic
	manifest *manifest.Manifest
	settings Settings
	heads    head.Cache
}

// New makes a fetcher for the version m. It reads nothing.
func New(t *manifest.Topic, m *manifest.Manifest, s Settings) (*Fetcher, error) {
	if s.MaxBytes < 0 || s.MaxReads < 0 || s.MaxReadBytes < 0 {
		return nil, fmt.Errorf("settings of a fetch are negative: MaxBytes %d, MaxReads %d, MaxReadBytes %d", s.MaxBytes, s.MaxReads, s.MaxReadBytes)
	}
	if s.MaxBytes == 0 {
		s.MaxBytes = 256 << 20
	}
	if s.MaxReads == 0 {
		s.MaxReads = 8
	}
	if s.MaxReadBytes == 0 {
		s.MaxReadBytes = 64 << 20
	}
	return &Fetcher{topic: t, manifest: m, settings: s}, nil
}

// Fetch reads the committed messages from first through last. A last without batch index
// includes its whole entry.
//
// The error is readerlib.ErrBadRange if the range begins after its end, or that of ctx if
// it ends; the result then says how far the Fetch came. A Fetch that stops with ErrBudget
// has always come further than first.
//
// It costs one ranged read for each segment of the range, one more if rows of it are
// deleted, and one for each 8 MiB of neighbouring blocks with messages of the range.
// Nothing that the cache has is read again.
func (f *Fetcher) Fetch(ctx context.Context, first, last segments.Position) (Result, error) {
	p, err := newPlan(ctx, f.manifest, first, last)
	if err != nil {
		return Result{}, err
	}
	g := f.get(ctx, p, p.ranges, f.settings.MaxBytes)
	var others []segmentRange // compacted segments in place of originals that failed
	for _, lost := range g.failed {
		instead, err := p.others(ctx, f.manifest, lost.segmentRange)
		if err != nil {
			return Result{}, err
		}
		others = append(others, instead...)
	}
	again := f.get(ctx, p, others, g.left)
	return p.result(g, again.messages), ctx.Err()
}

// got is what reading some ranges gave.
type got struct {
	left     int64 // of the byte limit
	messages []segments.Message
	failed   []failure

	// If stopped is not nil, nothing was attempted from until on.
	until   segments.Position
	stopped error
}

// failure is a range that could not be read. from may lie within a batch.
type failure struct {
	segmentRange
	from segments.Position
	err  error
}

func (g *got) stop(p segments.Position, why error) {
	if g.stopped == nil || p.Before(g.until) {
		g.until, g.stopped = p, why
	}
}

// get reads ranges in order, for at most limit bytes.
func (f *Fetcher) get(ctx context.Context, p *plan, ranges []segmentRange, limit int64) *got {
	g := &got{left: limit}
	failures := 0
	reads := ahead.Reader[read, result]{
		MaxJobs: f.settings.MaxReads, MaxBytes: f.settings.MaxReadBytes, Size: read.bytes,
		Do: func(ctx context.Context, r read) result { return f.read(ctx, p, r) },
	}
	for r := range reads.Run(ctx, f.reads(ctx, p, ranges, g)) {
		g.messages = append(g.messages, r.messages...)
		ofStore := slices.IndexFunc(r.failed, func(l failure) bool {
			return !errors.Is(l.err, segments.ErrCorrupt) && !errors.Is(l.err, manifest.ErrMissing)
		})
		if failures++; ofStore < 0 {
			failures = 0
		}
		switch {
		case len(r.failed) > 0 && ctx.Err() != nil:
			g.stop(r.start(), ctx.Err())
			return g
		case failures == maxFailures:
			g.stop(r.start(), r.failed[ofStore].err)
			return g
		}
		g.failed = append(g.failed, r.failed...)
	}
	return g
}

// reads yields what to read of ranges, as far as the byte limit of g allows.
func (f *Fetcher) reads(ctx context.Context, p *plan, ranges []segmentRange, g *got) iter.Seq[read] {
	return func(yield func(read) bool) {
		heads := ahead.Reader[segmentRange, *openRange]{MaxJobs: f.settings.MaxReads, Do: f.open}
		for o := range heads.Run(ctx, slices.Values(ranges)) {
			if o.err != nil {
				if !yield(read{in: o}) {
					return
				}
				continue
			}
			for _, together := range o.File.Reads(f.withinLimit(o, o.blocks(p), g)) {
				if !yield(read{in: o, blocks: together}) {
					return
				}
			}
			if g.stopped != nil {
				return
			}
		}
	}
}

// sizeOf returns what a block counts against MaxBytes. With layout=columns, a block of short rows decompresses to several
// times batch_bytes. A limit that is enough for a block of whole values gets one such block for each Fetch.
func (f *Fetcher) sizeOf(b segments.Block) int64 {
	const largerBy = 6
	if b.IsShredded && b.Rows > 1 && b.Decoded/largerBy <= f.settings.MaxBytes {
		return min(b.Decoded, f.settings.MaxBytes)
	}
	return b.Decoded
}

// withinLimit returns as many of blocks as the byte limit of g allows. The head of a
// segment has their sizes, so nothing is read in vain.
func (f *Fetcher) withinLimit(o *openRange, blocks []int, g *got) []int {
	var taken []int
	for _, b := range blocks {
		switch n := f.sizeOf(o.File.Blocks()[b]); {
		case n > f.settings.MaxBytes:
			err := fmt.Errorf("%w: %d bytes, and the limit is %d", ErrTooLarge, n, f.settings.MaxBytes)
			g.failed = append(g.failed, failure{o.within(b), o.startOf(b), err})
		case n > g.left:
			g.stop(o.startOf(b), ErrBudget)
			return taken
		default:
			g.left -= n
			taken = append(taken, b)
		}
	}
	return taken
}
