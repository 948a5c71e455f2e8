package format

import (
	"bytes"
	"encoding/binary"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"maps"
	"math"
	"strconv"

	"github.com/ledgerfold/ledgerfold/ingest/schema"
	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/segments"
	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

// PulsarSchema is a version of a schema, as a broker has it.
type PulsarSchema struct {
	Type       string // as Pulsar's SchemaType names it: AVRO, JSON, KEY_VALUE, STRING, INT64 and so on
	Definition []byte
	Properties map[string]string
}

// ChangesBytes reports whether keys or values are stored otherwise than they were sent, in a topic that already has
// undecoded messages. Such a topic leaves native Protobuf as it is.
func (s PulsarSchema) ChangesBytes() bool {
	return s.Type == "AVRO" || s.Type == "KEY_VALUE" || pulsarSizes[s.Type] > 0
}

func (s PulsarSchema) equals(other PulsarSchema) bool {
	return s.Type == other.Type && bytes.Equal(s.Definition, other.Definition) && maps.Equal(s.Properties, other.Properties)
}

// pulsarDecoder decodes the messages of one PulsarSchema. Avro and native Protobuf become JSON, and numbers become text. All else
// stays as it is.
type pulsarDecoder struct {
	key, value pulsarPart
	isInline   bool  // the payload has the key, too
	err        error // why the schema cannot be used
	binary     *schemas
}

// pulsarPart is the schema of keys or of values.
type pulsarPart struct {
	kind  string
	types *declared.Type // of JSON; may be nil
	text  []byte         // of the last number
}

const nativeProtobuf = "PROTOBUF_NATIVE"

// isBinary reports whether the part is decoded by package schema.
func (p *pulsarPart) isBinary() bool { return p.kind == "AVRO" || p.kind == nativeProtobuf }

// Binary keys and values are decoded as if a registry had their schemas under these ids.
var pulsarKeyID, pulsarValueID = []byte{0, 0, 0, 0, 1}, []byte{0, 0, 0, 0, 2}

func newPulsarDecoder(of PulsarSchema, s *Settings) *pulsarDecoder {
	d := &pulsarDecoder{value: pulsarPart{kind: of.Type}}
	keyText, valueText := []byte(nil), of.Definition
	if of.Type == "KEY_VALUE" {
		d.key.kind, d.value.kind = of.Properties["key.schema.type"], of.Properties["value.schema.type"]
		d.isInline = of.Properties["kv.encoding.type"] != "SEPARATED"
		if len(of.Definition) > 0 {
			var err error
			if keyText, valueText, err = splitKeyValue(of.Definition); err != nil {
				d.err = fmt.Errorf("its schema: %w", err)
			}
		}
	}
	if d.value.kind == "JSON" {
		types, _ := schema.AvroTypes(string(valueText)) // old clients and connectors define JSON in other ways, or not at all
		if types != nil && types.Kind == declared.Struct {
			d.value.types = new(typeOfPlainJSON(*types))
		}
	}
	registered := *s
	registered.Schemas = schema.Registered(func(id int) (schema.Text, error) {
		if id == int(pulsarKeyID[4]) {
			return schema.Text{Type: d.key.kind, Text: string(keyText)}, nil
		}
		return schema.Text{Type: d.value.kind, Text: string(valueText)}, nil
	})
	registered.EarlierKeys = nil
	d.binary = newSchemas(&registered)
	return d
}

// setVersion tells a decoder the place of its schema among those of the topic, from 0 on.
func (f pulsarLive) setVersion(d *pulsarDecoder, number uint64) {
	d.binary.id, d.binary.digestAt = int(min(number, math.MaxInt32-1))+1, f.digestAt
}

// digestAt is an evolution.Schema.DigestAt for the ids of setVersion.
func (f pulsarLive) digestAt(id int) (uint32, error) {
	found, err := f.Schema(binary.BigEndian.AppendUint64(nil, uint64(id-1)))
	if errors.Is(err, schema.ErrData) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	d := newPulsarDecoder(found, f.settings)
	if d.value.kind != "AVRO" {
		return 0, nil
	}
	return d.binary.reader.Decoder.Digest(int(pulsarValueID[4]))
}

// typeOfPlainJSON returns the part of a type that holds for Pulsar's JSON. Its schema has the notation of Avro, but each
// client writes times, decimals and bytes in its own way.
func typeOfPlainJSON(t declared.Type) declared.Type {
	switch t.Kind {
	case declared.Boolean, declared.Int, declared.Long, declared.Float, declared.Double, declared.String:
		return t
	case declared.Struct, declared.List, declared.Map:
		plain := declared.Type{Kind: t.Kind}
		for _, f := range t.Fields {
			f.Type = typeOfPlainJSON(f.Type)
			plain.Fields = append(plain.Fields, f)
		}
		return plain
	}
	return declared.Type{}
}

// splitKeyValue reads two parts, each behind its length. The length -1 stands for null.
func splitKeyValue(b []byte) (key, value []byte, err error) {
	for _, part := range []*[]byte{&key, &value} {
		if bytes.HasPrefix(b, []byte{0xff, 0xff, 0xff, 0xff}) {
			b = b[4:]
			continue
		}
		*part, b, err = cut(b)
		if err != nil {
			return nil, nil, fmt.Errorf("it is no pair of a key and a value: %w", err)
		}
	}
	if len(b) > 0 {
		return nil, nil, fmt.Errorf("it is no pair of a key and a value: %d bytes follow them", len(b))
	}
	return key, value, nil
}

// decode replaces the key and the value of a record with one message. They are valid until the next call.
func (d *pulsarDecoder) decode(rec *Record) (err error) {
	if d.err != nil {
		return d.err
	}
	m := &rec.Messages[0]
	d.binary.json.reset(nil, anyNames)
	rec.HasSchema = d.key.isBinary() || d.value.isBinary()
	if d.isInline && len(m.Value) == 0 {
		d.binary.deleteIfEmpty(m) // its key is that of the message
		return nil
	}
	if d.isInline {
		m.Key, m.Value, err = splitKeyValue(m.Value)
		if err != nil {
			return err
		}
	}
	if err := d.decodeKey(rec, m); err != nil {
		return fmt.Errorf("key: %w", err)
	}
	switch {
	case d.value.kind == nativeProtobuf:
		// A producer may mean either. The row can be undone, so it is kept.
		mayBeDelete := isEmpty(m.Value) && m.Key != nil && !d.isInline && !d.binary.emptyDeletes
		if mayBeDelete {
			rec.Unsure = "an empty payload was stored as a Protobuf message with default values, but Pulsar's compaction takes it for a delete; " +
				"if it is one, set empty_is_tombstone=true, and otherwise name the .proto file in the option schema"
		}
		return d.binary.decodeValue(rec, m, pulsarValueID)
	case len(m.Value) == 0:
		record.NotesOf(rec).MayBeEmpty = d.value.kind == "STRING"
		if d.value.kind == "AVRO" || d.value.kind == "JSON" || pulsarSizes[d.value.kind] > 0 {
			d.binary.deleteIfEmpty(m)
		}
	case d.value.kind == "AVRO":
		return d.binary.decodeValue(rec, m, pulsarValueID)
	case d.value.kind == "JSON":
		rec.Types = d.value.types
	default:
		m.Value, err = d.value.textOf(m.Value)
	}
	return err
}

func (d *pulsarDecoder) decodeKey(rec *Record, m *segments.Message) (err error) {
	switch {
	case m.Key == nil:
	case d.key.isBinary():
		key, err := d.binary.reader.Key(m.Key, pulsarKeyID, nil)
		if err != nil {
			return err
		}
		return d.binary.setKey(rec, m, &key)
	case d.key.kind == "JSON":
		if !jsontext.Value(m.Key).IsValid() {
			return errors.New("it is no JSON")
		}
		return d.binary.setKey(rec, m, &schema.Decoded{JSON: bytes.TrimSpace(m.Key)})
	default:
		m.Key, err = d.key.textOf(m.Key)
	}
	return err
}

// pulsarSizes has the bytes of the types that are one big-endian number. Times count milliseconds.
var pulsarSizes = map[string]int{
	"BOOLEAN": 1, "INT8": 1, "INT16": 2, "INT32": 4, "INT64": 8, "FLOAT": 4, "DOUBLE": 8, "DATE": 8, "TIME": 8, "TIMESTAMP": 8,
}

// fitsAsText reports whether data has the size of the part's binary number, but is also JSON, as the text 1234 is for INT32.
func (p *pulsarPart) fitsAsText(data []byte) bool {
	return len(data) > 0 && len(data) == pulsarSizes[p.kind] && jsontext.Value(data).IsValid()
}

// textOf returns a number as text, and the data of any other type as it is.
func (p *pulsarPart) textOf(data []byte) ([]byte, error) {
	size, isNumber := pulsarSizes[p.kind]
	if !isNumber {
		return data, nil
	}
	if len(data) != size {
		return nil, fmt.Errorf("it has %d bytes, and its schema %s has %d", len(data), p.kind, size)
	}
	var padded [8]byte
	copy(padded[:], data)
	n := int64(binary.BigEndian.Uint64(padded[:])) >> (64 - 8*size)
	switch p.kind {
	case "BOOLEAN":
		p.text = strconv.AppendBool(p.text[:0], n != 0)
	case "FLOAT":
		p.text = jsonvalue.AppendFloat(p.text[:0], float64(math.Float32frombits(uint32(n))), 32)
	case "DOUBLE":
		p.text = jsonvalue.AppendFloat(p.text[:0], math.Float64frombits(uint64(n)), 64)
	default:
		p.text = strconv.AppendInt(p.text[:0], n, 10)
	}
	return p.text, nil
}
