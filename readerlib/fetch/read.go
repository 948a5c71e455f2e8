package fetch

import (
	"context"
	"errors"
	"fmt"
	"sort"

	"github.com/ledgerfold/ledgerfold/readerlib/internal/head"
	"github.com/ledgerfold/ledgerfold/segments"
)

// openRange is a segmentRange whose segment is open, or the error of opening it.
type openRange struct {
	segmentRange
	head.Head
	err error
}

func (f *Fetcher) open(ctx context.Context, r segmentRange) *openRange {
	name := head.NameOf(r.segment, r.compacted)
	h, ok := f.heads.Get(name)
	if ok {
		return &openRange{r, h, nil}
	}
	h, err := f.readHead(ctx, r)
	if err == nil {
		f.heads.Put(name, h)
	}
	return &openRange{r, h, head.Expired(err)}
}

func (f *Fetcher) readHead(ctx context.Context, r segmentRange) (h head.Head, err error) {
	data, index := f.topic.Object(r.segment.Object), f.topic.Object(r.segment.Index)
	info := r.segment.Info
	h.File, err = segments.Open(ctx, data.String(), data, cached{f.settings.Cache, info.Index.HeadSHA256, index}, info)
	if err != nil {
		return h, err
	}
	if !r.compacted {
		h.Aborted, err = f.manifest.AbortedOf(ctx, r.segment)
		return h, err
	}
	if r.segment.Deletions == nil || r.segment.Deletions.Inline != nil {
		h.Deleted, err = f.topic.Deletions(ctx, r.segment)
		return h, err
	}
	object := f.topic.Object(r.segment.Deletions.Object)
	body := make([]byte, r.segment.Deletions.Bytes)
	if err := (cached{f.settings.Cache, r.segment.Deletions.SHA256, object}).ReadAt(ctx, body, 0); err != nil {
		return h, fmt.Errorf("read deletions: %w", err)
	}
	h.Deleted, err = r.segment.Deletions.Parse(object.String(), body)
	return h, err
}

// blocks returns the numbers of the blocks that may have a message of the plan.
func (o *openRange) blocks(p *plan) []int {
	all := o.File.Blocks()
	var numbers []int
	for b := sort.Search(len(all), func(i int) bool { return !all[i].Last.Before(p.first) }); b < len(all); b++ {
		if all[b].First.After(p.last) || all[b].First.After(o.clip.Through.EndOfEntry()) {
			break
		}
		isDeleted := o.compacted && o.CountDeleted(all[b].FirstRow, int(all[b].Rows)) == int(all[b].Rows)
		if !isDeleted && !o.within(b).clip.IsEmpty() {
			numbers = append(numbers, b)
		}
	}
	return numbers
}

// within is the range of the entries with messages in block b.
func (o *openRange) within(b int) segmentRange {
	block := o.File.Blocks()[b]
	r := o.segmentRange
	r.clip = r.clip.Clip(segments.Range{After: entryBefore(block.First), Through: block.Last.EntryPosition()})
	return r
}

// startOf is where block b begins: with an entry, or within a batch if the block before
// has the first messages of it.
func (o *openRange) startOf(b int) segments.Position {
	blocks := o.File.Blocks()
	first := blocks[b].First
	if b == 0 || blocks[b-1].Last.EntryPosition() != first.EntryPosition() {
		first = first.EntryPosition()
	}
	if begin := entryAfter(o.clip.After); first.Before(begin) {
		return begin
	}
	return first
}

// shows reports whether row i of rows is a message of the range.
func (f *Fetcher) shows(o *openRange, rows *segments.Rows, i int) bool {
	if !o.clip.Contains(rows.Position(i)) {
		return false
	}
	if o.compacted {
		return !o.Deleted.Contains(rows.First() + uint32(i))
	}
	return !o.Aborted.Hides(rows.Kind(i), rows.Txn(i))
}

// read is some neighbouring blocks of a segment, or none if it could not be opened.
type read struct {
	in     *openRange
	blocks []int
}

func (r read) start() segments.Position {
	if len(r.blocks) == 0 {
		return entryAfter(r.in.clip.After)
	}
	return r.in.startOf(r.blocks[0])
}

// bytes is the size of the blocks as they are stored, and decompressed.
func (r read) bytes() int64 {
	var n int64
	for _, b := range r.blocks {
		n += r.in.File.Blocks()[b].Bytes + r.in.File.Blocks()[b].Decoded
	}
	return n
}

// result is what a read gave.
type result struct {
	read
	messages []segments.Message
	failed   []failure
}

// read reads blocks from the cache, and the missing ones from the store.
func (f *Fetcher) read(ctx context.Context, p *plan, r read) result {
	to := result{read: r}
	if r.in.err != nil {
		to.failed = []failure{{r.in.segmentRange, r.start(), r.in.err}}
		return to
	}
	add := func(rows *segments.Rows) {
		for i := range rows.Len() {
			if at := rows.Position(i); !at.Before(p.first) && !at.After(p.last) && f.shows(r.in, rows, i) {
				to.messages = append(to.messages, rows.Message(i).Clone())
			}
		}
	}
	var missing []int
	for _, b := range r.blocks {
		if rows := f.cachedBlock(r.in, b); rows != nil {
			add(rows)
		} else {
			missing = append(missing, b)
		}
	}
	for _, together := range r.in.File.Reads(missing) {
		stored, err := r.in.File.Load(ctx, together)
		err = head.Expired(err) // once, for failures with the same error are joined
		for i, b := range together {
			var rows *segments.Rows
			blockErr := err
			if err == nil {
				rows, blockErr = f.decode(ctx, r.in, b, stored[i])
			}
			if blockErr != nil {
				to.failed = append(to.failed, failure{r.in.within(b), r.in.startOf(b), head.Expired(blockErr)})
				continue
			}
			add(rows)
		}
	}
	return to
}

// decode decodes a block and puts it into the cache. A damaged block is read once more,
// because it may have been damaged on its way.
func (f *Fetcher) decode(ctx context.Context, o *openRange, b int, stored []byte) (*segments.Rows, error) {
	rows, err := o.File.Decode(b, stored)
	if errors.Is(err, segments.ErrCorrupt) {
		again, loadErr := o.File.Load(ctx, []int{b})
		if loadErr != nil {
			return nil, loadErr
		}
		stored = again[0]
		rows, err = o.File.Decode(b, stored)
	}
	if err == nil {
		f.settings.Cache.put(blockName(o, b), stored)
	}
	return rows, err
}

// cachedBlock returns a block if the cache has it, or nil.
func (f *Fetcher) cachedBlock(o *openRange, b int) *segments.Rows {
	name := blockName(o, b)
	stored := f.settings.Cache.get(name, o.File.LoadBytes(b))
	if stored == nil {
		return nil
	}
	rows, err := o.File.Decode(b, stored)
	if err != nil {
		f.settings.Cache.remove(name)
		return nil
	}
	return rows
}

// blockName has the digest of the segment, so it is the same in every topic and store.
func blockName(o *openRange, b int) string { return fmt.Sprintf("%s %d", o.segment.Info.SHA256, b) }
