package shred

import (
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/util/grow"
)

// Codebook is the dictionary that an input has for a column of strings. A member that takes its strings by their codes copies none,
// and each is measured, digested and looked up in the dictionary of its field only once. It never changes, so any number of batches can
// share it.
type Codebook struct {
	texts *vector  // which need no escapes. The last one is empty, and is that of nulls
	terms []uint64 // of each text; see digest.go
}

// NewCodebook returns the codebook of the leaves that add gives to a member. It returns nil if these are too many for the dictionary
// of a field, or are not all strings without special bytes.
func NewCodebook(leaves int, add func(*Member)) *Codebook {
	if leaves > maxDictionaryTexts {
		return nil
	}
	var t Table
	defer t.Release()
	m := t.AddMember("")
	add(m)
	m.AddText(nil)
	m.checkTexts()
	v := m.columns[Text].vector
	if m.hasSpecials || v.length != leaves+1 || v.nullCount > 0 || len(v.data) > maxDictionaryBytes {
		return nil
	}
	data := append(make([]byte, 0, len(v.data)+wordRoom), v.data...)
	book := &Codebook{texts: &vector{kind: Text, length: v.length, offsets: slices.Clone(v.offsets), data: data}, terms: make([]uint64, v.length)}
	addTextTerms(book.terms, book.texts.offsets, data, 1)
	return book
}

func (b *Codebook) nullCode() uint16 { return uint16(len(b.terms) - 1) }

// AddCodes adds a string of a codebook for each code, and returns their size. It panics if the codebook lacks one. Once the size
// exceeds most bytes, it may leave out the rest.
func (m *Member) AddCodes(book *Codebook, codes []int32, most int64) (size int) {
	if m.piece == nil {
		m.use(Text, 0).setBook(book)
	}
	ends, v := book.texts.offsets[1:len(book.terms)], m.vector
	begins := book.texts.offsets[:len(ends)]
	if m.piece.column == nil || v.book != book { // the member has other leaves, too
		for _, code := range codes {
			size += int(ends[code] - begins[code])
			if int64(size) > most {
				break
			}
			m.AddText(book.texts.data[begins[code]:ends[code]])
		}
		return size
	}
	v.resize(m.rows)
	v.codes = grow.Room(v.codes, len(codes))[:v.length+len(codes)]
	added := v.codes[v.length:][:len(codes)]
	for i, code := range codes {
		size += int(ends[code] - begins[code])
		added[i] = uint16(code)
	}
	v.length, v.codedBytes, m.rows = len(v.codes), v.codedBytes+size, len(v.codes)
	return size
}

// setBook makes a vector that has only nulls one with codes.
func (v *vector) setBook(book *Codebook) {
	v.book, v.offsets = book, v.offsets[:1]
	v.addNullCodes(v.length)
}

func (v *vector) addNullCodes(n int) {
	for range n {
		v.codes = append(v.codes, v.book.nullCode())
	}
}

// spellOut replaces the codes of a vector with their texts, if it has any.
func (v *vector) spellOut() {
	if v.book == nil {
		return
	}
	texts, codes := v.book.texts, v.codes
	v.book, v.codes, v.codedBytes, v.length = nil, codes[:0], 0, 0
	for _, code := range codes {
		v.addText(texts.text(int(code)))
	}
	v.data = slices.Grow(v.data, wordRoom)
}

// textBytes returns the size of the texts of some rows.
func (v *vector) textBytes(first, rows int) (size int) {
	switch {
	case v.book == nil:
		return int(v.offsets[first+rows] - v.offsets[first])
	case rows == v.length:
		return v.codedBytes
	}
	for row := first; row < first+rows; row++ {
		size += len(v.text(row))
	}
	return size
}

// translation remembers which entries of a dictionary the texts of a codebook have.
type translation struct {
	book    *Codebook
	entries []uint16 // plus one, by code; 0 until a row has the code
}

// translate sets the indexes of a vector with codes, and reports whether the set had room for their texts.
func (t *translation) translate(v *vector, set *textSet) bool {
	if t.book != v.book {
		t.book, t.entries = v.book, padded(t.entries[:0], len(v.book.terms))
	}
	entries, indexes := t.entries, v.indexes[:len(v.codes)]
	for row, code := range v.codes {
		entry := entries[code]
		switch {
		case entry > 0:
		case code == v.book.nullCode() && row > 0:
			entry = indexes[row-1] + 1
		case code == v.book.nullCode():
			entry = 1
		default:
			found := set.find(v.text(row))
			if found == wrong {
				return false
			}
			entry = uint16(found + 1)
			entries[code] = entry
		}
		indexes[row] = entry - 1
	}
	return true
}
