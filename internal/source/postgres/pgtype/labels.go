package pgtype

import (
	"bytes"

	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgoutput"
)

// A change spells an enum as it was when the change was made. If a label is added, used and renamed between two cycles, the catalog only
// shows a new label, so the values have to show the rename.

// HasLabels reports whether the type is an enum or contains one.
func (t *Type) HasLabels() bool { return len(t.labels) > 0 }

// MayHaveFormerLabel reports whether a value that a transaction has written may have a label that was renamed since. text is in the
// encoding of the database, and nil for null.
func (t *Type) MayHaveFormerLabel(text []byte, by pgoutput.Xid) bool {
	isLater := func(named pgoutput.Xid) bool { return named != 0 && named.IsAfter(by) }
	switch {
	case text == nil:
		return false
	case t.isEnum:
		named, exists := t.labels[string(text)]
		return !exists || isLater(named)
	case t.element != nil:
		return t.hasElement(text, func(element []byte) bool { return t.element.MayHaveFormerLabel(element, by) })
	}
	for _, named := range t.labels { // a composite type or a range, whose text is not taken apart
		if named == by || isLater(named) {
			return true
		}
	}
	return false
}

// hasElement reports whether a test holds for an element of an array.
func (t *Type) hasElement(text []byte, test func(element []byte) bool) bool {
	_, text, _ = bytes.Cut(text, []byte("{"))
	for len(text) > 0 {
		if c := text[0]; c == '{' || c == '}' || c == t.delimiter {
			text = text[1:]
			continue
		}
		element, size := t.nextElement(text)
		if test(element) {
			return true
		}
		text = text[size:]
	}
	return false
}
