package keyspell

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"slices"
	"strconv"

	"github.com/ledgerfold/ledgerfold/internal/value/colname"
)

// Older programs and message lines store keys as they are written, so a topic can have one row under
// several keys. This file tells which stored keys belong together.

// Normalize returns bytes that two stored keys share if they are of one row: an import in this spelling would
// make one key of them. The result may be key itself.
func (s Spelling) Normalize(key []byte) []byte {
	w, k := Speller{Spelling: s}, parse(key)
	w.split(k)
	isComposite := len(w.values) > 1
	switch {
	case len(s.Parts) == 0:
	case k.IsJSON && !isComposite && (s.Parts[0].Name == "" || s.Shape == object && !s.OfRows):
		// The member may be of any column, or the source tells 1 from "1": see SpellEvent.
	case !k.IsJSON && s.Shape == scalar && w.Stored(key).IsJSON:
	default:
		if spelled, ok := w.Spell(k); ok {
			return spelled
		}
	}
	if !isComposite {
		return k.Bytes
	}
	w.Spelling = Spelling{Shape: object}
	for _, v := range w.values {
		w.Parts = append(w.Parts, part{Name: string(v.name), IsLiteral: true})
	}
	spelled, _ := w.Spell(k)
	return spelled
}

// Likeness returns a text that two keys share if some spelling makes one key of them. The Spelling of w does not matter.
func (w *Speller) Likeness(key []byte) string {
	k := parse(key)
	if bytes.HasPrefix(key, []byte(`"`)) {
		k = w.Stored(key)
	}
	w.split(k)
	slices.SortStableFunc(w.values, func(a, b value) int { return cmp.Compare(colname.Key(a.name), colname.Key(b.name)) })
	loose := part{IsLiteral: true, Time: "TZ", Case: "true"}
	w.key = w.key[:0]
	for _, v := range w.values {
		if len(w.values) > 1 {
			w.key = strconv.AppendQuote(w.key, colname.Key(v.name))
		}
		v.isString = false
		w.key, _ = loose.append(w.key, &v, true, true)
	}
	return string(w.key)
}

// IsPlain reports whether a key is a text that has one spelling, in a topic whose keys are not made of columns.
func (s Spelling) IsPlain(key []byte) bool {
	_, isTime := stampOf(key)
	return s.Shape == bare && len(s.Names()) == 0 && !isTime && !jsontext.Value(key).IsValid()
}

// parse describes a key as a canonical object or array, or else as a cell.
func parse(key []byte) Key {
	if v := jsontext.Value(key); v.Kind() == '{' || v.Kind() == '[' {
		if v = v.Clone(); Canonicalize(&v) == nil {
			return Key{Bytes: v, IsJSON: true, Format: ofUser}
		}
	}
	return Key{Bytes: key, IsUntyped: true, Format: ofUser}
}
