package server

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/ledgerfold/ledgerfold/internal/util/bytemask"
)

// A database that is not in UTF-8 can have bytes that stand for no character. If the server converted the text, the first such byte
// would end the stream of all tables, now and in every later cycle. So rows and changes arrive as they are stored, and a Decoder
// converts them.

func (c *Conn) isUTF8() bool { return c.encoding == "UTF8" }

// ErrEncoding says that a text has no equivalent in UTF-8.
var ErrEncoding = errors.New("cannot be converted to UTF-8")

// Decoder converts text from the encoding of a database to UTF-8. It asks the server once for each character, so the result is
// exactly that of the server's own conversion. It is safe for concurrent use. Nil is the Decoder of a database in UTF-8.
type Decoder struct {
	conn     *Conn
	encoding string

	mu         sync.Mutex
	characters map[string]string // "" for one that cannot be converted
}

// Decoder returns the decoder of the database, which asks through c.
func (c *Conn) Decoder() *Decoder {
	if c.isUTF8() {
		return nil
	}
	return &Decoder{conn: c, encoding: c.encoding, characters: make(map[string]string)}
}

// Decode returns a text in UTF-8, which may be the argument itself. Errors are ErrEncoding and those of the connection.
func (d *Decoder) Decode(ctx context.Context, text []byte) ([]byte, error) {
	if d == nil || bytemask.IsASCII(text) {
		return text, nil
	}
	if d.encoding == "SQL_ASCII" { // it has no rules, and Postgres takes its bytes to be those of the client
		if !utf8.Valid(text) {
			return nil, fmt.Errorf("its bytes, in a database with the encoding SQL_ASCII, %w", ErrEncoding)
		}
		return text, nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	decoded := make([]byte, 0, 2*len(text))
	for len(text) > 0 {
		size := min(d.sizeOf(text[0]), len(text))
		if text[0] < utf8.RuneSelf {
			decoded = append(decoded, text[0])
		} else if character, err := d.convert(ctx, text[:size]); err != nil {
			return nil, err
		} else {
			decoded = append(decoded, character...)
		}
		text = text[size:]
	}
	return decoded, nil
}

// sizeOf returns the size of the character that begins with a byte. Of the encodings that a database can have and that can be
// converted to UTF-8, only the EUC family has characters of several bytes.
func (d *Decoder) sizeOf(first byte) int {
	const shift2, shift3 = 0x8e, 0x8f
	switch {
	case first < utf8.RuneSelf, !strings.HasPrefix(d.encoding, "EUC_"):
		return 1
	case first == shift2 && d.encoding == "EUC_TW":
		return 4
	case first == shift3:
		return 3
	}
	return 2
}

// convertStatements catch the error of a conversion, which would otherwise end the transaction that holds the snapshot.
const convertStatements = `
	do $$ begin
		perform set_config('ledgerfold.character', encode(convert(decode('%x', 'hex'), getdatabaseencoding(), 'UTF8'), 'hex'), true);
	exception when untranslatable_character or character_not_in_repertoire then
		perform set_config('ledgerfold.character', '', true);
	end $$;
	show ledgerfold.character`

func (d *Decoder) convert(ctx context.Context, stored []byte) (string, error) {
	character, isKnown := d.characters[string(stored)]
	if !isKnown {
		row, err := d.conn.command(ctx, fmt.Sprintf(convertStatements, stored), 1)
		if err != nil {
			return "", err
		}
		converted, _ := hex.DecodeString(string(row[0])) // the server has encoded it
		character = string(converted)
		d.characters[string(stored)] = character
	}
	if character == "" {
		return "", fmt.Errorf("its character 0x%x of the encoding %s %w", stored, d.encoding, ErrEncoding)
	}
	return character, nil
}

// encode returns a text in the encoding of the database.
func (c *Conn) encode(ctx context.Context, text string) (string, error) {
	if c.isUTF8() || bytemask.IsASCII([]byte(text)) {
		return text, nil
	}
	row, err := c.command(ctx, "select encode(convert_to("+Literal(text)+", getdatabaseencoding()), 'hex')", 1)
	if err != nil {
		return "", err
	}
	encoded, err := hex.DecodeString(string(row[0]))
	return string(encoded), err
}
