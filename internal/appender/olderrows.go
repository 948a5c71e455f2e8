package appender

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/fold"
	"github.com/ledgerfold/ledgerfold/internal/util/spill"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// olderRows has the rows that some keys hold while a segment is read in order. They begin as those of the topic.
// Unsent columns are the large ones, so rows beyond a memory budget wait in a temporary file. Close it afterwards.
type olderRows struct {
	byKey map[string]*olderRow
	keys  []string // in the order in which they were wanted, which keeps neighbours in one look-up

	room     int64 // bytes that values may still take in memory
	file     *spill.File
	fileSize int64
}

// olderRow is what one key holds.
type olderRow struct {
	fold.Row

	// The last value of the key, which a delete leaves in place: an update of the key needs it afterwards.
	inMemory     []byte
	offset, size int64 // in the file, if inMemory is nil; size is 0 without a value
	valueTime    segments.Null[segments.Instant]

	hasDeleteEvent bool // the segment has deleted the row, so far
	wasLost        bool // the topic's doubt names the key

	shown    *lineage  // of the row that the table shows
	last     *lineage  // of the last value, also after a delete
	handover *handover // that waits for the delete of this row

	tied tiedValues
}

// isNewerThan reports whether the last value of the row is known to have a later event time than a message.
func (r *olderRow) isNewerThan(m *segments.Message) bool {
	return r.valueTime.Valid && m.EventTime.Valid && fold.Rank(m).Before(r.valueTime.V)
}

// want adds a key, which holds nothing until load.
func (o *olderRows) want(key []byte) *olderRow {
	row := o.byKey[string(key)]
	if row == nil {
		row = &olderRow{Row: fold.RowOf(new(fold.NoValue()))}
		o.keys = append(o.keys, string(key))
		o.byKey[o.keys[len(o.keys)-1]] = row
	}
	return row
}

// hold makes a message that of a key.
func (o *olderRows) hold(row *olderRow, m *segments.Message) error {
	row.Row = fold.RowOf(m)
	if row.Deletes {
		return nil
	}
	return o.setValue(row, m)
}

func (o *olderRows) setValue(row *olderRow, m *segments.Message) (err error) {
	value := m.Value
	row.valueTime = segments.Some(fold.Rank(m))
	o.room += int64(len(row.inMemory))
	row.inMemory, row.size = nil, int64(len(value))
	if row.size <= o.room {
		o.room -= row.size
		row.inMemory = bytes.Clone(value)
		return nil
	}
	if o.file == nil {
		if o.file, err = spill.NewFile(); err != nil {
			return err
		}
	}
	row.offset = o.fileSize
	o.fileSize += row.size
	_, err = o.file.Write(value)
	return err
}

// lastValue returns the last value of a key, also if it was deleted since. It is nil if there was none.
func (o *olderRows) lastValue(row *olderRow) ([]byte, error) {
	if row.inMemory != nil || row.size == 0 {
		return row.inMemory, nil
	}
	value := make([]byte, row.size)
	if _, err := o.file.ReadAt(value, row.offset); err != nil {
		return nil, fmt.Errorf("read a row from its temporary file: %w", err)
	}
	return value, nil
}

func (o *olderRows) Close() {
	if o.file != nil {
		_ = o.file.Close() // nothing reads it again
	}
}

// load looks up all keys. The size of the rows is not known in advance, so it begins with a few, and then takes as many
// at once as are likely to fit into a number of bytes.
func (o *olderRows) load(ctx context.Context, reader *readerlib.Reader, maxBytes int64) error {
	const firstKeys, maxKeys = 256, 1 << 16
	for left, n := o.keys, firstKeys; len(left) > 0; {
		some := left[:min(n, len(left))]
		left = left[len(some):]
		found, err := reader.Winners(ctx, bytesOf(some))
		if err != nil {
			return err
		}
		var rows, size int64
		for i := range found {
			if !found[i].Valid {
				continue
			}
			rows, size = rows+1, size+found[i].V.Bytes()
			if err := o.hold(o.byKey[some[i]], &found[i].V); err != nil {
				return err
			}
		}
		n = min(16*n, maxKeys)
		if size > 0 {
			n = int(max(1, min(maxKeys, maxBytes*rows/size)))
		}
	}
	return nil
}

func bytesOf(keys []string) [][]byte {
	all := make([][]byte, len(keys))
	for i, key := range keys {
		all[i] = []byte(key)
	}
	return all
}

// loadLastValues gives some keys the last value that the retained originals have of them, whether or not it has won.
func (o *olderRows) loadLastValues(ctx context.Context, t *manifest.Topic, m *manifest.Manifest, keys []string) error {
	var left []segments.Digest
	for _, key := range keys {
		left = append(left, t.Hasher().Digest([]byte(key)))
	}
	slices.SortFunc(left, segments.Digest.Compare)
	for segment, err := range m.OriginalsBackward(ctx) {
		if err != nil || len(left) == 0 {
			return err
		}
		found, err := o.loadFrom(ctx, t, m, segment, left)
		if err != nil {
			return err
		}
		left = slices.DeleteFunc(left, func(d segments.Digest) bool { return found[d] })
	}
	return nil
}

// loadFrom is loadLastValues for one segment. It returns the keys that have a value there.
func (o *olderRows) loadFrom(ctx context.Context, t *manifest.Topic, m *manifest.Manifest, segment *manifest.Segment, keys []segments.Digest) (map[segments.Digest]bool, error) {
	aborted, err := m.AbortedOf(ctx, segment)
	if err != nil {
		return nil, err
	}
	found := make(map[segments.Digest]bool)
	for message, err := range messagesOfKeys(ctx, t, segment, keys) {
		if err != nil {
			return nil, err
		}
		if message.Kind != segments.KindMessage || aborted.Hides(message.Kind, message.Txn) {
			continue
		}
		found[t.Hasher().Digest(message.Key)] = true
		if err := o.setValue(o.byKey[string(message.Key)], &message); err != nil {
			return nil, err
		}
	}
	return found, nil
}

// messagesOfKeys yields the messages that a segment has of some keys, in order. The digests must be sorted.
func messagesOfKeys(ctx context.Context, t *manifest.Topic, segment *manifest.Segment, keys []segments.Digest) iter.Seq2[segments.Message, error] {
	return func(yield func(segments.Message, error) bool) {
		if segment.Object == "" {
			return // all its messages were erased
		}
		file, err := t.OpenSegment(ctx, segment)
		if err != nil {
			yield(segments.Message{}, err)
			return
		}
		file.MessagesOf(ctx, keys)(yield)
	}
}
