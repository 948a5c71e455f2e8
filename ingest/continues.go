package ingest

import (
	"context"
	"errors"
	"io"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/change"
	"github.com/ledgerfold/ledgerfold/internal/append/cursor"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// Continues reports whether an input is the one that a source has counted, or has grown since. It reads
// the lines that were counted.
func Continues(in io.Reader, s format.Settings, known manifest.Source) (bool, error) {
	records, err := format.Open(in, s)
	if errors.Is(err, ErrBadInput) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	defer records.Close()
	return cursor.HasFingerprints(records, known)
}

// IsCounted is Continues for the source of s in a topic. It compares all lines, as Run does, and adds nothing.
func IsCounted(ctx context.Context, t *manifest.Topic, in io.Reader, s Settings) (bool, error) {
	s.Format.Warn = nil
	stream := s.stream(s.Format.Unit(), nil, opener(ctx, in, s))
	defer stream.Close()
	return cursor.IsCounted(ctx, t, stream, change.NewStage(nil, s.MaxMemory))
}

// Records opens an input as Run does behind a version, for a caller that only looks at it.
func Records(ctx context.Context, m *manifest.Manifest, in io.Reader, s Settings) (*format.Reader, error) {
	return opener(ctx, in, s)(m)
}
