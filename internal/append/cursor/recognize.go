package cursor

import (
	"context"
	"errors"
	"io"
	"slices"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// Tally follows the records of an input as the cursor of lines does, but needs no topic and adds nothing. It tells whether
// an input has the lines that were counted under another name, and what its own cursor would be.
type Tally struct {
	records     *format.Reader
	rec         format.Record
	line        int64
	sums        []*tallied // one of each kind, in their order, and then those of files that were read in pieces
	first, last manifest.Fingerprint
	hasBad      bool
	digester    record.Digester
}

// NewTally returns a Tally before the first record.
func NewTally(records *format.Reader) *Tally {
	t := &Tally{records: records}
	for kind := range record.SumKinds {
		t.sums = append(t.sums, &tallied{summer: summer{kind: kind}})
	}
	return t
}

// tallied is one checksum of a Tally.
type tallied struct {
	summer
	sum, before uint64 // through the current record, and without it
}

// Expect prepares the Tally for a comparison with a source. A caller that compares several must name each before it reads beyond First.
func (t *Tally) Expect(known manifest.Source) {
	if sum := checksumOf(&known); sum != nil {
		t.sumLike(sum.summer())
	}
}

// sumLike returns the checksum that a summer would have made. It adds one that is not known yet.
func (t *Tally) sumLike(s summer) *tallied {
	for _, known := range t.sums {
		if known.kind == s.kind && known.Head == s.Head && slices.Equal(known.After, s.After) {
			return known
		}
	}
	added := *t.sums[s.kind] // the same within the first piece
	added.summer = s
	t.sums = append(t.sums, &added)
	return &added
}

// Next takes one more record, which may be a bad one. At the end it returns io.EOF.
func (t *Tally) Next() error {
	err := t.records.Next(&t.rec)
	if err != nil && !errors.Is(err, format.ErrBadRecord) {
		return err
	}
	switch {
	case err == nil:
		t.last = manifest.Fingerprint{Line: t.rec.Line, Digest: t.digester.Digest(&t.rec)}
		if t.first.Line == 0 {
			t.first = t.last
		}
		t.add(&t.rec)
	case t.rec.Line > t.Line():
		t.hasBad = true
		t.add(&format.Record{Line: t.rec.Line, Text: t.rec.Text, WasBad: true})
	}
	return nil
}

func (t *Tally) add(rec *format.Record) {
	t.line = rec.Line
	for _, s := range t.sums {
		s.before, s.sum = s.sum, s.with(s.sum, rec, t.digester.InSum(s.kind, rec, t.last.Digest))
	}
}

// Line returns the line of the last record.
func (t *Tally) Line() int64 { return t.line }

// First returns the fingerprint of the first good record, and reads up to it.
func (t *Tally) First() (manifest.Fingerprint, error) {
	for t.first.Line == 0 {
		if err := t.Next(); err != nil {
			return t.first, err
		}
	}
	return t.first, nil
}

// Reaches reads through the last line that a source has counted, and reports whether the input has the same lines. If the
// last one was half written, it may have grown. Sources must be tried in the order of their Lines.
func (t *Tally) Reaches(known manifest.Source) (bool, error) {
	t.Expect(known)
	for t.Line() < known.Lines {
		if err := t.Next(); err != nil {
			return false, err
		}
	}
	switch sum := checksumOf(&known); {
	case t.Line() != known.Lines:
		return false, nil
	case sum == nil:
		return t.first == known.First && t.last == known.Last, nil
	default:
		own := t.sumLike(sum.summer())
		return sum.Sum == own.sum || sum.Unended.grewTo(&t.rec, own.before), nil
	}
}

// FindLast returns the line behind which an edited input is new to a source, or 0 if that cannot be told. The last counted record
// shows it at its old line. Elsewhere, the lines may have been sorted, or the record may be a new one with the same values. So the
// only other cases are an input in which nothing but that record has changed, and one that has lost lines between its first and its last record.
func (t *Tally) FindLast(known manifest.Source) (line int64, _ error) {
	var copyAt int64 // the first line with the last counted record
	t.Expect(known)
	sum := checksumOf(&known)
	for t.last != known.Last {
		hasOnlyOtherLast := sum != nil && t.Line() == known.Lines && t.hasLinesBeforeLast(sum, known.Last)
		if copyAt == 0 && t.last.Digest == known.Last.Digest {
			copyAt = t.last.Line
		}
		err := t.Next()
		hasLostLines := t.first.Digest == known.First.Digest && copyAt == t.last.Line && t.Line() < known.Lines
		if err == io.EOF && (hasOnlyOtherLast || hasLostLines) {
			return t.Line(), nil
		}
		if err != nil {
			return 0, err
		}
	}
	return known.Lines, nil
}

// hasLinesBeforeLast reports whether the records before the current one are those before the last one of a checksum.
func (t *Tally) hasLinesBeforeLast(sum *checksum, last manifest.Fingerprint) bool {
	own := t.sumLike(sum.summer())
	if sum.kind != record.SumOfTexts {
		return own.before == sum.Before
	}
	return own.with(own.before, &t.rec, last.Digest) == sum.Sum
}

// HasRejects reports whether some of the lines that a source has counted were bad records.
func HasRejects(known manifest.Source) bool {
	sum := checksumOf(&known)
	return sum != nil && sum.HasBad
}

// Finish reads the input, and returns the cursor that has counted all of it in a topic. resyncOf is that of Settings.
func (t *Tally) Finish(ctx context.Context, m, resyncOf *manifest.Manifest, name string) (manifest.Source, error) {
	first, err := firstSummer(ctx, m, resyncOf, name, t.records)
	if err != nil {
		return manifest.Source{}, err
	}
	own := t.sumLike(first)
	for err == nil {
		err = t.Next()
	}
	if err != io.EOF {
		return manifest.Source{}, err
	}
	sum := newChecksum(own.kind, own.sum, own.before)
	sum.HasBad, sum.pieces = t.hasBad, own.pieces
	return manifest.Source{Name: name, Lines: t.Line(), First: t.first, Last: t.last, Origin: sum.text()}, nil
}
