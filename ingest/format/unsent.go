package format

import (
	"bytes"
	"crypto/md5"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/internal/value/partial"
	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

// unsent are the values that Debezium writes for a column that the database did not log. Postgres
// logs no large column that an update leaves as it is. They must not take the place of the value.
//
// Each is a word (its setting unavailable.value.placeholder) in a form that fits the column, here as
// canonical JSON. Lists of booleans have as many times true, and some versions write null for lists of
// booleans, fractions or decimals. Both cannot be told from values.
type unsent [][]byte

// parseWord reads a word as Debezium does: text, or bytes as in "hex:00ff".
func parseWord(text string) ([]byte, error) {
	digits, isHex := strings.CutPrefix(text, "hex:")
	if !isHex {
		return []byte(text), nil
	}
	word, err := hex.DecodeString(digits)
	if err != nil || len(word) == 0 {
		return nil, errors.New("the unavailable value has no hexadecimal digits after the word hex")
	}
	return word, nil
}

func unsentFor(text string) unsent {
	if text == "" {
		text = partial.Unavailable
	}
	word, _ := parseWord(text) // settings are valid
	var u unsent
	addText := func(text string) {
		quoted, _ := jsontext.AppendQuote(nil, strings.ToValidUTF8(text, "\ufffd"))
		u = append(u, quoted)
	}
	// Texts, which are also elements of lists, and keys and values of maps.
	addText(string(word))
	addText(fmt.Sprintf("{%s:%[1]s}", u[0])) // a map as text
	for _, encode := range []func([]byte) string{base64.StdEncoding.EncodeToString, base64.URLEncoding.EncodeToString, hex.EncodeToString} {
		addText(encode(word))
	}
	id := md5.Sum(word) // a UUID of version 3
	id[6], id[8] = id[6]&0x0f|0x30, id[8]&0x3f|0x80
	addText(fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:]))

	// Lists of numbers have the bytes of the word: as whole numbers, fractions, and decimals.
	addList := func(element func(b byte) string) {
		var list []string
		for _, b := range word {
			list = append(list, element(b))
		}
		u = append(u, []byte("["+strings.Join(list, ",")+"]"))
	}
	base64Of := func(b byte) string { return base64.StdEncoding.EncodeToString([]byte{b}) }
	addList(func(b byte) string { return fmt.Sprint(int8(b)) })
	addList(func(b byte) string { return fmt.Sprintf("%d.0", int8(b)) })
	addList(func(b byte) string { return fmt.Sprintf("%q", base64Of(b)) })
	addList(func(b byte) string { return fmt.Sprintf(`{"scale":0,"value":%q}`, base64Of(b)) })
	// A decimal of Avro is the number of the bytes. Its point is in the second half. A number with fewer digits
	// could be a value.
	const minDigits = 40
	if digits := jsonvalue.Unscaled(word).String(); len(digits) >= minDigits {
		u = append(u, []byte(digits[:len(digits)/2]))
	}
	return u
}

// sampledUnsent finds the values quickly in a text. Of a text that has one, the eight bytes at a multiple of step lie within it.
type sampledUnsent struct {
	unsent
	step   int                      // below 1 if a value is too short
	hashes [1 << 10]uint64          // a bit for the hash of each piece that can be there
	pieces map[uint64][]unsentPiece // by their eight bytes
}

// unsentPiece is the place of eight bytes in one of the values.
type unsentPiece struct {
	value  []byte
	offset int
}

func sampled(u unsent) *sampledUnsent {
	s := &sampledUnsent{unsent: u, step: len(slices.MinFunc(u, func(a, b []byte) int { return len(a) - len(b) })) - 7}
	s.pieces = make(map[uint64][]unsentPiece)
	for _, value := range u {
		for i := range s.step {
			word := binary.LittleEndian.Uint64(value[i:])
			s.pieces[word] = append(s.pieces[word], unsentPiece{value, i})
			h := hashOfPiece(word)
			s.hashes[h/64] |= 1 << (h % 64)
		}
	}
	return s
}

func hashOfPiece(word uint64) uint64 { return word * 0x9e3779b97f4a7c15 >> 48 }

// mayBeIn is true if isIn is, and seldom otherwise.
func (s *sampledUnsent) mayBeIn(text []byte) bool {
	if s.step < 1 || s.find(text) >= 0 {
		return true
	}
	// Canonical JSON has other escapes than these two, and another order of the members of a decimal.
	return bytes.IndexByte(text, '\\') >= 0 &&
		(bytes.Contains(text, []byte(`\u`)) || bytes.Contains(text, []byte(`\/`)) || bytes.Contains(text, []byte(`scale":0}`)))
}

// find returns an offset within the first of the values that a text has as they are written. It returns -1 if there is none, or if a
// value is too short to be sampled.
func (s *sampledUnsent) find(text []byte) int {
	for i := 0; s.step > 0 && i+8 <= len(text); i += s.step {
		word := binary.LittleEndian.Uint64(text[i:])
		if h := hashOfPiece(word); s.hashes[h/64]>>(h%64)&1 == 0 {
			continue
		}
		for _, p := range s.pieces[word] {
			if i >= p.offset && bytes.HasPrefix(text[i-p.offset:], p.value) {
				return i
			}
		}
	}
	return -1
}

// in returns the names of the columns of a row that were not sent, in order.
func (u unsent) in(row []byte) (names []string) {
	var columns map[string]jsontext.Value
	row = jsonscan.MaskNumbers(row)
	if !u.isIn(row) || unmarshal(row, &columns) != nil {
		return nil
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(columns)), func(name string) bool { return !u.isIn(columns[name]) })
}

// isIn reports whether a text of compact JSON has one of the values.
func (u unsent) isIn(text jsontext.Value) bool {
	if bytes.IndexByte(text, '\\') >= 0 { // characters may be written in several ways
		if c, err := canonical(bytes.Clone(jsonscan.MaskNumbers(text))); err == nil {
			text = c
		}
	}
	return u.isWrittenIn(text)
}

func (u unsent) isWrittenIn(text []byte) bool {
	return slices.ContainsFunc(u, func(value []byte) bool { return bytes.Contains(text, value) })
}
