package shred

import (
	"encoding/binary"
)

// Field is a column of a segment: the leaves of one kind at one path.
type Field struct {
	Path []string // the names of members, from the outermost
	Kind Kind
	// Number counts the fields from 0, in the order in which batches have brought them. Shapes refer to a column by it.
	Number int

	dictionary dictionary
}

// Schema has the fields of one segment. The zero value has none. It is not safe for concurrent use.
type Schema struct {
	fields    []*Field // by Number
	byID      map[string]*Field
	pathBytes int // of all fields
	objects   map[string]bool
}

// Fields returns the fields, by Number.
func (s *Schema) Fields() []*Field { return s.fields }

// Take gives the columns of the segment's next batch their fields. The caller then calls Batch.Index. It reports false, and
// changes nothing, if the segment would have more than maxFields.
func (s *Schema) Take(b *Batch, maxFields int) bool {
	if !s.hasRoom(b, maxFields) {
		return false
	}
	if s.byID == nil {
		s.byID, s.objects = make(map[string]*Field), make(map[string]bool)
	}
	for _, name := range b.objects {
		s.objects[name] = true
	}
	var id []byte
	for _, c := range b.Columns {
		id = c.appendID(id[:0])
		c.Field = s.byID[string(id)]
		if c.Field == nil {
			c.Field = &Field{Path: c.Path, Kind: c.Kind, Number: len(s.fields)}
			s.fields, s.byID[string(id)] = append(s.fields, c.Field), c.Field
			s.pathBytes += c.pathBytes()
		}
		if c.vector.hasTexts() {
			c.turn = c.Field.dictionary.nextTurn()
		}
	}
	return true
}

// maxPathBytes bounds the paths of all fields together. Each repeats the names of the objects around its member, so a small value
// could make a schema that readers refuse.
const maxPathBytes = 4 << 20

// hasRoom reports whether the segment has room for the fields that are new in a batch.
func (s *Schema) hasRoom(b *Batch, maxFields int) bool {
	fields, pathBytes := len(s.fields), s.pathBytes
	var id []byte
	for _, c := range b.Columns {
		id = c.appendID(id[:0])
		if s.byID[string(id)] == nil {
			fields++
			pathBytes += c.pathBytes()
		}
	}
	return fields <= maxFields && pathBytes <= maxPathBytes
}

// appendID adds what tells the field of a column from all others.
func (c *Column) appendID(dst []byte) []byte {
	dst = append(dst, byte(c.Kind))
	for _, name := range c.Path {
		dst = append(binary.AppendUvarint(dst, uint64(len(name))), name...)
	}
	return dst
}

func (c *Column) pathBytes() (n int) {
	for _, name := range c.Path {
		n += len(name)
	}
	return n
}
