package brokertest

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/wire"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Message is what a producer sends. A nil Key is none, and a nil Value is null.
type Message struct {
	Key, Value []byte
	Properties map[string]string

	sequence segments.Null[int64] // in a batch whose sequence ids have gaps
}

// Text returns a message. The value "-" stands for null.
func Text(key, value string) Message {
	if value == "-" {
		return Message{Key: []byte(key)}
	}
	return Message{Key: []byte(key), Value: []byte(value)}
}

// Entry is a message, a batch or a chunk before it is sent. Its producer fills in the rest of its metadata.
type Entry struct {
	metadata wire.Fields
	payload  []byte
	messages int
	key      []byte // by which a compaction keeps it
	isDelete bool
	isOpen   bool
}

// Single returns the entry of one message.
func Single(m Message) Entry {
	e := Entry{payload: m.Value, messages: 1, key: m.Key, isDelete: len(m.Value) == 0}
	e.metadata = e.metadata.WithBool(25, m.Value == nil)
	if m.Key != nil {
		e.metadata = e.metadata.WithBytes(6, m.Key)
	}
	e.metadata = withProperties(e.metadata, 4, m.Properties)
	return e
}

// Batch returns the entry of several messages.
func Batch(messages ...Message) Entry {
	e := Entry{metadata: wire.Fields(nil).WithInt(11, int64(len(messages))), messages: len(messages)}
	for _, m := range messages {
		single := wire.Fields(nil).WithInt(3, int64(len(m.Value))).WithBool(9, m.Value == nil)
		if m.Key != nil {
			single = single.WithBytes(2, m.Key)
		}
		if m.sequence.Valid {
			single = single.WithInt(8, m.sequence.V)
		}
		e.payload = slices.Concat(e.payload, withLength(withProperties(single, 1, m.Properties)), m.Value)
	}
	return e
}

func withProperties(to wire.Fields, field int, properties map[string]string) wire.Fields {
	for _, name := range slices.Sorted(maps.Keys(properties)) {
		to = to.WithBytes(field, wire.Fields(nil).WithText(1, name).WithText(2, properties[name]))
	}
	return to
}

// Chunks returns the entries of a message with one byte of its value in each.
func Chunks(m Message) (entries []Entry) {
	for i := range m.Value {
		e := Single(Message{Key: m.Key, Value: m.Value[i : i+1]})
		e.metadata = e.metadata.WithBytes(26, m.Key).WithInt(27, int64(len(m.Value))).WithInt(29, int64(i))
		entries = append(entries, e)
	}
	return entries
}

// Hidden is an entry that the broker never sends, as a marker or an aborted message.
func Hidden() Entry { return Entry{} }

// Open is an entry of a transaction that never ends. The broker sends nothing from there on.
func Open() Entry { return Entry{isOpen: true} }

// InTransaction returns the entry as a part of a committed transaction.
func (e Entry) InTransaction() Entry {
	e.metadata = slices.Clip(e.metadata).WithInt(22, 7).WithInt(23, 1)
	return e
}

// WithSchema returns the entry with a version that Broker.AddSchema has returned.
func (e Entry) WithSchema(version []byte) Entry {
	e.metadata = slices.Clip(e.metadata).WithBytes(16, version)
	return e
}

// Pair returns the inline encoding of a key and a value, or of their schemas. nil is null.
func Pair(key, value []byte) (pair []byte) {
	for _, part := range [][]byte{key, value} {
		if part == nil {
			pair = append(pair, 0xff, 0xff, 0xff, 0xff)
		} else {
			pair = append(pair, withLength(part)...)
		}
	}
	return pair
}

func withLength(b []byte) []byte {
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(b))), b...)
}

// encode returns the entry as a bookie has it.
func (e Entry) encode(sequence, publishTime int64) []byte {
	metadata := slices.Clip(e.metadata).WithText(1, "p").WithInt(2, sequence).WithInt(3, publishTime)
	checked := append(withLength(metadata), e.payload...)
	sum := crc32.Checksum(checked, crc32.MakeTable(crc32.Castagnoli))
	return append(binary.BigEndian.AppendUint32([]byte{0x0e, 0x01}, sum), checked...)
}

// NativeProtobuf returns the definition of a PROTOBUF_NATIVE schema for a message. descriptor is a FileDescriptorProto in Protobuf's
// text format, without its name. It can use google.protobuf.Timestamp.
func NativeProtobuf(t testing.TB, descriptor, message string) []byte {
	const name = "test.proto"
	imported := protodesc.ToFileDescriptorProto(timestamppb.File_google_protobuf_timestamp_proto)
	file := new(descriptorpb.FileDescriptorProto)
	if err := prototext.Unmarshal(fmt.Appendf(nil, `name: %q syntax: "proto3" dependency: %q %s`, name, imported.GetName(), descriptor), file); err != nil {
		t.Fatal(err)
	}
	set := &descriptorpb.FileDescriptorSet{File: []*descriptorpb.FileDescriptorProto{file, imported}}
	encoded, err := proto.Marshal(set)
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Appendf(nil, `{"fileDescriptorSet":%q,"rootMessageTypeName":%q,"rootFileDescriptorName":%q}`, base64.StdEncoding.EncodeToString(encoded), message, name)
}
