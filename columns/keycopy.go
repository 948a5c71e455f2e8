package columns

import (
	"unicode/utf8"

	"github.com/ledgerfold/ledgerfold/segments"
)

// WithKeyCopy returns s with a last column _key of strings, unless s has a column for the key. Unlike WithKey, it changes neither
// the places nor the contents of other columns, so the key is also in _rest. A key that is not UTF-8 is only there.
func (s *Schema) WithKeyCopy() Schema {
	all := s.Clone()
	all.copiesKey = true
	return all
}

func (s *Schema) hasKeyCopy() bool { return s.copiesKey && s.find(keyName) < 0 }

func addKeyCopy(m *segments.Message, to *vector) {
	to.add(&value{bytes: m.Key, isNull: m.Key == nil || !utf8.Valid(m.Key)})
}
