package segments

import (
	"errors"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
)

// A segment in which some event time is finer than a millisecond has one more column, with Message.EventNanos.
//
// The column is the last one of the schema, so programs that do not know it find all others where they expect them. But
// it is a header: folds need it, and do not read the payload. Arrow gives each buffer an offset of its own, so the buffer
// is stored at the end of the headers:
//
//	schema:  ledger ... ordering_key, value, properties, event_nanos
//	body:    ledger ... ordering_key, event_nanos | value, properties
//
// Whether a segment needs the column is known only when it is sealed. So it is encoded apart from the other columns.

// EventNanosColumn is the name of that column. It is not a part of Schema. NewArrowWriter writes it if it is named.
const EventNanosColumn = "event_nanos"

var nanosField = arrow.Field{Name: EventNanosColumn, Type: arrow.PrimitiveTypes.Int32}

var nanosColumn = columnsOf([]arrow.Field{nanosField}, nil)[0]

const nanosBytes = 4 // of a row

// encodeNanos returns the stored buffer of a batch's column, without padding. Missing values are 0.
func encodeNanos(values []byte, rows int, codec byte) ([]byte, error) {
	e := newEncoder(nearWindow)
	defer encoders.Put(e)
	if err := e.add(padded(values, nanosBytes*rows), codec); err != nil {
		return nil, fmt.Errorf("compress column %s: %w", nanosField.Name, err)
	}
	return slices.Clone(e.body.Bytes()), nil
}

// addWithNanos adds the body of a batch in a segment that has the column.
func (m *batchMessage) addWithNanos(b *encodedBatch) error {
	buffer := b.nanos
	if buffer == nil {
		var err error
		if buffer, err = encodeNanos(nil, b.rows, b.codec); err != nil {
			return err
		}
	}
	size := int64(len(buffer))
	buffer = append(buffer, zeros[:-size&7]...)

	headersEnd := b.places[b.payload]
	for i := b.payload; i < len(m.places); i += 2 {
		m.places[i] += int64(len(buffer))
	}
	m.places = append(m.places, headersEnd, 0, headersEnd, size) // no validity bitmap, and the values
	m.nodes = append(m.nodes, int64(b.rows), 0)
	m.addToBody(b.body[:headersEnd])
	m.addToBody(buffer)
	m.addToBody(b.body[headersEnd:])
	return nil
}

// nanosArray returns the column of the rows so far. It is valid until the next row is added.
func (c *columns) nanosArray() arrow.Array {
	c.nanos = padded(c.nanos, nanosBytes*c.rows)
	return nanosArray(c.nanos)
}

func nanosArray(values []byte) arrow.Array {
	return array.MakeFromData(array.NewData(nanosField.Type, len(values)/nanosBytes, []*memory.Buffer{nil, memory.NewBufferBytes(values)}, nil, 0, 0))
}

// loadNanos returns the column of a record batch, or nil if it has none. The loader has read the columns of cols.
func (l *loader) loadNanos(cols Columns, rows int) ([]int32, error) {
	if cols == Headers {
		for i := headerColumns; i < columnCount; i++ {
			l.load(&rowColumns()[i], false)
		}
		l.left += nanosBytes * int64(rows) // headBlock.HeaderDecoded counts only the columns before the payload
	}
	if len(l.nodes) == 0 {
		return nil, nil
	}
	column, err := l.column(&nanosColumn)
	if err != nil {
		return nil, err
	}
	if column.Len() != rows || column.NullN() > 0 {
		return nil, &columnError{nanosField.Name, errors.New("it does not have a value for each row")}
	}
	return column.(*array.Int32).Values(), nil
}
