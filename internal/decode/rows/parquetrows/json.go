package parquetrows

import (
	"fmt"
	"unicode/utf8"

	"github.com/parquet-go/parquet-go"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
)

// write takes the values of a row off the columns, and adds its object to *room.
func write(b *rows.Builder, fields []*node, columns [][]parquet.Value, room *[]byte) (_ rows.Object, err error) {
	defer func() {
		switch p := recover().(type) {
		case nil:
		case limits.TooLong:
			err = fmt.Errorf("a row is %w", p)
		default: // levels that do not fit together run off a column
			err = fmt.Errorf("the values of its columns do not make a row: %v", p)
		}
	}()
	w := writer{columns: columns, end: len(*room) + fields[0].maxBytes}
	b.Begin(*room)
	for _, n := range fields {
		if n.kind == isLeaf && !n.isList && addLeaf(b, n, &columns[n.begin]) {
			continue
		}
		b.Name(w.nameOf(n))
		b.Room = w.append(b.Room, n)
		b.EndValue()
	}
	w.check(b.Room, fields[0])
	return b.End(room), nil
}

// addLeaf is the short way for the usual values of a flat column. It reports whether it has taken the next one.
func addLeaf(b *rows.Builder, n *node, column *[]parquet.Value) bool {
	const shortBytes = 1024 // of a text, so that all columns stay within bounds
	switch v := &(*column)[0]; {
	case v.IsNull():
		return false
	case !n.leaf.isBytes:
		b.Name(n.name)
		b.Room = n.leaf.append(b.Room, v)
		b.EndValue()
	case n.leaf.Kind != declared.String || len(v.ByteArray()) > shortBytes || !b.AddPlain(n.name, v.ByteArray()):
		return false
	}
	*column = (*column)[1:]
	return true
}

// writer writes the JSON of a row. It panics if that is not possible.
type writer struct {
	columns [][]parquet.Value
	end     int // the most bytes that the buffer may get
}

func (w *writer) check(dst []byte, n *node) {
	if len(dst) > w.end {
		panic(limits.TooLong(n.maxBytes))
	}
}

// nameOf returns the name of a member for its next value.
func (w *writer) nameOf(n *node) []byte {
	if n.leaf.isBytes && !n.isList {
		if v := &w.columns[n.begin][0]; !v.IsNull() && !utf8.Valid(v.ByteArray()) {
			return n.binaryName
		}
	}
	return n.name
}

// skips reports whether a node is null or empty. Then it takes what stands for that off the columns.
func (w *writer) skips(n *node) bool { return n.isOptional && w.skipsBelow(n, n.defined) }

// skipsBelow is skips for a node that is missing below a definition level.
func (w *writer) skipsBelow(n *node, defined int) bool {
	if w.columns[n.begin][0].DefinitionLevel() >= defined {
		return false
	}
	for i := n.begin; i < n.end; i++ {
		w.columns[i] = w.columns[i][1:]
	}
	return true
}

// goesOn reports whether a list has one more element.
func (w *writer) goesOn(n *node) bool {
	rest := w.columns[n.begin]
	return len(rest) > 0 && rest[0].RepetitionLevel() == n.repeated
}

// append adds the value of a node: a list if it is repeated.
func (w *writer) append(dst []byte, n *node) []byte {
	switch isEmpty := w.skips(n); {
	case isEmpty && n.isList:
		return append(dst, "[]"...)
	case isEmpty:
		return append(dst, "null"...)
	case !n.isList:
		return w.appendElement(dst, n)
	}
	for before := byte('['); before == '[' || w.goesOn(n); before = ',' {
		dst = w.appendElement(append(dst, before), n)
	}
	return append(dst, ']')
}

func (w *writer) appendElement(dst []byte, n *node) []byte {
	w.check(dst, n)
	switch n.kind {
	case isWrap:
		return w.append(dst, n.fields[0])
	case isMap:
		return w.appendMap(dst, n.fields[0])
	case isVariant:
		return w.appendVariant(dst, n)
	case isGroup:
		before := byte('{')
		for _, field := range n.fields {
			dst, before = w.append(append(append(dst, before), w.nameOf(field)...), field), ','
		}
		return append(dst, '}')
	}
	v := &w.columns[n.begin][0]
	w.columns[n.begin] = w.columns[n.begin][1:]
	if v.IsNull() {
		return append(dst, "null"...)
	}
	if fits := false; n.leaf.isBytes {
		if dst, fits = rows.Reserve(dst, v.ByteArray(), w.end); !fits {
			panic(limits.TooLong(n.maxBytes))
		}
	}
	return n.leaf.append(dst, v)
}

// appendMap adds a list of keys and values as an object.
func (w *writer) appendMap(dst []byte, n *node) []byte {
	if w.skips(n) {
		return append(dst, "{}"...)
	}
	for before := byte('{'); before == '{' || w.goesOn(n); before = ',' {
		dst = append(dst, before)
		dst = w.append(rows.AsName(w.appendElement(dst, n.fields[0]), len(dst)), n.fields[1])
	}
	return append(dst, '}')
}
