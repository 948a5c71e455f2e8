package postgres

import (
	"context"
	"encoding/binary"
	"io"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/util/spill"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// identity is what a row of the topic and a row of the table are matched by. It is the digest of the key. Without a key it is the first
// half of the digest of the values, and for a stored row then half of that of its key.
type identity [2]uint64

func identityOf(d segments.Digest) identity {
	return identity{binary.BigEndian.Uint64(d[:8]), binary.BigEndian.Uint64(d[8:])}
}

// storedRow is a row that the topic has.
type storedRow struct {
	id     identity
	values segments.Digest // zero if they were not read
	key    []byte
}

// storedRows yields the rows of a topic in the order of their identities, within a bound of memory.
type storedRows struct {
	sorter *spill.Sorter
	read   spill.Reader
	ahead  spill.Record // the next message; its data is the digest of its value and its key, or empty for a delete
	err    error        // of reading it
	row    storedRow
}

// storedView has the messages of the import's own transaction, too.
func storedView(withValues bool) readerlib.Options {
	return readerlib.Options{View: readerlib.Compacted, Isolation: readerlib.ReadUncommitted, HeadersOnly: !withValues}
}

func (r *importer) newSorter() *spill.Sorter {
	const least, most = 4 << 20, 32 << 20
	if r.to.Env.MaxMemory <= 0 {
		return spill.NewSorter(most)
	}
	return spill.NewSorter(min(max(r.to.Env.MaxMemory/16, least), most))
}

// readStored commits what was added so far, and reads the topic. The caller closes the result.
func (r *importer) readStored(ctx context.Context, withValues bool) (_ *storedRows, err error) {
	if err := r.run.CommitSoFar(ctx); err != nil {
		return nil, err
	}
	s := &storedRows{sorter: r.newSorter(), row: storedRow{key: []byte{}}} // an empty key is not nil
	if err = r.sortStored(ctx, s.sorter, withValues); err == nil {
		s.read, err = s.sorter.Sorted(ctx)
	}
	if err != nil {
		s.close()
		return nil, err
	}
	s.err = s.read(&s.ahead)
	return s, nil
}

func (r *importer) sortStored(ctx context.Context, sorter *spill.Sorter, withValues bool) error {
	topic := r.run.Topic()
	var data []byte
	var number uint64
	for m, err := range source.Read(ctx, topic, storedView(withValues)) {
		if err != nil {
			return err
		}
		if m.Key == nil {
			continue
		}
		id := identityOf(topic.Hasher().Digest(m.Key))
		if inKey, ok := digestInKey(m.Key); ok && r.definition.Key == nil {
			id[0] = identityOf(inKey)[0]
		}
		data = data[:0]
		if m.Kind == segments.KindMessage {
			var values segments.Digest
			if withValues {
				values = r.comparedDigest(r.layout, m.Value)
			}
			data = append(append(data, values[:]...), m.Key...)
		}
		number++
		if err := sorter.Add(spill.Key{id[0], id[1], number}, data); err != nil {
			return err
		}
	}
	return nil
}

// next returns the next row, which is valid until the next call, or nil after the last one.
func (s *storedRows) next() (*storedRow, error) {
	for s.err == nil {
		s.row.id = identity(s.ahead.Key[:2])
		hasValue := len(s.ahead.Data) > 0
		if hasValue {
			size := copy(s.row.values[:], s.ahead.Data)
			s.row.key = append(s.row.key[:0], s.ahead.Data[size:]...)
		}
		s.err = s.read(&s.ahead)
		isLast := s.err == io.EOF || s.err == nil && identity(s.ahead.Key[:2]) != s.row.id
		if isLast && hasValue {
			return &s.row, nil
		}
	}
	if s.err == io.EOF {
		return nil, nil
	}
	return nil, s.err
}

func (s *storedRows) close() { s.sorter.Close() }
