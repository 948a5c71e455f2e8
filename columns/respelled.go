package columns

import (
	"bytes"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/value/colname"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
)

// A member is respelled if no column was made for its name, and one was made for another spelling of it (see package colname).
// It then fills that column. Only a row or a declaration that has both spellings shows that they are two fields. The second one then
// gets a column of its own, and keeps it:
//
//	rows                      columns
//	{"ID":1} {"id":2}         ID
//	{"ID":1} {"id":2,"ID":3}  ID, id_2

// ambiguous stands for the columns of several spellings in Schema.byKey.
const ambiguous = -1

// indexSpelling lets other spellings find column i.
func (s *Schema) indexSpelling(i int) {
	if s.columns[i].Name == keyColumn {
		return
	}
	key := colname.Key(s.origins[i].member)
	if _, isTaken := s.byKey[key]; isTaken {
		i = ambiguous
	}
	s.byKey[key] = i
}

// respelled returns the only column that was made for some spelling of a name, or -1.
func (s *Schema) respelled(name []byte) int {
	var room [longestSpelling]byte
	if i, ok := s.byKey[string(colname.AppendKey(room[:0], name))]; ok {
		return i
	}
	return -1
}

// WithMerged returns s for values that fold=partial may have merged. If the inputs have changed the spelling of a name, such a
// value has both spellings, and the newer one comes first. row is what the inputs have declared; it can be the zero Type.
// manifest.Manifest.TableColumns calls this.
func (s *Schema) WithMerged(row declared.Type) Schema {
	all := s.Clone()
	all.isMerged, all.isTwoFields = true, make(map[uint32]bool)
	for _, f := range row.Fields {
		id := declared.SpellingID([]byte(colname.Key(f.Name)))
		_, isSecond := all.isTwoFields[id]
		all.isTwoFields[id] = isSecond
	}
	for _, id := range row.Distinct {
		all.isTwoFields[id] = true
	}
	return all
}

// takesNewest reports whether column i takes the first spelling of a merged value, even if that is null. It does unless a header or
// a message has had two spellings of its field.
func (s *Schema) takesNewest(i int) bool {
	if !s.isMerged {
		return false
	}
	var room [longestSpelling]byte
	return !s.isTwoFields[declared.SpellingID(colname.AppendKey(room[:0], s.origins[i].member))]
}

// takesFirstSpelling reports whether column i takes the first of the spellings that a row has, so that the others are in _rest.
func (s *Schema) takesFirstSpelling(i int, name []byte) bool {
	isHeaderInOtherCase := s.origins[i].hint.Kind == declared.Cell && strings.EqualFold(s.origins[i].member, string(name))
	return isHeaderInOtherCase || s.takesNewest(i)
}

// claims has the name of the member of the current row that fills each column. It is empty until the row has a respelled member.
type claims [][]byte

func (c *claims) reset() { *c = (*c)[:0] }

// columnOf is Schema.columnOf for one of the members of the row that was split last. A respelled member has no column if
// another member claims that.
func (c *claims) columnOf(s *Schema, row *splitter, members []jsonscan.Member, f *field) int {
	i := s.columnOf(f)
	if i < 0 || !f.isRespelled || s.takesFirstSpelling(i, f.name) {
		return i
	}
	if len(*c) < len(s.columns) { // the row may have added columns since
		*c = append(*c, make(claims, len(s.columns)-len(*c))...)
		for _, m := range members {
			name := row.unquote(row.json[m.NameFrom:m.NameTo])
			if own := s.exact(name); own >= 0 {
				(*c)[own] = name
			}
		}
	}
	if (*c)[i] == nil {
		(*c)[i] = f.name
	}
	if !bytes.Equal((*c)[i], f.name) {
		return -1
	}
	return i
}

// respelledField is the same rule for a member of an object that a struct lacks. It returns the index of its field, or -1.
func respelledField(t declared.Type, name, object []byte, members []jsonscan.Member) int {
	isSame := func(f declared.Field) bool { return colname.Same(f.Name, name) }
	i := slices.IndexFunc(t.Fields, isSame)
	if i < 0 || slices.ContainsFunc(t.Fields[i+1:], isSame) {
		return -1
	}
	var room []byte
	for _, m := range members {
		if other := jsonscan.Unquote(&room, object[m.NameFrom:m.NameTo]); !bytes.Equal(other, name) && colname.Same(other, name) {
			return -1
		}
	}
	return i
}

// WithOwnColumns returns s with a column for each of some fields, which rows have beside another spelling of their names. Such a
// column has the type of the one that the field has filled until then.
func (s *Schema) WithOwnColumns(fields []string) Schema {
	all := s.Clone()
	needsOtherName := func(name string) bool { return name != columnName(name) } // so "a b" does not take that of a_b
	for _, name := range slices.Concat(slices.DeleteFunc(slices.Clone(fields), needsOtherName), fields) {
		shared := s.respelled([]byte(name))
		if all.exact([]byte(name)) >= 0 || isReserved(name) || (shared >= 0 && s.takesFirstSpelling(shared, []byte(name))) {
			continue
		}
		var c Column
		var o origin
		if shared >= 0 {
			c, o = s.columns[shared], s.origins[shared]
		}
		c.Name, o.member = freeName(name, all.taken.has), name
		all.insert(c, o)
	}
	return all
}
