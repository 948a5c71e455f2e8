package columns

import (
	"bytes"
	"encoding/base64"
	"unicode/utf8"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

// field is a part of a message that can have a column.
type field struct {
	name  []byte
	typ   Type
	bytes []byte // what a column of strings or bytes holds
	json  []byte // what _rest holds; nil: made of bytes

	hasNoColumn bool // its name is that of a column which the value does not fill
	isBase64    bool // its name says so, and its column has bytes
	isRespelled bool // its column was made for another spelling of its name
	isCut       bool // its column has only a part of it
}

var (
	keyName   = []byte(keyColumn)
	valueName = []byte(declared.ValueName)
)

// splitter splits messages into fields. What it returns is valid until the next message.
type splitter struct {
	scanner    jsonscan.Lenient
	json       []byte // the value, in which its members lie
	hasEscapes bool
	room       []byte // for what is decoded
}

// split reads the value of a message, and returns its members if it is a JSON object, or almost one. Any other
// value but nil is one field, see scalar. A name that is there twice is no error: the second one goes into _rest.
func (s *splitter) split(value []byte) (members []jsonscan.Member, isScalar bool) {
	if s.room = s.room[:0]; cap(s.room) > batchBytes {
		s.room = nil
	}
	s.hasEscapes = bytes.IndexByte(value, '\\') >= 0
	var isObject bool
	s.json, isObject = s.scanner.Split(value)
	if !isObject {
		return nil, value != nil
	}
	return s.scanner.Members, false
}

// trimSpace returns a text without the white space of JSON at its beginning.
func trimSpace(text []byte) []byte {
	for len(text) > 0 && jsonscan.IsSpace(text[0]) {
		text = text[1:]
	}
	return text
}

// unquote returns the text of a JSON string of the message.
func (s *splitter) unquote(json []byte) []byte {
	if s.hasEscapes {
		return jsonscan.Unquote(&s.room, json)
	}
	return json[1 : len(json)-1]
}

// set makes f a field of the message.
func (s *splitter) set(f *field, name, json []byte) {
	f.name, f.typ, f.bytes, f.json, f.isBase64, f.isCut = name, String, json, json, false, false
	f.hasNoColumn = len(name) > 0 && name[0] == '_' && isReserved(string(name))
	switch json[0] {
	case 'n':
		f.typ = None
	case 't', 'f':
		f.typ = Boolean
	case '"':
		f.bytes = s.unquote(json)
	case '{', '[':
	default:
		f.typ = Double
		if !jsonscan.IsNonFinite(json) {
			f.typ = numberType(json)
		}
	}
}

// scalar returns the field of a value that is no object: other JSON, or text, or bytes.
func (s *splitter) scalar(value []byte) (f field) {
	json := bytes.TrimSpace(jsonscan.TrimStart(value))
	if n, err := s.scanner.Value(json); err != nil || n < len(json) {
		return textField(valueName, value)
	}
	s.set(&f, valueName, json)
	return f
}

func textField(name, text []byte) field {
	if utf8.Valid(text) {
		return field{name: name, typ: String, bytes: text}
	}
	return field{name: name, typ: Binary, bytes: text}
}

// appendRest adds a field to the JSON object in _rest. Bytes are in base64, under a name that
// says so.
func (f *field) appendRest(rest []byte) []byte {
	if len(rest) == 0 {
		rest = append(rest, '{')
	} else {
		rest[len(rest)-1] = ','
	}
	name := f.name
	if f.typ == Binary {
		name = append(bytes.Clone(name), jsonvalue.BinarySuffix...)
	}
	rest, _ = jsonscan.AppendQuote(rest, name)
	rest = append(rest, ':')
	switch {
	case f.json != nil:
		rest = append(rest, f.json...)
	case f.typ == Binary:
		rest = append(rest, '"')
		rest = base64.StdEncoding.AppendEncode(rest, f.bytes)
		rest = append(rest, '"')
	default:
		rest, _ = jsonscan.AppendQuote(rest, f.bytes)
	}
	return append(rest, '}')
}
