package appender

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/klauspost/compress/s2"

	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/segments"
)

// A record of a source that cannot fit into the memory is a bad record. Unlike other bad records, it is one only for this run: with
// more memory it is added. So it is refused after its cursor has admitted it, which gives the input the same checksum under any limit, and
// only if the topic lacks it.

// omittedValue stands in a reject for a value that did not fit. To keep the value would take the memory that is lacking.
var omittedValue = []byte(record.OmittedValue)

var errOmittedValue = errors.New("it is a reject without its value; import the record from its source, with more memory")

// CheckSize returns a record.ErrBadRecord if a record of a source cannot fit, or is the reject of such a record. Adding that
// would replace a row with omittedValue.
func CheckSize(memory limits.Memory, unit record.Unit, rec *Record) error {
	for i := range rec.Messages {
		m := &rec.Messages[i]
		if err := CheckMessage(memory, m); err != nil {
			return record.BadAt(placeOf(unit, rec), err)
		}
		if bytes.Equal(m.Value, omittedValue) && slices.ContainsFunc(m.Properties, isRejectTopic) {
			return record.BadAt(placeOf(unit, rec), errOmittedValue)
		}
	}
	return nil
}

// CheckMessage returns a limits.NeedsMemory if a message cannot fit. A value that does not compress takes more copies.
func CheckMessage(memory limits.Memory, m *segments.Message) error {
	size := m.Bytes()
	if size > memory.IncompressibleBytes() && isIncompressible(m.Value) {
		return limits.NeedsMemory{What: limits.Record, Bytes: size, Limit: memory}
	}
	return memory.CheckRecord(size)
}

// isIncompressible reports whether none of several samples of a large value shrinks by a tenth. In doubt, a record is tried.
func isIncompressible(value []byte) bool {
	const samples, sampleBytes = 8, 512 << 10
	if len(value) < samples*sampleBytes {
		return false
	}
	for i := range samples {
		sample := value[i*(len(value)/samples):][:sampleBytes]
		if size := s2.EstimateBlockSize(sample); 0 <= size && size < sampleBytes*9/10 {
			return false
		}
	}
	return true
}

// RequireValues returns a function for Options.Reject that calls keep, except with a reject that lacks its value. The run then ends with
// the error of that record, and with why it cannot be set aside.
func RequireValues(keep func(context.Context, []segments.Message) error, why error) func(context.Context, []segments.Message) error {
	if keep == nil {
		return nil
	}
	return func(ctx context.Context, list []segments.Message) error {
		if slices.ContainsFunc(list, func(m segments.Message) bool { return bytes.Equal(m.Value, omittedValue) }) {
			return valueRequired{why}
		}
		return keep(ctx, list)
	}
}

// valueRequired is the refusal of RequireValues.
type valueRequired struct{ error }

func isRejectTopic(p segments.Property) bool { return p.Key == rejectTopic }

// makeRoomInMemory waits until earlier segments are stored if a record is large.
func (a *Appender) makeRoomInMemory(ctx context.Context, rec *Record) error {
	for i := range rec.Messages {
		size := rec.Messages[i].Bytes()
		if size <= limits.AlwaysFits || !a.memory.IsLarge(size) {
			continue
		}
		if err := a.awaitCommit(ctx); err != nil {
			return err
		}
		a.memory.Release(size)
		a.segment.withLargeValue = a.segment.writer
		a.warnOfSize(&rec.Messages[i])
	}
	return nil
}

// warnOfSize tells once in a run that a record is tried although it may not fit. If the process is killed, its log then has the cause.
func (a *Appender) warnOfSize(m *segments.Message) {
	size := m.Bytes()
	if a.hasWarnedOfSize || size <= a.memory.SafeBytes() || CheckMessage(a.memory, m) != nil {
		return
	}
	a.hasWarnedOfSize = true
	a.Warn("a record of %d bytes may exceed the memory limit of %d MiB; if the process is killed, raise max-memory to %s",
		size, a.memory>>20, limits.EnoughFor(size))
}

// withoutLargeValues returns what is kept as the reject of a record that cannot fit. Its messages have lost their dropped columns already.
func withoutLargeValues(rec *Record) *Record {
	if len(rec.Messages) == 0 { // it was skipped unread
		return &Record{Text: omittedValue}
	}
	messages := slices.Clone(rec.Messages)
	for i, m := range messages {
		if len(messages) > 1 && m.Bytes() <= limits.AlwaysFits { // it only shares a batch with a large one
			continue
		}
		messages[i] = segments.Message{Value: omittedValue, PublishTime: m.PublishTime, EventTime: m.EventTime, EventNanos: m.EventNanos, Txn: m.Txn}
		if len(m.Key) <= limits.AlwaysFits {
			messages[i].Key = m.Key // by which an erasure finds the reject
		}
	}
	return &Record{Messages: messages}
}
