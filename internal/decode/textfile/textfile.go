// Package textfile makes UTF-8 of the encodings in which people save text.
//
// Bytes that mean nothing in an encoding never become U+FFFD. They come out as bytes that are not
// UTF-8, so that the reader of the text refuses their row, and can name its line.
package textfile

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/ianaindex"
	"golang.org/x/text/encoding/unicode/utf32"
	"golang.org/x/text/transform"
)

// Decode returns the text of in as UTF-8, without a byte order mark. That mark decides the encoding, or else
// name. Without both it is UTF-16 if the first bytes look so, Windows-1252 if the first bytes beyond ASCII look so, and
// otherwise UTF-8. guessed, which may be nil, is told which of these two it is, once a byte beyond ASCII has been read.
func Decode(in *bufio.Reader, name string, guessed func(encoding string)) (io.Reader, error) {
	found, markBytes := Detect(in)
	if _, _ = in.Discard(markBytes); markBytes > 0 || name == "" {
		name = found
	}
	if name == "" {
		return &guesser{in: in, guessed: guessed}, nil
	}
	t, err := decoderOf(name)
	if t == nil {
		return in, err
	}
	return transform.NewReader(in, t), nil
}

// DecodeUsual is Decode for an encoding that was named for other files. UTF-16 is still recognized, and reading
// a text that is valid UTF-8 beyond ASCII fails with ErrMayBeUTF8.
func DecodeUsual(in *bufio.Reader, name string, guessed func(encoding string)) (io.Reader, error) {
	const ascii = "a,\n~{\x1b$B" // with the escapes of HZ and ISO 2022
	if found, _ := Detect(in); found != "" {
		name = found
	} else if t, _ := decoderOf(name); t != nil {
		if text, _, _ := transform.String(t, ascii); text == ascii {
			return &guesser{in: in, usual: t}, nil
		}
	}
	return Decode(in, name, guessed)
}

// Check returns an error if there is no encoding of this name.
func Check(name string) error {
	_, err := decoderOf(name)
	return err
}

var marks = []struct{ mark, name string }{
	{"\xef\xbb\xbf", "utf-8"}, {"\xff\xfe\x00\x00", "utf-32le"}, {"\x00\x00\xfe\xff", "utf-32be"}, {"\xff\xfe", "utf-16le"}, {"\xfe\xff", "utf-16be"},
}

// Detect returns the encoding that the first bytes show, or "", and the length of its byte order mark.
func Detect(in *bufio.Reader) (name string, markBytes int) {
	head, _ := in.Peek(4)
	for _, m := range marks {
		if bytes.HasPrefix(head, []byte(m.mark)) {
			return m.name, len(m.mark)
		}
	}
	switch {
	case len(head) < 4:
	case head[0] >= '\t' && head[1] == 0 && head[2] >= '\t' && head[3] == 0:
		name = "utf-16le"
	case head[0] == 0 && head[1] >= '\t' && head[2] == 0 && head[3] >= '\t':
		name = "utf-16be"
	}
	return name, 0
}

// decoderOf returns the decoder of an encoding, which is nil for UTF-8.
func decoderOf(name string) (transform.Transformer, error) {
	short := strings.NewReplacer("-", "", "_", "").Replace(strings.ToLower(name))
	switch short {
	case "", "utf8", "utf8sig":
		return nil, nil
	case "utf16", "utf16le":
		return wide{order: binary.LittleEndian}, nil
	case "utf16be":
		return wide{order: binary.BigEndian}, nil
	case "utf32", "utf32le":
		return strict{utf32.UTF32(utf32.LittleEndian, utf32.IgnoreBOM).NewDecoder()}, nil
	case "utf32be":
		return strict{utf32.UTF32(utf32.BigEndian, utf32.IgnoreBOM).NewDecoder()}, nil
	}
	for _, find := range []func(string) (encoding.Encoding, error){htmlindex.Get, ianaindex.IANA.Encoding} {
		for _, name := range []string{name, short} {
			if e, _ := find(name); e != nil && e != encoding.Replacement {
				return strict{e.NewDecoder()}, nil
			}
		}
	}
	return nil, fmt.Errorf("encoding %q is unknown, want one as utf-8, utf-16le, windows-1250, shift_jis or gbk", name)
}

// invalid stands for what is no character. It begins one in UTF-8, so a text that ends with it looks cut off.
const invalid = 0xef

// strict is a decoder whose U+FFFD, which is its sign for wrong bytes, is not UTF-8.
type strict struct{ transform.Transformer }

func (s strict) Transform(dst, src []byte, atEOF bool) (made, read int, err error) {
	made, read, err = s.Transformer.Transform(dst, src, atEOF)
	if sign := []byte("\ufffd"); bytes.Contains(dst[:made], sign) {
		made = copy(dst, bytes.ReplaceAll(dst[:made], sign, []byte{invalid}))
	}
	return made, read, err
}

// wide decodes UTF-16. Such a text can have U+FFFD itself, so strict does not do.
type wide struct {
	transform.NopResetter
	order binary.ByteOrder
}

func (w wide) Transform(dst, src []byte, atEOF bool) (made, read int, err error) {
	for read < len(src) {
		if len(dst)-made < utf8.UTFMax {
			return made, read, transform.ErrShortDst
		}
		rest := src[read:]
		r, n := rune(-1), len(rest)
		if len(rest) >= 2 {
			r, n = rune(w.order.Uint16(rest)), 2
		}
		if utf16.IsSurrogate(r) && len(rest) >= 4 {
			if pair := utf16.DecodeRune(r, rune(w.order.Uint16(rest[2:]))); pair != utf8.RuneError {
				r, n = pair, 4
			}
		}
		switch {
		case utf8.ValidRune(r):
			made += utf8.EncodeRune(dst[made:], r)
		case len(rest) < 4 && !atEOF:
			return made, read, transform.ErrShortSrc
		default:
			dst[made] = invalid
			made++
		}
		read += n
	}
	return made, read, nil
}
