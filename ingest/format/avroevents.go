package format

import (
	"bytes"
	"encoding/json/jsontext"

	"github.com/ledgerfold/ledgerfold/ingest/schema"
	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/segments"
)

// avroEvents parses whole change events in Avro without the JSON of their envelopes. The numbers stay numbers. The texts, such as the op and the
// table, repeat in a few combinations. So they are parsed once, and recognized by their bytes after that.
type avroEvents struct {
	rows    schema.Selection // of each event
	members schema.Selection // of one with new texts; see eventParser.takeMembers
	known   []envelopeTexts

	times eventTimes // of the event that was parsed last
}

// envelopeTexts is one combination of texts.
type envelopeTexts struct {
	types     *declared.Type
	signature []byte // see schema.Selection

	op                        string
	snapshot, connector, file jsontext.Value
	table                     *table
}

// The paths of avroEvents.rows. Those of the texts follow.
const (
	avroBefore = iota
	avroAfter
	avroMade
	avroMadeNanos
	avroChanged
	avroMicros
	avroNanos
	avroLSN
	avroPos
	avroTexts
)

func newAvroEvents(s *Settings) *avroEvents {
	a := new(avroEvents)
	a.members.Paths = valuePaths(s)
	a.rows.Paths = [][]string{
		avroBefore: {"before"}, avroAfter: {"after"}, avroMade: {"ts_ms"}, avroMadeNanos: {"ts_ns"}, avroChanged: {"source", "ts_ms"},
		avroMicros: {"source", "ts_us"}, avroNanos: {"source", "ts_ns"}, avroLSN: {"source", "lsn"}, avroPos: {"source", "pos"},
		{"op"}, {"source", "snapshot"}, {"source", "connector"}, {"source", "name"}, {"source", "db"}, {"source", "schema"}, {"source", "table"},
	}
	if s.IsForEventOrder {
		a.rows.Paths = append(a.rows.Paths, []string{"source", "file"})
	}
	if s.Key == "" { // only a key is taken from the old row, and no field has this name
		a.rows.Paths[avroBefore] = []string{""}
	}
	a.rows.NumberPaths, a.rows.SignedPaths = avroTexts-avroMade, len(a.rows.Paths)-avroTexts
	return a
}

// parse completes the event of a parser, which has its key, and sets a.times. It reports false for an unusual or wrong value.
func (a *avroEvents) parse(p *eventParser, reader *schema.Reader, value []byte) (types *declared.Type, isRevised, ok bool) {
	decoded, ok := reader.Select(value, &a.rows)
	if !ok {
		return nil, false, false
	}
	e, texts := &p.event, a.textsOf(decoded.Types)
	if texts == nil {
		decoded, ok = reader.Select(value, &a.members)
		if !ok || !p.takeMembers(a.members.Values) {
			return nil, false, false
		}
		a.remember(decoded.Types, e)
		a.times = e.times()
		return decoded.Types, decoded.IsRevised, true
	}
	e.Op, e.Source.Snapshot, e.Source.Connector, e.table = texts.op, texts.snapshot, texts.connector, texts.table
	e.Source.File = texts.file
	e.Before, e.After = a.rows.Values[avroBefore], a.rows.Values[avroAfter]
	a.setTimes()
	hasRow := len(e.After) > 0 && e.After[0] != 'n'
	return decoded.Types, decoded.IsRevised, hasRow || e.Op == "d" // other members tell what an event without a row means
}

// textsOf returns the texts of the event that was selected last, or nil if they are new.
func (a *avroEvents) textsOf(types *declared.Type) *envelopeTexts {
	for i := range a.known {
		if t := &a.known[i]; t.types == types && bytes.Equal(t.signature, a.rows.Signature) {
			return t
		}
	}
	return nil
}

func (a *avroEvents) remember(types *declared.Type, e *event) {
	const mostKnown = 32
	if len(a.known) == mostKnown {
		a.known = a.known[:0]
	}
	a.known = append(a.known, envelopeTexts{
		types: types, signature: bytes.Clone(a.rows.Signature),
		op: e.Op, snapshot: bytes.Clone(e.Source.Snapshot), connector: bytes.Clone(e.Source.Connector), table: e.table,
		file: bytes.Clone(e.Source.File),
	})
}

// setTimes is envelope.times for the event that was selected last.
func (a *avroEvents) setTimes() {
	n, t := a.rows.Numbers, &a.times
	t.made.V, t.made.Valid = segments.Millis(max(n[avroMade], 0)), n[avroMade] >= 0
	t.changed.V, t.changed.Valid = segments.Millis(max(n[avroChanged], 0)), n[avroChanged] >= 0
	t.micros, t.nanos = n[avroMicros], n[avroNanos]
	t.madeNanos, t.lsn, t.pos = max(n[avroMadeNanos], 0), max(n[avroLSN], 0), max(n[avroPos], 0)
}
