package rows

import "github.com/ledgerfold/ledgerfold/internal/value/shred"

// Batching says that the chunks of a file may become batches, each of which is one record batch of a segment. The zero value
// says that they do not.
type Batching struct {
	Setting   int64 // batch_bytes of the topic
	MostBytes int64 // that the messages of a batch can have (segments.Message.Bytes)

	// SkipsJSON says that the topic can store typed rows without the checksum of their JSON.
	SkipsJSON bool

	// Hash asks for Columns.Hashes. It can be nil.
	Hash func(value []byte) uint64
}

// IsOn reports whether chunks may become batches.
func (b Batching) IsOn() bool { return b.Setting > 0 }

// MaxColumns returns how many columns a batch can have.
func (b Batching) MaxColumns() int { return shred.MaxColumns(b.Setting) }

// maxBatchRows bounds the results of a chunk that has to be decoded row by row after all.
const maxBatchRows = 16 << 10

// Rows returns how many rows make a batch, if their values have about so many bytes and members.
func (b Batching) Rows(valueBytes, members int) int {
	size := min(shred.BatchBytes(b.Setting, valueBytes, members), b.MostBytes/2)
	return int(min(max(size/int64(shred.HeaderBytes+valueBytes), 1), maxBatchRows))
}

// The first row of a file decides much, such as the spelling of keys. So the first chunk is always read row by row, and is small.
const firstChunkBytes, firstChunkRows = 16 << 10, 16

func (b Batching) firstBytes() int { return int(min(firstChunkBytes, b.Setting)) }

// NextRows returns the size of the next chunk of a typed file, of which so many rows were read. It divides the rows that are left
// of their group evenly. The other arguments are those of Rows.
func (b Batching) NextRows(read int64, left, valueBytes, members int) int {
	most := b.Rows(valueBytes, members)
	if read == 0 {
		return min(left, most, firstChunkRows)
	}
	chunks := (left + most - 1) / most
	return (left + chunks - 1) / chunks
}

// LeafBytes is about how many bytes a value of a typed file gains as JSON, with its quotes and its comma.
const LeafBytes = 4

// ColumnChunk is a chunk that can put its rows into columns without making an object of each.
type ColumnChunk interface {
	Chunk
	// Columns returns all rows of the chunk, which is at its first one. It returns nil unless Next would return each on the line after
	// the one before, with only its Object and its Text. It may return nil for any other reason.
	Columns(Batching) *Columns
}

// Columns is the rows of a chunk. Their values are the compact JSON of their objects.
type Columns struct {
	Values        *shred.Batch // none is whole
	FirstLine     int64
	LastText      []byte // Row.Text of the last row of CSV; it lies in the chunk
	MaxValueBytes int    // a row with a longer value is an error, which only Next can describe

	// Hashes has Batching.Hash of each value, if the chunk has them as they are, and is nil otherwise. It becomes the caller's.
	Hashes []uint64

	// The values lie here, if the chunk has them as they are.
	text  []byte
	spans []shred.Span
}

// EachValue calls do with the JSON of each row, which is valid during the call.
func (c *Columns) EachValue(do func(row int, value []byte)) {
	if c.spans == nil {
		c.Values.Print(do)
		return
	}
	for row, span := range c.spans {
		do(row, c.text[span.From:span.To])
	}
}
