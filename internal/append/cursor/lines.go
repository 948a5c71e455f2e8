package cursor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// A named source counts the lines that were ingested, and the next run passes over as many. That is right
// only if they are still the same. So the source keeps a checksum of all of them, and an input with another
// checksum is refused before any of its lines is added.
//
// A checksum proves nothing if the input is shorter, and earlier releases have kept none. Then the lines are
// looked for in the topic: see search.go. The last line may have been half written: see unended.go.

// lines is the cursor of a named input whose records have neither offsets nor positions.
type lines struct {
	counted

	known     *checksum       // of the source
	confirmed manifest.Source // the source without the commit under way
	sums      runningSums
	summer                          // of sums; it is settled with their first line
	formerSum segments.Null[uint64] // as release 0.3.0 has made it, once that differs; see Record.WasRefused
	skipped   skippedSums           // as runs with less memory have made it
	unread    error                 // why the first counted line that this run has skipped could not be read, or nil
	hasBad    bool                  // some lines are bad records
	isChecked bool                  // the input has the lines of the source
	isOutrun  bool                  // since this run began, another one has counted lines beyond those read here
	needsSum  bool                  // the source gets its checksum even without new lines

	unended       *unended // the last record, if it may grow
	markedUnended *unended
	ending        []byte // the last bytes of the last row of CSV
	corrects      string // checksum of the source whose last line the segment corrects

	passed passedLines
	search *Search

	isWaiting bool  // the input has ended with an incomplete line
	lacks     int64 // counted lines that the input is too short to have
}

const adviceForLines option.Text = "if this is a new file, or its options have changed, use a new {source NAME}, which adds all of its lines again; " +
	"if it is a new full export, use {snapshot true}"

func newLines(s *Settings) *lines {
	return &lines{counted: counted{settings: s, name: s.Source}, search: cmp.Or(s.Search, new(Search))}
}

// Load compares the input so far with the source. Another run may have counted more of it.
func (c *lines) Load(ctx context.Context, a *appender.Appender) error {
	was := c.confirmed
	if err := c.load(ctx, a); err != nil {
		return err
	}
	source, read := &c.source, c.sums.last().Line
	c.known, c.confirmed = checksumOf(source), *source
	if read == 0 && c.known != nil {
		c.summer = c.known.summer()
	}
	switch {
	case c.known != nil && (c.known.kind != c.kind || !slices.Equal(c.known.After, c.After)):
		return fmt.Errorf("%w: another run has begun source %q with another kind of checksum", manifest.ErrConflict, source.Name)
	case c.corrects != "" && c.corrects == source.Origin:
		source.Lines--
	case source.Lines > read:
		c.isOutrun = c.isOutrun || read > 0 && source.Lines > was.Lines
		c.isChecked = false
	case source.Origin == was.Origin || c.known == nil || c.known.Sum == c.sums.through(source.Lines).Digest:
		c.isChecked = true
	case c.known.Unended != nil || c.unended != nil:
		return fmt.Errorf("%w: another run has read source %q while its last line was written", manifest.ErrConflict, source.Name)
	default:
		return c.errOtherLines(1, source.Lines)
	}
	return cmp.Or(c.compare(c.first), c.compare(c.markedLast), c.compare(c.last))
}

func (c *lines) errOtherLines(from, to int64) error {
	return c.errOtherInput(c.settings.Unit.Range(from, to), adviceForLines)
}

// compare returns an error if the source had another record at the same line.
func (c *lines) compare(found manifest.Fingerprint) error {
	mayHaveGrown := c.known != nil && c.known.Unended != nil && found.Line == c.source.Last.Line
	if mayHaveGrown || !c.differs(found) {
		return nil
	}
	return c.errOtherInput(c.placeOf(found.Line), adviceForLines)
}

// next ends the input before an incomplete last line, and checks an input that ends before the source does.
func (c *lines) next(ctx context.Context, from *Stream, rec *appender.Record) error {
	err := from.decode(rec)
	if len(c.sums) == 0 && c.known == nil {
		first, err := firstSummer(ctx, c.run.Version(), c.settings.ResyncOf, c.name, from.decoder)
		if err != nil {
			return err
		}
		c.summer = first
	}
	if err != io.EOF && !c.waits(rec, err) {
		return err
	}
	if from.decoder == nil {
		return io.EOF // not even the header is complete
	}
	switch {
	case c.isChecked || c.isBeforeUnended():
	case c.passed.isTooLong:
		return c.errOtherLines(c.run.Line()+1, c.source.Lines)
	default:
		if err := c.findPassed(ctx); err != nil {
			return err
		}
	}
	if !c.isOutrun && !(c.isWaiting && c.isBeforeUnended()) {
		c.lacks = max(0, c.source.Lines-c.run.Line())
	}
	return io.EOF
}

func (c *lines) Admit(ctx context.Context, rec *appender.Record) error {
	found := c.admit(rec)
	if err := c.compare(found); err != nil {
		return err
	}
	return c.addToSum(ctx, rec, c.digester.InSum(c.kind, rec, found.Digest))
}

// takesBatches reports whether the next records need only be added to the checksum: they are new, or the source has counted them
// and they are too many to be looked for in the topic.
func (c *lines) takesBatches() (takes, areStored bool) {
	if c.isChecked {
		return c.run.Line() >= c.source.Lines, false
	}
	return c.known != nil && c.passed.isTooLong && !c.formerSum.Valid && len(c.skipped) == 0 && c.run.Line() >= c.source.First.Line, true
}

// isBeforeLast reports whether a batch of counted lines ends before those that have to be compared with the source.
func (c *lines) isBeforeLast(b *record.ColumnBatch) bool {
	return b.LastLine() < min(c.source.Last.Line, c.source.Lines)
}

// admitBatch is Admit for the records of a batch.
func (c *lines) admitBatch(b *record.ColumnBatch) {
	c.beforeLast, c.last = c.last, manifest.Fingerprint{Line: b.LastLine(), Digest: b.LastDigest}
	c.sums.addBatch(&c.summer, b)
	c.unended = nil
	c.ending = append(c.ending[:0], b.LastRaw[max(0, len(b.LastRaw)-endingBytes):]...)
	if !c.isChecked {
		c.sums.forget(b.LastLine())
	}
}

// addToSum adds a record to the checksum. It returns an error if the record is the last
// one that the source has counted, or lies behind it, and the input has changed.
func (c *lines) addToSum(ctx context.Context, rec *appender.Record, digest uint64) error {
	counted, before := c.source.Lines, c.sums.last().Digest
	sum := c.sums.add(&c.summer, rec, digest)
	c.unended = c.unendedOf(rec, before)
	c.ending = append(c.ending[:0], rec.Raw[max(0, len(rec.Raw)-endingBytes):]...)
	if c.isChecked {
		return nil
	}
	c.addToFormerSum(rec, before, digest)
	if c.known != nil && c.known.HasBad {
		c.skipped.add(c.summer, rec, before, digest)
	}
	c.sums.forget(rec.Line)
	if rec.Line <= counted {
		if err := c.pass(ctx, rec); err != nil || rec.Line < counted {
			return err
		}
	}
	c.isChecked = true
	switch {
	case c.known == nil:
		return c.findPassed(ctx)
	case rec.Line == counted && (sum == c.known.Sum || c.formerSum == segments.Some(c.known.Sum) || c.skipped.has(c.known.Sum)):
		c.passed.messages = nil
		return nil
	case rec.Line == counted && c.known.Unended.grewTo(rec, before):
		return c.correct(ctx, rec)
	}
	return cmp.Or(c.unread, c.errOtherLines(1, counted))
}

// addToFormerSum follows the checksum of a release that has rejected the events with unsent columns.
func (c *lines) addToFormerSum(rec *appender.Record, before, digest uint64) {
	if c.formerSum.Valid {
		before = c.formerSum.V
	}
	switch {
	case rec.WasRefused:
		c.formerSum = segments.Some(sumWith(c.kind, before, rec.Line, &appender.Record{Line: rec.Line}, record.DigestOfBad(rec.Text)))
	case c.formerSum.Valid:
		c.formerSum.V = sumWith(c.kind, before, rec.Line, rec, digest)
	}
}

func (c *lines) Lookup(_ context.Context, rec *appender.Record) (appender.Verdict, error) {
	return appender.Verdict{IsStored: rec.Line <= c.source.Lines}, nil
}

// Reject passes over a bad line that the source has counted: as a reject, or in an earlier release that took it.
func (c *lines) Reject(ctx context.Context, rec *appender.Record) (bool, error) {
	isCounted := func() bool { return 0 < rec.Line && rec.Line <= c.source.Lines } // a record of unknown place has no line
	if memory := record.NotesOf(rec).Skipped; memory != nil && isCounted() {
		c.unread = cmp.Or(c.unread, fmt.Errorf("%s, which was imported before, cannot be compared: %w", c.placeOf(rec.Line), *memory))
		if c.known == nil || !c.known.HasBad {
			return false, c.unread
		}
	}
	if !c.run.KeepsRejects() && !(isCounted() && (c.known == nil || c.known.HasBad)) {
		return false, nil
	}
	c.forget(rec)
	if rec.Line > c.sums.last().Line {
		c.hasBad = true
		if err := c.addToSum(ctx, &appender.Record{Line: rec.Line, Raw: rec.Raw}, record.DigestOfBad(rec.Text)); err != nil {
			return false, err
		}
	}
	return isCounted(), nil // it no longer is if it corrects a half-written line
}

func (c *lines) Mark() {
	c.counted.Mark()
	c.markedUnended = c.unended
}

// Save also stores lines that have added nothing. They are known by their producers now, which may be forgotten when
// the source is read again: then an old value would come after all that has followed it.
func (c *lines) Save(to *manifest.Append, hasRows bool) appender.Urgency {
	hasMoved := c.markedLine > c.source.Lines || c.markedLine == c.source.Lines && c.needsSum
	if !hasRows && !hasMoved {
		return appender.Unchanged
	}
	source := c.marked()
	last := c.sums.through(c.markedLine)
	sum := newChecksum(c.kind, last.Digest, c.sums.through(last.Line-1).Digest)
	sum.Unended, sum.HasBad, sum.pieces = c.markedUnended, c.hasBad, c.pieces
	source.Origin = sum.text()
	to.Sources = append(to.Sources, source)
	c.source = source
	return appender.Optional
}

func (c *lines) Committed(context.Context) {
	c.confirmed, c.needsSum = c.source, false
	c.sums.forget(c.markedLine)
}

// errChecked ends a run that only compares its input with a source.
var errChecked = errors.New("the input has the lines of the source")

// checking is a Stream that ends as soon as its cursor has seen all counted lines.
type checking struct{ *Stream }

func (c checking) Next(ctx context.Context, rec *appender.Record) error {
	if c.lines != nil && c.lines.isChecked && c.run.Line() > 0 {
		return errChecked
	}
	return c.Stream.Next(ctx, rec)
}

func (c checking) PeekBatch() appender.Offer {
	if offer := c.Stream.PeekBatch(); offer.IsStored {
		return offer
	}
	return appender.Offer{}
}

// check reads a stream through the last line that its source has counted, and commits nothing. It returns errChecked if
// the stream has all these lines, and nil if it ends before.
func check(ctx context.Context, t *manifest.Topic, s *Stream, stage appender.Stage) error {
	batch, err := appender.NewBatch(ctx, t, stage)
	if err != nil {
		return err
	}
	dropRejects := func(context.Context, []segments.Message) error { return nil }
	_, err = batch.Add(ctx, checking{s}, appender.Options{Unit: s.settings.Unit, Reject: dropRejects})
	return err
}

// Compare returns the error with which a run would refuse a stream that differs from what its source has counted. It commits
// nothing. Afterwards Stream.Lacks tells whether the stream is too short.
func Compare(ctx context.Context, t *manifest.Topic, s *Stream, stage appender.Stage) error {
	err := check(ctx, t, s, stage)
	if errors.Is(err, errChecked) || errors.Is(err, appender.ErrNeedsOwnCommit) {
		return nil
	}
	return err
}

// IsCounted reports whether a stream is the input that its source has counted, or has grown since. It compares all
// counted lines, as a run does, and commits nothing.
func IsCounted(ctx context.Context, t *manifest.Topic, s *Stream, stage appender.Stage) (bool, error) {
	switch err := check(ctx, t, s, stage); {
	case errors.Is(err, errChecked):
		return !s.lines.passed.isUnsure || s.lines.source.Last.Line > 0, nil
	case errors.Is(err, format.ErrBadInput), errors.Is(err, appender.ErrNeedsOwnCommit):
		return false, nil
	default:
		return false, err
	}
}
