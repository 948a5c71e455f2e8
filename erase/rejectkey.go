package erase

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strconv"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/reading"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/internal/value/keyspell"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// keyReader finds the keys that the rejects of a topic would have had, by how the topic reads its inputs.
type keyReader struct {
	memory     reading.Memory
	candidates func([]byte) [][]byte
}

// newKeyReader returns the reader for the topic called name, which may have been deleted.
func newKeyReader(ctx context.Context, sibling *manifest.Topic, name string) (*keyReader, error) {
	r := &keyReader{memory: reading.Memory{Late: true}, candidates: keyspell.Spelling{}.Candidates}
	var m *manifest.Manifest
	t, err := sibling.Sibling(ctx, name)
	if err == nil {
		m, err = t.Latest(ctx)
	}
	if errors.Is(err, manifest.ErrTopicNotFound) || errors.Is(err, manifest.ErrTopicName) {
		return r, nil
	}
	if err == nil {
		r.memory, err = reading.Of(ctx, m)
	}
	if err == nil {
		r.candidates, err = reading.Candidates(ctx, t, m)
	}
	if err != nil {
		return nil, err
	}
	return r, nil
}

// keysOf returns what the key of a reject may be. isCertain says that it is no other.
func (r *keyReader) keysOf(m *segments.Message) (keys [][]byte, isCertain bool) {
	if m.Key != nil {
		if !r.memory.Decodes() {
			return [][]byte{m.Key}, !r.memory.Late
		}
		keys = r.keysInValue(m.Value)
		var connect struct{ Schema, Payload json.RawMessage }
		if json.Unmarshal(m.Key, &connect) == nil && connect.Schema != nil && connect.Payload != nil {
			return append(keys, r.candidates(connect.Payload)...), false
		}
		return append(keys, r.candidates(m.Key)...), false // the key may also have come from the value
	}
	// A NaN or a lone surrogate may be why the record was rejected, and does not hide its key.
	object, ok := new(jsonscan.Lenient).Split(m.Value)
	value := jsonscan.AppendStrict(nil, object)
	var members map[string]json.RawMessage
	if !ok || json.Unmarshal(value, &members) != nil {
		return nil, false
	}
	for _, way := range r.memory.Ways {
		// Nothing is read but the key, since the rest may be why the record was rejected.
		s := format.Settings{Key: way.Key, KeySpelling: r.memory.Spelling, Partial: true}
		if way.Format == format.Debezium {
			s.Name, s.Unwrapped = way.Format, way.Unwrapped
		} else if way.Key == "" {
			continue
		}
		if read, ok := firstMessage(value, s); ok && read.Key != nil {
			return r.candidates(read.Key), true
		}
	}
	if members["value"] == nil && members["value_base64"] == nil {
		return nil, false
	}
	// A message line, or a record of a dump.
	maps.DeleteFunc(members, func(name string, _ json.RawMessage) bool { return name != "key" && name != "key_base64" })
	members["value"] = json.RawMessage(`""`)
	line, _ := json.Marshal(members)
	read, _ := firstMessage(line, format.Settings{})
	return [][]byte{read.Key}, false
}

// keysInValue returns what the key of a rejected message may be if the topic takes its keys from values, or else nil.
func (r *keyReader) keysInValue(value []byte) [][]byte {
	for _, way := range r.memory.Ways {
		if way.Key == "" || way.Value == format.Debezium || way.Format == format.Debezium {
			continue
		}
		if read, ok := firstMessage(value, format.Settings{Key: way.Key, KeySpelling: r.memory.Spelling}); ok && read.Key != nil {
			return r.candidates(read.Key)
		}
	}
	return nil
}

// isEncodedIn reports whether a key in Avro or Protobuf can have all values of a decoded key. Its schema is not
// known here. But both write a text as it is, and a whole number as a varint.
func isEncodedIn(encoded, key []byte) bool {
	for _, value := range valuesOf(key) {
		text := string(value)
		_ = json.Unmarshal(value, &text)
		n, err := strconv.ParseInt(text, 10, 64)
		isNumber := err == nil && (bytes.Contains(encoded, binary.AppendVarint(nil, n)) || bytes.Contains(encoded, binary.AppendUvarint(nil, uint64(n))))
		if !isNumber && !bytes.Contains(encoded, []byte(text)) {
			return false
		}
	}
	return true
}

// valuesOf returns the values of a composite key as JSON, or else the key.
func valuesOf(key []byte) (values [][]byte) {
	var members map[string]json.RawMessage
	if json.Unmarshal(key, &members) != nil || len(members) == 0 {
		return [][]byte{key}
	}
	for _, name := range slices.Sorted(maps.Keys(members)) {
		values = append(values, members[name])
	}
	return values
}

// firstMessage reads a text as ingest does.
func firstMessage(text []byte, s format.Settings) (segments.Message, bool) {
	r, err := format.Open(bytes.NewReader(text), s)
	if err != nil {
		return segments.Message{}, false
	}
	defer r.Close()
	var rec format.Record
	if r.Next(&rec) != nil || len(rec.Messages) == 0 {
		return segments.Message{}, false
	}
	return rec.Messages[0].Clone(), true
}
