package parquetrows

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

// A VARIANT is a value of any type, in a group of columns (VariantEncoding.md and VariantShredding.md of parquet-format):
//
//	metadata      the names of all members within the value
//	value         the value in a binary encoding, or null
//	typed_value   the value as ordinary columns ("shredded"), or null. The members of an object and the elements of a
//	              list are again groups of value and typed_value
//
// An object can have some of its members in each of the two. As elsewhere in the writer, damaged data ends in a panic.

// field returns the field of a group with a name, or nil.
func (n *node) field(label string) *node {
	if i := slices.IndexFunc(n.fields, func(f *node) bool { return f.label == label }); i >= 0 {
		return n.fields[i]
	}
	return nil
}

// checkVariant returns an error if a group is not a value and a typed_value. The outermost one also has the metadata.
func checkVariant(n *node, isOutermost bool) error {
	wrong := errors.New("its columns are not metadata, value and typed_value")
	if n.kind != isGroup || (n.field("metadata") != nil) != isOutermost {
		return wrong
	}
	for _, f := range n.fields {
		var parts []*node
		switch {
		case f.isList:
			return wrong
		case f.label == "metadata" || f.label == "value":
			if !f.leaf.isBytes {
				return wrong
			}
		case f.label != "typed_value" || f.kind == isMap:
			return wrong
		case f.kind == isWrap && len(f.fields[0].fields) != 1:
			return wrong
		case f.kind == isWrap:
			parts = f.fields[0].fields
		default:
			parts = f.fields
		}
		for _, part := range parts {
			if err := checkVariant(part, false); err != nil {
				return err
			}
		}
	}
	return nil
}

// take takes the next value of a column of bytes. It returns nil for a null, and for a column that the file lacks.
func (w *writer) take(n *node) []byte {
	if n == nil {
		return nil
	}
	v := &w.columns[n.begin][0]
	w.columns[n.begin] = w.columns[n.begin][1:]
	if v.IsNull() {
		return nil
	}
	return slices.Clip(v.ByteArray())
}

// variant writes one value of a VARIANT column.
type variant struct {
	*writer
	column   *node
	metadata []byte
}

func (w *writer) appendVariant(dst []byte, n *node) []byte {
	v := variant{writer: w, column: n, metadata: w.take(n.field("metadata"))}
	if version := v.metadata[0] & 0x0f; version != 1 {
		panic(fmt.Sprintf("the VARIANT %q has version %d, want 1", n.label, version))
	}
	return v.appendOrNull(dst, n)
}

// appendOrNull is appendGroup for a place that needs a value.
func (v *variant) appendOrNull(dst []byte, group *node) []byte {
	if longer := v.appendGroup(dst, group); len(longer) > len(dst) {
		return longer
	}
	return append(dst, "null"...)
}

// appendGroup adds what a value and a typed_value have together. It adds nothing if both are null.
func (v *variant) appendGroup(dst []byte, group *node) []byte {
	v.check(dst, v.column)
	encoded, typed := v.take(group.field("value")), group.field("typed_value")
	switch {
	case typed == nil || v.skips(typed):
		if encoded == nil {
			return dst
		}
		return v.appendEncoded(dst, encoded, 0)
	case typed.kind == isLeaf:
		return v.appendElement(dst, typed)
	case typed.kind == isWrap:
		list := typed.fields[0]
		if v.skips(list) {
			return append(dst, "[]"...)
		}
		for before := byte('['); before == '[' || v.goesOn(list); before = ',' {
			dst = append(dst, before)
			if element := list.fields[0]; v.skips(element) {
				dst = append(dst, "null"...)
			} else {
				dst = v.appendOrNull(dst, element)
			}
		}
		return append(dst, ']')
	}
	dst = append(dst, '{')
	for _, member := range typed.fields {
		if v.skips(member) {
			continue
		}
		named := append(dst, member.name...)
		if whole := v.appendGroup(named, member); len(whole) > len(named) {
			dst = append(whole, ',')
		}
	}
	if encoded != nil {
		if encoded[0]&3 != basicObject {
			panic(fmt.Sprintf("the VARIANT %q is an object and another value at once", v.column.label))
		}
		dst = v.appendMembers(dst, encoded, 0)
	}
	return closeWith(dst, '}')
}

// closeWith ends an object or a list, each of whose parts is followed by a comma.
func closeWith(dst []byte, bracket byte) []byte {
	if dst[len(dst)-1] == ',' {
		dst = dst[:len(dst)-1]
	}
	return append(dst, bracket)
}

// The two low bits of the first byte of an encoded value. The other six depend on them.
const (
	basicPrimitive = iota
	basicShortString
	basicObject
	basicList
)

// unsigned returns element i of a list of little-endian numbers of a size in bytes.
func unsigned(list []byte, i, size int) int {
	var n [4]byte
	copy(n[:], list[i*size:(i+1)*size])
	return int(binary.LittleEndian.Uint32(n[:]))
}

// countOf returns the number of parts with which an object or a list begins, and what follows it.
func countOf(body []byte, isLarge bool) (int, []byte) {
	if isLarge {
		return unsigned(body, 0, 4), body[4:]
	}
	return int(body[0]), body[1:]
}

func (v *variant) appendEncoded(dst, value []byte, depth int) []byte {
	v.check(dst, v.column)
	if depth > limits.Depth/2 { // the row and the columns around it have levels, too
		panic(fmt.Sprintf("the VARIANT %q has more than %d levels", v.column.label, limits.Depth/2))
	}
	header, body := int(value[0]>>2), value[1:]
	switch value[0] & 3 {
	case basicPrimitive:
		return appendPrimitive(dst, header, body)
	case basicShortString:
		return rows.AppendBytes(dst, body[:header])
	case basicObject:
		return closeWith(v.appendMembers(append(dst, '{'), value, depth), '}')
	}
	offsetSize := header&3 + 1
	count, offsets := countOf(body, header&4 != 0)
	elements := offsets[(count+1)*offsetSize:]
	dst = append(dst, '[')
	for i := range count {
		dst = append(v.appendEncoded(dst, elements[unsigned(offsets, i, offsetSize):], depth+1), ',')
	}
	return closeWith(dst, ']')
}

// appendMembers adds the members of an encoded object, each with a comma.
func (v *variant) appendMembers(dst, object []byte, depth int) []byte {
	header := int(object[0] >> 2)
	offsetSize, idSize := header&3+1, header>>2&3+1
	count, ids := countOf(object[1:], header&16 != 0)
	offsets := ids[count*idSize:]
	values := offsets[(count+1)*offsetSize:]
	for i := range count {
		dst = append(rows.AppendBytes(dst, v.name(unsigned(ids, i, idSize))), ':')
		dst = append(v.appendEncoded(dst, values[unsigned(offsets, i, offsetSize):], depth+1), ',')
	}
	return dst
}

// name looks up the name of a member in the metadata.
func (v *variant) name(id int) []byte {
	size := int(v.metadata[0]>>6) + 1
	count, offsets := unsigned(v.metadata[1:], 0, size), v.metadata[1+size:]
	offsets, names := slices.Clip(offsets[:(count+1)*size]), offsets[(count+1)*size:]
	return names[unsigned(offsets, id, size):unsigned(offsets, id+1, size)]
}

// appendPrimitive adds a value as a column of its type would have it.
func appendPrimitive(dst []byte, id int, b []byte) []byte {
	long := func() int64 { return int64(binary.LittleEndian.Uint64(b)) }
	switch id {
	case 0:
		return append(dst, "null"...)
	case 1, 2:
		return strconv.AppendBool(dst, id == 1)
	case 3, 4, 5, 6: // integers of 1, 2, 4 and 8 bytes
		return appendLittleEndian(dst, b[:1<<(id-3)], 0)
	case 7:
		return jsonvalue.AppendFloat(dst, math.Float64frombits(uint64(long())), 64)
	case 8, 9, 10: // decimals of 4, 8 and 16 bytes, after their scale
		return appendLittleEndian(dst, b[1:1+4<<(id-8)], int(b[0]))
	case 11:
		return rows.AppendDate(dst, int64(int32(binary.LittleEndian.Uint32(b))))
	case 12, 13: // timestamps with and without a zone
		return rows.AppendTimestamp(dst, time.UnixMicro(long()), id == 12)
	case 14:
		return jsonvalue.AppendFloat(dst, float64(math.Float32frombits(binary.LittleEndian.Uint32(b))), 32)
	case 15, 16: // bytes and text
		return rows.AppendBytes(dst, b[4:4+unsigned(b, 0, 4)])
	case 17:
		return jsonvalue.AppendTimeOfDay(dst, time.Duration(long())*time.Microsecond)
	case 18, 19: // timestamps in nanoseconds
		return rows.AppendTimestamp(dst, time.Unix(0, long()), id == 18)
	case 20:
		return jsonvalue.AppendUUID(dst, b[:16])
	}
	panic(fmt.Sprintf("a VARIANT has a value of the unknown type %d", id))
}

// appendLittleEndian adds a signed integer with scale digits after its point.
func appendLittleEndian(dst, b []byte, scale int) []byte {
	if len(b) > 8 {
		b = slices.Clone(b)
		slices.Reverse(b)
		return jsonvalue.AppendDecimal(dst, jsonvalue.Unscaled(b), scale)
	}
	var padded [8]byte
	copy(padded[8-len(b):], b)
	return rows.AppendDecimal(dst, int64(binary.LittleEndian.Uint64(padded[:]))>>(64-8*len(b)), scale)
}
