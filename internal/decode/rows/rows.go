// Package rows reads the rows of CSV and JSON files. The packages below it read Parquet and Arrow.
//
// Reading has two steps, so that a Pipeline can do most of the work side by side:
//
//	File.Next    in order        cuts off a chunk of whole rows, and knows the line of the first
//	Chunk.Next   any goroutine   parses a row once, without allocating
//
// Most chunks of a large file need no rows at all: see columns.go.
//
// A row is a JSON object, because that is how it is stored, with the places of its members. Formats that
// are no JSON note these places while they write the object. So nobody parses it to find the key.
//
// Where to find it:
//
//   - How rows are decoded on several cores: rows.go, internal/decode/mapping/reader.go.
//   - The header and the delimiter of a CSV file: findHeader in csvheader.go.
package rows

import (
	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
)

// File is an input of rows. It is for one goroutine.
type File interface {
	// Next returns the next chunk, or io.EOF. It may reuse the memory of done, which is nil or an earlier
	// chunk whose rows are no longer needed. An error is an *Error if the file is wrong, or else that of reading it.
	Next(done Chunk) (Chunk, error)

	// Types is the struct that the file declares for its rows, or nil.
	Types() *declared.Type
}

// Chunk is rows that follow each other. Chunks do not depend on each other.
type Chunk interface {
	// Next sets row to the next one, and reports whether there was one. The bytes of the row lie in the
	// chunk, or are added to *room. Its lists of members are valid until the next call.
	Next(row *Row, room *[]byte) bool

	// Bytes is about how much memory the chunk holds.
	Bytes() int
	// Rewind makes the first row the next one again.
	Rewind()
}

// Object is a JSON object, which is valid but for NaN and Infinity, and where its members are.
type Object struct {
	JSON     []byte
	Members  []jsonscan.Member
	IsSpaced bool // it is not compact
}

// Row is a row, or what stands in its place.
type Row struct {
	Object        // empty with Err, and for a line that only has a Note
	Former Object // as earlier releases have read the row, if that differs

	Line  int64  // counts the input through this row
	Place int64  // the line or row that errors name. It is less than Line if a list has several rows on a line
	Text  []byte // as the file has it, without a line end; nil if it is no text

	Unended bool // the file ends with it, and it may be incomplete
	HasMore bool // the next row has the same Line
	WasBad  bool // earlier releases have refused it

	Err  error  // what is wrong with it. After an *Error, the rest of the file cannot be read
	Note string // what the user should know about it
}

// Error says that a file cannot be read from a place on.
type Error struct {
	Place int64 // line or row; 0: the file as a whole
	Err   error
	IsCut bool // the file ends too early, and may still grow
}

func (e *Error) Error() string { return e.Err.Error() }
func (e *Error) Unwrap() error { return e.Err }

func errorAt(place int64, format string, args ...any) error {
	return &Error{Place: place, Err: option.Errorf(format, args...)}
}

// Builder writes an object at the end of a buffer.
type Builder struct {
	Room    []byte // the value of a member is added to it, between Name and EndValue
	from    int
	members []jsonscan.Member
}

// Begin begins an object behind what room has.
func (b *Builder) Begin(room []byte) {
	b.Room, b.from, b.members = append(room, '{'), len(room), b.members[:0]
}

// Len is how many bytes the object has so far.
func (b *Builder) Len() int { return len(b.Room) - b.from }

// Name begins a member, whose name MemberName has made.
func (b *Builder) Name(name []byte) {
	from := int32(b.Len())
	to := from + int32(len(name))
	b.Room = append(b.Room, name...)
	b.members = append(b.members, jsonscan.Member{NameFrom: from, NameTo: to - 1, From: to})
}

// EndValue ends a member.
func (b *Builder) EndValue() {
	b.members[len(b.members)-1].To = int32(b.Len())
	b.Room = append(b.Room, ',')
}

// AddPlain adds a member whose value is a text, if that needs no escapes, and reports whether it did.
func (b *Builder) AddPlain(name, text []byte) bool {
	room, ok := jsonscan.AppendPlain(append(b.Room, name...), text)
	if ok {
		from, to := int32(b.Len()), int32(b.Len()+len(name))
		b.members = append(b.members, jsonscan.Member{NameFrom: from, NameTo: to - 1, From: to, To: int32(len(room) - b.from)})
		b.Room = append(room, ',')
	}
	return ok
}

// End returns the object, and sets *room to the buffer with it.
func (b *Builder) End(room *[]byte) Object {
	if len(b.members) > 0 {
		b.Room = b.Room[:len(b.Room)-1]
	}
	*room, b.Room = append(b.Room, '}'), nil
	return Object{JSON: (*room)[b.from:len(*room):len(*room)], Members: b.members}
}

// MemberName returns a name as JSON, with a colon.
func MemberName(name string) []byte {
	quoted, _ := jsonscan.AppendQuote(nil, []byte(name))
	return append(quoted, ':')
}
