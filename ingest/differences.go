package ingest

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"iter"
	"math"
	"slices"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/appender"
	"github.com/ledgerfold/ledgerfold/internal/fold"
	"github.com/ledgerfold/ledgerfold/internal/util/spill"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// differences are the messages that make a snapshot the state of one version of its topic.
type differences struct {
	*snapshot
	rule   fold.Rule
	renews segments.Millis // an unchanged value whose key had no message since is added again
	sorted *spill.Sorter

	comparison *manifest.Comparison
	lineEnds   *manifest.Source // to be stored with the differences, or nil; see check

	live, same, deletes int64 // keys: with a value in the topic; that stay as they are; that the snapshot lacks
	updates             int64 // messages before these deletes
	wanted              int64 // keys of the inputs
	repeated, erased    int64 // keys: in several inputs; that come back after an erasure
	older               int64 // rows that would have lost by their event time

	isLastNew   bool // a row without a line end is not the one that the topic has
	isShortened bool // it is the beginning of that one
}

// ofInput marks the numbers of rows. Those of the topic's messages are without it.
const ofInput = 1 << 63

// sortIn adds a message to a sorter, behind those of its key with lower numbers.
func (s *snapshot) sortIn(to *spill.Sorter, m *segments.Message, number uint64) error {
	digest := s.topic.Hasher().Digest(m.Key)
	s.packed = pack(s.packed[:0], m)
	return to.Add(spill.Key{binary.BigEndian.Uint64(digest[:]), binary.BigEndian.Uint64(digest[8:]), number}, s.packed)
}

// side is what the topic, or the snapshot, has for one key.
type side struct {
	message   segments.Message
	number    uint64          // of its last message
	published segments.Millis // the latest time of all
	memory    []byte          // of message
}

func (s *side) reset() { s.message, s.published = fold.NoValue(), math.MinInt64 }

// add folds in the next message.
func (s *side) add(rule fold.Rule, r *spill.Record) {
	next := unpack(r.Data)
	s.number, s.published = r.Key[2]&^ofInput, max(s.published, next.PublishTime)
	switch rule.Next(fold.RowOf(&s.message), fold.RowOf(&next)) {
	case fold.Keep:
		return
	case fold.Merge:
		next.Value = fold.Merged(s.message.Value, next.Value)
	}
	s.memory = pack(s.memory[:0], &next)
	s.message = unpack(s.memory)
}

// find compares the rows with a version.
func (d *differences) find(ctx context.Context, version *manifest.Manifest) error {
	return d.join(ctx, d.Messages(ctx, version), func(held, want *side) error {
		return cmp.Or(d.checkErased(ctx, version, held, want), d.compare(held, want))
	})
}

// join calls each with what the messages of the topic, and the rows, come to for each key.
func (d *differences) join(ctx context.Context, messages iter.Seq2[segments.Message, error], each func(held, want *side) error) error {
	state := d.newSorter()
	defer state.Close()
	rows, err := d.rows.Sorted(ctx)
	if err != nil {
		return err
	}
	var n uint64
	for m, err := range messages {
		if n++; err == nil && m.Key != nil {
			err = d.sortIn(state, &m, n)
		}
		if err != nil {
			return err
		}
	}
	stored, err := state.Sorted(ctx)
	if err != nil {
		return err
	}
	next := spill.Merge(stored, rows)
	var r spill.Record
	var held, want side
	for err = next(&r); err == nil; {
		held.reset()
		want.reset()
		isRepeated := false
		for key := r.Key; err == nil && r.Key[0] == key[0] && r.Key[1] == key[1]; err = next(&r) {
			if r.Key[2]&ofInput != 0 {
				if want.message.Key != nil && d.inputOf(want.number) != d.inputOf(r.Key[2]&^ofInput) {
					isRepeated = true
				}
				want.add(d.rule, &r)
			} else {
				held.add(d.rule, &r)
			}
		}
		if want.message.Key != nil {
			d.wanted++
		}
		if isRepeated {
			d.repeated++
		}
		err = cmp.Or(each(&held, &want), ctx.Err(), err)
	}
	if err == io.EOF {
		return nil
	}
	return err
}

// inputOf returns the index of the input that has a row.
func (s *snapshot) inputOf(row uint64) int {
	i, _ := slices.BinarySearch(s.ends, row+1)
	return i
}

// checkErased drops the row of a key that was erased after the export was first read. If the export is newer than
// the erasure, it counts the key as one that comes back.
func (d *differences) checkErased(ctx context.Context, version *manifest.Manifest, topic, input *side) error {
	if version.ErasedIn == 0 || !fold.HasValue(&input.message) || fold.IsSameRow(&topic.message, &input.message) {
		return nil
	}
	erasure, isErased, err := version.Erasure(ctx, d.topic.Hasher().Digest(input.message.Key))
	if isErased && (d.comparison.Predates(erasure) || d.FirstRead.Valid && erasure.Has(d.FirstRead.V)) {
		input.reset()
	} else if isErased && !fold.HasValue(&topic.message) {
		d.erased++
	}
	return err
}

// The parts of the differences, in their order.
const (
	partRows = iota
	partDeletes
	partKeyless // only of Reconcile
	partAbsent  // likewise
)

// compare adds the differences of one key.
func (d *differences) compare(topic, input *side) error {
	held, want := &topic.message, &input.message
	if fold.HasValue(held) {
		d.live++
	}
	isSame := fold.IsSameRow(held, want)
	if want.Key != nil && d.unended[input.number] && !isSame {
		d.isLastNew = true
		d.isShortened = d.isShortened || bytes.HasPrefix(held.Value, bytes.TrimSuffix(bytes.TrimRight(want.Value, `"}`), []byte("null")))
	}
	later := fold.Rank(want).Compare(fold.Rank(held))
	key := spill.Key{partRows, input.number}
	switch {
	case !fold.HasValue(want) && isSame:
		return nil
	case !fold.HasValue(want):
		if d.deletes++; d.result.Rejected > 0 {
			return nil
		}
		key = spill.Key{partDeletes, topic.number}
	case isSame && topic.published >= d.renews && !(d.rule.ByEvent() && later > 0):
		d.same++
		return nil
	case !isSame && d.rule.ByEvent() && want.EventTime.Valid && later < 0:
		d.older++
	}
	messages := d.rule.Overwrite(held, want)
	if key[0] == partRows {
		d.updates += int64(len(messages))
	}
	return d.add(key, messages...)
}

// add adds some messages of one key to the differences, at a place in their order.
func (d *differences) add(key spill.Key, messages ...segments.Message) error {
	for _, m := range messages {
		m.PublishTime = format.Untimed
		key[2]++
		d.packed = pack(d.packed[:0], &m)
		if err := d.sorted.Add(key, d.packed); err != nil {
			return err
		}
	}
	return nil
}

// differenceReader is the appender.Reader of the differences. Its cursor is the record of the export.
type differenceReader struct {
	appender.NoCursor
	*differences

	next    spill.Reader
	types   []typesFrom
	record  spill.Record
	message [1]segments.Message
	line    int64

	isRead          bool
	completesExport bool // the marked commit has the last differences
}

// Load refuses any version but the one that was compared, with the commits of this run.
func (r *differenceReader) Load(ctx context.Context, a *appender.Appender) error {
	m := a.Version()
	err := r.comparison.Check(ctx, m)
	hasOtherAppends := m.Last != r.comparison.With.Last && m.Last != a.LastCommitted()
	if hasOtherAppends || errors.Is(err, manifest.ErrConflict) {
		return errMoved
	}
	return err
}

func (r *differenceReader) Next(_ context.Context, rec *appender.Record) error {
	if err := r.next(&r.record); err != nil {
		r.isRead = err == io.EOF
		return err
	}
	r.line++
	r.message[0] = unpack(r.record.Data)
	*rec = format.Record{Line: r.line, Messages: r.message[:]}
	if r.record.Key[0] == partRows {
		for len(r.types) > 1 && r.types[1].row <= r.record.Key[1] {
			r.types = r.types[1:]
		}
		rec.Types = r.types[0].types
	}
	return nil
}

// Mark leaves an export with rejects incomplete, so that it is read again.
func (r *differenceReader) Mark() { r.completesExport = r.isRead && r.result.Rejected == 0 }

func (r *differenceReader) Save(to *manifest.Append, hasRows bool) appender.Urgency {
	c := *r.comparison
	c.IsComplete = r.completesExport
	to.Comparison = &c
	if hasRows && r.lineEnds != nil {
		to.Sources = append(to.Sources, *r.lineEnds)
	}
	if c.IsComplete && r.settle(to) {
		return appender.Required
	}
	isRecorded := c.Record.Equals(c.Export, c.With) || !c.IsComplete && c.Record.Files == c.Export.Files
	if c.Source == "" || isRecorded || r.count == 0 && r.result.Rejected == 0 {
		return appender.Unchanged
	}
	return appender.Required
}

func (r *differenceReader) Committed(context.Context) { r.comparison.Commits++ }

// pack appends what a snapshot needs of a message.
func pack(b []byte, m *segments.Message) []byte {
	text := func(text []byte) {
		if text == nil {
			b = append(b, 0)
		} else {
			b = append(binary.AppendUvarint(b, uint64(len(text))+1), text...)
		}
	}
	b = append(b, byte(m.Kind))
	b = binary.LittleEndian.AppendUint64(b, uint64(m.PublishTime))
	rank := fold.Rank(m)
	b = binary.LittleEndian.AppendUint64(b, uint64(rank.Millis))
	b = binary.LittleEndian.AppendUint32(b, uint32(rank.Nanos))
	text(m.Key)
	text(m.Value)
	text(m.OrderingKey)
	for _, p := range m.Properties {
		text([]byte(p.Key))
		text(p.Value)
	}
	return b
}

// unpack reads a packed message, which shares the memory of b.
func unpack(b []byte) segments.Message {
	m := segments.Message{Position: segments.None, BatchSize: 1, Kind: segments.Kind(b[0]), PublishTime: segments.Millis(binary.LittleEndian.Uint64(b[1:]))}
	fold.SetRank(&m, segments.Instant{Millis: segments.Millis(binary.LittleEndian.Uint64(b[9:])), Nanos: int32(binary.LittleEndian.Uint32(b[17:]))})
	b = b[21:]
	text := func() (text []byte) {
		size, n := binary.Uvarint(b)
		if b = b[n:]; size > 0 {
			text, b = b[:size-1], b[size-1:]
		}
		return text
	}
	m.Key, m.Value, m.OrderingKey = text(), text(), text()
	for len(b) > 0 {
		m.Properties = append(m.Properties, segments.Property{Key: string(text()), Value: text()})
	}
	return m
}
