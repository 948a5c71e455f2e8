package textfile

import (
	"bufio"
	"bytes"
	"io"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/transform"

	"github.com/ledgerfold/ledgerfold/internal/util/bytemask"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
)

// guesser passes ASCII, which is the same in both encodings, and decides between UTF-8 and Windows-1252
// at the first other byte. That can be anywhere in a large file.
type guesser struct {
	in      *bufio.Reader
	guessed func(encoding string)
	decided io.Reader

	usual transform.Transformer // in place of Windows-1252; can be nil
}

// The encodings that are guessed.
const (
	UTF8    = "utf-8"
	Western = "windows-1252"
)

// sampleBytes is how much text the decision rests on.
const sampleBytes = 4096

func (g *guesser) Read(p []byte) (int, error) {
	if g.decided != nil {
		return g.decided.Read(p)
	}
	if g.in.Buffered() == 0 && len(p) >= g.in.Size() {
		return g.readLarge(p)
	}
	if _, err := g.in.Peek(1); err != nil || len(p) == 0 {
		return 0, err
	}
	text, _ := g.in.Peek(min(len(p), g.in.Buffered()))
	if n := bytemask.ASCIIPrefix(text); n > 0 {
		return g.in.Read(p[:n])
	}
	if g.usual != nil {
		return g.readUsual(p)
	}
	g.decided = g.in
	guess := UTF8
	text, err := g.in.Peek(utf8.UTFMax)
	if _, n := utf8.DecodeRune(text); n == 1 && (err == nil || err == io.EOF) {
		if text, err = g.in.Peek(min(sampleBytes, g.in.Size())); isWestern(text) {
			g.decided, guess = transform.NewReader(g.in, western{}), Western
		}
	}
	if g.guessed != nil {
		g.guessed(guess)
	}
	if err != nil && err != io.EOF {
		return 0, err
	}
	return g.decided.Read(p)
}

// readLarge reads past the buffer, which saves a copy. It puts back what follows the ASCII.
func (g *guesser) readLarge(p []byte) (int, error) {
	n, err := g.in.Read(p)
	ascii := bytemask.ASCIIPrefix(p[:n])
	if ascii == n {
		return n, err
	}
	rest := io.Reader(g.in)
	if err != nil {
		rest = failedReader{err}
	}
	g.in = bufio.NewReaderSize(io.MultiReader(bytes.NewReader(bytes.Clone(p[ascii:n])), rest), g.in.Size())
	_, _ = g.in.Peek(1) // so that the next call decides
	if ascii > 0 {
		return ascii, nil
	}
	return g.Read(p)
}

type failedReader struct{ err error }

func (r failedReader) Read([]byte) (int, error) { return 0, r.err }

// ErrMayBeUTF8 says that a text fits two encodings. A guess could change when the file grows: "ÓŁ" in Windows-1250
// is valid UTF-8.
var ErrMayBeUTF8 = option.Errorf("the text looks like UTF-8, and earlier files had another encoding; name that of this one, as in {encoding utf-8}")

// readUsual goes on in the usual encoding, unless the text is valid UTF-8.
func (g *guesser) readUsual(p []byte) (int, error) {
	text, err := g.in.Peek(min(sampleBytes, g.in.Size()))
	if err != nil && err != io.EOF {
		return 0, err
	}
	_, n, invalid := encoding.UTF8Validator.Transform(make([]byte, len(text)), text, false)
	if n > 0 && invalid != encoding.ErrInvalidUTF8 {
		return 0, ErrMayBeUTF8
	}
	g.decided = transform.NewReader(g.in, g.usual)
	return g.decided.Read(p)
}

// isWestern reports whether a text looks like Windows-1252, where single accents stand among ASCII letters. In
// other scripts whole words lie beyond ASCII.
func isWestern(text []byte) bool {
	const word = 4
	run := 0
	for i, b := range text {
		if run++; b < utf8.RuneSelf || b == 0xa0 { // a no-break space
			run = 0
		}
		if run == word || westernRune(text[i:]) == utf8.RuneError {
			return false
		}
	}
	return utf8.FullRune(text) // or it is UTF-8 that is cut off
}

// westernRune returns the first character of a text. It is utf8.RuneError if Windows-1252 has none, and for the
// likes of "Ã¤", which show that this part is UTF-8. "é" before a no-break space and "»" is UTF-8 only by chance.
func westernRune(text []byte) rune {
	if text[0] < utf8.RuneSelf {
		return rune(text[0])
	}
	if _, n := utf8.DecodeRune(text); n > 2 && text[1] != 0xa0 || n == 2 && (text[0] <= 0xc5 || text[0] >= 0xce && text[0] <= 0xd1) {
		return utf8.RuneError
	}
	return charmap.Windows1252.DecodeByte(text[0])
}

// western decodes a text that was taken for Windows-1252.
type western struct{ transform.NopResetter }

func (western) Transform(dst, src []byte, atEOF bool) (made, read int, err error) {
	for ; read < len(src); read++ {
		switch r := westernRune(src[read:]); {
		case len(dst)-made < utf8.UTFMax:
			return made, read, transform.ErrShortDst
		case !atEOF && !utf8.FullRune(src[read:]):
			return made, read, transform.ErrShortSrc
		case r == utf8.RuneError:
			dst[made] = invalid
			made++
		default:
			made += utf8.EncodeRune(dst[made:], r)
		}
	}
	return made, read, nil
}
