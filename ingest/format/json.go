package format

import (
	"bytes"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/internal/value/colname"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/internal/value/keyspell"
)

// jsonText reads the JSON of one line or object by encoding/json/jsontext. What its
// methods return lies in the text, or in memory that is kept until the next reset.
type jsonText struct {
	keysAsWritten bool // see Settings.KeysAsWritten

	text    []byte
	in      bytes.Buffer // text, for the decoder
	decoder jsontext.Decoder
	made    []byte // strings that differ from how they are written
	unknown []byte // the name of a member that object has passed over, or ""
}

// Names of members may repeat where they mean nothing: see object.
var (
	anyNames = []jsontext.Options{jsontext.AllowDuplicateNames(true)}
	anyBytes = []jsontext.Options{jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true)}
)

// madeKept is the most memory that is kept for the next text.
const madeKept = 4 << 20

func (t *jsonText) reset(text []byte, options []jsontext.Options) {
	if t.made = t.made[:0]; cap(t.made) > madeKept {
		t.made = nil
	}
	t.begin(text, options)
}

// begin is reset, but keeps what was returned so far.
func (t *jsonText) begin(text []byte, options []jsontext.Options) {
	t.text, t.in, t.unknown = text, *bytes.NewBuffer(text), nil
	t.decoder.Reset(&t.in, options...)
}

// beginWithNonFinite is begin for a text with NaN or Infinity. The decoder reads a copy in which they are masked, and
// values are taken from the text itself.
func (t *jsonText) beginWithNonFinite(text []byte, options []jsontext.Options) {
	masked := jsonscan.MaskNumbers(text)
	t.begin(masked, options)
	t.text = text
}

// hasNonFinite reports whether a text is an object that would be valid JSON without the NaN and Infinity of Python.
func hasNonFinite(text []byte) bool {
	if !bytes.Contains(text, []byte("NaN")) && !bytes.Contains(text, []byte("Infinity")) {
		return false
	}
	scanner := jsonscan.Lenient{OnlyNumbers: true}
	_, ok := scanner.Split(text)
	return ok && scanner.IsIrregular
}

// memberOf returns a member of an object that may have NaN or Infinity, or nil.
func memberOf(object []byte, name string) jsontext.Value {
	var scanner jsonscan.Lenient
	object, ok := scanner.Split(object)
	if !ok {
		return nil
	}
	for _, m := range scanner.Members {
		if string(jsonscan.Unquote(new([]byte), object[m.NameFrom:m.NameTo])) == name {
			return m.Value(object)
		}
	}
	return nil
}

// kindOf names the kind of a value for an error.
func kindOf(v jsontext.Value) string {
	if jsonscan.IsNonFinite(v) {
		return string(v)
	}
	return rows.Kinds[v.Kind()]
}

// end checks that nothing follows the value that was read.
func (t *jsonText) end() error {
	rest := bytes.TrimLeft(t.text[t.decoder.InputOffset():], " \t\r\n")
	if len(rest) > 0 {
		return fmt.Errorf("byte %d: something follows the object", len(t.text)-len(rest)+1)
	}
	return nil
}

// value reads a value of any kind, as it is written.
func (t *jsonText) value() (jsontext.Value, error) {
	v, err := t.decoder.ReadValue()
	if err != nil {
		return nil, t.failed(err)
	}
	// The decoder may reuse v, but not the text.
	end := int(t.decoder.InputOffset())
	return t.text[end-len(v) : end : end], nil
}

// failed is the error for err of the decoder.
func (t *jsonText) failed(err error) error {
	if errors.Is(err, jsontext.ErrNonStringName) {
		return fmt.Errorf("byte %d: want the name of a member, in quotes", t.decoder.InputOffset()+1)
	}
	return explained(err)
}

var errCut = errors.New("the text ends within its JSON")

// explained makes an error of the standard library's JSON one for users: where the text
// is wrong, and what is. It is corrupt, unless the text could not be read.
func explained(err error) error {
	var syntactic *jsontext.SyntacticError
	var semantic *json.SemanticError
	switch {
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return corrupt{errCut}
	case errors.As(err, &syntactic) && syntactic.Err == jsontext.ErrDuplicateName:
		return corrupt{fmt.Errorf("%q is there twice", syntactic.JSONPointer.LastToken())}
	case errors.As(err, &syntactic) && strings.Contains(syntactic.Err.Error(), "max depth"): // the error is not exported
		return corrupt{limits.ErrDepth}
	case errors.As(err, &syntactic):
		return corrupt{fmt.Errorf("byte %d: %w", syntactic.ByteOffset+1, syntactic.Err)}
	case errors.As(err, &semantic) && semantic.JSONPointer == "":
		return corrupt{fmt.Errorf("%s, want an object", rows.Kinds[semantic.JSONKind])}
	case errors.As(err, &semantic):
		what := string(semantic.JSONValue)
		if what == "" {
			what = rows.Kinds[semantic.JSONKind]
		}
		return corrupt{fmt.Errorf("%q: %s does not belong there", semantic.JSONPointer.LastToken(), what)}
	}
	return err
}

// open reads the bracket that begins an object or a list.
func (t *jsonText) open(bracket jsontext.Kind) error {
	token, err := t.decoder.ReadToken()
	if err != nil {
		return t.failed(err)
	}
	if token.Kind() != bracket {
		return fmt.Errorf("%s, want %s", rows.Kinds[token.Kind()], rows.Kinds[bracket])
	}
	return nil
}

// isNull reads a null if there is one, and nothing otherwise.
func (t *jsonText) isNull() (bool, error) {
	if t.decoder.PeekKind() != 'n' {
		return false, nil
	}
	_, err := t.value()
	return true, err
}

// object reads an object. It calls member for each member whose name is among
// names, to read its value. Such a name may be there once, since programs differ in
// which of two values they take. Other members are passed over, unless their names look
// like one of names: a misspelt "event_time" would let an older event win.
func (t *jsonText) object(names []string, member func(name string) error) error {
	if err := t.open('{'); err != nil {
		return err
	}
	seen, alike := uint64(0), -1 // alike: the index of a name that an unknown one looks like
	for t.decoder.PeekKind() != '}' {
		written, err := t.value()
		if err != nil {
			return err
		}
		i, err := find(names, written)
		if err != nil {
			return err
		}
		if i < 0 {
			t.unknown = written[1 : len(written)-1]
			if i := slices.IndexFunc(names, func(name string) bool { return isMisspelling(t.unknown, name) }); i >= 0 {
				alike = i
			}
			if err := t.decoder.SkipValue(); err != nil {
				return t.failed(err)
			}
			continue
		}
		if seen>>i&1 == 1 {
			return fmt.Errorf("%q is there twice", names[i])
		}
		seen |= 1 << i
		if err := member(names[i]); err != nil {
			return fmt.Errorf("%q: %w", names[i], err)
		}
	}
	if _, err := t.decoder.ReadToken(); err != nil {
		return err
	}
	if alike >= 0 && seen>>alike&1 == 0 {
		return fmt.Errorf("the name of %q is written in another way", names[alike])
	}
	return nil
}

// isMisspelling reports whether an unknown name was probably meant as a member. That includes the columns of
// tables, such as _key and _event_time.
func isMisspelling(name []byte, member string) bool {
	return colname.Same(bytes.TrimLeft(name, "_"), member)
}

// canonical writes a key, in place, in the form that all writers of the same value share.
func canonical(key jsontext.Value) (jsontext.Value, error) {
	if err := keyspell.Canonicalize(&key); err != nil {
		return nil, fmt.Errorf("key: %w", explained(err))
	}
	return key, nil
}

// find returns the index of a name, as it is written, among names, or -1.
func find(names []string, written []byte) (int, error) {
	index := func(name []byte) int {
		return slices.IndexFunc(names, func(n string) bool { return n == string(name) })
	}
	name := written[1 : len(written)-1]
	i := index(name)
	if i >= 0 || bytes.IndexByte(name, '\\') < 0 {
		return i, nil
	}
	name, err := jsontext.AppendUnquote(nil, written)
	return index(name), err
}

// list reads a list. It calls element for each element, to read it.
func (t *jsonText) list(element func() error) error {
	if err := t.open('['); err != nil {
		return err
	}
	for t.decoder.PeekKind() != ']' {
		if err := element(); err != nil {
			return err
		}
	}
	_, err := t.decoder.ReadToken()
	return err
}

// string is what a string stands for. It is never nil. Its bytes need not be UTF-8, if
// the text was reset so.
func (t *jsonText) string(v jsontext.Value) ([]byte, error) {
	if v[0] != '"' {
		return nil, fmt.Errorf("%s, want a string", kindOf(v))
	}
	text := v[1 : len(v)-1 : len(v)-1]
	if bytes.IndexByte(text, '\\') < 0 {
		return text, nil
	}
	from := len(t.made)
	var err error
	if t.made, err = jsontext.AppendUnquote(t.made, v); err != nil {
		t.made, err = appendUnquoted(t.made[:from], text)
	}
	return t.made[from:len(t.made):len(t.made)], err
}

// appendUnquoted is jsontext.AppendUnquote for a string with bytes that are not UTF-8,
// which it keeps.
func appendUnquoted(dst, text []byte) ([]byte, error) {
	for len(text) > 0 {
		i := bytes.IndexRune(text, utf8.RuneError)
		if i < 0 {
			i = len(text)
		}
		var err error
		if dst, err = jsontext.AppendUnquote(dst, `"`+string(text[:i])+`"`); err != nil {
			return dst, errors.New("half a surrogate pair stands for no character")
		}
		_, n := utf8.DecodeRune(text[i:])
		dst, text = append(dst, text[i:i+n]...), text[i+n:]
	}
	return dst, nil
}

// base64 is what a string of base64 stands for. It is never nil.
func (t *jsonText) base64(v jsontext.Value) ([]byte, error) {
	text, err := t.string(v)
	if err != nil {
		return nil, err
	}
	return mapping.DecodeBase64(&t.made, text)
}

// bytes is what a value stands for: the text of a string, nothing for null, and otherwise
// the value as compact JSON.
func (t *jsonText) bytes(v jsontext.Value) ([]byte, error) {
	switch v.Kind() {
	case 'n':
		return nil, nil
	case '"':
		return t.string(v)
	}
	from := len(t.made)
	t.made = jsonscan.AppendCompact(t.made, v)
	return slices.Clip(t.made[from:]), nil
}

// key is bytes for a key, whose JSON is canonical.
func (t *jsonText) key(v jsontext.Value) ([]byte, error) {
	if jsonscan.IsNonFinite(v) {
		return nil, fmt.Errorf("%s is no key", v)
	}
	if (v.Kind() == '{' || v.Kind() == '[') && !t.keysAsWritten {
		return canonical(v.Clone())
	}
	return t.bytes(v)
}

// int is a whole number of so many bits, or a string of one: not every JSON library
// keeps 64 bits.
func (t *jsonText) int(v jsontext.Value, bits int) (int64, error) {
	text, err := t.digits(v)
	if err != nil {
		return 0, err
	}
	n, err := strconv.ParseInt(string(text), 10, bits)
	if err != nil {
		return 0, fmt.Errorf("%s is not a whole number of %d bits", quote(text), bits)
	}
	return n, nil
}

// uint is a whole number that is not negative, or a string of one.
func (t *jsonText) uint(v jsontext.Value) (uint64, error) {
	text, err := t.digits(v)
	if err != nil {
		return 0, err
	}
	n, err := strconv.ParseUint(string(text), 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%s is not a whole number of 64 bits without a sign", quote(text))
	}
	return n, nil
}

// digits is the text of a number, or what a string says.
func (t *jsonText) digits(v jsontext.Value) ([]byte, error) {
	switch v.Kind() {
	case '0':
		return v, nil
	case '"':
		return t.string(v)
	}
	return nil, fmt.Errorf("%s, want a number", kindOf(v))
}

// quote shows a text of the input in an error, however long it is.
func quote[T string | []byte](text T) string {
	const most = 64
	if len(text) > most {
		return strconv.Quote(strings.ToValidUTF8(string(text[:most]), "")) + "..."
	}
	return strconv.Quote(string(text))
}
