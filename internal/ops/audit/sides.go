package audit

import (
	"context"
	"io"
	"iter"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
	"github.com/ledgerfold/ledgerfold/segments/parquet"
)

// file is some rows of one side of a comparison, in Parquet.
type file struct {
	name string // in the table; "" if the audit has made it
	data io.ReaderAt
	size int64
	err  error // why a file of the table cannot be read

	// These rows are left out.
	deleted *roaring64.Bitmap
	keys    []keySet
}

// side calls use for each of its files, which is valid during the call. It can be read several times.
type side func(ctx context.Context, use func(file) error) error

// keySet has the digests of cells in the column of the keys.
type keySet map[uint64]bool

func join(first, second side) side {
	return func(ctx context.Context, use func(file) error) error {
		if err := first(ctx, use); err != nil {
			return err
		}
		return second(ctx, use)
	}
}

func without(s side, keys keySet) side {
	if len(keys) == 0 {
		return s
	}
	return func(ctx context.Context, use func(file) error) error {
		return s(ctx, func(f file) error {
			f.keys = append(f.keys, keys)
			return use(f)
		})
	}
}

// compacted is the side with the rows that a publish would give the table of a version.
func (t *table) compacted(topic *manifest.Topic, m *manifest.Manifest) side {
	return t.built(func(ctx context.Context, to *fileMaker) error {
		for s, err := range m.Compacted(ctx, manifest.All) {
			if err == nil && s.Object != "" && s.LiveRows() > 0 {
				err = to.addSegment(ctx, topic, s, m.IsEventTable())
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// messages is the side with a row for each message.
func (t *table) messages(all iter.Seq2[segments.Message, error]) side {
	return t.built(func(_ context.Context, to *fileMaker) error {
		for m, err := range all {
			if err != nil {
				return err
			}
			to.rows.Add(&m)
			if err := to.advance(); err != nil {
				return err
			}
		}
		return nil
	})
}

// digestKeys returns errStale if a key has no cell of its own.
func (t *table) digestKeys(ctx context.Context, keys [][]byte) (keySet, error) {
	rows := t.messages(func(yield func(segments.Message, error) bool) {
		for _, key := range keys {
			if !yield(segments.Message{Key: key, Value: []byte("{}")}, nil) {
				return
			}
		}
	})
	set := make(keySet, len(keys))
	onlyKeys := &reader{table: t, isCompared: func(name string) bool { return name == keyColumn }}
	err := rows(ctx, func(f file) error {
		return onlyKeys.eachChunk(ctx, f, func(c *chunk) error {
			for _, digest := range c.digests {
				set[digest] = true
			}
			return nil
		})
	})
	if err == nil && (set[0] || len(set) < len(keys)) {
		return nil, errStale
	}
	return set, err
}

func (t *table) built(fill func(context.Context, *fileMaker) error) side {
	return func(ctx context.Context, use func(file) error) error {
		m := &fileMaker{columns: t.columns, rows: columns.NewBuilder(t.schema), use: use}
		if err := fill(ctx, m); err != nil {
			return err
		}
		return m.endFile()
	}
}

// fileMaker makes small files in memory, with the columns of the table.
type fileMaker struct {
	columns *arrow.Schema
	rows    *columns.Builder
	use     func(file) error

	writer *parquet.TableWriter // nil: no file is begun
	body   *segments.Buffer
	bytes  int64 // of its rows
}

func (m *fileMaker) addSegment(ctx context.Context, t *manifest.Topic, s *manifest.Segment, hasAllMessages bool) error {
	deleted, err := t.Deletions(ctx, s)
	if err != nil {
		return err
	}
	from, err := t.OpenSegment(ctx, s)
	if err != nil {
		return err
	}
	for block, err := range from.GatherBlocks(ctx, roaring.Flip(deleted, 0, uint64(from.Info().Counts.Rows()))) {
		if err != nil {
			return err
		}
		shown := block.Picked()
		if counts := from.Info().Counts; !hasAllMessages && counts.Tombstones+counts.Keyless > 0 {
			shown = slices.DeleteFunc(shown, func(i int) bool { return block.Keys().IsNull(i) || block.Kind(i) == segments.KindTombstone })
		}
		for rows := range slices.Chunk(shown, 1024) {
			if err := m.rows.AddBlock(block, rows); err != nil {
				return err
			}
			if err := m.advance(); err != nil {
				return err
			}
		}
	}
	return nil
}

// advance passes on what is full.
func (m *fileMaker) advance() error {
	const batchBytes, fileBytes = 1 << 20, 8 << 20
	switch {
	case m.bytes+m.rows.Bytes() >= fileBytes:
		return m.endFile()
	case m.rows.Bytes() >= batchBytes:
		return m.write()
	}
	return nil
}

func (m *fileMaker) write() error {
	if m.writer == nil {
		m.body = new(segments.Buffer)
		m.writer = parquet.NewTableWriter(m.body, m.columns)
		m.writer.SkipCompression()
	}
	m.bytes += m.rows.Bytes()
	return m.writer.Write(m.rows.LendBatch())
}

func (m *fileMaker) endFile() error {
	if err := m.write(); err != nil {
		return err
	}
	if err := m.writer.Close(); err != nil {
		return err
	}
	m.writer, m.bytes = nil, 0
	return m.use(file{data: m.body, size: m.body.Size(), deleted: roaring64.New()})
}
