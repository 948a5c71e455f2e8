package schema

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

// The headers in which a serializer can name a schema, instead of in the first bytes of the data.
const (
	KeyHeader   = "__key_schema_id"
	ValueHeader = "__value_schema_id"
)

// Reader decodes the messages of one input, on one goroutine.
type Reader struct {
	Decoder *Decoder
	Style   Style

	// Earlier returns some keys that earlier inputs have added, as they are stored. It is called at most once,
	// for a key that can be read in two ways. It may be nil.
	Earlier func() ([][]byte, error)

	key, value writer
	recent     [4]recent // schemas, without the lock of the Decoder
	isAhead    bool

	// What the keys were so far: binary without a schema, or anything else.
	hasBinaryKeys, hasOtherKeys bool
	wasUnframed                 bool // a doubtful key of this input had no schema
}

type recent struct {
	id schemaID
	decoder
}

// Decoded is a key or a value. Its bytes are valid until the Reader decodes the next one of its kind.
type Decoded struct {
	JSON  []byte         // compact; nil for a key without a schema
	Bare  []byte         // not nil if the schema is "bytes", and these are to be stored instead of the JSON
	Types *declared.Type // the same pointer for the same schema; nil if there are none

	// IsRevised says that release 0.2.0 makes other JSON of the same data, or that another Style does.
	IsRevised bool
}

// Value decodes a value. The header is its ValueHeader, or nil. The error is ErrData if the value is at fault.
func (r *Reader) Value(data, header []byte) (Decoded, error) {
	r.value.reset(&r.Style)
	d, err := r.decode(&r.value, data, header)
	if r.Style.BytesByContent {
		d.Bare = nil
	}
	return d, err
}

// Key decodes a key, if it has a schema. The header is its KeyHeader, and value that of its message; both may be nil.
func (r *Reader) Key(data, header, value []byte) (d Decoded, err error) {
	r.key.resetForKey(&r.Style)
	id, _, _ := readID(data)
	switch {
	case r.Decoder.file != nil:
		return d, nil
	case header == nil && id.number == 0:
		r.hasBinaryKeys = r.hasBinaryKeys || isBinary(data)
		return d, nil
	case r.isAhead:
		if d, err = r.decode(&r.key, data, header); d.Bare != nil {
			return Decoded{}, errNotAhead
		}
	case header == nil && isDoubtful(data, id):
		d, err = r.doubtfulKey(data, id, value)
	default:
		d, err = r.decode(&r.key, data, header)
	}
	if err == nil && d.Bare != nil && r.Style.BytesByContent {
		if err = r.recall(); !r.hasBinaryKeys { // the topic has such keys as base64
			d.Bare = nil
		}
	}
	r.hasOtherKeys = r.hasOtherKeys || d.JSON != nil
	return d, err
}

// isDoubtful reports whether a key that begins with an id is one for doubtfulKey.
func isDoubtful(key []byte, id schemaID) bool {
	return len(key) == 8 || len(key) == 16 || id.number >= 1<<24
}

// isBinary reports whether a key is no text, and so no decoded one.
func isBinary(key []byte) bool { return len(key) > 0 && key[0] == 0 || !utf8.Valid(key) }

// recall learns what the keys of earlier inputs are.
func (r *Reader) recall() error {
	if r.Earlier == nil {
		return nil
	}
	keys, err := r.Earlier()
	for _, key := range keys {
		r.hasBinaryKeys, r.hasOtherKeys = r.hasBinaryKeys || isBinary(key), r.hasOtherKeys || !isBinary(key)
	}
	r.Earlier = nil
	return err
}

// doubtfulKey decodes a key that begins like one with a schema, and may be a number, a UUID or a hash: a long from
// 16,777,216 on has a zero and four bytes that look like an id. The same key must get the same answer each
// time, so the other keys of the topic count before the registry, which gets new schemas.
func (r *Reader) doubtfulKey(data []byte, id schemaID, value []byte) (Decoded, error) {
	if err := r.recall(); err != nil {
		return Decoded{}, err
	}
	// Binary keys can also be decoded ones of the schema "bytes". So the registry is asked until one was not.
	if r.wasUnframed && !r.hasOtherKeys {
		return Decoded{}, nil
	}
	d, err := r.decode(&r.key, data, nil)
	switch isWrong := errors.Is(err, ErrData) || errors.Is(err, errUnreadable); {
	case isWrong && value == nil && r.hasOtherKeys && !r.hasBinaryKeys:
		return d, err // no value shows that this is the right registry, and the delete would miss its key
	case isWrong:
	case err != nil:
		return d, err
	case r.hasBinaryKeys && !r.hasOtherKeys && d.Bare == nil:
	default:
		if is, err := r.isSchemaOfKeys(id, d, value); is || err != nil {
			return d, err
		}
	}
	r.hasBinaryKeys, r.wasUnframed = true, true
	return Decoded{}, nil
}

// isSchemaOfKeys reports whether the keys of such values may have a schema. By default, serializers register
// their schemas under the subjects TOPIC-key and TOPIC-value.
func (r *Reader) isSchemaOfKeys(id schemaID, key Decoded, value []byte) (bool, error) {
	if r.hasOtherKeys && !r.hasBinaryKeys {
		return true, nil
	}
	valueID, _, _ := readID(value)
	ofKey, err := r.Decoder.subjectsOf(id.number)
	if err != nil || len(ofKey) == 0 {
		return id != valueID || key.JSON[0] != '{', err
	}
	ofValue, err := r.Decoder.subjectsOf(valueID.number)
	isOfValues := func(subject string) bool { return strings.HasSuffix(subject, "-value") }
	return slices.ContainsFunc(ofKey, func(subject string) bool {
		if topic, ok := strings.CutSuffix(subject, "-key"); ok && !r.hasOtherKeys && slices.ContainsFunc(ofValue, isOfValues) {
			return slices.Contains(ofValue, topic+"-value")
		}
		return !isOfValues(subject)
	}), err
}

// decode writes data, whose schema is that of the file, or is named by the header, or else by its first bytes.
func (r *Reader) decode(w *writer, data, header []byte) (_ Decoded, err error) {
	if r.Decoder.file != nil {
		return w.result(r.Decoder.file.decode(w, data, nil))
	}
	frame := &data
	if header != nil {
		frame = &header
	}
	id, rest, ok := readID(*frame)
	if !ok || header == nil && id.number == 0 { // serializers write a GUID only into a header
		return Decoded{}, fmt.Errorf("%w: it does not begin with the id of one", ErrData)
	}
	schema, err := r.schema(id)
	if err != nil {
		return Decoded{}, err
	}
	var index []int
	if _, isProtobuf := schema.(*protobuf); isProtobuf {
		if index, rest, err = readIndex(rest); err != nil {
			return Decoded{}, err
		}
	}
	*frame = rest
	d, err := w.result(schema.decode(w, data, index))
	if err != nil {
		err = fmt.Errorf("schema %s: %w", id, err)
	}
	return d, err
}

// schema returns a schema of the registry.
func (r *Reader) schema(id schemaID) (decoder, error) {
	for i := range r.recent {
		if known := &r.recent[i]; known.id == id && known.decoder != nil {
			return known.decoder, nil
		}
	}
	d, err := r.Decoder.schema(id, !r.isAhead)
	if err != nil {
		return nil, err
	}
	copy(r.recent[1:], r.recent[:])
	r.recent[0] = recent{id, d}
	return d, nil
}

// result is what a decoder has written, which has returned these types.
func (w *writer) result(types *declared.Type) (Decoded, error) {
	if !w.fits(0) {
		return Decoded{}, w.err
	}
	return Decoded{JSON: w.out, Bare: w.bare, Types: types, IsRevised: w.isRevised || w.bare != nil}, nil
}

// schemaID names a schema in a registry: by its number, or if that is 0 by its GUID.
type schemaID struct {
	number int
	guid   [16]byte
}

func (id schemaID) String() string {
	if id.number > 0 {
		return strconv.Itoa(id.number)
	}
	return strings.Trim(string(jsonvalue.AppendUUID(nil, id.guid[:])), `"`)
}

// readID reads a zero and a positive number of 32 bits, or a one and a GUID.
func readID(data []byte) (id schemaID, rest []byte, ok bool) {
	switch {
	case len(data) >= 5 && data[0] == 0:
		id.number = max(0, int(int32(binary.BigEndian.Uint32(data[1:]))))
		return id, data[5:], id.number > 0
	case len(data) >= 17 && data[0] == 1:
		return schemaID{guid: [16]byte(data[1:])}, data[17:], true
	}
	return id, nil, false
}

// readIndex reads which message of a Protobuf schema follows: a count, and so many numbers. The first message
// is a zero alone.
func readIndex(data []byte) (index []int, rest []byte, err error) {
	next := func() int {
		v, n := binary.Varint(data)
		if n <= 0 || v < 0 || v > 1<<16 {
			err = fmt.Errorf("%w: after its id it has no number of a message", ErrData)
			return 0
		}
		data = data[n:]
		return int(v)
	}
	count := next()
	if count == 0 {
		return []int{0}, data, err
	}
	for ; count > 0 && err == nil; count-- {
		index = append(index, next())
	}
	return index, data, err
}
