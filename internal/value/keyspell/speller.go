package keyspell

import (
	"bytes"
	"encoding/json/jsontext"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/value/colname"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

// Key is a key as its input writes it.
type Key struct {
	Bytes     []byte
	IsJSON    bool   // Bytes are valid and canonical JSON. Otherwise they are the text of one column
	IsUntyped bool   // its texts may be numbers, as cells of CSV
	IsOfRow   bool   // it is made of columns that the user has named
	Column    string // of a key that is no object; may be empty
	Format    string // of its input; may be empty
}

// The formats of keys that come from no file.
const (
	ofEvents = "events"
	ofUser   = "user"
)

// Speller writes keys in a spelling. With the zero Spelling it takes that of its first key.
type Speller struct {
	Spelling

	scanner jsonscan.Scanner
	values  []value // of the current key
	texts   []byte  // of values that have escapes
	text    []byte  // of the current part
	key     []byte

	isOfOtherType bool // a value was not of the Type of its part
}

// value is a part of a key.
type value struct {
	name     []byte // nil if the key is no object
	text     []byte // without quotes
	isString bool

	hasSuffix bool // a decoded event has the bytes as base64, and says so in the name
}

// Stored describes a key of which only the bytes are known.
func (w *Speller) Stored(key []byte) Key {
	n, err := w.scanner.Value(key)
	return Key{Bytes: key, IsJSON: err == nil && n == len(key) && !w.scanner.IsSpaced}
}

// Spell returns a key in the spelling. It is valid until the next call. If the key has other columns than
// the spelling, it returns the key as it is, and false.
func (w *Speller) Spell(k Key) ([]byte, bool) {
	key, ok := w.spell(k)
	w.HasChanged = w.HasChanged || !bytes.Equal(key, k.Bytes)
	return key, ok
}

// KeepsAll reports whether Spell leaves any text of one column as it is, or with onlyIntegers any integer.
func (s *Spelling) KeepsAll(onlyIntegers bool) bool {
	if s.Shape != bare {
		return s.Shape == mixed
	}
	p := &s.Parts[0]
	if p.Time != "" || p.Case != "" || p.Type != "" {
		return false
	}
	if onlyIntegers {
		return p.Zeros <= 0
	}
	return !p.IsLiteral
}

// KeepsObjects reports whether Spell leaves any key as it is that is an object with some members, in this order. These are strings, or
// integers where isInteger says so.
func (s *Spelling) KeepsObjects(names []string, isInteger []bool) bool {
	if s.Shape != object || len(s.Parts) != len(names) {
		return s.Shape == mixed
	}
	for i, p := range s.Parts {
		keepsKind := p.IsMixed || (isInteger[i] && p.IsLiteral && p.Zeros <= 0) || (!isInteger[i] && !p.IsLiteral)
		if p.Name != names[i] || p.Time != "" || p.Case != "" || p.Type != "" || !keepsKind {
			return false
		}
	}
	return true
}

func isInteger(text []byte) bool {
	digits := bytes.TrimPrefix(text, []byte("-"))
	for _, b := range digits {
		if b-'0' > 9 {
			return false
		}
	}
	return len(digits) == 1 || len(digits) > 1 && digits[0] != '0'
}

func (w *Speller) spell(k Key) ([]byte, bool) {
	if w.Shape == "" {
		w.Spelling = w.spellingOf(k)
		w.forgetKey()
		return k.Bytes, true
	}
	if !k.IsJSON && w.KeepsAll(false) || w.KeepsAll(true) && isInteger(k.Bytes) || w.Shape == mixed {
		return k.Bytes, true
	}
	if w.split(k); len(w.values) != len(w.Parts) {
		return k.Bytes, false
	}
	w.key = slices.Grow(w.key[:0], 1) // an empty key is not nil
	before := byte('{')
	for i := range w.Parts {
		p := &w.Parts[i]
		v := w.find(k, i)
		if v == nil {
			return k.Bytes, false
		}
		isForeign := w.isForeign(k.Format)
		switch {
		case k.Format == ofEvents && !p.readEvent(v):
			return k.Bytes, false
		case k.Format == ofEvents || p.Type == "":
		case p.Type.rewrite(v, k.Format, !k.IsJSON):
			isForeign = w.Format != ""
			if w.Format == ofEvents && p.Type.IsNumber() { // events keep their digits in such a topic
				p = &part{Name: p.Name, IsLiteral: true, Zeros: anyZeros}
			}
		default:
			w.isOfOtherType = true
		}
		if w.Shape == object {
			name := p.Name
			if v.hasSuffix && w.Format == ofEvents {
				name += jsonvalue.BinarySuffix
			}
			w.key, _ = jsontext.AppendQuote(append(w.key, before), name)
			w.key, before = append(w.key, ':'), ','
		} else if !v.isString && !isLiteral(v.text) {
			return k.Bytes, true // without its name, null would be the text "null"
		}
		var isString, ok bool
		w.text, isString = p.append(w.text[:0], v, k.IsUntyped, isForeign)
		if !isString || w.Shape == bare {
			w.key = append(w.key, w.text...)
			continue
		}
		w.key, ok = jsonscan.AppendQuote(w.key, w.text)
		if !ok {
			return k.Bytes, false
		}
	}
	if w.Shape == object {
		w.key = append(w.key, '}')
	}
	return w.key, true
}

// SpellEvent is Spell for the key of a change event, or one with a schema. The source of those tells its rows apart,
// and for MongoDB 1 is not "1". So they change only to meet keys that may have come from a file.
func (w *Speller) SpellEvent(key []byte) ([]byte, bool) {
	if w.Shape != "" && !w.Respells(key) {
		return key, true
	}
	k := w.Stored(key)
	k.Format = ofEvents
	return w.Spell(k)
}

// Respells reports whether the key of a change event must meet keys that may have come from a file.
func (s Spelling) Respells(key []byte) bool {
	mayBeOfRows := s.IsInferred && (s.Shape == bare || len(s.Parts) > 1) && bytes.HasPrefix(key, []byte("{"))
	return s.OfRows || mayBeOfRows
}

// OfEvent returns the spelling of a topic that begins with the key of a change event.
func OfEvent(key []byte) Spelling {
	var w Speller
	w.SpellEvent(key)
	return w.Spelling
}

// isForeign reports whether a format is known to be another than that of the first key.
func (w *Speller) isForeign(format string) bool {
	return format != w.Format && format != "" && w.Format != ""
}

// Doubt says why a key that was spelled may still differ from the topic's key of the same row, or returns "".
func (w *Speller) Doubt(key []byte, format string) string {
	defer w.forgetKey()
	if w.split(w.Stored(key)); len(w.values) != len(w.Parts) {
		return ""
	}
	for i, v := range w.values {
		has, want := partOf(v, format), w.Parts[i]
		hasOtherDigits := has.Digits != want.Digits && !has.IsUnsure && !want.IsUnsure && !w.isForeign(format)
		switch {
		case jsonscan.IsNumber(v.text) && has.Zeros != want.Zeros && min(has.Zeros, want.Zeros) >= 0:
			return "as texts, a key such as 17.0 does not replace 17"
		case want.Time != "" && jsonscan.IsNumber(v.text):
			return "a number does not replace a date"
		case has.Time != "" && want.IsLiteral:
			return "a date does not replace a number"
		case has.Case != want.Case && has.Case != "" && want.Case != "":
			return "True does not replace true"
		case has.Time != "" && want.Time != "" && (len(has.Time) != len(want.Time) || hasOtherDigits || want.IsUnsure && format != w.Format):
			return "times are one key only with the same offset and the same digits"
		}
	}
	return ""
}

// find returns the value of a part, or nil. Databases and their exports write names in different ways.
func (w *Speller) find(k Key, part int) *value {
	name, v := w.Parts[part].Name, &w.values[part]
	switch {
	case v.name == nil && w.Shape == object && k.Column != "" && !colname.Finds(k.Column, name):
		return nil
	case v.name != nil && w.Shape != object && k.IsOfRow: // the one column holds an object
		return nil
	case v.name == nil, string(v.name) == name, name == "" && w.Shape != object:
		return v
	}
	isAlike := func(v value) bool { return colname.Finds(v.name, name) }
	if i := slices.IndexFunc(w.values, isAlike); i >= 0 && !slices.ContainsFunc(w.values[i+1:], isAlike) {
		return &w.values[i]
	}
	return nil
}

// forgetKey lets go of the first key. Most later ones are not split, and it can lie in the memory of a large row.
func (w *Speller) forgetKey() { clear(w.values) }

// split sets w.values to the parts of a key, and returns its shape.
func (w *Speller) split(k Key) shape {
	w.values, w.texts = w.values[:0], w.texts[:0]
	add := func(name, json []byte) {
		v := value{name: name, text: json, isString: json[0] == '"'}
		if v.isString {
			v.text = jsonscan.Unquote(&w.texts, json)
		}
		w.values = append(w.values, v)
	}
	switch {
	case !k.IsJSON:
		w.values = append(w.values, value{text: k.Bytes, isString: true})
		return bare
	case k.Bytes[0] == '"':
		add(nil, k.Bytes)
		return scalar
	case k.Bytes[0] != '{':
		add(nil, k.Bytes)
		return bare
	}
	if _, err := w.scanner.Value(k.Bytes); err != nil || len(w.scanner.Members) == 0 {
		return mixed
	}
	for _, m := range w.scanner.Members {
		name := jsonscan.Unquote(&w.texts, k.Bytes[m.NameFrom:m.NameTo])
		if k.Format == ofEvents && !slices.ContainsFunc(w.Parts, func(p part) bool { return p.Name == string(name) }) {
			name = bytes.TrimSuffix(name, []byte(jsonvalue.BinarySuffix))
		}
		add(name, m.Value(k.Bytes))
	}
	return object
}

// spellingOf returns the spelling that a key has.
func (w *Speller) spellingOf(k Key) Spelling {
	s := Spelling{Shape: w.split(k), OfRows: k.IsOfRow, Format: k.Format}
	for _, v := range w.values {
		p := partOf(v, k.Format)
		p.IsMixed = s.Shape == object && !k.IsUntyped && v.isString && !isLiteral(v.text)
		if v.name == nil {
			p.Name = k.Column
		}
		s.Parts = append(s.Parts, p)
	}
	return s
}
