package files

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/reading"
	"github.com/ledgerfold/ledgerfold/internal/decode/textfile"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/segments"
)

// formatOf returns what the options and its name say of how a file is read. Reading ends with ctx.
func (j *job) formatOf(ctx context.Context, f *File) format.Settings {
	given := j.Format
	given.Interrupt = func(int64) error { return causeOf(ctx) }
	given.Name, given.Constants = cmp.Or(given.Name, f.format()), f.folderColumns()
	return given
}

// open opens a file, and returns how it is read: as the options say, and else as the topic remembers.
func (t *target) open(ctx context.Context, f *File, warn func(string)) (io.ReadCloser, ingest.Settings, error) {
	given := t.job().formatOf(ctx, f)
	given.MayBeNarrow = t.mayBeNarrow(f)
	if t.Source != "" || t.Snapshot { // the times of the file will stand for what is read now
		if err := f.awaitTick(ctx); err != nil {
			return nil, ingest.Settings{}, err
		}
	}
	in, err := f.open(ctx)
	if err == nil && given.Name == format.Parquet {
		in, err = spool(in)
	}
	if err != nil {
		return nil, ingest.Settings{}, err
	}
	p := &prober{target: t, ctx: ctx, in: in, given: given}
	s, choice, err := t.Settings(ctx, given, p.first)
	if err = cmp.Or(err, p.err, p.check(choice)); err == nil {
		err = checkDecimalMark(in, s.Format)
	}
	if err != nil {
		return nil, s, errors.Join(err, in.Close())
	}
	if f.stream != nil {
		t.ReadOnlyOnce(&s)
	}
	s.Format.IsFullLoad, s.Format.IsChangeFile, s.Format.IsReplay = f.isFullLoad(), f.isChangeFile(), f.isReplayed
	for _, text := range choice.Warnings {
		warn(text)
	}
	return p.rewound(), s, nil
}

// openQuietly is open for a caller that adds nothing. Reading the file gives no warning, and raises no doubt.
func (t *target) openQuietly(ctx context.Context, f *File) (io.ReadCloser, ingest.Settings, error) {
	in, s, err := t.open(ctx, f, func(string) {})
	s.Format.Warn, s.Format.Doubt = func(string) {}, nil
	return in, s, err
}

// prober reads the first records of an open input in several ways.
type prober struct {
	*target
	ctx   context.Context
	in    io.ReadCloser
	given format.Settings
	head  bytes.Buffer // what was read of a stream
	err   error        // of reading. Without it a failed request would look like a missing column

	unread error // the limits.NeedsMemory of a row that a probe has skipped before it found no message
}

// A probe ends with so many messages, or after so many records.
const probedMessages, probedRecords = 8, 1000

// first is a reading.Probe.
func (p *prober) first(w reading.Way) (list []segments.Message) {
	s, err := p.FormatFor(p.ctx, p.given, w)
	if p.err = cmp.Or(p.err, err); p.err != nil || s.Validate() != nil {
		return nil
	}
	in := io.MultiReader(bytes.NewReader(p.head.Bytes()), io.TeeReader(p.in, &p.head))
	if file, ok := p.in.(Seekable); ok {
		in = io.NewSectionReader(file, 0, file.Size())
	}
	s.Partial = true
	var skipped error
	records, err := format.Open(in, s)
	if err == nil {
		defer records.Close()
		var rec format.Record
		for n := 0; (err == nil || errors.Is(err, format.ErrBadRecord)) && n < probedRecords && len(list) < probedMessages; n++ {
			if err = records.Next(&rec); err == nil && len(rec.Messages) > 0 {
				list = append(list, rec.Messages[0].Clone())
			}
			if needs, isSkipped := errors.AsType[limits.NeedsMemory](err); isSkipped {
				skipped = needs
			}
		}
	}
	if len(list) == 0 {
		p.unread = cmp.Or(p.unread, skipped)
	}
	if err != io.EOF && !errors.Is(err, format.ErrBadInput) || errors.Is(err, textfile.ErrMayBeUTF8) {
		p.err = err
	}
	return list
}

// check refuses new paths if the probes could not tell a column that the rows lack from rows that they did not read.
func (p *prober) check(choice reading.Choice) error {
	if p.unread == nil || !choice.HasNewPaths {
		return nil
	}
	return fmt.Errorf("compare the options with those of earlier imports into this topic: %w", p.unread)
}

// rewound returns the input from its beginning.
func (p *prober) rewound() io.ReadCloser {
	if p.head.Len() == 0 {
		return p.in
	}
	return struct {
		io.Reader
		io.Closer
	}{io.MultiReader(&p.head, p.in), p.in}
}
