package format

import (
	"encoding/json/jsontext"
	"errors"
	"io"

	"github.com/ledgerfold/ledgerfold/ingest/schema"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/util/ahead"
	"github.com/ledgerfold/ledgerfold/segments"
)

// decoding is a layer over a format whose messages have schemas or are change events.
//
// Workers decode most records ahead of their turn, on several cores. The rest are decoded in their turn, by the same
// decoders: batches, large records, bad records, and those that need the registry or depend on earlier keys. All state
// is changed in turn, so results do not depend on the number of cores.
type decoding struct {
	ahead  readAhead
	pieces *Fetched // nil, unless that is the input

	isOfLines bool
	schemas   *schemas // nil without Avro and Protobuf
	events    *events  // nil without change events

	message     [1]segments.Message
	hasAccepted bool // what a worker has made of the last record
}

// newDecoding decodes the records that a format reads from in.
func newDecoding(records format, in io.Reader, s *Settings) *decoding {
	f := &decoding{isOfLines: s.Name == Debezium}
	if s.Schemas != nil {
		f.schemas = newSchemas(s)
	}
	if s.HasEvents() {
		f.events = newEvents(s)
	}
	f.ahead = readAhead{in: records, pool: ahead.NewPool[*chunk](), newWorker: func() *worker { return newWorker(s) }}
	// The next line of a pipe may take hours, for which those before it must not wait.
	if s.Name == KafkaLog || sectionOf(in) != nil && (s.Name == Debezium || s.Unit() == Offsets) {
		f.ahead.maxChunks = chunksAhead()
	}
	if f.pieces, _ = in.(*Fetched); f.pieces != nil {
		f.ahead.in, f.pieces.drop = fetchedFormat{Fetched: f.pieces, isAhead: true}, f.ahead.drop
	}
	return f
}

func (f *decoding) Next(rec *Record) error {
	p, err := f.next()
	for f.pieces != nil && !f.pieces.keeps(&p.Record, err) {
		p, err = f.next()
	}
	f.hasAccepted = p.decoded.ok && f.accept(rec, p)
	if f.hasAccepted {
		return nil
	}
	*rec = p.Record
	if err != nil || rec.Kind.IsMarker() {
		return err
	}
	return f.decodeInTurn(rec)
}

func (f *decoding) next() (*pending, error) {
	if f.pieces != nil && f.pieces.isSeeking {
		return f.ahead.takeLast()
	}
	return f.ahead.next()
}

// accept sets rec to what a worker has decoded, and reports whether that is right after the records so far.
func (f *decoding) accept(rec *Record, p *pending) bool {
	if f.schemas != nil && !f.schemas.reader.Agrees(p.Messages[0].Key, headerOfName(&p.Messages[0], schema.KeyHeader)) {
		return false
	}
	d := &p.decoded
	f.message[0] = d.message
	*rec = p.Record
	rec.Messages, rec.Types, rec.IsRevised, record.NotesOf(rec).HasTypedKeys = f.message[:], d.types, d.isRevised, d.hasTypedKey
	if f.schemas != nil {
		f.schemas.noteMeaning(rec)
	}
	return f.events == nil || f.events.accept(rec, &d.change)
}

func (f *decoding) decodeInTurn(rec *Record) error {
	if f.isOfLines {
		f.message[0] = lineMessage
		f.message[0].Key, f.message[0].Value = splitLine(rec.Text, f.events.decoder.isUnwrapped)
		rec.Messages = f.message[:]
		rec.WasBad = hasNonFinite(rec.Text)
		if key := f.message[0].Key; rec.WasBad && len(key) > 0 && !jsontext.Value(key).IsValid() {
			return Lines.BadRecord(rec, errors.New("the key has NaN or Infinity"))
		}
	}
	if f.schemas != nil {
		if err := f.schemas.decodeRecord(rec); err != nil {
			return err
		}
	}
	if f.events == nil {
		return nil
	}
	return f.events.decode(rec)
}

func (f *decoding) close() { f.ahead.close() }
