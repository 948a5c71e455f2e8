package spill

import (
	"bytes"
	"slices"
)

// Spool keeps blocks of bytes that are read again in any order. The first ones stay in memory, and the others go to a temporary file.
// Close it afterwards.
type Spool struct {
	MemoryBytes int64 // that blocks may still take

	file *File
	end  int64
}

// Block is one that a Spool keeps.
type Block struct {
	data   []byte // nil if it is in the file
	offset int64
	length int
}

// Add keeps a copy of some bytes.
func (s *Spool) Add(data []byte) (_ Block, err error) {
	if int64(len(data)) <= s.MemoryBytes {
		s.MemoryBytes -= int64(len(data))
		return Block{data: bytes.Clone(data)}, nil
	}
	if s.file == nil {
		s.file, err = NewFile()
		if err != nil {
			return Block{}, err
		}
	}
	b := Block{offset: s.end, length: len(data)}
	s.end += int64(len(data))
	_, err = s.file.Write(data)
	return b, err
}

// Read returns the bytes of a block, which the caller must not change. It may use *memory for them. Unlike Add, it is safe for concurrent use.
func (s *Spool) Read(b Block, memory *[]byte) ([]byte, error) {
	if b.length == 0 {
		return b.data, nil
	}
	*memory = slices.Grow((*memory)[:0], b.length)[:b.length]
	_, err := s.file.ReadAt(*memory, b.offset)
	return *memory, failed(err)
}

// Close frees the file.
func (s *Spool) Close() {
	if s.file != nil {
		_ = s.file.Close()
	}
	s.file = nil
}
