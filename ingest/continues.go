package ingest

import (
	"context"
	"errors"
	"io"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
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
	for rec := (format.Record{}); ; {
		err := records.Next(&rec)
		switch {
		case err == io.EOF, errors.Is(err, ErrBadInput) && !errors.Is(err, ErrBadRecord):
			return false, nil
		case err != nil && !errors.Is(err, ErrBadRecord):
			return false, err
		}
		found := manifest.Fingerprint{Line: rec.Line, Digest: digest(&rec)}
		for _, counted := range []manifest.Fingerprint{known.First, known.Last} {
			if err == nil && counted.Line == found.Line && counted != found {
				return false, nil
			}
		}
		if rec.Line >= known.Last.Line {
			return rec.Line == known.Last.Line, nil
		}
	}
}

// errChecked ends a run that only compares its input with a source.
var errChecked = errors.New("the input has the lines of the source")

// IsCounted is Continues for the source of s in a topic. It compares all lines, as Run does, and adds nothing.
func IsCounted(ctx context.Context, t *manifest.Topic, in io.Reader, s Settings) (bool, error) {
	s.Observer, s.Format.Warn = nil, nil
	s.Reject = func(context.Context, []segments.Message) error { return nil }
	r, err := newRun(ctx, t, s, s.Format.Unit(), new(search))
	if err != nil {
		return false, err
	}
	defer r.search.close()
	r.isShared, r.onlyChecks = true, true // so it never commits
	switch err := r.readAll(ctx, opener(ctx, in, s)); {
	case errors.Is(err, errChecked):
		return !r.counter.isUnsure || r.tail.source.Last.Line > 0, nil
	case errors.Is(err, ErrBadInput), errors.Is(err, errAlone):
		return false, nil
	default:
		return false, err
	}
}
