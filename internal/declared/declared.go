// Package declared describes the types that an input declares for its values. Values are stored as
// JSON, which does not tell a decimal from a double, or a date from a text.
package declared

import (
	"hash/crc32"
	"slices"
)

// Type is the type of a value. Each value can also be null. A Type is not changed after it is made.
type Type struct {
	Kind      Kind    `json:"kind"`
	Precision int     `json:"precision,omitempty"` // of a Decimal: all its digits; 0: each value has its own
	Scale     int     `json:"scale,omitempty"`     // those after the point
	Fields    []Field `json:"fields,omitempty"`    // those of a Struct; the element of a List; key and value of a Map

	// Distinct is only for a row. It has the sorted SpellingID of each name that one value has had in two spellings.
	Distinct []uint32 `json:"distinct,omitempty"`
}

// SpellingID returns a number that all spellings of a name share. key is its colname.Key. A name can be personal data, so it is not stored.
func SpellingID(key []byte) uint32 { return crc32.ChecksumIEEE(key) }

// Field is a part of a Type. Only those of a Struct have names.
type Field struct {
	Name string `json:"name,omitempty"`
	Type Type   `json:"type"`

	// IsEmpty says that a field of a row has had no value. Then its type is a guess, which gives way to any
	// other: DuckDB writes a column of nulls as integers, and pandas as doubles.
	IsEmpty bool `json:"empty,omitempty"`
}

// ValueName is the name of the field that stands for a value that is no object.
const ValueName = "value"

// Kind says what a value is, and how package jsonvalue writes it.
type Kind uint8

// The kinds.
const (
	Any            Kind = iota // any JSON
	Cell                       // a text that may spell a value of any type, as in CSV
	Boolean                    // true or false
	Int                        // fits 32 bits with a sign
	Long                       // fits 64 bits with a sign
	Float                      // of 32 bits: a number, "NaN", "Infinity" or "-Infinity"
	Double                     // the same, of 64 bits
	Decimal                    // a number
	String                     // a text
	Binary                     // a text, or base64 if the bytes are not UTF-8
	Date                       // "2026-01-02"
	Time                       // "03:04:05.678"
	Timestamp                  // "2026-01-02T03:04:05.678Z"
	LocalTimestamp             // "2026-01-02T03:04:05.678"
	Struct                     // an object
	List                       // a list
	Map                        // an object
	Base64                     // bytes, which are base64 under the plain name of their member, as Kafka Connect writes them

	// Zoneless is a LocalTimestamp whose column has no zone either. No input declares it; see WithZonelessTimes.
	// The column of a plain LocalTimestamp takes the times as UTC.
	Zoneless
)

// The following are no methods, because those of Type and Kind are part of the public API.

// IsTimestamp reports whether a value of a kind has a date and a time of day.
func IsTimestamp(k Kind) bool { return k == Timestamp || k == LocalTimestamp || k == Zoneless }

// HasLocalTimes reports whether t or one of its parts is a LocalTimestamp.
func HasLocalTimes(t Type) bool {
	return t.Kind == LocalTimestamp || slices.ContainsFunc(t.Fields, func(f Field) bool { return HasLocalTimes(f.Type) })
}

// WithZonelessTimes returns t with Zoneless in the place of each LocalTimestamp.
func WithZonelessTimes(t Type) Type {
	if t.Kind == LocalTimestamp {
		return Type{Kind: Zoneless}
	}
	t.Fields = slices.Clone(t.Fields)
	for i, f := range t.Fields {
		t.Fields[i].Type = WithZonelessTimes(f.Type)
	}
	return t
}

// BinaryFields returns the names of the fields of bytes that no other field has with a suffix. A nil type has none.
func (t *Type) BinaryFields(suffix string) (names []string) {
	if t == nil {
		return nil
	}
	isField := make(map[string]bool)
	for _, f := range t.Fields {
		isField[f.Name] = true
	}
	for _, f := range t.Fields {
		if f.Type.Kind == Binary && !isField[f.Name+suffix] {
			names = append(names, f.Name)
		}
	}
	return names
}
