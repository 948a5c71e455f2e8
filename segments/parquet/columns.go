package parquet

import (
	"github.com/parquet-go/parquet-go"

	"github.com/ledgerfold/ledgerfold/segments"
)

// column is one of a message. To Parquet a list of pairs is two columns, so it has
// leaves: each adds the values that a message has of one, with its place among all
// leaves.
type column struct {
	name   string
	node   parquet.Node
	leaves []leaf
}

type leaf func(row parquet.Row, m *segments.Message, place int) parquet.Row

// columns are those of segments.Schema.
var columns = []column{
	required("ledger", parquet.Int(64), func(m *segments.Message) parquet.Value { return parquet.Int64Value(m.Position.Ledger) }),
	required("entry", parquet.Int(64), func(m *segments.Message) parquet.Value { return parquet.Int64Value(m.Position.Entry) }),
	required("batch_index", parquet.Int(32), func(m *segments.Message) parquet.Value { return parquet.Int32Value(m.Position.Batch) }),
	required("batch_size", parquet.Int(32), func(m *segments.Message) parquet.Value { return parquet.Int32Value(m.BatchSize) }),
	required("kind", parquet.Uint(8), func(m *segments.Message) parquet.Value { return parquet.Int32Value(int32(m.Kind)) }),
	optional("key", bytes, func(m *segments.Message) parquet.Value { return bytesOrNull(m.Key) }),
	optional("txn_most", parquet.Uint(64), func(m *segments.Message) parquet.Value {
		return orNull(m.Txn, func(t segments.TxnID) parquet.Value { return parquet.Int64Value(int64(t.Most)) })
	}),
	optional("txn_least", parquet.Uint(64), func(m *segments.Message) parquet.Value {
		return orNull(m.Txn, func(t segments.TxnID) parquet.Value { return parquet.Int64Value(int64(t.Least)) })
	}),
	required("publish_time", parquet.Timestamp(parquet.Millisecond), func(m *segments.Message) parquet.Value { return millis(m.PublishTime) }),
	optional("event_time", parquet.Timestamp(parquet.Millisecond), func(m *segments.Message) parquet.Value { return orNull(m.EventTime, millis) }),
	optional("producer", parquet.String(), func(m *segments.Message) parquet.Value { return orNull(m.Producer, text) }),
	optional("sequence", parquet.Int(64), func(m *segments.Message) parquet.Value { return orNull(m.Sequence, parquet.Int64Value) }),
	optional("epoch", parquet.Int(32), func(m *segments.Message) parquet.Value { return orNull(m.Epoch, parquet.Int32Value) }),
	optional("ordering_key", bytes, func(m *segments.Message) parquet.Value { return bytesOrNull(m.OrderingKey) }),
	optional("value", bytes, func(m *segments.Message) parquet.Value { return bytesOrNull(m.Value) }),
	{
		"properties",
		parquet.Optional(parquet.List(parquet.Group{"key": parquet.String(), "value": parquet.Optional(bytes)})),
		[]leaf{
			listed(func(p segments.Property) parquet.Value { return text(p.Key) }, false),
			listed(func(p segments.Property) parquet.Value { return bytesOrNull(p.Value) }, true),
		},
	},
}

// nanosColumn is written only if it is named.
var nanosColumn = required(segments.EventNanosColumn, parquet.Int(32), func(m *segments.Message) parquet.Value {
	return parquet.Int32Value(m.Event().V.Nanos)
})

var bytes = parquet.Leaf(parquet.ByteArrayType)

func text(s string) parquet.Value { return parquet.ByteArrayValue([]byte(s)) }

func millis(t segments.Millis) parquet.Value { return parquet.Int64Value(int64(t)) }

// bytesOrNull is b, where nil is null.
func bytesOrNull(b []byte) parquet.Value {
	if b == nil {
		return parquet.NullValue()
	}
	return parquet.ByteArrayValue(b)
}

func orNull[T any](n segments.Null[T], value func(T) parquet.Value) parquet.Value {
	if !n.Valid {
		return parquet.NullValue()
	}
	return value(n.V)
}

func required(name string, node parquet.Node, value func(*segments.Message) parquet.Value) column {
	return column{name, node, []leaf{func(row parquet.Row, m *segments.Message, place int) parquet.Row {
		return append(row, value(m).Level(0, 0, place))
	}}}
}

func optional(name string, node parquet.Node, value func(*segments.Message) parquet.Value) column {
	return column{name, parquet.Optional(node), []leaf{func(row parquet.Row, m *segments.Message, place int) parquet.Row {
		v := value(m)
		return append(row, v.Level(0, present(v), place))
	}}}
}

// present is 1 for a value that is there.
func present(v parquet.Value) int {
	if v.IsNull() {
		return 0
	}
	return 1
}

// listed is one field of the properties. With each value Parquet has how much of its
// path is there, and whether it begins a row:
//
//	properties    null  []  [{a 1} {b null}]
//	keys                    a      b
//	  there       0     1   2      2
//	values                  1
//	  there       0     1   3      2
//	begins        0     0   0      1
func listed(value func(segments.Property) parquet.Value, optional bool) leaf {
	return func(row parquet.Row, m *segments.Message, place int) parquet.Row {
		if len(m.Properties) == 0 {
			there := 0
			if m.Properties != nil {
				there = 1
			}
			return append(row, parquet.NullValue().Level(0, there, place))
		}
		for i, p := range m.Properties {
			v, there := value(p), 2
			if optional {
				there += present(v)
			}
			row = append(row, v.Level(min(i, 1), there, place))
		}
		return row
	}
}

// table is the schema of columns in their own order; a Group is in that of names.
type table struct {
	parquet.Group
	fields []parquet.Field
}

func tableOf(columns []column) table {
	t := table{Group: parquet.Group{}}
	for _, c := range columns {
		t.Group[c.name] = c.node
		t.fields = append(t.fields, parquet.Group{c.name: c.node}.Fields()...)
	}
	return t
}

// Fields implements parquet.Node.
func (t table) Fields() []parquet.Field { return t.fields }
