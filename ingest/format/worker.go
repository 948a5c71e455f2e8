package format

import (
	"encoding/json/jsontext"

	"github.com/ledgerfold/ledgerfold/ingest/schema"
	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/decode/arena"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/segments"
)

// worker decodes records before it is their turn, on any goroutine; see decoding. Its results are valid until reset.
type worker struct {
	isOfLines bool
	schemas   *schemas      // nil without Avro and Protobuf
	events    *eventDecoder // nil without change events

	avro   *avroEvents // nil unless the values are whole events with schemas
	sorter keySorter
	notes  Record // takes what schemas says about a message
	memory arena.Of[byte]
	size   int // of the results
}

// decoded is what a worker has made of a record with one message.
type decoded struct {
	ok     bool // false: the record must be decoded in its turn
	change      // only has the message, unless the record is a change event
	types  *declared.Type

	isRevised, hasTypedKey bool
}

// workerBytes bounds the memory of a worker. It takes no larger record, and no more records once its results are so large.
const workerBytes = 1 << 20

func newWorker(s *Settings) *worker {
	w := &worker{isOfLines: s.Name == Debezium}
	if s.Schemas != nil {
		w.schemas = newSchemas(s)
		w.schemas.reader = w.schemas.reader.Ahead(workerBytes)
		w.schemas.keyOf = w.decodedKey
	}
	if s.HasEvents() {
		w.events = newEventDecoder(s)
	}
	if s.Schemas != nil && s.HasEvents() && !s.Unwrapped {
		w.avro = newAvroEvents(s)
	}
	return w
}

func (w *worker) reset() {
	w.memory.Reset()
	w.size = 0
}

func (w *worker) decode(p *pending) {
	d := &p.decoded
	*d = decoded{types: p.Types, isRevised: p.IsRevised, hasTypedKey: record.NotesOf(&p.Record).HasTypedKeys}
	switch {
	case w.size > workerBytes:
	case w.isOfLines:
		d.message = lineMessage
		d.ok = w.events.scanLine(p.Text) && w.events.interpret(&d.change) == nil
	case len(p.Messages) == 1:
		d.ok = w.decodeMessage(d, &p.Messages[0])
	}
	if d.ok {
		d.message.Key, d.message.Value, d.oldKey = w.keep(d.message.Key), w.keep(d.message.Value), w.keep(d.oldKey)
	}
}

// decodeMessage reports whether it has decoded a message. The result is valid until the next call.
func (w *worker) decodeMessage(d *decoded, m *segments.Message) bool {
	d.message = *m
	if w.schemas != nil {
		return w.withSchema(d)
	}
	return w.events.decode(&d.change) == nil
}

// keep copies bytes out of the memory that a decoder reuses.
func (w *worker) keep(b []byte) []byte {
	w.size += len(b)
	return w.memory.Clone(b)
}

// withSchema decodes a message of Avro or Protobuf.
func (w *worker) withSchema(d *decoded) bool {
	rec, m := &w.notes, &d.message
	rec.Types, rec.IsRevised, record.NotesOf(rec).HasTypedKeys = nil, false, false
	w.schemas.json.made = w.schemas.json.made[:0]
	header := takeHeader(m, schema.ValueHeader)
	if w.schemas.decodeKey(rec, m) != nil {
		return false
	}
	if e := w.events; w.avro != nil && header == nil && len(m.Value) > 0 && e.parseKey(m.Key) == nil {
		if types, isRevised, ok := w.avro.parse(&e.eventParser, &w.schemas.reader, m.Value); ok {
			d.types, d.isRevised = types, d.isRevised || rec.IsRevised || isRevised
			return e.interpretAt(&d.change, &w.avro.times) == nil
		}
	}
	err := w.schemas.decodeValue(rec, m, header)
	d.types, d.isRevised, d.hasTypedKey = rec.Types, d.isRevised || rec.IsRevised, record.NotesOf(rec).HasTypedKeys
	return err == nil && (w.events == nil || w.events.decode(&d.change) == nil)
}

// decodedKey is jsonText.key for compact JSON.
func (w *worker) decodedKey(key jsontext.Value) ([]byte, error) {
	if key.Kind() == '0' {
		return key, nil
	}
	if sorted, ok := w.sorter.sort(key); ok {
		return sorted, nil
	}
	return w.schemas.json.key(key)
}
