package snapshot

import (
	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgoutput"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgtype"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
	"github.com/ledgerfold/ledgerfold/segments"
)

// batchChunk is a copy of some rows of a scan that may become a batch.
type batchChunk struct {
	data server.Rows
	rows int

	batch           *segments.Batch // nil if the rows make none
	firstID, lastID uint64          // of the rows of the batch, which are in order
}

func (c *batchChunk) reset() {
	if c.batch != nil {
		c.batch.Release()
	}
	*c = batchChunk{data: c.data[:0]}
}

// makeBatch sets the batch with the messages of the rows, whose other headers are those of each. It sets none if partCopy.addEach has to
// say what is wrong with a row, or if the values do not fit into columns.
func (c *batchChunk) makeBatch(l *Layout, fields []Field, each segments.Message, batching rows.Batching) {
	if c.data.MayHaveOmitted() {
		return
	}
	m := newBatchMaker(l, fields, c.rows)
	first, last := each, each
	shredded := c.shred(m, batching.MaxColumns(), func() {
		if first.Value == nil {
			c.firstID, first.Value = m.group.ids[0], m.valueOf(0)
		}
	})
	if shredded == nil {
		return
	}
	last.Value = m.valueOf(len(m.group.ids) - 1)
	if !batching.SkipsJSON {
		shredded.AddChecksum()
	}
	first.Key, last.Key = m.keys.Text(0), m.keys.Text(c.rows-1)
	c.batch = segments.NewShreddedBatch(shredded, &m.keys, first, last)
	c.batch.IsOfSnapshot = true
}

// shred returns the values of the rows in so many columns at most, or nil. It calls afterGroup whenever m has taken some.
func (c *batchChunk) shred(m *batchMaker, maxColumns int, afterGroup func()) *shred.Batch {
	const groupRows = 128 // which stay in the cache from their first column to their last
	for rest := c.data; len(rest) > 0; {
		m.warm(rest[:min(len(rest), groupRows*len(c.data)/c.rows)])
		m.group.data, rest = rest.Cut(groupRows)
		if m.group.parse(m.fields, &c.lastID) != nil || !m.addKeys() || !m.addValues() {
			m.table.Release()
			return nil
		}
		afterGroup()
	}
	return m.table.Finish(maxColumns)
}

// batchMaker collects the columns of a batch from one group of rows after the other.
type batchMaker struct {
	layout            *Layout
	fields, keyFields []Field

	table   shred.Table
	columns []pgtype.Column
	keys    shred.Array

	group  rowChunk
	values [][]byte // of one row
	row    []pgoutput.Value
	room   []byte

	warmed byte // keeps the compiler from leaving out the reads of warm
}

// warm brings rows into the cache of this core. Following their lengths would wait for one after the other.
func (m *batchMaker) warm(rows []byte) {
	const lineBytes = 64
	var sum byte
	for i := 0; i < len(rows); i += lineBytes {
		sum += rows[i]
	}
	m.warmed = sum
}

func newBatchMaker(l *Layout, fields []Field, rows int) *batchMaker {
	m := &batchMaker{
		layout: l, fields: fields, keys: shred.Array{Offsets: make([]int32, 1, rows+1), Data: make([]byte, 0, 8*rows)},
		values: make([][]byte, len(fields)), row: make([]pgoutput.Value, len(fields)),
	}
	m.keyFields = l.keyAmong(fields)
	for i := range fields {
		m.columns = append(m.columns, pgtype.Column{Type: &fields[i].Type, IsBinary: fields[i].isBinary, Member: m.table.AddMember(fields[i].Name)})
	}
	return m
}

// addKeys adds the keys of the group, and reports whether their values are well formed.
func (m *batchMaker) addKeys() bool {
	keys, first, columns := &m.keys, &m.keyFields[0], len(m.fields)+1
	isInteger := isBinaryInteger(m.keyFields)
	for row := range m.group.ids {
		for i := range m.keyFields {
			at := m.keyFields[i].At
			m.values[at] = m.group.data.Value(m.group.cells[row*columns+at])
		}
		var err error
		if value := m.values[first.At]; isInteger && value != nil {
			keys.Data, err = first.Type.AppendText(keys.Data, value)
		} else if err = setTexts(m.row, m.keyFields, m.values, &m.room); err == nil {
			keys.Data = m.layout.AppendKey(keys.Data, m.row)
		}
		if err != nil {
			return false
		}
		keys.Offsets = append(keys.Offsets, int32(len(keys.Data)))
	}
	return true
}

// addValues is addKeys for all columns.
func (m *batchMaker) addValues() bool {
	for i := range m.columns {
		if m.columns[i].AddAll(m.group.data, m.group.cells[i:], len(m.fields)+1) != nil {
			return false
		}
	}
	return true
}

// valueOf returns the JSON of a row of the group, which addValues has accepted.
func (m *batchMaker) valueOf(row int) []byte {
	_ = setTexts(m.row, m.fields, m.group.appendRow(m.values[:0], row), &m.room)
	return m.layout.AppendValue(nil, m.row)
}
