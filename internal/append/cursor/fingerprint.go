package cursor

import (
	"context"
	"errors"
	"io"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/util/checkpoints"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// A source keeps fingerprints of its first and its last line, and an input that differs in one of them is
// another one, such as a log file after its rotation or a topic of Kafka that was made again. All releases
// since 0.2.0 compare them, so their digest must not change. lines.go covers the lines between them.

// counted is the part that the cursors of lines and of offsets share: a manifest.Source with its fingerprints.
type counted struct {
	run      *appender.Appender
	settings *Settings
	name     string

	source      manifest.Source // as the topic has it, if the commit under way succeeds
	first, last manifest.Fingerprint
	beforeLast  manifest.Fingerprint // takes the place of last if that record is rejected

	digester record.Digester

	markedLine int64
	markedLast manifest.Fingerprint
}

// load reads the source.
func (c *counted) load(ctx context.Context, a *appender.Appender) (err error) {
	c.run = a
	c.source, _, err = a.Version().Source(ctx, c.name)
	if c.source.Target() != "" {
		return manifest.ErrReserved
	}
	return err
}

// admit notes the fingerprint of a record.
func (c *counted) admit(rec *appender.Record) manifest.Fingerprint {
	found := manifest.Fingerprint{Line: rec.Line, Digest: c.digester.Digest(rec)}
	if c.first.Line == 0 {
		c.first = found
	}
	if rec.Line >= c.run.Line() { // offsets that were added before may come in any order
		c.beforeLast, c.last = c.last, found
	}
	return found
}

// forget takes back the admission of a record that is rejected.
func (c *counted) forget(rec *appender.Record) {
	if c.last.Line == rec.Line {
		c.last = c.beforeLast
	}
}

// differs reports whether the source had another record at the line of a fingerprint.
func (c *counted) differs(found manifest.Fingerprint) bool {
	first, last := c.source.First, c.source.Last
	return first.Line == found.Line && first != found || last.Line == found.Line && last != found
}

func (c *counted) Mark() { c.markedLine, c.markedLast = c.run.Line(), c.last }

// marked returns the source with all lines through the mark: each was added, is a duplicate, or was rejected.
func (c *counted) marked() manifest.Source {
	first := c.source.First
	if first.Line == 0 || first.Line == c.first.Line {
		first = c.first
	}
	erasures := checkpoints.Advance(c.source.Erasures, uint64(c.run.Version().ErasedIn), c.source.Lines)
	return manifest.Source{Name: c.name, Lines: c.markedLine, First: first, Last: c.markedLast, Erasures: erasures}
}

// errOtherInput is the error for an input that is not what the source has counted.
func (c *counted) errOtherInput(place string, advice option.Text) error {
	return &format.Error{Place: place, Err: option.Errorf("source %q had something else here when it was ingested; %s", c.name, advice)}
}

// placeOf names the record of a line.
func (c *counted) placeOf(line int64) string {
	return c.settings.Unit.Bad(&appender.Record{Line: line}, nil).(*format.Error).Place
}

// HasFingerprints reports whether an input has the first and the last line that a source has counted.
func HasFingerprints(records *format.Reader, known manifest.Source) (bool, error) {
	c := counted{source: known}
	for rec := (appender.Record{}); ; {
		err := records.Next(&rec)
		switch {
		case err == io.EOF, errors.Is(err, format.ErrBadInput) && !errors.Is(err, format.ErrBadRecord):
			return false, nil
		case err != nil && !errors.Is(err, format.ErrBadRecord):
			return false, err
		case err == nil && c.differs(manifest.Fingerprint{Line: rec.Line, Digest: c.digester.Digest(&rec)}):
			return false, nil
		case rec.Line >= known.Last.Line:
			return rec.Line == known.Last.Line, nil
		}
	}
}
