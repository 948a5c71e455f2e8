package ingest

import (
	"context"
	"io"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/cursor"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// Partitions is an input that merges all partitions of a topic of Kafka. Package kafka has one.
type Partitions interface {
	// Open begins behind what the topic has of the source. The reader decodes the pieces.
	Open(ctx context.Context, known manifest.Merged, pieces *format.Fetched, reader *format.Reader) error

	// Next returns the next record, which has no offset, producer or transaction, or io.EOF. After an ErrBadRecord
	// it can be called again.
	Next(ctx context.Context) (*format.Record, error)

	// Source is the source without the record that Next has returned last, and with all before it. It
	// reports whether that is worth a commit without messages.
	Source(stored manifest.Merged) (_ manifest.Merged, isNews bool)
}

// ErrSourceMoved is the manifest.ErrConflict of Merge if another import has added records of the same source.
var ErrSourceMoved = cursor.ErrSourceMoved

// Merge adds the records of all partitions as Run adds those of an input, and with the same errors. Each commit has
// the next offset of every partition. After ErrSourceMoved, call it again with a new input.
func Merge(ctx context.Context, t *manifest.Topic, in Partitions, s Settings) (Result, error) {
	s.Format.Name = format.KafkaLog
	merged := &cursor.Merged{In: in, Source: s.Source, Decode: func(pieces io.Reader, m *manifest.Manifest) (*format.Reader, error) {
		return s.OpenDecoder(ctx, pieces, m)
	}}
	defer merged.Close()
	return RunLive(ctx, t, merged, s)
}
