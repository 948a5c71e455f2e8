package ingest

import (
	"context"
	"fmt"
	"io"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// Live is a live log that keeps a cursor of its own. The sources of this module implement it.
type Live interface {
	appender.Reader
	Bytes() int64        // of the log that were read; 0 if that is unknown
	KeySpelling() string // see format.Reader.KeySpelling
}

// RunLive adds the records of a Live log as Run adds those of a file, and with the same errors.
func RunLive(ctx context.Context, t *manifest.Topic, in Live, s Settings) (Result, error) {
	if err := s.Validate(); err != nil {
		return Result{}, fmt.Errorf("settings of ingest: %w", err)
	}
	o := s.options(format.Messages, in)
	o.IsOfSource = true
	added, err := appender.Run(ctx, t, in, o)
	return resultOf(added, nil, err), withAdvice(err, errRunAgain)
}

// OpenDecoder is format.Open for an input whose records are added behind a version. The caller closes the reader.
func (s Settings) OpenDecoder(ctx context.Context, in io.Reader, m *manifest.Manifest) (*format.Reader, error) {
	return opener(ctx, in, s)(m)
}
