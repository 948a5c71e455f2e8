package mapping

import (
	"encoding/json/jsontext"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/internal/value/keyspell"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
)

// KeyColumn has the key of each row of a batch.
type KeyColumn struct {
	*shred.Array

	parts     []Cells
	names     []string // of the members; nil if the key is the value of its one part
	isInteger []bool   // of each part, if areAlike
	areAlike  bool     // each part has strings in all rows, or integers
}

// At returns the key of a row. k may be nil.
func (k *KeyColumn) At(row int) []byte {
	if k == nil {
		return nil
	}
	return k.Data[k.Offsets[row]:k.Offsets[row+1]:k.Offsets[row+1]]
}

// AreAlike reports whether each part of the keys has strings in all rows, or integers.
func (k *KeyColumn) AreAlike() bool { return k.areAlike }

// keys is finder.key for all rows. It returns nil where that has an error, and for lists and objects.
func (t *Table) keys(paths []Path) *KeyColumn {
	var parts []Cells
	var names []string
	for _, p := range paths {
		cells, ok := t.Find(p)
		if !ok {
			return nil
		}
		parts, names = append(parts, cells), append(names, p.last())
	}
	if len(paths) == 1 {
		names = nil
	}
	return NewKeyColumn(t.Values.Rows, parts, names)
}

// NewKeyColumn returns the keys of so many rows: objects with some names, or without names the text of the one part. It returns nil
// unless each part is a string, a number or a boolean in each row.
func NewKeyColumn(rows int, parts []Cells, names []string) *KeyColumn {
	k := &KeyColumn{parts: parts, names: names, isInteger: make([]bool, len(parts)), areAlike: true}
	if first := &parts[0]; names == nil && first.ofRow == nil && first.Leaves[0].Is(shred.Text) {
		k.Array = first.Leaves[0].Array()
		return k
	}
	prefixes := make([][]byte, len(parts))
	for i, name := range names {
		prefixes[i], _ = jsontext.AppendQuote([]byte{"{,"[min(i, 1)]}, name)
		prefixes[i] = append(prefixes[i], ':')
	}

	k.Array = &shred.Array{Type: shred.Type{Kind: shred.Text}, Length: rows, Offsets: make([]int32, rows+1)}
	data, room := []byte{}, []byte(nil)
	for row := range rows {
		for i := range parts {
			leaf := parts[i].At(row)
			if leaf == nil || leaf.IsNull(row) || leaf.Is(shred.JSON) {
				return nil
			}
			data = append(data, prefixes[i]...)
			n, isInteger := leaf.Integer(row)
			switch isText := leaf.Is(shred.Text); {
			case isInteger:
				data = shred.AppendInteger(data, n)
			case isText && names != nil:
				data, _ = jsonscan.AppendQuote(data, leaf.Text(row, &room))
			default:
				data = append(data, leaf.Text(row, &room)...)
				k.areAlike = k.areAlike && isText
			}
			k.areAlike = k.areAlike && (row == 0 || k.isInteger[i] == isInteger)
			k.isInteger[i] = isInteger
		}
		if names != nil {
			data = append(data, '}')
		}
		if row == 0 {
			data = slices.Grow(data, min(len(data)+len(data)/8+2, 256)*rows)
		}
		k.Offsets[row+1] = int32(len(data))
	}
	k.Data = data
	return k
}

// spelled returns the keys in a spelling. common is what all of them have in common.
func (k *KeyColumn) spelled(speller *keyspell.Speller, common keyspell.Key) *shred.Array {
	isKept := speller.KeepsObjects(k.names, k.isInteger)
	if k.names == nil {
		isKept = speller.KeepsAll(k.isInteger[0])
	}
	if isKept && k.areAlike {
		return k.Array
	}
	keys := &shred.Array{Type: k.Type, Length: k.Length, Offsets: make([]int32, k.Length+1), Data: make([]byte, 0, len(k.Data))}
	for row := range k.Length {
		common.Bytes, common.IsJSON = k.At(row), k.names != nil || !k.parts[0].At(row).Is(shred.Text)
		key, _ := speller.Spell(common)
		keys.Data = append(keys.Data, key...)
		keys.Offsets[row+1] = int32(len(keys.Data))
	}
	return keys
}
