// Package wire is a client of Pulsar's binary protocol that only reads. It hands out entries as brokers store them.
//
//	frame.go     frames, and the Protobuf of their commands
//	conn.go      one connection: requests, answers, pings and challenges
//	client.go    lookups, and the requests about topics
//	consumer.go  subscriptions
//	admin.go     the one request to the admin API
//	login.go     TLS, tokens and OAuth
//
// docs/internals/dependencies.md says why this is not Pulsar's own Go client.
package wire

import (
	"encoding/binary"
	"fmt"
	"io"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Command is the type of a frame. It is also the number of the field of BaseCommand that has its body.
type Command int

// The commands that a reader sends or receives.
const (
	Connect             Command = 2
	Connected           Command = 3
	Subscribe           Command = 4
	Message             Command = 9
	Ack                 Command = 10
	Flow                Command = 11
	Unsubscribe         Command = 12
	Success             Command = 13
	Error               Command = 14
	CloseConsumer       Command = 16
	Ping                Command = 18
	Pong                Command = 19
	Partitions          Command = 21
	PartitionsAnswer    Command = 22
	Lookup              Command = 23
	LookupAnswer        Command = 24
	Stats               Command = 25
	StatsAnswer         Command = 26
	LastMessageID       Command = 29
	LastMessageIDAnswer Command = 30
	Topics              Command = 32
	TopicsAnswer        Command = 33
	GetSchema           Command = 34
	GetSchemaAnswer     Command = 35
	AuthChallenge       Command = 36
	AuthResponse        Command = 37
	AckAnswer           Command = 38
)

// Frame is what one side sends at a time. Numbers are big-endian.
//
//	size uint32 of the rest, size uint32 of the command, BaseCommand, and for a Message its entry
type Frame struct {
	Command Command
	Body    Fields
	Entry   []byte
}

// ReadFrame reads a frame of at most maxBytes. The frame owns its memory. Errors are those of in, or failure.ErrProtocol.
func ReadFrame(in io.Reader, maxBytes int64) (Frame, error) {
	var header [4]byte
	if _, err := io.ReadFull(in, header[:]); err != nil {
		return Frame{}, err
	}
	size := int64(binary.BigEndian.Uint32(header[:]))
	if size < 4 || size > maxBytes {
		return Frame{}, garbage("a frame has %d bytes, and the limit is %d", size, maxBytes)
	}
	b := make([]byte, size)
	if _, err := io.ReadFull(in, b); err != nil {
		return Frame{}, err
	}
	end := 4 + int64(binary.BigEndian.Uint32(b))
	if end > size {
		return Frame{}, garbage("a command is longer than its frame")
	}
	base := Fields(b[4:end])
	f := Frame{Command: Command(int32(base.Int(1))), Entry: b[end:]}
	f.Body = base.Bytes(int(f.Command))
	if !base.isValid() || !base.Has(1) || !f.Body.isValid() {
		return Frame{}, garbage("a command is no Protobuf")
	}
	return f, nil
}

// Append appends the frame to b.
func (f Frame) Append(b []byte) []byte {
	base := Fields(nil).WithInt(1, int64(f.Command)).WithBytes(int(f.Command), f.Body)
	b = binary.BigEndian.AppendUint32(b, uint32(4+len(base)+len(f.Entry)))
	b = binary.BigEndian.AppendUint32(b, uint32(len(base)))
	return append(append(b, base...), f.Entry...)
}

func garbage(format string, args ...any) error {
	return fmt.Errorf("%w: %s", failure.ErrProtocol, fmt.Sprintf(format, args...))
}

// Fields is an encoded Protobuf message. Commands have few fields, so each getter scans them all. A getter returns the last
// field with a number, or the zero value.
type Fields []byte

// each calls visit for all fields, and reports whether the message is well formed. text is nil unless the field has a length.
func (f Fields) each(visit func(field int, number uint64, text []byte)) bool {
	for len(f) > 0 {
		field, kind, n := protowire.ConsumeTag(f)
		if n < 0 {
			return false
		}
		f = f[n:]
		var number uint64
		var text []byte
		switch kind {
		case protowire.VarintType:
			number, n = protowire.ConsumeVarint(f)
		case protowire.BytesType:
			text, n = protowire.ConsumeBytes(f)
		default:
			n = protowire.ConsumeFieldValue(field, kind, f)
		}
		if n < 0 {
			return false
		}
		f = f[n:]
		visit(int(field), number, text)
	}
	return true
}

func (f Fields) isValid() bool { return f.each(func(int, uint64, []byte) {}) }

func (f Fields) find(wanted int) (number uint64, text []byte, has bool) {
	f.each(func(field int, n uint64, t []byte) {
		if field == wanted {
			number, text, has = n, t, true
		}
	})
	return number, text, has
}

// Has reports whether a field is there.
func (f Fields) Has(field int) bool {
	_, _, has := f.find(field)
	return has
}

// Int returns a number, an enum or a boolean.
func (f Fields) Int(field int) int64 {
	n, _, _ := f.find(field)
	return int64(n)
}

// Bytes returns bytes or a message, in the memory of f.
func (f Fields) Bytes(field int) Fields {
	_, text, _ := f.find(field)
	return text
}

// Text returns a string.
func (f Fields) Text(field int) string { return string(f.Bytes(field)) }

// List returns all values of a repeated field of strings or messages.
func (f Fields) List(wanted int) (list []Fields) {
	f.each(func(field int, _ uint64, text []byte) {
		if field == wanted {
			list = append(list, text)
		}
	})
	return list
}

// Position returns the entry that a MessageIdData names, or None. Its entry can be -1, for the beginning of a ledger.
func (f Fields) Position(field int) segments.Position {
	id := f.Bytes(field)
	if !id.Has(1) || id.Int(1) < 0 {
		return segments.None
	}
	return segments.At(id.Int(1), max(id.Int(2), -1))
}

// WithInt appends a number.
func (f Fields) WithInt(field int, n int64) Fields {
	return protowire.AppendVarint(protowire.AppendTag(f, protowire.Number(field), protowire.VarintType), uint64(n))
}

// WithBool appends a boolean.
func (f Fields) WithBool(field int, is bool) Fields {
	return f.WithInt(field, int64(protowire.EncodeBool(is)))
}

// WithBytes appends bytes or a message.
func (f Fields) WithBytes(field int, b []byte) Fields {
	return protowire.AppendBytes(protowire.AppendTag(f, protowire.Number(field), protowire.BytesType), b)
}

// WithText appends a string.
func (f Fields) WithText(field int, text string) Fields { return f.WithBytes(field, []byte(text)) }

// WithPosition appends a MessageIdData without a batch index.
func (f Fields) WithPosition(field int, at segments.Position) Fields {
	return f.WithBytes(field, Fields(nil).WithInt(1, at.Ledger).WithInt(2, at.Entry))
}
