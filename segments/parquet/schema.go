package parquet

import (
	"fmt"
	"math/big"
	"strconv"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/parquet-go/parquet-go"
)

// FieldID is the metadata of an Arrow field that has its number in a Parquet file, as in Arrow's own libraries.
const FieldID = "PARQUET:field_id"

// groupNode returns the node of a table or a struct.
func groupNode(fields []arrow.Field) parquet.Node {
	var parts []column
	for _, f := range fields {
		parts = append(parts, column{name: f.Name, node: fieldNode(f)})
	}
	return tableOf(parts)
}

// fieldNode returns the node of a column, or of a part of one.
func fieldNode(f arrow.Field) (node parquet.Node) {
	switch t := f.Type.(type) {
	case *arrow.StructType:
		node = groupNode(t.Fields())
	case *arrow.MapType:
		node = parquet.Map(fieldNode(t.KeyField()), fieldNode(t.ItemField()))
	case *arrow.ListType:
		node = parquet.List(fieldNode(t.ElemField()))
	default:
		node = nodeOf(t)
	}
	node = parquet.Optional(node)
	if text, ok := f.Metadata.GetValue(FieldID); ok {
		id, _ := strconv.Atoi(text)
		node = parquet.FieldID(node, id)
	}
	return node
}

func nodeOf(t arrow.DataType) parquet.Node {
	switch t.ID() {
	case arrow.INT32:
		return parquet.Int(32)
	case arrow.INT64:
		return parquet.Int(64)
	case arrow.TIMESTAMP:
		return parquet.TimestampAdjusted(parquet.Microsecond, t.(*arrow.TimestampType).TimeZone != "")
	case arrow.DATE32:
		return parquet.Date()
	case arrow.DECIMAL128:
		t := t.(*arrow.Decimal128Type)
		return parquet.Decimal(int(t.Scale), int(t.Precision), decimalType(t))
	case arrow.FLOAT32:
		return parquet.Leaf(parquet.FloatType)
	case arrow.FLOAT64:
		return parquet.Leaf(parquet.DoubleType)
	case arrow.BOOL:
		return parquet.Leaf(parquet.BooleanType)
	case arrow.STRING:
		return parquet.String()
	case arrow.BINARY:
		return bytes
	}
	panic(fmt.Sprintf("no Parquet type for %v", t))
}

// longestShortDecimal is the highest precision of the decimals that are stored as integers.
const longestShortDecimal = 18

// decimalType returns the type that the values of decimals have in the file. Iceberg wants the shortest.
func decimalType(t *arrow.Decimal128Type) parquet.Type {
	switch {
	case t.Precision <= 9:
		return parquet.Int32Type
	case t.Precision <= longestShortDecimal:
		return parquet.Int64Type
	}
	return parquet.FixedLenByteArrayType(decimalBytes(t))
}

// decimalBytes returns the bytes that all numbers of a precision fit into.
func decimalBytes(t *arrow.Decimal128Type) int {
	highest := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(t.Precision)), nil)
	return highest.BitLen()/8 + 1 // with the sign
}
