// Package pgoutput parses the messages of logical replication in Postgres, in version 1 of the protocol and with values as text.
// In that version only committed transactions arrive, whole and in the order of their commits.
package pgoutput

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/ledgerfold/ledgerfold/manifest"
)

// Kind is the first byte of a message.
type Kind byte

// The kinds. Origin, Type and Logical say nothing about rows.
const (
	Begin    Kind = 'B'
	Commit   Kind = 'C'
	Relation Kind = 'R'
	Insert   Kind = 'I'
	Update   Kind = 'U'
	Delete   Kind = 'D'
	Truncate Kind = 'T'
	Origin   Kind = 'O'
	Type     Kind = 'Y'
	Logical  Kind = 'M'
)

// ErrMalformed says that bytes are no message of this protocol.
var ErrMalformed = errors.New("malformed message of pgoutput")

// Xid is the id of a transaction. Ids wrap around, and a subtransaction has a later one than its parent.
type Xid uint32

// IsAfter compares two ids that are less than 2^31 transactions apart.
func (x Xid) IsAfter(other Xid) bool { return int32(x-other) > 0 }

// Message has the fields of all kinds. Those of other kinds are empty.
type Message struct {
	Kind Kind

	Commit manifest.PostgresCommit // of Begin and Commit
	Xid    Xid                     // of Begin
	End    manifest.LSN            // of Commit: the position after its record

	Table  uint32   // OID; of Relation, Insert, Update and Delete
	Tables []uint32 // of Truncate

	// Of Relation, which comes before the first change of a table and after each change of its definition.
	Columns         []Column
	HasFullIdentity bool

	// Old has the replica identity of the row before an Update or a Delete, and null in its other columns. An Update has it only if the
	// identity has changed or is the whole row. New is the row after an Insert or an Update.
	Old, New []Value
}

// Column describes a column of a Relation.
type Column struct {
	Name       string
	Type       uint32 // OID
	Modifier   int32
	IsIdentity bool // it is a part of the replica identity
}

// Value is a column of a row.
type Value struct {
	Text     []byte // nil: null, or unsent
	IsUnsent bool   // an update has left this large (TOAST) value as it was
}

// epochMicros is the start of the year 2000, from which Postgres counts.
const epochMicros = 946_684_800_000_000

// Parse sets m to the message in data, and reuses its slices. The texts of values lie in data. The error is an ErrMalformed.
func (m *Message) Parse(data []byte) error {
	in := input{rest: data}
	*m = Message{Kind: Kind(in.byte()), Tables: m.Tables[:0], Columns: m.Columns[:0], Old: m.Old[:0], New: m.New[:0]}
	switch m.Kind {
	case Begin:
		m.Commit.LSN = manifest.LSN(in.uint64())
		m.Commit.Micros = int64(in.uint64()) + epochMicros
		m.Xid = Xid(in.uint32())
	case Commit:
		in.take(1) // flags
		m.Commit.LSN = manifest.LSN(in.uint64())
		m.End = manifest.LSN(in.uint64())
		m.Commit.Micros = int64(in.uint64()) + epochMicros
	case Relation:
		m.parseRelation(&in)
	case Insert, Update, Delete:
		m.parseChange(&in)
	case Truncate:
		count := in.uint32()
		in.take(1) // CASCADE and RESTART IDENTITY
		for ; count > 0 && !in.isBad; count-- {
			m.Tables = append(m.Tables, in.uint32())
		}
	case Origin, Type, Logical:
		return nil
	default:
		in.isBad = true
	}
	if in.isBad || len(in.rest) > 0 {
		return fmt.Errorf("%w: %d bytes of the kind %q", ErrMalformed, len(data), rune(m.Kind))
	}
	return nil
}

// HasWidth reports whether the rows of the message have so many columns.
func (m *Message) HasWidth(columns int) bool {
	hasOld := m.Kind == Delete || len(m.Old) > 0
	hasNew := m.Kind == Insert || m.Kind == Update
	return (!hasOld || len(m.Old) == columns) && (!hasNew || len(m.New) == columns)
}

func (m *Message) parseRelation(in *input) {
	m.Table = in.uint32()
	in.text() // schema
	in.text() // name
	m.HasFullIdentity = in.byte() == 'f'
	for count := in.uint16(); count > 0 && !in.isBad; count-- {
		var c Column
		c.IsIdentity = in.byte()&1 != 0
		c.Name = string(in.text())
		c.Type = in.uint32()
		c.Modifier = int32(in.uint32())
		m.Columns = append(m.Columns, c)
	}
}

func (m *Message) parseChange(in *input) {
	m.Table = in.uint32()
	tag := in.byte()
	hasOld := m.Kind != Insert && (tag == 'K' || tag == 'O')
	if hasOld {
		m.Old = in.row(m.Old)
	}
	if m.Kind == Delete {
		in.isBad = in.isBad || !hasOld
		return
	}
	if hasOld {
		tag = in.byte()
	}
	in.isBad = in.isBad || tag != 'N'
	m.New = in.row(m.New)
}

// input reads the fields of a message. Beyond the end it returns zeros, and is bad.
type input struct {
	rest  []byte
	isBad bool
}

// row keeps its place in a local variable, because it runs for each value of the stream.
func (in *input) row(values []Value) []Value {
	const textHeader = 5 // the tag and the length
	count := in.uint16()
	data, at := in.rest, 0
	for ; count > 0 && at < len(data); count-- {
		tag := data[at]
		if tag == 'n' || tag == 'u' {
			values = append(values, Value{IsUnsent: tag == 'u'})
			at++
			continue
		}
		from := at + textHeader
		if tag != 't' || from > len(data) {
			break
		}
		size := binary.BigEndian.Uint32(data[at+1 : from])
		if uint64(size) > uint64(len(data)-from) {
			break
		}
		at = from + int(size)
		values = append(values, Value{Text: data[from:at:at]})
	}
	in.rest = data[at:]
	in.isBad = in.isBad || count > 0
	return values
}

var zeros [8]byte

func (in *input) take(size uint32) []byte {
	if uint64(size) > uint64(len(in.rest)) {
		in.isBad = true
		return zeros[:]
	}
	taken := in.rest[:size:size]
	in.rest = in.rest[size:]
	return taken
}

func (in *input) byte() byte     { return in.take(1)[0] }
func (in *input) uint16() uint16 { return binary.BigEndian.Uint16(in.take(2)) }
func (in *input) uint32() uint32 { return binary.BigEndian.Uint32(in.take(4)) }
func (in *input) uint64() uint64 { return binary.BigEndian.Uint64(in.take(8)) }

func (in *input) text() []byte {
	text, rest, isEnded := bytes.Cut(in.rest, []byte{0})
	in.rest = rest
	in.isBad = in.isBad || !isEnded
	return text
}
