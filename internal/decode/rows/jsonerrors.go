package rows

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"

	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
)

var errCut = errors.New("the text ends within its JSON")

// nameEncoding is the way out for text that is not UTF-8.
const nameEncoding option.Text = "name the encoding of the file, as in {encoding windows-1252}, windows-1251, shift_jis or gbk"

// syntaxError says what is wrong at a byte of JSON.
type syntaxError struct {
	offset int
	cause  option.Phrase
}

func (e *syntaxError) Error() string { return e.Spell(option.Flag) }

// Spell implements option.Speller.
func (e *syntaxError) Spell(s option.Style) string {
	return fmt.Sprintf("byte %d: %s", e.offset+1, e.cause.Spell(s))
}

// mistakes are what people and programs write in the place of JSON.
var mistakes = []struct{ begin, hint string }{
	{"/", "JSON has no comments"}, {"#", "JSON has no comments"}, {"```", "take out the code fence of Markdown"},
	{"'", "JSON has only double quotes"},
	{",", "there is a comma too many"},
}

// explain returns what is wrong with a text that a Scanner has refused with err: errCut, a *syntaxError, or a limit.
func explain(text []byte, err error) error {
	if err != jsonscan.ErrSyntax {
		return err
	}
	text = jsonscan.MaskNumbers(text)
	// The decoder reads a bytes.Buffer in place.
	_, err = jsontext.NewDecoder(bytes.NewBuffer(text[:len(text):len(text)]), jsontext.AllowDuplicateNames(true)).ReadValue()
	var wrong *jsontext.SyntacticError
	if errors.Is(err, io.ErrUnexpectedEOF) || !errors.As(err, &wrong) {
		return errCut
	}
	e := &syntaxError{min(int(wrong.ByteOffset), len(text)), option.Sprintf("%v", wrong.Err)}
	at := text[e.offset:]
	if len(at) > 0 && (bytes.HasPrefix([]byte("NaN"), at) || bytes.HasPrefix([]byte("Infinity"), at) || bytes.HasPrefix([]byte("-Infinity"), at)) {
		return errCut
	}
	if bytes.HasPrefix(at, []byte("}")) || bytes.HasPrefix(at, []byte("]")) {
		at = text[max(0, len(bytes.TrimRight(text[:e.offset], " \t\r\n"))-1):]
	}
	if r, n := utf8.DecodeRune(at); r == utf8.RuneError && n == 1 {
		e.cause = option.Sprintf("%s; %s", e.cause, nameEncoding)
	}
	for _, m := range mistakes {
		if bytes.HasPrefix(at, []byte(m.begin)) {
			e.cause = option.Sprintf("%s; %s", e.cause, m.hint)
		}
	}
	return e
}

// wholeRunes returns a text without the part of a character with which it may end.
func wholeRunes(text []byte) []byte {
	for i := max(0, len(text)-utf8.UTFMax); i < len(text); i++ {
		if !utf8.FullRune(text[i:]) {
			return text[:i]
		}
	}
	return text
}

// Kinds names what a value begins with.
var Kinds = map[jsontext.Kind]string{
	'n': "null", 't': "true", 'f': "false", '"': "a string", '0': "a number", '{': "an object", '[': "a list",
}

func notObject(v jsontext.Value) error {
	return fmt.Errorf("%s, want an object", cmp.Or(Kinds[v.Kind()], Kinds['0'])) // NaN has no kind
}

// newScanner returns the scanner of files, which takes the NaN and Infinity of Python. Half of a surrogate pair stays
// an error, since two keys could become one.
func newScanner() jsonscan.Lenient { return jsonscan.Lenient{OnlyNumbers: true} }
