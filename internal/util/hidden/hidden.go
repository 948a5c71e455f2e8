// Package hidden gives types to the records that a manifest keeps among its sources. Every release preserves a source, but drops a
// member of the manifest that it does not know. So small pieces of import state are stored as sources, whose names begin with NUL,
// as no name of an input does. docs/internals/format-manifest.md lists them.
package hidden

import (
	jsonv1 "encoding/json"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
)

// Item is a record as it is stored: the Name, the Lines and the Origin of a source.
type Item struct {
	Name string

	// Revision orders the values. A value never replaces one with a greater revision.
	Revision int64

	Text string
}

// Getter returns the item with a name in one version of a topic.
type Getter func(name string) (_ Item, isStored bool, _ error)

// Record is the name and the encoding of one value.
type Record[T any] struct {
	name   string
	encode func(T) ([]byte, error)
	decode func([]byte, *T) error
}

// JSON returns a record that is stored as JSON.
func JSON[T any](name string) Record[T] {
	encode := func(value T) ([]byte, error) {
		return json.Marshal(value, json.Deterministic(true), jsontext.AllowInvalidUTF8(true))
	}
	return Record[T]{"\x00" + name, encode, func(text []byte, value *T) error { return json.Unmarshal(text, value) }}
}

// ManifestJSON is JSON with the rules of the manifest itself, which are those of encoding/json.
func ManifestJSON[T any](name string) Record[T] {
	encode := func(value T) ([]byte, error) { return jsonv1.Marshal(value) }
	return Record[T]{"\x00" + name, encode, func(text []byte, value *T) error { return jsonv1.Unmarshal(text, value) }}
}

// Text returns a record that is stored as it is. A flag or a counter is one with an empty text.
func Text(name string) Record[string] {
	decode := func(text []byte, value *string) error {
		*value = string(text)
		return nil
	}
	return Record[string]{"\x00" + name, func(text string) ([]byte, error) { return []byte(text), nil }, decode}
}

// Name returns the name of the record's source.
func (r Record[T]) Name() string { return r.name }

// Value is what a version has of a record. It is zero if the version has none.
type Value[T any] struct {
	V        T
	Revision int64
	IsStored bool
}

// Load reads the record. If its text cannot be decoded, the error wraps unreadable.
func (r Record[T]) Load(get Getter, unreadable error) (Value[T], error) {
	item, isStored, err := get(r.name)
	if !isStored || err != nil {
		return Value[T]{}, err
	}
	value := Value[T]{Revision: item.Revision, IsStored: true}
	if err := r.decode([]byte(item.Text), &value.V); err != nil {
		return Value[T]{}, fmt.Errorf("read the record %q: %w: %w", r.name[1:], unreadable, err)
	}
	return value, nil
}

// Item returns what stores a value. Only a record of JSON can fail.
func (r Record[T]) Item(value T, revision int64) (Item, error) {
	text, err := r.encode(value)
	return Item{Name: r.name, Revision: revision, Text: string(text)}, err
}
