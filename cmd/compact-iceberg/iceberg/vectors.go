package iceberg

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/puffin"
	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/delta"
)

// Each deletion vector has a Puffin file of its own. The format allows many in one file, but DuckDB 1.5 then applies
// the vector of one data file to another, and returns wrong rows without an error. Release 0.4.0 and earlier wrote
// one file for all vectors of a commit, so the next commit copies those vectors apart.
//
// The first vector of a run is in d/vectors-<run>.puffin, and the further ones are in d/vectors-<n>.<run>.puffin.

// maxRequests is how many vectors are read or written at a time.
const maxRequests = 16

// vector is a deletion vector that a snapshot adds.
type vector struct {
	file string // address of its data file

	rows *roaring64.Bitmap     // nil: the same as those of was
	was  iceberg.ManifestEntry // in a shared Puffin file
}

// sharedVectors returns the vectors of this package that are in a Puffin file with others.
func (l *Log) sharedVectors(vectors []iceberg.ManifestEntry) []iceberg.ManifestEntry {
	const firstOffset = int64(len("PFA1"))
	users := make(map[string]int)
	for _, v := range vectors {
		users[l.keyOf(v)]++
	}
	return slices.DeleteFunc(slices.Clone(vectors), func(v iceberg.ManifestEntry) bool {
		isAlone := users[l.keyOf(v)] == 1 && valueOr(v.DataFile().ContentOffset(), 0) == firstOffset
		return isAlone || !vectorsName.MatchString(l.keyOf(v))
	})
}

// writeVectors writes a Puffin file for each vector, and returns them in the same order.
func (w *writer) writeVectors(ctx context.Context, vectors []vector) ([]iceberg.DataFile, error) {
	files := make([]iceberg.DataFile, len(vectors))
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(maxRequests)
	for n, v := range vectors {
		key := "d/vectors-" + w.change.ID + ".puffin"
		if n > 0 {
			key = fmt.Sprintf("d/vectors-%d.%s.puffin", n, w.change.ID)
		}
		g.Go(func() (err error) {
			files[n], err = w.writeVector(ctx, key, v)
			return err
		})
	}
	return files, g.Wait()
}

func (w *writer) writeVector(ctx context.Context, key string, v vector) (_ iceberg.DataFile, err error) {
	if v.rows == nil {
		v.rows, err = w.log.readVector(ctx, v.was)
		if err != nil {
			return nil, err
		}
	}
	encoded := delta.NewVectors(w.change.ID) // the formats share the bytes of a vector
	at, err := encoded.Add(v.rows)
	if err != nil {
		return nil, err
	}
	const sizeAndChecksum = 8
	bitmap := make([]byte, at.Bytes+sizeAndChecksum)
	if _, err := encoded.Body().ReadAt(bitmap, int64(at.Offset)); err != nil {
		return nil, err
	}

	var body bytes.Buffer
	to, err := puffin.NewWriter(&body)
	if err != nil {
		return nil, err
	}
	blob, err := to.AddBlob(puffin.BlobMetadataInput{
		Type: puffin.BlobTypeDeletionVector, SnapshotID: -1, SequenceNumber: -1, Fields: []int32{},
		Properties: map[string]string{propertyReferenced: v.file, "cardinality": strconv.FormatInt(at.Cardinality, 10)},
	}, bitmap)
	if err != nil {
		return nil, err
	}
	if err := to.Finish(); err != nil {
		return nil, err
	}

	f, err := dataFile(iceberg.EntryContentPosDeletes, w.log.address(key), iceberg.PuffinFile, at.Cardinality, int64(body.Len()))
	if err != nil {
		return nil, err
	}
	f.ReferencedDataFile(v.file).ContentOffset(blob.Offset).ContentSizeInBytes(blob.Length)
	return f.Build(), w.change.Put(ctx, key, bytes.NewReader(body.Bytes()))
}

// readVector returns the rows of a vector that this package has written.
func (l *Log) readVector(ctx context.Context, v iceberg.ManifestEntry) (*roaring64.Bitmap, error) {
	f := v.DataFile()
	stored := make([]byte, min(max(0, valueOr(f.ContentSizeInBytes(), 0)), maxVectorBytes))
	if err := l.Objects.ReadAt(ctx, l.keyOf(v), stored, valueOr(f.ContentOffset(), 0)); err != nil {
		return nil, err
	}
	return delta.DecodeVector(stored)
}

// maxVectorBytes bounds the memory that a damaged manifest can ask for.
const maxVectorBytes = 1 << 30
