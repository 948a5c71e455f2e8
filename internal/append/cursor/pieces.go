package cursor

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// A backfill reads a large file in pieces, each as a file of its own that begins with the same head. A task cannot know how many lines
// come before its piece. So the checksum of such a file is the total of the checksums of its pieces, and it says where these begin.
// Any later import computes the same total from the whole file.

// Piece says how a part of a text file is read.
type Piece struct {
	// HeadLines is how many lines of the input repeat the beginning of the file. The decoder takes the same decisions from them as for the
	// whole file, and their records are then left out.
	HeadLines int64

	// HasNext says that the file goes on, so a bad last record may be the first half of a good one.
	HasNext bool
}

// ErrEndsInRecord says that a Piece with HasNext has ended with a bad record.
var ErrEndsInRecord = fmt.Errorf("%w: the last record is not complete", format.ErrBadInput)

func (s *Stream) nextOfPiece(rec *appender.Record) error {
	piece := s.settings.Piece
	for {
		err := s.decoder.Next(rec)
		isBad := errors.Is(err, format.ErrBadRecord)
		switch {
		case err == io.EOF && piece.HasNext && s.endsBadly:
			return ErrEndsInRecord
		case err != nil && !isBad:
			return err
		case rec.Line == 0 || rec.Line > piece.HeadLines:
			s.endsBadly = isBad
			return err
		}
	}
}

// pieces describes how a file was divided. The zero value is one piece.
type pieces struct {
	After []int64 `json:"pieces_after,omitempty"` // the last line of each piece but the last
	Head  int64   `json:"head_lines,omitzero"`    // that each piece has had before its first row
}

// summer adds records to a checksum, in the order of their lines.
type summer struct {
	kind record.SumKind
	pieces

	begun  int    // pieces after the first
	closed uint64 // the total of the pieces before the current one
	shift  int64  // from the lines of the current piece to those of the file
}

// enter moves to the piece that has a line. before is the sum through the record before it.
func (s *summer) enter(line int64, before uint64) {
	for s.begun < len(s.After) && line > s.After[s.begun] {
		s.closed, s.shift = before, s.After[s.begun]-s.Head
		s.begun++
	}
}

// with returns the sum through a record, from the sum before it.
func (s *summer) with(before uint64, rec *appender.Record, digest uint64) uint64 {
	s.enter(rec.Line, before)
	return s.closed + sumWith(s.kind, before-s.closed, rec.Line-s.shift, rec, digest)
}

// withLine is with for a record that has nothing but what its digest covers.
func (s *summer) withLine(before uint64, line int64, digest uint64) uint64 {
	s.enter(line, before)
	return s.closed + mixLine(s.kind, before-s.closed, line-s.shift, digest)
}

// JoinPieces returns the cursor that has counted the lines of another one, and then those of the next piece of its file. That piece has
// had so many lines of head, and its first row follows the last counted one directly. JoinPieces reports false if the two do not fit.
func JoinPieces(counted, next manifest.Source, headLines int64) (manifest.Source, bool) {
	sum, more := checksumOf(&counted), checksumOf(&next)
	if sum == nil || more == nil || sum.kind != more.kind || sum.Unended != nil || len(more.After) > 0 {
		return counted, false
	}
	joined := newChecksum(sum.kind, sum.Sum+more.Sum, sum.Sum+more.Before)
	joined.pieces = pieces{After: append(slices.Clip(sum.After), counted.Lines), Head: headLines}
	joined.HasBad = sum.HasBad || more.HasBad
	if more.Unended != nil {
		joined.Unended = more.Unended
		joined.Unended.Before += sum.Sum
	}
	shift := counted.Lines - headLines
	if counted.First.Line == 0 && next.First.Line > 0 {
		counted.First = manifest.Fingerprint{Line: next.First.Line + shift, Digest: next.First.Digest}
	}
	if next.Last.Line > 0 {
		counted.Last = manifest.Fingerprint{Line: next.Last.Line + shift, Digest: next.Last.Digest}
	}
	counted.Lines, counted.Origin = next.Lines+shift, joined.text()
	return counted, true
}
