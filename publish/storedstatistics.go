package publish

import (
	"encoding/binary"
	"math"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/decimal128"
)

// storedStatistics are ColumnStatistics in the list of a prepared file.
type storedStatistics struct {
	Name  string `json:"name"`
	Type  string `json:"type"` // of Arrow
	Nulls int64  `json:"nulls,omitempty"`
	NaNs  int64  `json:"nans,omitempty"`
	Lower []byte `json:"lower,omitzero"` // see encodeBound; nil: none
	Upper []byte `json:"upper,omitzero"`
}

func (s *Statistics) stored() (list []storedStatistics) {
	for _, c := range s.Columns {
		list = append(list, storedStatistics{c.Field.Name, c.Field.Type.String(), c.Nulls, c.NaNs, encodeBound(c.Lower), encodeBound(c.Upper)})
	}
	return list
}

// restoredStatistics returns the statistics of a file in a table with some columns. It leaves out those that have another type now.
func restoredStatistics(list []storedStatistics, columns *arrow.Schema) *Statistics {
	s := new(Statistics)
	for _, c := range list {
		if fields, _ := columns.FieldsByName(c.Name); len(fields) == 1 && fields[0].Type.String() == c.Type {
			s.Columns = append(s.Columns, ColumnStatistics{fields[0], c.Nulls, c.NaNs, decodeBound(c.Lower), decodeBound(c.Upper)})
		}
	}
	return s
}

// encodeBound returns a letter for the type of a bound, and then its text or its bits. It returns nil for nil.
func encodeBound(bound any) []byte {
	word := func(kind byte, bits uint64) []byte { return binary.BigEndian.AppendUint64([]byte{kind}, bits) }
	switch v := bound.(type) {
	case string:
		return append([]byte{'s'}, v...)
	case int32:
		return word('i', uint64(v))
	case int64:
		return word('l', uint64(v))
	case float32:
		return word('f', uint64(math.Float32bits(v)))
	case float64:
		return word('d', math.Float64bits(v))
	case arrow.Date32:
		return word('D', uint64(v))
	case arrow.Timestamp:
		return word('T', uint64(v))
	case decimal128.Num:
		return binary.BigEndian.AppendUint64(word('n', uint64(v.HighBits())), v.LowBits())
	}
	return nil
}

func decodeBound(b []byte) any {
	if len(b) > 0 && b[0] == 's' {
		return string(b[1:])
	}
	if len(b) < 1+8 {
		return nil
	}
	switch bits := binary.BigEndian.Uint64(b[1:]); {
	case b[0] == 'i':
		return int32(bits)
	case b[0] == 'l':
		return int64(bits)
	case b[0] == 'f':
		return math.Float32frombits(uint32(bits))
	case b[0] == 'd':
		return math.Float64frombits(bits)
	case b[0] == 'D':
		return arrow.Date32(bits)
	case b[0] == 'T':
		return arrow.Timestamp(bits)
	case b[0] == 'n' && len(b) == 1+16:
		return decimal128.New(int64(bits), binary.BigEndian.Uint64(b[1+8:]))
	}
	return nil
}
