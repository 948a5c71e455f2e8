// Package keyspell gives a row the same key, whichever format brings it.
//
// Keys are compared as bytes, and each format writes the key of one row in its own way:
//
//	           --key id      --key region,id
//	CSV        17            {"id":"17","region":"eu"}
//	JSON       17 or 17.0    {"id":17,"region":"eu"}
//	Parquet    17.00         {"id":17.00,"region":"eu"}
//	Debezium   {"id":17}     {"id":17,"region":"eu"}
//
// None of these can be made the only one: topics have all of them, scripts ask for them, and older
// programs go on writing them. So the first key of a topic stays as it is written, and its Spelling is
// that of all later keys.
package keyspell

import (
	"bytes"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/value/colname"
)

// Spelling says how a topic writes its keys. It has names of columns, and no values. The zero value
// is that of a topic without keys.
type Spelling struct {
	Shape      shape  `json:"shape"`
	Parts      []part `json:"parts,omitempty"`   // in the order of the key
	OfRows     bool   `json:"of_rows,omitzero"`  // the first key came from columns that the user named
	Format     string `json:"format,omitempty"`  // of the first key
	IsInferred bool   `json:"inferred,omitzero"` // from stored keys, whose input is not known

	// HasChanged says that a key was written otherwise than its input has it. A program without spellings would give its row a second key.
	HasChanged bool `json:"changed,omitzero"`
}

type shape string

const (
	mixed  shape = "as-written"
	bare   shape = "bare"   // 17 and eu
	scalar shape = "scalar" // 17 and "eu", as Kafka Connect writes a key that is no struct
	object shape = "object" // {"id":17}
)

// AsWritten changes no key. It is for topics that have several spellings.
var AsWritten = Spelling{Shape: mixed}

// String returns the text that Parse reads. That of the zero value is empty.
func (s Spelling) String() string {
	if s.Shape == "" {
		return ""
	}
	text, _ := json.Marshal(s)
	return string(text)
}

// Parse reads the text of a spelling.
func Parse(text string) (s Spelling, err error) {
	if text == "" {
		return s, nil
	}
	err = json.Unmarshal([]byte(text), &s, json.RejectUnknownMembers(true))
	fits := s.Shape == mixed || s.Shape == object && len(s.Parts) > 0 || (s.Shape == bare || s.Shape == scalar) && len(s.Parts) == 1
	if err != nil || !fits || slices.ContainsFunc(s.Parts, func(p part) bool { return max(p.Zeros, p.Digits) > maxDigits }) {
		return Spelling{}, fmt.Errorf("%q is no spelling of keys that this program knows", text)
	}
	return s, nil
}

// Names returns the columns of the keys, as far as they are known.
func (s Spelling) Names() (names []string) {
	for _, p := range s.Parts {
		if p.Name != "" {
			names = append(names, p.Name)
		}
	}
	return names
}

// Infer returns the spelling that stored keys have. It is AsWritten if they differ in it, and the zero
// value if there are none.
func Infer(keys iter.Seq[[]byte]) Spelling {
	var w Speller
	var isSure []bool // of each part: a value has shown how numbers are written
	for key := range keys {
		if key == nil {
			continue
		}
		k := w.Stored(key)
		found := w.spellingOf(k)
		if w.Shape == "" {
			w.Spelling, isSure = found, make([]bool, len(found.Parts))
		}
		if found.Shape != w.Shape || found.Shape == mixed || !slices.Equal(found.Names(), w.Names()) || len(found.Parts) != len(w.Parts) {
			return AsWritten
		}
		for i, other := range found.Parts {
			p := &w.Parts[i]
			if other.Time != p.Time {
				p.Time = ""
			}
			switch {
			case !isLiteral(w.values[i].text):
			case !isSure[i]:
				p.IsLiteral, p.IsMixed, p.Zeros, isSure[i] = other.IsLiteral, false, other.Zeros, true
			case other.IsLiteral != p.IsLiteral:
				return AsWritten
			case other.Zeros != p.Zeros:
				p.Zeros = anyZeros
			}
		}
	}
	if w.Shape == bare && w.Parts[0].Zeros <= 0 {
		w.Parts[0].IsLiteral = false // 17 may have been text, and then 17.0 is another key
	}
	w.IsInferred = w.Shape != ""
	return w.Spelling
}

// Candidates returns the keys that a user can mean by typed: these very bytes, then an object with
// sorted members and without spaces, then the key in this spelling. The first one that the topic has is meant.
func (s Spelling) Candidates(typed []byte) [][]byte {
	list := [][]byte{typed}
	add := func(key []byte) {
		if !slices.ContainsFunc(list, func(other []byte) bool { return bytes.Equal(key, other) }) {
			list = append(list, key)
		}
	}
	if v := jsontext.Value(typed).Clone(); (v.Kind() == '{' || v.Kind() == '[') && Canonicalize(&v) == nil {
		add(v)
	}
	w := Speller{Spelling: s}
	k := w.Stored(list[len(list)-1])
	if s.Shape == bare && k.IsJSON && k.Bytes[0] == '{' && s.Parts[0].Name == "" {
		return list // its member may be of any column
	}
	if k.IsJSON && k.Bytes[0] != '{' {
		k.IsJSON = false
	}
	k.IsUntyped, k.Format = true, ofUser
	if key, ok := w.Spell(k); ok {
		add(key)
	}
	return list
}

// Canonicalize writes JSON in the form that all writers of the same value share: RFC 8785, but with
// the digits of numbers as they are.
func Canonicalize(key *jsontext.Value) error {
	return key.Canonicalize(jsontext.CanonicalizeRawInts(false), jsontext.CanonicalizeRawFloats(false))
}

// Advice says how to write a key if a typed one does not have the columns of this spelling. Otherwise it returns "".
func (s Spelling) Advice(typed []byte) string {
	names := s.Names()
	var members map[string]jsontext.Value
	isObject := json.Unmarshal(typed, &members) == nil && members != nil
	isKnown := func(member string) bool {
		return slices.ContainsFunc(names, func(name string) bool { return colname.Same(name, member) })
	}
	fits := len(members) == len(names)
	for member := range members {
		fits = fits && isKnown(member)
	}
	switch {
	case fits, len(names) == 0, len(names) == 1 && !isObject:
		return ""
	case len(names) == 1:
		return "the key of this topic is the column " + names[0] + ", so give only its value"
	}
	return `the key of this topic has several columns, so write it as '{"` + strings.Join(names, `":…,"`) + `":…}'`
}
