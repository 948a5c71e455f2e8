package schema

import (
	"bytes"
	"encoding/binary"
	"math"
	"math/bits"
	"slices"
	"strconv"

	"github.com/twmb/avro"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

// avroDecoder writes Avro as JSON while it reads it. The library would first make Go values, which can take
// hundreds of times the memory of the data before any limit applies, and which lack the scale of a big-decimal.
type avroDecoder struct {
	root  *avroType
	types declared.Type

	formerTypes declared.Type // see Style.IsFormer
	hasTags     bool          // so these are other types

	isRegistered bool
}

func (d *avroDecoder) decode(w *writer, data []byte, _ []int) *declared.Type {
	r := avroReader{writer: w, data: data}
	// For the schema "bytes", Confluent's serializers write the bytes without their length.
	if size, n := binary.Varint(data); d.isRegistered && d.root.kind == "bytes" && (n <= 0 || size != int64(len(data)-n)) {
		r.annotated(d.root, data)
		return d.typesIn(&w.Style)
	}
	if r.value(d.root); len(r.data) > 0 {
		w.fail("%d bytes are left", len(r.data))
	}
	return d.typesIn(&w.Style)
}

func (d *avroDecoder) typesIn(s *Style) *declared.Type {
	if s.IsFormer {
		return &d.formerTypes
	}
	return &d.types
}

// avroReader reads one value. After an error it reads zeros.
type avroReader struct {
	*writer
	data  []byte
	moved int64 // bytes, to sort maps
}

// varint is binary.Varint, without a loop for numbers of up to nine bytes, which times in nanoseconds take.
func varint(data []byte) (v int64, n int) {
	if len(data) < 8 {
		return binary.Varint(data)
	}
	x := binary.LittleEndian.Uint64(data)
	ends := ^x & 0x8080808080808080
	var ninth uint64
	if ends == 0 {
		if len(data) == 8 || data[8] >= 0x80 {
			return binary.Varint(data)
		}
		ninth = uint64(data[8]) << 56
	}
	x &= ends ^ (ends - 1)
	x = x&0x007f007f007f007f | x&0x7f007f007f007f00>>1
	x = x&0x00003fff00003fff | x&0x3fff00003fff0000>>2
	x = x&0x000000000fffffff | x&0x0fffffff00000000>>4 | ninth
	return int64(x>>1) ^ -int64(x&1), bits.TrailingZeros64(ends)/8 + 1
}

func (r *avroReader) long() int64 {
	v, n := varint(r.data)
	if n <= 0 {
		r.fail("a number is cut off or too long")
		return 0
	}
	r.data = r.data[n:]
	return v
}

func (r *avroReader) int() int {
	v := r.long()
	if v != int64(int32(v)) {
		r.fail("%d is no int", v)
		return 0
	}
	return int(v)
}

// index reads which of so many branches or symbols follows.
func (r *avroReader) index(count int) (i int, ok bool) {
	if len(r.data) > 0 && r.data[0]&0x81 == 0 && int(r.data[0]>>1) < count { // one byte, and not negative
		i, r.data = int(r.data[0]>>1), r.data[1:]
	} else if i = r.int(); i < 0 || i >= count {
		r.fail("it chooses number %d of %d branches or symbols", i, count)
	}
	return i, r.err == nil
}

func (r *avroReader) take(n int64) []byte {
	if n < 0 || n > int64(len(r.data)) {
		r.fail("a value has %d bytes, and %d are left", n, len(r.data))
		return make([]byte, 16) // as long as any value of a known size
	}
	b := r.data[:n]
	r.data = r.data[n:]
	return b
}

// sized reads bytes behind their length, which is usually below 64 and then takes one byte.
func (r *avroReader) sized() []byte {
	if data := r.data; len(data) > 0 && data[0]&0x81 == 0 && int(data[0]>>1) < len(data) {
		end := 1 + int(data[0]>>1)
		r.data = data[end:]
		return data[1:end]
	}
	return r.take(r.long())
}

func (r *avroReader) value(t *avroType) {
	if !r.fits(0) {
		return
	}
	switch t.scalar {
	case avroNull:
		r.null()
	case avroLong:
		r.number(t, r.long())
	case avroString:
		r.text(r.sized())
	default:
		r.otherValue(t)
	}
}

func (r *avroReader) otherValue(t *avroType) {
	switch t.kind {
	case "boolean":
		r.out = strconv.AppendBool(r.out, r.take(1)[0] == 1)
	case "int":
		r.number(t, int64(r.int()))
	case "float":
		r.out = jsonvalue.AppendFloat(r.out, float64(math.Float32frombits(binary.LittleEndian.Uint32(r.take(4)))), 32)
	case "double":
		r.out = jsonvalue.AppendFloat(r.out, math.Float64frombits(binary.LittleEndian.Uint64(r.take(8))), 64)
	case "bytes":
		r.annotated(t, r.sized())
	case "fixed":
		r.annotated(t, r.take(int64(t.size)))
	case "enum":
		if i, ok := r.index(len(t.symbols)); ok {
			r.out = jsonvalue.AppendText(r.out, t.symbols[i])
		}
	case "union":
		if i, ok := r.index(len(t.branches)); ok {
			r.branch(t, i)
		}
	case "array":
		r.open('[')
		r.blocks(func() {
			r.next()
			r.value(t.inner)
		})
		r.close(']')
	case "map":
		r.entries(t.inner)
	default:
		r.record(t)
	}
}

// branch writes the value of a union. If that has tags, it is an object with one of them.
func (r *avroReader) branch(t *avroType, chosen int) {
	if t.tags == nil || r.IsFormer || t.branches[chosen].kind == "null" {
		r.value(t.branches[chosen])
		return
	}
	replacesOthers := r.IsMerged && r.depth == 0
	r.open('{')
	for i, branch := range t.branches {
		if i != chosen && (!replacesOthers || branch.kind == "null") {
			continue
		}
		m := member{jsonvalue.AppendText(nil, t.tags[i]), branch.isBytes()}
		if i == chosen {
			r.write(m, func() { r.value(branch) })
		} else {
			r.write(m, r.null)
		}
	}
	r.close('}')
}

func (r *avroReader) number(t *avroType, n int64) {
	if t.time.append != nil {
		r.out = t.time.append(r.out, n)
	} else {
		r.out = jsonscan.AppendInt(r.out, n)
	}
}

// annotated writes bytes as what their logical type makes of them.
func (r *avroReader) annotated(t *avroType, b []byte) {
	switch t.logical {
	case "decimal":
		r.decimal(b, t.scale)
	case "big-decimal":
		inner := avroReader{writer: r.writer, data: b}
		r.decimal(inner.take(inner.long()), inner.int())
		if r.isRevised = true; len(inner.data) > 0 {
			r.fail("%d bytes follow the scale of a big-decimal", len(inner.data))
		}
	case "uuid":
		r.out = jsonvalue.AppendUUID(r.out, b)
	case "duration":
		r.out = jsonvalue.AppendText(r.out, avro.DurationFromBytes(b).String())
	default:
		r.bytes(b)
	}
}

func (r *avroReader) record(t *avroType) {
	if t.logical == variableDecimal {
		scale := r.int()
		r.decimal(r.take(r.long()), scale)
		return
	}
	r.open('{')
	for i := 0; i < len(t.fields) && r.err == nil; i++ {
		f := &t.fields[i]
		if f.isBytes || (r.BytesByContent && f.typ.scalar == avroOther) {
			r.write(f.member, func() { r.value(f.typ) })
			continue
		}
		r.out = append(r.out, f.lead...)
		if f.typ.branches != nil && f.typ.tags == nil {
			r.value(r.chosenBranch(f.typ))
		} else {
			r.value(f.typ)
		}
	}
	r.close('}')
}

// blocks calls item for each item of an array or a map.
func (r *avroReader) blocks(item func()) {
	for count := r.long(); count != 0 && r.err == nil; count = r.long() {
		if count < 0 { // the size of the block follows
			count, _ = -max(count, -math.MaxInt64), r.long()
		}
		if !r.fits(count) {
			return
		}
		for ; count > 0 && r.err == nil; count-- {
			left, written := len(r.data), len(r.out)
			if item(); len(r.data) == left { // an item without data is like all others
				r.fits((count - 1) * int64(len(r.out)-written))
			}
		}
	}
}

// entries writes a map, in the order of its keys. Of equal keys the last one counts.
func (r *avroReader) entries(t *avroType) {
	type entry struct {
		key      []byte
		from, to int // in the JSON of the map
	}
	var all []entry
	r.open('{')
	begin, isSorted := len(r.out), true
	r.blocks(func() {
		e := entry{key: bytes.ToValidUTF8(r.take(r.long()), []byte("\ufffd")), from: len(r.out) - begin + min(len(all), 1)}
		r.write(member{quoted: jsonvalue.AppendText(nil, string(e.key))}, func() { r.value(t) })
		e.to = len(r.out) - begin
		isSorted = isSorted && (len(all) == 0 || bytes.Compare(all[len(all)-1].key, e.key) < 0)
		if all = append(all, e); len(all) > limits.Columns {
			r.refuse(limits.ErrColumns)
		}
	})
	if !isSorted && r.err == nil {
		written := bytes.Clone(r.out[begin:])
		if r.moved += int64(len(written)); r.moved > 8*r.MaxBytes { // maps inside maps are moved again and again
			r.refuse(option.Errorf("its maps are nested too deeply for their size; {max-line} allows more"))
		}
		slices.SortStableFunc(all, func(a, b entry) int { return bytes.Compare(a.key, b.key) })
		r.out = r.out[:begin]
		for i, e := range all {
			if i+1 == len(all) || !bytes.Equal(e.key, all[i+1].key) {
				r.next()
				r.out = append(r.out, written[e.from:e.to]...)
			}
		}
	}
	r.close('}')
}
