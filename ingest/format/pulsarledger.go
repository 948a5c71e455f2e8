package format

import (
	"bufio"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/ledgerfold/ledgerfold/segments"
)

// pulsarLedger is the format of a ledger that Pulsar has offloaded. Each entry is a
// message, a batch of them, a chunk of one, or a marker:
//
//	0x0e02, length int32, what the broker adds     may be missing
//	0x0e01, CRC-32C uint32 of what follows         may be missing
//	length int32, MessageMetadata, payload
//
// The payload of a batch is, for each message, the length int32 of its
// SingleMessageMetadata, that, and its own payload. The ledger is in order and has every
// position once, so positions are kept, and tell what was added already.
type pulsarLedger struct {
	object   entrySource
	inflater inflater
	chunks   chunks
	first    segments.Null[int64] // ledger of the input
	read     int64                // entries

	metadata fields // of the entry
	txn      segments.Null[segments.TxnID]
	batch    []byte // what is left of it
	index    int32  // of its next message
	size     int32
	single   fields

	message  [1]segments.Message
	producer string
}

// entrySource has the entries that a pulsarLedger decodes.
type entrySource interface {
	next() ([]byte, error) // io.EOF after the last
	position() segments.Position
	placeOfEntry() string // for errors
}

// The numbers of fields in Pulsar's MessageMetadata.
const (
	producerName  = 1
	sequenceID    = 2
	publishTime   = 3
	compression   = 8
	uncompressed  = 9
	numMessages   = 11
	encryption    = 13
	schemaVersion = 16
	markerType    = 20
	txnLeast      = 22
	txnMost       = 23
	chunkUUID     = 26
	numChunks     = 27
	chunkID       = 29
)

// The numbers of fields in SingleMessageMetadata alone.
const (
	payloadSize  = 3
	compactedOut = 4
)

// messageFields are the numbers of the fields that both have.
type messageFields struct {
	properties, key, keyIsBase64, keyIsNull, orderingKey, eventTime, sequence, isNull int
}

var (
	entryFields  = messageFields{4, 6, 17, 30, 18, 12, sequenceID, 25}
	singleFields = messageFields{1, 2, 6, 10, 7, 5, 8, 9}
)

// fields are those of a protobuf message, by their numbers. Where one is there twice the
// last counts, but for properties.
type fields struct {
	has        uint32
	number     [32]uint64
	text       [32][]byte
	properties [][]byte
}

func (f *fields) decode(b []byte, properties int) error {
	*f = fields{properties: f.properties[:0]}
	for len(b) > 0 {
		field, kind, n := protowire.ConsumeTag(b)
		if n < 0 {
			return fmt.Errorf("its metadata is corrupt: %w", protowire.ParseError(n))
		}
		b = b[n:]
		var number uint64
		var text []byte
		switch kind {
		case protowire.VarintType:
			number, n = protowire.ConsumeVarint(b)
		case protowire.BytesType:
			text, n = protowire.ConsumeBytes(b)
		default:
			n = protowire.ConsumeFieldValue(field, kind, b)
		}
		if n < 0 {
			return fmt.Errorf("its metadata is corrupt: %w", protowire.ParseError(n))
		}
		b = b[n:]
		if int(field) == properties {
			f.properties = append(f.properties, text)
		} else if field < 32 {
			f.has |= 1 << field
			f.number[field], f.text[field] = number, text
		}
	}
	return nil
}

func (f *fields) includes(field int) bool { return f.has>>field&1 == 1 }

func newPulsarLedger(in *bufio.Reader, s *Settings) format {
	return &pulsarLedger{
		object:   &offload{in: in, max: s.MaxLineBytes, ledgers: s.Ledgers, salvages: s.AllowIncomplete},
		inflater: newInflater(s),
		chunks:   chunks{max: s.MaxInflateBytes, known: make(map[string]*chunked)},
	}
}

func (f *pulsarLedger) Next(rec *Record) error {
	for {
		rest := f.batch
		isOne, err := f.nextOfBatch(rec)
		if err == nil && !isOne {
			if rest, err = f.object.next(); err != nil {
				return err
			}
			f.read++
			if !f.first.Valid {
				f.first = segments.Some(f.object.position().Ledger)
			}
			isOne, err = f.entry(rest, rec)
		}
		if err != nil {
			return f.bad(rec, isOne, rest, err)
		}
		if isOne {
			rec.Line = f.read
			return nil
		}
	}
}

// damaged is the error for an entry that could be anything, such as the end of a transaction.
type damaged struct{ error }

// bad is the error for the entry, or for rec alone if that is one. Otherwise the rest of the entry
// becomes the value of rec.
func (f *pulsarLedger) bad(rec *Record, isOne bool, rest []byte, err error) error {
	at := f.object.position()
	if !isOne {
		f.batch, f.index, f.size = nil, 0, 0
		f.message[0] = segments.Message{Position: segments.None, BatchSize: 1, PublishTime: Untimed, Value: rest}
		*rec = Record{ID: segments.Some(at), Messages: f.message[:]}
	}
	rec.Line = f.read
	return &Error{
		Place: f.object.placeOfEntry(), Err: err,
		IsRecord: !errors.As(err, new(damaged)) && !f.metadata.includes(markerType),
	}
}

// The numbers in front of the parts of an entry.
const (
	brokerMagic   = 0x0e02
	checksumMagic = 0x0e01
)

// The types of markers that end transactions. Others are about the broker.
const (
	markerCommit = 21
	markerAbort  = 22
)

// entry makes rec of an entry, unless it is a batch, of which the messages come next, or
// nothing that matters.
func (f *pulsarLedger) entry(b []byte, rec *Record) (isOne bool, err error) {
	payload, err := f.open(b)
	if err != nil {
		return false, damaged{err}
	}
	m := &f.metadata
	if m.text[producerName] == nil || !m.includes(sequenceID) || !m.includes(publishTime) {
		return false, errors.New("its metadata has no producer, sequence or publish time")
	}
	if producer := m.text[producerName]; string(producer) != f.producer {
		if !utf8.Valid(producer) {
			return false, errors.New("the name of its producer is not UTF-8")
		}
		f.producer = string(producer)
	}
	f.txn = segments.Null[segments.TxnID]{
		V: segments.TxnID{Most: m.number[txnMost], Least: m.number[txnLeast]}, Valid: m.includes(txnMost) && m.includes(txnLeast),
	}
	chunks := int64(m.number[numChunks])
	switch {
	case m.includes(markerType):
		return f.marker(rec)
	case m.includes(encryption):
		var key fields
		_ = key.decode(m.text[encryption], 0)
		return false, fmt.Errorf("it is encrypted, by the key %q; only a client that has it can read the value", key.text[1])
	case chunks > 1:
		var one *chunked
		if one, err = f.chunks.join(m, payload, f.object.position()); one == nil {
			return false, err
		}
		if payload = one.payload; one.isCut {
			missing := &MissingChunks{Count: one.count}
			if !one.hasBegin {
				missing.Before = f.first
			}
			*rec = Record{ID: segments.Some(f.object.position()), Missing: missing}
			return true, nil
		}
	}
	size := int64(uint32(m.number[uncompressed]))
	whole, err := f.inflater.inflate(pulsarCodecs, m.number[compression], payload, size)
	switch {
	case err != nil:
		return false, err
	case m.number[compression] != 0 && int64(len(whole)) != size:
		return false, fmt.Errorf("it holds %d bytes, and says %d", len(whole), size)
	case !m.includes(numMessages) || chunks > 1:
		return true, f.fill(rec, m, &entryFields, whole, f.object.position(), 1)
	}
	n := int64(m.number[numMessages])
	if n < 1 || n > math.MaxInt32 {
		return false, fmt.Errorf("it is a batch of %d messages", n)
	}
	f.batch, f.index, f.size = whole, 0, int32(n)
	return false, nil
}

// open reads the metadata of an entry, and returns its payload.
func (f *pulsarLedger) open(b []byte) (payload []byte, err error) {
	if len(b) >= 2 && binary.BigEndian.Uint16(b) == brokerMagic {
		if _, b, err = cut(b[2:]); err != nil {
			return nil, err
		}
	}
	if len(b) >= 6 && binary.BigEndian.Uint16(b) == checksumMagic {
		sum, want := crc32.Checksum(b[6:], castagnoli), binary.BigEndian.Uint32(b[2:])
		if sum != want {
			return nil, fmt.Errorf("it is corrupt: its CRC-32C is %08x, want %08x", sum, want)
		}
		b = b[6:]
	}
	said, payload, err := cut(b)
	if err != nil {
		return nil, err
	}
	return payload, f.metadata.decode(said, entryFields.properties)
}

// cut takes a part off b, which stands after its length.
func cut(b []byte) (part, rest []byte, err error) {
	if len(b) < 4 || int64(binary.BigEndian.Uint32(b)) > int64(len(b)-4) {
		return nil, nil, errors.New("a part of it is longer than what is left")
	}
	n := 4 + int(binary.BigEndian.Uint32(b))
	return b[4:n], b[n:], nil
}

// marker makes rec of a marker that ends a transaction.
func (f *pulsarLedger) marker(rec *Record) (isOne bool, err error) {
	kind := segments.KindCommit
	switch f.metadata.number[markerType] {
	case markerCommit:
	case markerAbort:
		kind = segments.KindAbort
	default:
		return false, nil
	}
	if !f.txn.Valid {
		return false, errors.New("it ends a transaction, and does not say which")
	}
	*rec = Record{ID: segments.Some(f.object.position()), Kind: kind, Txn: f.txn.V}
	return true, nil
}

// nextOfBatch makes rec of the next message of the batch, if there is one. Pulsar's own
// compaction leaves empty places in batches.
func (f *pulsarLedger) nextOfBatch(rec *Record) (isOne bool, err error) {
	m := &f.single
	for f.index < f.size {
		said, rest, err := cut(f.batch)
		if err == nil {
			err = m.decode(said, singleFields.properties)
		}
		size := m.number[payloadSize]
		if err == nil && (!m.includes(payloadSize) || size > uint64(len(rest))) {
			err = fmt.Errorf("it has %d bytes, and the batch has %d left", size, len(rest))
		}
		if err != nil {
			return false, fmt.Errorf("message %d of %d: %w", f.index, f.size, err)
		}
		if !m.includes(singleFields.sequence) {
			m.has |= 1 << singleFields.sequence
			m.number[singleFields.sequence] = f.metadata.number[sequenceID] + uint64(f.index)
		}
		f.batch = rest[size:]
		f.index++
		if f.index == f.size && len(f.batch) > 0 {
			return false, fmt.Errorf("%d bytes follow the last message of the batch", len(f.batch))
		}
		if m.number[compactedOut] == 0 {
			at := f.object.position()
			at.Batch = f.index - 1
			return true, f.fill(rec, m, &singleFields, rest[:size:size], at, f.size)
		}
	}
	return false, nil
}

// fill makes rec of a message at a place, in a batch of a size. What is said of it lies
// in the fields in.
func (f *pulsarLedger) fill(rec *Record, said *fields, in *messageFields, payload []byte, at segments.Position, size int32) error {
	m := &f.message[0]
	*m = segments.Message{
		Position: segments.None, BatchSize: size, Txn: f.txn, Producer: segments.Some(f.producer),
		PublishTime: segments.Millis(f.metadata.number[publishTime]), OrderingKey: said.text[in.orderingKey],
	}
	*rec = Record{ID: segments.Some(at), Messages: f.message[:]}
	if said.number[in.keyIsNull] == 0 {
		m.Key = said.text[in.key]
	}
	if m.Key != nil && said.number[in.keyIsBase64] != 0 {
		key, err := base64.StdEncoding.DecodeString(string(m.Key))
		if err != nil {
			return fmt.Errorf("its key is not the base64 that it says it is: %w", err)
		}
		m.Key = key
	}
	if said.number[in.isNull] == 0 {
		m.Value = notNil(payload) // nil would delete the key
	}
	if at := said.number[in.eventTime]; at != 0 {
		m.EventTime = segments.Some(segments.Millis(at))
	}
	if n := said.number[in.sequence]; said.includes(in.sequence) && n <= math.MaxInt64 {
		m.Sequence = segments.Some(int64(n))
	}
	if int64(len(said.properties))*propertyBytes > f.inflater.max {
		return errors.New("it has more properties than are allowed")
	}
	var bad error
	for _, b := range said.properties {
		var pair fields
		if err := pair.decode(b, 0); err != nil {
			return err
		}
		if !utf8.Valid(pair.text[1]) {
			bad = errors.New("the name of a property is not UTF-8")
		}
		m.Properties = append(m.Properties, segments.Property{Key: nameOf(pair.text[1]), Value: notNil(pair.text[2])})
	}
	return bad
}

func notNil(b []byte) []byte {
	if b == nil {
		return []byte{}
	}
	return b
}
