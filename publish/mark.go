package publish

import (
	"context"
	"encoding/base64"
	"fmt"
	"math/bits"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/internal/util/grow"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// mark begins to set the vectors of the files whose segments have more deleted rows than before. Until wait
// returns, the vectors must not be read. The pairs may get other files meanwhile.
func (r *run) mark(ctx context.Context, pairs []*pair) (wait func() error) {
	files := make([]*File, len(pairs))
	for i, p := range pairs {
		files[i] = p.file
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(1 + maxRequests)
	g.Go(func() error {
		for i, f := range files {
			// The segment shows no row that the file hides: dropUntrusted has proved that. So both have the same
			// rows if they have equally many.
			s := pairs[i].segment
			want, isExact := r.rowsOf(s)
			if f == nil || isExact && f.LiveRows() == want {
				continue
			}
			g.Go(func() error {
				rows, err := r.deleted(ctx, s, f)
				if err == nil && int64(rows.GetCardinality()) != f.Deleted {
					pairs[i].vector = rows
				}
				return err
			})
		}
		return nil
	})
	return g.Wait
}

// deleted returns which rows of the file of a segment are deleted now. Row n of the segment is row n - m of the
// file, where m is the number of rows before it that are not in the file.
func (r *run) deleted(ctx context.Context, s *manifest.Segment, f *File) (*roaring64.Bitmap, error) {
	missing, err := r.missing(ctx, s, f)
	if err != nil {
		return nil, err
	}
	now, err := r.topic.Deletions(ctx, s)
	if err != nil {
		return nil, err
	}
	if now.AndNot(missing); now.IsEmpty() {
		return roaring64.New(), nil
	}
	if missing.IsEmpty() {
		return roaring64.Roaring32AsRoaring64(now), nil
	}
	isMissing := grow.Table[uint64](int(max(missing.DenseSize(), now.DenseSize())))
	missing.WriteDenseTo(isMissing)
	isDeleted := grow.Table[uint64](len(isMissing) + 1)
	at := 0 // the row of the file at which a word begins
	for word, rows := range now.ToDense() {
		rows = withoutBits(rows, isMissing[word])
		isDeleted[at/64] |= rows << (at % 64)
		isDeleted[at/64+1] |= rows >> (64 - at%64)
		at += 64 - bits.OnesCount64(isMissing[word])
	}
	return roaring64.Roaring32AsRoaring64(roaring.FromDense(isDeleted, false)), nil
}

// missing returns the rows of a segment that are not in its file.
func (r *run) missing(ctx context.Context, s *manifest.Segment, f *File) (*roaring.Bitmap, error) {
	rows, text := roaring.New(), f.missing
	if !f.lacksRows && f.Rows == s.Info.Counts.Rows() {
		return rows, nil
	}
	if text == "" {
		footer, err := r.footer(ctx, f)
		if err != nil {
			return nil, err
		}
		text = footer.Metadata[metaMissing]
	}
	bitmap, err := base64.StdEncoding.DecodeString(text)
	if err == nil {
		err = rows.UnmarshalBinary(bitmap)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %w", f.Path, ErrUnsupported, err)
	}
	return rows, nil
}

// withoutBits removes the places of some bits, which are clear, from a word.
func withoutBits(word, removed uint64) (packed uint64) {
	if removed == 0 {
		return word
	}
	for ; word != 0; word &= word - 1 {
		packed |= word & -word >> bits.OnesCount64(removed&(word&-word-1))
	}
	return packed
}
