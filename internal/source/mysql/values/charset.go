package values

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/ledgerfold/ledgerfold/internal/source/mysql/server"
)

// ErrText says that a value has bytes which are no character of its character set, or none of Unicode.
var ErrText = errors.New("its text cannot be converted to UTF-8")

// Decoder converts text to UTF-8 as the server does. The server's tables differ from the usual ones: its latin1 is Windows-1252, for
// example. So a decoder asks the server for each character once. A nil Decoder is that of UTF-8. It is safe for concurrent use.
type Decoder struct {
	charset    string
	characters map[uint32]rune // by their bytes; nil for the encodings of Unicode
	keepsASCII bool
}

// IsUTF8 reports whether a character set needs no Decoder.
func IsUTF8(charset string) bool { return charset == "" || strings.HasPrefix(charset, "utf8") }

// ReadDecoder returns the decoder of a character set that is not UTF-8.
func ReadDecoder(ctx context.Context, conn *server.Conn, charset string) (*Decoder, error) {
	d := &Decoder{charset: charset}
	if charset == "ucs2" || strings.HasPrefix(charset, "utf") {
		return d, nil
	}
	row, err := conn.Row(ctx, "select maxlen from information_schema.character_sets where character_set_name = "+server.Literal(charset))
	if err != nil {
		return nil, err
	}
	sequences := [][]string{{octets(0, 0xff)}}
	if row[0] > "1" {
		sequences = append(sequences, []string{octets(0x81, 0xfe), octets(0x40, 0xfe)})
	}
	if row[0] == "3" { // EUC-JP
		sequences = append(sequences, []string{octets(0x8f, 0x8f), octets(0xa1, 0xfe), octets(0xa1, 0xfe)})
	}
	if row[0] == "4" { // GB 18030, whose characters beyond U+FFFF need no table
		sequences = append(sequences, []string{octets(0x81, 0x84), octets('0', '9'), octets(0x81, 0xfe), octets('0', '9')})
	}
	d.characters = make(map[uint32]rune)
	for _, bytes := range sequences {
		if err := d.learn(ctx, conn, bytes); err != nil {
			return nil, fmt.Errorf("read the character set %s: %w", charset, err)
		}
	}
	d.keepsASCII = true
	for c := range uint32(utf8.RuneSelf) {
		character, isKnown := d.characters[c]
		d.keepsASCII = d.keepsASCII && isKnown && character == rune(c)
	}
	return d, nil
}

// octets returns a table with some bytes in its column b.
func octets(first, last int) string {
	var rows []string
	for b := first; b <= last; b++ {
		rows = append(rows, fmt.Sprintf("select x'%02x' as b", b))
	}
	return "(" + strings.Join(rows, " union all ") + ")"
}

// learn adds the characters among all sequences with one byte from each of some tables.
func (d *Decoder) learn(ctx context.Context, conn *server.Conn, tables []string) error {
	var from, columns []string
	for i, table := range tables {
		from, columns = append(from, fmt.Sprint(table, " t", i)), append(columns, fmt.Sprint("t", i, ".b"))
	}
	bytes := "concat(" + strings.Join(columns, ", ") + ")"
	rows, err := conn.Rows(ctx, fmt.Sprintf("select hex(%s), hex(convert(convert(%[1]s using %s) using utf8mb4)) from %s",
		bytes, d.charset, strings.Join(from, ", ")))
	for _, row := range rows {
		sequence, _ := hex.DecodeString(row[0]) // the server has made both
		text, _ := hex.DecodeString(row[1])
		character, size := utf8.DecodeRune(text)
		isReplaced := character == '?' && string(sequence) != "?"
		if size == len(text) && size > 0 && utf8.Valid(text) && !isReplaced {
			d.characters[uint32(bigEndian(sequence))] = character
		}
	}
	return err
}

// Decode returns a text in UTF-8, which may be the same memory. Text that is UTF-8 already is not checked.
func (d *Decoder) Decode(text []byte) ([]byte, error) {
	if d == nil || (d.keepsASCII && isASCII(text)) {
		return text, nil
	}
	decoded := make([]byte, 0, 2*len(text))
	for len(text) > 0 {
		character, size := d.next(text)
		if size == 0 || !utf8.ValidRune(character) {
			return nil, ErrText
		}
		decoded, text = utf8.AppendRune(decoded, character), text[size:]
	}
	return decoded, nil
}

func isASCII(text []byte) bool {
	var all byte
	for _, b := range text {
		all |= b
	}
	return all < utf8.RuneSelf
}

// next returns the first character and its size, or 0.
func (d *Decoder) next(text []byte) (character rune, size int) {
	if d.characters == nil {
		return d.nextOfUnicode(text)
	}
	for size := 1; size <= min(len(text), 4); size++ {
		if character, isKnown := d.characters[uint32(bigEndian(text[:size]))]; isKnown {
			return character, size
		}
	}
	if d.charset == "gb18030" && len(text) >= 4 && text[0] >= 0x90 && text[1]-'0' <= 9 {
		return 0x10000 + ((rune(text[0]-0x90)*10+rune(text[1]-'0'))*126+rune(text[2]-0x81))*10 + rune(text[3]-'0'), 4
	}
	return 0, 0
}

func (d *Decoder) nextOfUnicode(text []byte) (character rune, size int) {
	unit := bigEndian
	if d.charset == "utf16le" {
		unit = littleEndian
	}
	switch {
	case d.charset == "utf32" && len(text) >= 4:
		return rune(unit(text[:4])), 4
	case d.charset == "utf32", len(text) < 2:
		return 0, 0
	case d.charset != "ucs2" && len(text) >= 4 && utf16.IsSurrogate(rune(unit(text[:2]))):
		return utf16.DecodeRune(rune(unit(text[:2])), rune(unit(text[2:4]))), 4
	}
	return rune(unit(text[:2])), 2
}
