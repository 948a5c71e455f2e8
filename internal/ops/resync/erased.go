package resync

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// sieve decides which messages the scratch topic must not get. The source still has the records of keys that were erased, so it
// leaves out each message of such a key that the topic had read by the time of the erasure. If that time is not known, it keeps
// only the message that the key holds now, which the source must have sent since.
//
// If the options have changed, the same record can have another key now. Then a first pass reads the source as the topic
// did, and notes its verdicts by the places of the records.
//
// Messages without a key replace nothing, so those that the topic has read are left out as well.
type sieve struct {
	cursors
	topic  *manifest.Topic
	reader *readerlib.Reader // of the version

	held     map[string]segments.Message // by erased key
	passed   map[string]bool             // erased keys of which a message that the topic has read was let through
	verdicts map[place]verdict           // of the first pass
	isFirst  bool                        // pass

	hasOtherKeys bool // the options of the second pass can give a record another key than those of the first

	hasOmitted bool // a row of an erased key
	hasDoubt   bool // such a row may have been sent after the erasure, or not be the erased one

	// undated has, by key, the omitted row that may have been sent after the erasure, until a later record makes it irrelevant.
	undated map[string]fold.Row

	rewritten    rewrittenKeys
	hasHeldBack  bool                                 // some messages are tagged
	hasPositions bool                                 // the records bring their positions
	moved        map[segments.Digest]manifest.Erasure // for the new keys of erased rows
}

type verdict struct {
	erasure manifest.Erasure
	omits   bool
	deletes bool // under the earlier options
}

// omits is an ingest.Settings.Omit.
func (s *sieve) omits(ctx context.Context, source string, rec *format.Record, index int) (bool, error) {
	s.hasPositions = s.hasPositions || rec.ID.Valid && !rec.Copy.Valid
	m, at := &rec.Messages[index], placeOf(source, rec, index)
	if slices.Contains(s.gaps.Reloaded, source) {
		return false, nil
	}
	state, err := s.stateOf(ctx, at, rec)
	if err != nil {
		return false, err
	}
	if !s.hasPositions && s.version.Database() == nil {
		s.tagIfHeldBack(m, at, state)
	}
	if state == unread || rec.Truncates != nil {
		return false, nil
	}
	if m.Key == nil {
		return state == read, nil
	}
	if s.version.ErasedIn == 0 {
		return false, nil
	}
	digest := s.topic.Hasher().Digest(m.Key)
	erasure, isErased, err := s.version.Erasure(ctx, digest)
	if err != nil {
		return false, err
	}
	if v, isKnown := s.verdicts[at]; isKnown {
		if v.omits && !isErased {
			v.erasure.Digest = digest
			s.moved[digest] = v.erasure
		}
		// A delete that is a row now may have come after the erasure. The topic keeps nothing that tells.
		s.hasDoubt = s.hasDoubt || v.omits && v.deletes && m.Value != nil
		return v.omits, nil
	}
	if !isErased {
		return false, nil
	}
	if isLive, err := s.movesLiveRow(ctx, source); isLive || err != nil {
		return false, err
	}
	held, err := s.heldBy(ctx, m.Key)
	if err != nil {
		return false, err
	}
	age, err := s.ageOf(ctx, at, rec, erasure)
	if err != nil {
		return false, err
	}
	omits := age != newer && !isHeld(&held, m)
	if s.version.Database() != nil { // the record is the current row, so any value that the key holds shows that it came back
		omits = omits && !fold.HasValue(&held)
	}
	if !omits {
		s.passed[string(m.Key)] = true
	}
	s.hasOmitted = s.hasOmitted || omits && m.Value != nil
	// The first pass has no verdict, so the key that the record had was not erased. Its new key may have been erased for
	// this row, or for another row that had the same value in the earlier key column.
	mayBeOtherRow := s.hasOtherKeys && !s.isFirst
	omitsRow := omits && m.Value != nil
	s.hasDoubt = s.hasDoubt || (omitsRow && (state == behindCursor || mayBeOtherRow))
	if omitsRow && age == unknown && held.Key != nil {
		s.addUndated(m)
	} else if !s.isFirst && len(s.verdicts) == 0 { // other options may give the two records different keys or times
		s.replaceUndated(&held, m)
	}
	if s.isFirst {
		s.verdicts[at] = verdict{erasure, omits, m.Value == nil}
	}
	return omits, nil
}

// mayPassBatches reports whether only the place of a message with a key decides what omits does with it.
func (s *sieve) mayPassBatches() bool {
	hasRewrittenFile := slices.Contains(slices.Collect(maps.Values(s.gaps.ReadThrough)), 0) // so rewrittenKeys needs each key
	return s.version.ErasedIn == 0 && s.version.Database() == nil && !hasRewrittenFile
}

// omitsNone is an ingest.Settings.OmitsNone for files, if mayPassBatches holds. Rows that the topic has read are neither omitted nor tagged.
func (s *sieve) omitsNone(ctx context.Context, source string, b *record.ColumnBatch) (bool, error) {
	hasOnlyLines := b.IDs == nil && !b.IsCopy && !b.HasOffsets
	if !hasOnlyLines || b.Rows.Counts().Keyless > 0 {
		return false, nil
	}
	last := place{source: source, partition: -1, line: b.LastLine()}
	state, err := s.stateOf(ctx, last, new(format.Record))
	return !s.isHeldBack(last, state), err
}

// isUnsure reports whether the scratch topic may lack a row that was not erased.
func (s *sieve) isUnsure() bool { return s.hasDoubt || len(s.undated) > 0 }

// addUndated notes an omitted row of unknown age, unless it loses against an earlier one.
func (s *sieve) addUndated(m *segments.Message) {
	row, isKnown := s.undated[string(m.Key)]
	if !isKnown || fold.Of(s.version.Settings).Next(row, fold.RowOf(m)) != fold.Keep {
		s.undated[string(m.Key)] = fold.RowOf(m)
	}
}

// replaceUndated forgets the omitted row of a key if a later message replaces it with what the topic holds. The key then ends
// the same, whether or not that row was erased.
func (s *sieve) replaceUndated(held, m *segments.Message) {
	row, isKnown := s.undated[string(m.Key)]
	if !isKnown || s.version.IsEventTable() {
		return
	}
	next := fold.Row{Event: fold.Rank(m), Deletes: m.Value == nil}
	endsAsHeld := !fold.HasValue(held)
	if !next.Deletes {
		endsAsHeld = fold.IsSameRow(held, m)
	}
	if endsAsHeld && fold.Of(s.version.Settings).Next(row, next) == fold.Replace {
		delete(s.undated, string(m.Key))
	}
}

// tagIfHeldBack tags a message that the topic has never had. An edit of a file can move old lines behind its cursor, and new ones before it.
func (s *sieve) tagIfHeldBack(m *segments.Message, at place, state readState) {
	end, isChanged := s.gaps.ReadThrough[at.source]
	isUnknown := isChanged && end == 0
	if !s.isFirst {
		s.rewritten.add(m.Key, isUnknown)
	}
	if !isUnknown && s.isHeldBack(at, state) {
		tagHeldBack(m)
		s.hasHeldBack = true
	}
}

// isHeldBack reports whether the topic has never had the message at a place. In a changed file, the end of its old lines must be known.
func (s *sieve) isHeldBack(at place, state readState) bool {
	if end, isChanged := s.gaps.ReadThrough[at.source]; isChanged {
		return at.line > end
	}
	return state != read
}

// isHeld reports whether a message is the one that an erased key holds. Only its event time tells one delete from another.
func isHeld(held, m *segments.Message) bool {
	if m.Value == nil {
		return !fold.HasValue(held) && m.EventTime.Valid && fold.Rank(held) == fold.Rank(m)
	}
	return fold.IsSameRow(held, m)
}

// movesLiveRow reports whether a record is the re-keying of a row that the topic still has under its old key. An erasure of the
// new key was not meant for that row.
func (s *sieve) movesLiveRow(ctx context.Context, name string) (bool, error) {
	oldKey, isMove := strings.CutPrefix(name, source.MovePrefix)
	if !isMove {
		return false, nil
	}
	_, isLive, err := s.reader.Get(ctx, []byte(oldKey))
	return isLive, err
}

// hasMet reports whether the source has a record of an erased key that the topic has read.
func (s *sieve) hasMet(key []byte) bool {
	_, isKnown := s.held[string(key)]
	return isKnown
}

// erasedKeys counts the erased keys of which all records were left out.
func (s *sieve) erasedKeys() (n int64) {
	for key := range s.held {
		if !s.passed[key] {
			n++
		}
	}
	return n
}

// lostRows counts the erased keys that have got a value again, which no single record has. Their rows are missing from
// the scratch topic.
func (s *sieve) lostRows() (n int) {
	for key, held := range s.held {
		if fold.HasValue(&held) && !s.passed[key] {
			n++
		}
	}
	return n
}

// heldBy returns the message that an erased key holds in the topic.
func (s *sieve) heldBy(ctx context.Context, key []byte) (segments.Message, error) {
	if held, isKnown := s.held[string(key)]; isKnown {
		return held, nil
	}
	held := fold.NoValue()
	found, err := s.reader.Winners(ctx, [][]byte{key})
	if err != nil {
		return held, err
	}
	if found[0].Valid {
		held = found[0].V.Clone()
	}
	s.held[string(key)] = held
	return held, nil
}
