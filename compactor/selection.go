package compactor

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/internal/topic/replay"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// selection says which messages through the horizon make up the rebuilt view: the one that each key holds under the
// current rule, and with fold=partial those that it gets members of.
//
// A plain compaction of all originals would bring back what has expired. So the headers of the originals and of the
// present view are sorted by key, in a temporary file if they exceed the memory, and each key is folded with what
// is known of its past:
//
//   - A value that had expired before the next message of its key was added has no effect on that message.
//   - A key that the present view lacks stays away if it comes to a tombstone, or to a value that is too old.
//   - A message without a key stays if the present view has it.
//   - With fold=all, every message stays unless it has expired; see events.go.
//
// The result takes a bit of memory for each message, and an entry of a map for each kept delete that gets an event time.
type selection struct {
	m              *manifest.Manifest
	rule           fold.Rule
	isChangeStream bool
	hasEvents      bool
	expiries       expiries

	places map[string]int // of the originals, by object
	kept   []rowSet       // by place

	// times has the event times that kept deletes get from their rows, by place and row. Their copies in the view must have
	// them, or an older change that comes after the rebuild would bring the key back.
	times map[int]map[uint32]segments.Instant

	dropped  manifest.RowAccount // of the messages that are not kept
	returned int64               // keys that get an earlier state back, because a later message has no event time
}

// header is what the selection needs of a message.
type header struct {
	replay.Header

	// These are set only if columns are compared; see wholerows.go.
	isObject bool
	columns  columnSet
}

// shownRow is the id of the row that the present view has for a key. It sorts before the originals.
const shownRow replay.RowID = 0

// selectMessages folds the headers of all messages through the horizon of m.
func selectMessages(ctx context.Context, t *manifest.Topic, m *manifest.Manifest, policy Policy, o RebuildOptions) (*selection, error) {
	s := &selection{m: m, rule: fold.Of(m.Settings), isChangeStream: o.IsChangeStream, places: make(map[string]int), times: make(map[int]map[uint32]segments.Instant)}
	s.hasEvents = o.HasEvents
	var err error
	if s.expiries, err = loadExpiries(ctx, t, m); err != nil {
		return nil, err
	}
	sorter := &headerSorter{Sorter: replay.NewSorter(t.Hasher(), policy.withDefaults(new(version)).Memory/16), topic: t, reads: segments.Headers}
	defer sorter.Close()
	if o.HasEvents && mayChangeColumns(m) {
		sorter.reads = segments.All
	}
	for c, err := range m.Compacted(ctx, manifest.All) {
		if err == nil && c.LiveRows() > 0 {
			err = sorter.addShown(ctx, c)
		}
		if err != nil {
			return nil, err
		}
	}
	for o, err := range m.Originals(ctx, segments.Range{After: segments.None, Through: m.Horizon}) {
		if err == nil && o.Object != "" {
			s.places[o.Object] = len(s.kept)
			s.kept = append(s.kept, rowSet{rows: uint64(o.Info.Counts.Rows())})
			err = sorter.addOriginal(ctx, m, o, replay.NewRowID(len(s.kept)-1, 0))
		}
		if err != nil {
			return nil, err
		}
	}
	return s, s.foldKeys(ctx, sorter.Sorter)
}

// keyState is what the messages of one key have come to so far.
type keyState struct {
	shown    segments.Null[header]      // its last row in the present view
	retained map[segments.Position]bool // its rows that an event table shows although they are old

	id      replay.RowID // of the message that it holds; 0: none
	held    header
	renewed segments.Millis   // the latest publish time from the held message on
	last    segments.Position // of its last message
	losers  int64

	followsDelete  bool // the last message is a delete with an event time; with fold=all, any delete
	ignoresUntimed bool // a change without an event time has lost against the held message
}

// foldKeys reads the sorted headers, and selects the messages of one key after the other.
func (s *selection) foldKeys(ctx context.Context, sorted *replay.Sorter) error {
	var k keyState
	merged := roaring64.New() // the rows whose members the held message gets
	add := func(id replay.RowID, h replay.Header, columns []byte) error {
		if id == shownRow {
			s.show(&k, withColumns(h, columns))
			return nil
		}
		return s.add(&k, merged, id, withColumns(h, columns))
	}
	return sorted.Fold(ctx, add, func(segments.Digest) error {
		err := s.finish(&k, merged)
		k = keyState{}
		return err
	})
}

// add folds the next message of a key.
func (s *selection) add(k *keyState, merged *roaring64.Bitmap, id replay.RowID, h header) error {
	s.dropped.In++
	if s.rule.KeepsAll() {
		return s.addEvent(k, id, h)
	}
	if k.shown.Valid && s.isExpiredEvent(k, h) {
		s.dropped.Expired++
		return nil
	}
	effect := fold.Replace
	// The null that follows a delete event says no more than the event, and must not win where that has lost.
	repeatsDelete := h.Deletes && (k.held.Deletes || s.isChangeStream && k.followsDelete)
	k.followsDelete = h.Deletes && h.IsTimed
	if k.id != 0 {
		if s.isChangeStream && h.Deletes && !h.IsTimed && !repeatsDelete {
			h.Event = k.held.Event
		}
		effect = s.rule.Next(k.held.Row, h.Row)
	}

	// If the view shows an earlier message of the key, then the key has not expired since that one. The
	// expired messages of an event table were left out above.
	isProven := k.shown.Valid && (s.m.IsEventTable() || !k.shown.V.At.After(k.last))
	if effect != fold.Replace && !k.held.Deletes && !isProven {
		hasExpired, err := s.expiries.between(k.last, h.At, k.renewed)
		if err != nil {
			return err
		}
		if hasExpired {
			s.expire(k, merged)
			effect = fold.Replace
		}
	}

	k.last = h.At
	switch {
	case effect == fold.Keep:
		k.losers++
		k.renewed = max(k.renewed, h.Published)
		k.ignoresUntimed = k.ignoresUntimed || s.rule.ByEvent() && !h.IsTimed && !repeatsDelete
		return nil
	case effect == fold.Merge:
		merged.Add(uint64(k.id))
		if h.isObject {
			h.columns = h.columns.with(k.held.columns)
		}
	case k.id != 0:
		k.release(merged)
		k.losers++
	}
	k.id, k.held, k.renewed, k.ignoresUntimed = id, h, h.Published, false
	return nil
}

// release makes losers of the rows that the held message has got members of.
func (k *keyState) release(merged *roaring64.Bitmap) {
	if !merged.IsEmpty() {
		k.losers += int64(merged.GetCardinality())
		merged.Clear()
	}
}

// expire drops the message that a key holds.
func (s *selection) expire(k *keyState, merged *roaring64.Bitmap) {
	k.release(merged)
	k.id = 0
	s.dropped.Expired++
}

// finish keeps the messages that a key has come to, unless they have expired.
func (s *selection) finish(k *keyState, merged *roaring64.Bitmap) error {
	if k.id == 0 {
		return nil
	}
	if k.shown.Valid {
		if err := checkColumns(s.rule, &k.shown.V, &k.held); err != nil {
			return err
		}
	}
	switch {
	case !k.shown.Valid && k.held.IsKeyless && !fold.IsOld(k.renewed, s.m.ValuesSince):
		s.dropped.KeylessDropped++
	case !k.shown.Valid && (k.held.Deletes || fold.IsOld(k.renewed, s.m.ValuesSince)):
		s.expire(k, merged)
	default:
		s.keep(k.id)
		if s.rule.ByEvent() && !k.held.IsTimed && k.held.Event != fold.Untimed {
			s.keepTime(k.id, k.held.Event)
		}
		if k.ignoresUntimed && (!k.shown.Valid || k.shown.V.At != k.held.At) {
			s.returned++
		}
	}
	if !merged.IsEmpty() {
		for ids := merged.Iterator(); ids.HasNext(); {
			s.keep(replay.RowID(ids.Next()))
		}
		merged.Clear()
	}
	if k.held.Deletes {
		s.dropped.Deleted += k.losers
	} else {
		s.dropped.Superseded += k.losers
	}
	return nil
}

func (s *selection) keep(id replay.RowID) {
	s.kept[id.Segment()].add(id.Row())
	s.dropped.In--
}

func (s *selection) keepTime(id replay.RowID, at segments.Instant) {
	place := id.Segment()
	if s.times[place] == nil {
		s.times[place] = make(map[uint32]segments.Instant)
	}
	s.times[place][id.Row()] = at
}

// restrict takes the messages that are not selected out of an open original, and gives its deletes their times.
func (s *selection) restrict(original *source) {
	others := original.rest()
	others.AndNot(s.kept[s.places[original.segment.Object]].bitmap())
	original.in -= int64(others.GetCardinality())
	original.out.Or(others)
	original.keyless.AndNot(others)
	original.deleteTimes = s.times[s.places[original.segment.Object]]
}

// doubts returns the doubts that the rebuilt view deserves.
func (s *selection) doubts() []manifest.Doubt {
	if s.returned == 0 {
		return nil
	}
	reason := fmt.Sprintf("a rebuild has given %d keys an earlier state again, because their later rows or deletes have no event time", s.returned)
	return []manifest.Doubt{{Kind: manifest.DoubtUntimed, Reason: reason}}
}

// headerSorter sorts headers by key, and those of one key by id.
type headerSorter struct {
	*replay.Sorter
	topic   *manifest.Topic
	reads   segments.Columns // All if columns are compared
	encoded []byte
}

// addShown adds the rows that a compacted segment shows.
func (s *headerSorter) addShown(ctx context.Context, segment *manifest.Segment) error {
	older, err := openOlder(ctx, s.topic, segment)
	if err != nil {
		return err
	}
	shown := older.rest()
	for rows, err := range older.file.Scan(ctx, older.blocksWith(shown), s.reads) {
		if err != nil {
			return older.failed(err)
		}
		for i := range rows.Len() {
			if !shown.Contains(rows.First() + uint32(i)) {
				continue
			}
			if err := s.add(rows, i, shownRow); err != nil {
				return err
			}
		}
	}
	return nil
}

// addOriginal adds the committed messages of an original through the horizon of m. first is the id of its first row.
func (s *headerSorter) addOriginal(ctx context.Context, m *manifest.Manifest, segment *manifest.Segment, first replay.RowID) error {
	aborted, err := m.AbortedOf(ctx, segment)
	if err != nil {
		return err
	}
	original := &source{topic: s.topic, segment: segment}
	if original.file, err = s.topic.OpenSegment(ctx, segment); err != nil {
		return original.failed(err)
	}
	for rows, err := range original.file.ScanAll(ctx, s.reads) {
		if err != nil {
			return original.failed(err)
		}
		for i := range rows.Len() {
			if rows.Position(i).EntryPosition().After(m.Horizon) || rows.Kind(i).IsMarker() || aborted.Hides(rows.Kind(i), rows.Txn(i)) {
				continue
			}
			if err := s.add(rows, i, first+replay.RowID(rows.First())+replay.RowID(i)); err != nil {
				return err
			}
		}
	}
	return nil
}

// add adds row i. If columns are compared and its value is an object, the payload is a byte and then the columns.
func (s *headerSorter) add(rows *segments.Rows, i int, id replay.RowID) error {
	var columns columnSet
	var isObject bool
	if s.reads == segments.All {
		columns, isObject = columnsOf(rows.Message(i).Value)
	}
	s.encoded = s.encoded[:0]
	if isObject {
		s.encoded = append(s.encoded, 1)
	}
	for _, column := range columns {
		s.encoded = binary.LittleEndian.AppendUint32(s.encoded, column)
	}
	return s.Add(rows.Key(i), id, replay.HeaderAt(rows, i), s.encoded)
}

// withColumns returns a sorted header with the columns of its payload.
func withColumns(sorted replay.Header, payload []byte) header {
	h := header{Header: sorted, isObject: len(payload) > 0}
	if h.isObject {
		for column := range slices.Chunk(payload[1:], 4) {
			h.columns = append(h.columns, binary.LittleEndian.Uint32(column))
		}
	}
	return h
}
