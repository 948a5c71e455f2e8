package pgtype

import (
	"bytes"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
)

// appendArray adds an array such as {{1,NULL},{3,"4"}} as nested lists. Bounds before it, as in [0:1]={1,2}, are left out.
// It reports whether the text is an array.
func (t *Type) appendArray(dst, text []byte) (_ []byte, ok bool) {
	if bytes.HasPrefix(text, []byte("[")) {
		_, text, _ = bytes.Cut(text, []byte("="))
	}
	if !bytes.HasPrefix(text, []byte("{")) {
		return nil, false
	}
	depth := 0
	for len(text) > 0 {
		size := 1
		switch text[0] {
		case '{':
			depth++
			dst = append(dst, '[')
		case '}':
			depth--
			dst = append(dst, ']')
		case t.delimiter:
			dst = append(dst, ',')
		default:
			var element []byte
			element, size = t.nextElement(text)
			dst = t.element.AppendJSON(dst, element)
		}
		text = text[size:]
	}
	return dst, depth == 0
}

// nextElement returns the element with which a text begins, or nil for NULL, and how many bytes it takes there.
func (t *Type) nextElement(text []byte) (element []byte, size int) {
	if text[0] != '"' {
		for size < len(text) && text[size] != t.delimiter && text[size] != '}' {
			size++
		}
		if string(text[:size]) == "NULL" {
			return nil, size
		}
		return text[:size], size
	}
	element = []byte{}
	for size = 1; size < len(text) && text[size] != '"'; size++ {
		if text[size] == '\\' && size+1 < len(text) {
			size++
		}
		element = append(element, text[size])
	}
	return element, min(size+1, len(text))
}

// AppendKey is AppendJSON for a column of a key. Arrays with the same elements and other bounds are different keys, so one whose text has
// bounds stays that text.
func (t *Type) AppendKey(dst, text []byte) []byte {
	if t.Declared.Kind != declared.List || !t.hasBounds(text) {
		return t.AppendJSON(dst, text)
	}
	dst, _ = jsonscan.AppendQuote(dst, text) // it is UTF-8, as in AppendJSON
	return dst
}

// hasBounds reports whether the text of an array has bounds, or that of an element which is an array itself, by its domain.
func (t *Type) hasBounds(text []byte) bool {
	return bytes.HasPrefix(text, []byte("[")) || (t.element.Declared.Kind == declared.List && bytes.Contains(text, []byte("]={")))
}
