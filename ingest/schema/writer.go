package schema

import (
	"cmp"
	"encoding/base64"
	"encoding/json/jsontext"
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

// Style says how values are written as JSON. The zero value is for plain values in a new topic.
type Style struct {
	// BytesByContent writes bytes as text if they are UTF-8, and only else as photo_base64. Keys are
	// always written so, and the values of topics that have such rows.
	BytesByContent bool

	// IsFormer writes values as release 0.5.0 does, for topics that have such rows: a union of Avro without the name of its branch, and
	// JSON as it is, whatever its JSON Schema declares. Keys are always written so.
	IsFormer bool

	// UnsetIsNull writes null for the fields of Protobuf that are not set, as they are in the row of a database.
	UnsetIsNull bool

	// DefaultIsNull names the fields of Protobuf that are written as null if they have no presence and hold their default
	// value, which is the only way in which such a field can be unset. It may be nil.
	DefaultIsNull func(field string) bool

	// IsMerged is for topics that keep the members that a value lacks. Members that the value replaces under
	// another name are written as null: the other fields of a oneof, and the other name of bytes.
	IsMerged bool
	IsUnsent func(jsontext.Value) bool // tells values that replace nothing; may be nil

	MaxBytes int64 // of the JSON of one key or value; 256 MiB when 0
}

// writer makes the JSON of one key or value. After its first error the JSON is of no use.
type writer struct {
	Style
	out   []byte
	err   error
	depth int

	base64At  int    // where in out the last bytes that are not UTF-8 begin
	bare      []byte // the value, if it is bytes and nothing else
	isRevised bool   // see Decoded.IsRevised
}

// reset begins the next key or value in the same memory.
func (w *writer) reset(s *Style) {
	w.Style = *s
	w.begin(s.MaxBytes)
}

// resetForKey is reset for a writer that only makes the keys of values in a style.
func (w *writer) resetForKey(of *Style) {
	w.BytesByContent, w.IsFormer = true, true
	w.begin(of.MaxBytes)
}

func (w *writer) begin(maxBytes int64) {
	w.MaxBytes = cmp.Or(maxBytes, limits.LineBytes)
	w.out, w.err, w.depth, w.base64At, w.bare, w.isRevised = w.out[:0], nil, 0, -1, nil, false
}

// fail says that the data is wrong.
func (w *writer) fail(text string, args ...any) {
	if w.err == nil {
		w.err = fmt.Errorf("%w: "+text, append([]any{ErrData}, args...)...)
	}
}

// beyondLimit is the ErrData of a value that may well have its schema.
type beyondLimit struct{ error }

func (e beyondLimit) Unwrap() []error { return []error{ErrData, e.error} }

func (w *writer) refuse(limit error) {
	if w.err == nil {
		w.err = beyondLimit{limit}
	}
}

// fits reports whether so many more bytes can be written.
func (w *writer) fits(n int64) bool {
	if n > w.MaxBytes-int64(len(w.out)) {
		w.overflow()
	}
	return w.err == nil
}

func (w *writer) overflow() {
	if w.err == nil {
		w.refuse(fmt.Errorf("when it is decoded it is %w", limits.TooLong(w.MaxBytes)))
	}
}

func (w *writer) open(bracket byte) {
	if w.depth++; w.depth > limits.Depth {
		w.refuse(limits.ErrDepth)
	}
	w.out = append(w.out, bracket)
}

func (w *writer) close(bracket byte) {
	w.depth--
	w.out = append(w.out, bracket)
}

// next begins an element or a member.
func (w *writer) next() {
	if last := w.out[len(w.out)-1]; last != '{' && last != '[' {
		w.out = append(w.out, ',')
	}
}

func (w *writer) null() { w.out = append(w.out, "null"...) }

// escapedBytes is the most that a byte of a text becomes.
const escapedBytes = len(`\u0000`)

func (w *writer) text(b []byte) {
	size := len(b)
	if int64(len(w.out)+escapedBytes*size) > w.MaxBytes {
		for _, c := range b {
			if c < ' ' && c != '\n' && c != '\r' && c != '\t' {
				size += escapedBytes - 1
			}
		}
	}
	if w.fits(int64(size)) {
		w.out, _ = jsonscan.AppendQuote(w.out, b) // which replaces what is not UTF-8
	}
}

func (w *writer) bytes(b []byte) {
	if w.depth == 0 {
		w.bare = append([]byte{}, b...)
	}
	if w.BytesByContent && utf8.Valid(b) {
		w.text(b)
	} else if w.fits(int64(base64.StdEncoding.EncodedLen(len(b)))) {
		w.base64At = len(w.out)
		w.out = append(base64.StdEncoding.AppendEncode(append(w.out, '"'), b), '"')
	}
}

// maxDecimalBytes has room for the longest numeric of Postgres. The time for more digits is not linear.
const maxDecimalBytes = 64 << 10

var errLongDecimal = fmt.Errorf("a decimal has more than %d bytes, which is the limit", maxDecimalBytes)

// decimal writes a number that is big-endian, in two's complement.
func (w *writer) decimal(unscaled []byte, scale int) {
	if len(unscaled) > maxDecimalBytes {
		w.refuse(errLongDecimal)
		return
	}
	w.out = appendDecimal(w.out, unscaled, scale)
}

// appendDecimal is jsonvalue.AppendDecimal, without a big.Int for a number of 64 bits.
func appendDecimal(dst, unscaled []byte, scale int) []byte {
	const zeros = "0000000000000000000"
	const least = "\x80\x00\x00\x00\x00\x00\x00\x00" // which cannot be negated
	if len(unscaled) == 0 || len(unscaled) > 8 || string(unscaled) == least || scale < 0 || scale >= len(zeros) {
		return jsonvalue.AppendDecimal(dst, jsonvalue.Unscaled(unscaled), scale)
	}
	n := int64(int8(unscaled[0]))
	for _, b := range unscaled[1:] {
		n = n<<8 | int64(b)
	}
	if n < 0 {
		dst, n = append(dst, '-'), -n
	}
	digits := jsonscan.AppendInt(append(make([]byte, 0, 48), zeros...), n)
	point := len(digits) - scale
	if dst = append(dst, digits[min(len(zeros), point-1):point]...); scale > 0 {
		dst = append(append(dst, '.'), digits[point:]...)
	}
	return dst
}

// member is one of an object.
type member struct {
	quoted  []byte // its name
	isBytes bool   // it is a field of bytes, or of lists or maps of them, and no other has its name with _base64
}

// write writes a member, whose value the function writes.
func (w *writer) write(m member, value func()) {
	name := func(isBase64 bool) {
		w.next()
		w.out = append(w.out, m.quoted[:len(m.quoted)-1]...)
		if isBase64 {
			w.out = append(w.out, jsonvalue.BinarySuffix...)
		}
		w.out = append(w.out, `":`...)
	}
	name(m.isBytes && !w.BytesByContent)
	at := len(w.out)
	w.base64At = -1
	value()
	if !w.BytesByContent || w.err != nil {
		w.isRevised = w.isRevised || m.isBytes
		return
	}
	isBase64 := w.base64At == at
	hasOtherName := m.isBytes && w.IsMerged && w.out[at] != '[' && w.out[at] != '{' && (w.IsUnsent == nil || !w.IsUnsent(w.out[at:]))
	if isBase64 {
		w.out = slices.Insert(w.out, at-len(`":`), []byte(jsonvalue.BinarySuffix)...)
	}
	if hasOtherName {
		name(!isBase64)
		w.null()
		w.isRevised = true
	}
}
