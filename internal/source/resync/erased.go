package resync

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/fold"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/kafka"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// sieve decides which messages the scratch topic must not get. The source still has the records of keys that were erased,
// so it leaves out each message of an erased key that the topic has read before. The exception is the message that the key
// holds: the source has sent that one again since. Records that the topic has not read yet are sent again, too.
//
// If the options have changed, the same record can have another key now. Then a first pass reads the source as the topic
// did, and notes its verdicts by the places of the records.
//
// Messages without a key replace nothing, so those that the topic has read are left out as well.
type sieve struct {
	topic   *manifest.Topic
	version *manifest.Manifest
	reader  *readerlib.Reader // of version
	gaps    source.Gaps

	held     map[string]segments.Message // by erased key
	passed   map[string]bool             // erased keys of which a message that the topic has read was let through
	verdicts map[place]verdict           // of the first pass
	isFirst  bool                        // pass

	hasOtherKeys bool // the options of the second pass can give a record another key than those of the first

	hasOmitted bool // a row of an erased key
	isUnsure   bool // such a row may have been sent after the erasure, or not be the erased one

	hasPositions bool                                 // the records bring their positions
	moved        map[segments.Digest]manifest.Erasure // for the new keys of erased rows
}

// place identifies a message in its source, however it is decoded.
type place struct {
	source          string
	partition, line int64 // the partition is -1 unless it is merged with others
	id              segments.Position
	index           int
}

type verdict struct {
	erasure manifest.Erasure
	omits   bool
	deletes bool // under the earlier options
}

func placeOf(source string, rec *format.Record, index int) place {
	at := place{source: source, partition: -1, line: rec.Line, id: rec.ID.V, index: index}
	if rec.Copy.Valid {
		return place{source: source, partition: int64(rec.Copy.V.Partition), id: rec.Copy.V.ID, index: index}
	}
	properties := rec.Messages[index].Properties
	if n := len(properties) - 2; n >= 0 && !rec.Offset.Valid && properties[n].Key == kafka.PartitionProperty && properties[n+1].Key == kafka.OffsetProperty {
		at.partition, _ = strconv.ParseInt(string(properties[n].Value), 10, 32)
		offset, _ := strconv.ParseInt(string(properties[n+1].Value), 10, 64)
		at.line = offset + 1
	}
	return at
}

// omits is an ingest.Settings.Omit.
func (s *sieve) omits(ctx context.Context, source string, rec *format.Record, index int) (bool, error) {
	s.hasPositions = s.hasPositions || rec.ID.Valid && !rec.Copy.Valid
	m := &rec.Messages[index]
	if m.Key != nil && s.version.ErasedIn == 0 || rec.Truncates != nil || slices.Contains(s.gaps.Reloaded, source) {
		return false, nil
	}
	at := placeOf(source, rec, index)
	state, err := s.stateOf(ctx, at, rec)
	if err != nil || state == unread {
		return false, err
	}
	if m.Key == nil {
		return state == read, nil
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
		s.isUnsure = s.isUnsure || v.omits && v.deletes && m.Value != nil
		return v.omits, nil
	}
	if !isErased {
		return false, nil
	}
	if isLive, err := s.movesLiveRow(ctx, source); isLive || err != nil {
		return false, err
	}
	held, err := s.heldBy(ctx, m.Key)
	omits := !isHeld(&held, m)
	if s.version.Postgres != nil { // the record is the current row, so any value that the key holds shows that it came back
		omits = !fold.HasValue(&held)
	}
	if !omits {
		s.passed[string(m.Key)] = true
	}
	s.hasOmitted = s.hasOmitted || omits && m.Value != nil
	// The first pass has no verdict, so the key that the record had was not erased. Its new key may have been erased for
	// this row, or for another row that had the same value in the earlier key column.
	mayBeOtherRow := s.hasOtherKeys && !s.isFirst
	s.isUnsure = s.isUnsure || omits && m.Value != nil && (state == behindCursor || mayBeOtherRow)
	if s.isFirst {
		s.verdicts[at] = verdict{erasure, omits, m.Value == nil}
	}
	return omits, err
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

// readState says whether the topic has read a record.
type readState int

const (
	unread       readState = iota
	read                   // or it cannot be told
	behindCursor           // of a file. The record is new, unless the file was rewritten and an old one has moved there.
)

func readIf(isRead bool) readState {
	if isRead {
		return read
	}
	return unread
}

func (s *sieve) stateOf(ctx context.Context, at place, rec *format.Record) (readState, error) {
	m := s.version
	switch {
	case rec.Copy.Valid:
		merged, _, err := m.MergedSource(ctx, at.source)
		if merged.Pulsar == nil {
			return read, err
		}
		return readIf(at.partition < int64(len(merged.Pulsar.Partitions)) && merged.Pulsar.Partitions[at.partition].Has(at.id)), nil
	case rec.ID.Valid:
		return readIf(!at.id.EntryPosition().After(m.Last)), nil
	case strings.HasPrefix(at.source, "\x00"): // a file of a snapshot; the next cycle decides whether it is a new one
		return read, nil
	case at.partition >= 0 && m.IsMerged(at.source):
		merged, _, err := m.MergedSource(ctx, at.source)
		return readIf(at.partition < int64(len(merged.Partitions)) && at.line <= merged.Partitions[at.partition].Next), err
	}
	known, isKnown, err := m.Source(ctx, m.LogName(at.source))
	switch {
	case !isKnown || known.Target() != "" || at.partition > 0:
		return readIf(s.gaps.IsUnread == nil || !s.gaps.IsUnread(at.source)), err
	case at.line > known.Lines && !rec.Offset.Valid && at.partition < 0:
		return behindCursor, nil
	}
	return readIf(at.line <= known.Lines), nil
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
