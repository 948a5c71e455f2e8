package format

import (
	"io"

	"github.com/ledgerfold/ledgerfold/ingest/schema"
	"github.com/ledgerfold/ledgerfold/segments"
)

// decoding is a layer over a format whose messages have schemas or are change events. A record takes one of two ways:
//
//	a shortcut    ordinary records, on any core, in one pass
//	the layers    all others, in their turn: pairs, schemas, events
//
// The layers define what a record means, make all errors, and hold all that depends on earlier records. A shortcut
// makes the same message or declines. So results do not depend on the number of cores.
type decoding struct {
	ahead  readAhead
	pieces *Fetched // nil, unless that is the input

	declined declined
	layers   format
	schemas  *schemas // nil if there is no such layer
	events   *events

	message [1]segments.Message
	table   *table // of the last event of a shortcut
}

// declined gives the layers a record that is already in their argument.
type declined struct{ err error }

func (d *declined) Next(*Record) error { return d.err }

// newDecoding decodes the records that a format reads from in.
func newDecoding(records format, in io.Reader, s *Settings) *decoding {
	f := new(decoding)
	if f.layers = &f.declined; s.Name == Debezium {
		f.layers = &pairs{format: f.layers, isUnwrapped: s.Unwrapped}
	}
	if s.Schemas != nil {
		f.schemas = newSchemas(f.layers, s)
		f.layers = f.schemas
	}
	if s.hasEvents() {
		f.events = newEvents(f.layers, s)
		f.layers = f.events
	}
	f.ahead = readAhead{in: records, newShortcut: func() *shortcut { return newShortcut(s) }}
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
	p, err := f.ahead.next()
	for f.pieces != nil && !f.pieces.keeps(&p.Record, err) {
		p, err = f.ahead.next()
	}
	if *rec = p.Record; !p.decoded.ok || f.schemas != nil && !f.agrees(rec.Messages[0]) {
		f.declined.err = err
		return f.layers.Next(rec)
	}
	d := &p.decoded
	f.message[0] = d.message
	rec.Messages, rec.Types, rec.IsRevised, rec.hasTypedKeys = f.message[:], d.types, d.isRevised, d.hasTypedKey
	if f.events != nil {
		f.noteEvent(rec, d)
	}
	return nil
}

// agrees reports whether the keys so far say that a shortcut has read the key of a message in the right way.
func (f *decoding) agrees(m segments.Message) bool {
	return f.schemas.reader.Agrees(m.Key, takeHeader(&m, schema.KeyHeader))
}

// noteEvent completes the record of an event, and tells the layer what it would have learnt from it.
func (f *decoding) noteEvent(rec *Record, d *decoded) {
	e := f.events
	if w := d.wrapper; w != nil && w.schema != nil {
		if w.types == nil {
			_, _ = e.schema.Plain(w.schema, null) // the shortcut has read it
			w.types = e.schema.Types()
		}
		rec.Types = w.types
	}
	if d.table != f.table && d.table != nil {
		e.see(*d.table)
		f.table = d.table
	}
	if len(e.vanished) > 0 {
		delete(e.vanished, string(d.message.Key))
	}
	e.marksDeletes = e.marksDeletes || d.marksDeletes
	if rec.Order, rec.Unsent, rec.hasTypedKeys = d.order, d.unsent, !e.keysAsWritten; !e.isUnwrapped {
		rec.Types = rowType(rec.Types)
	}
}

func (f *decoding) close(warn func(string)) {
	if f.ahead.drop(); f.events != nil {
		f.events.vanished.warn(warn)
	}
}
