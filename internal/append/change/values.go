package change

import (
	"bytes"
	"fmt"

	"github.com/ledgerfold/ledgerfold/internal/util/spill"
)

// values keeps the values of messages until they are needed. Unsent columns are the large ones, so what exceeds a memory
// budget waits in a temporary file.
type values struct {
	room     int64 // bytes that may still be held in memory
	file     *spill.File
	fileSize int64
}

// value is one that is kept.
type value struct {
	inMemory     []byte
	offset, size int64 // in the file, if inMemory is nil
}

// keep copies a value.
func (s *values) keep(b []byte) (_ *value, err error) {
	v := &value{size: int64(len(b))}
	if v.size <= s.room {
		s.room -= v.size
		v.inMemory = bytes.Clone(b)
		return v, nil
	}
	if s.file == nil {
		if s.file, err = spill.NewFile(); err != nil {
			return nil, err
		}
	}
	v.offset = s.fileSize
	s.fileSize += v.size
	_, err = s.file.Write(b)
	return v, err
}

// read returns the bytes of a value, which must not be changed. v may be nil.
func (s *values) read(v *value) ([]byte, error) {
	if v == nil {
		return nil, nil
	}
	if v.inMemory != nil || v.size == 0 {
		return v.inMemory, nil
	}
	b := make([]byte, v.size)
	if _, err := s.file.ReadAt(b, v.offset); err != nil {
		return nil, fmt.Errorf("read a row from its temporary file: %w", err)
	}
	return b, nil
}

// drop frees the memory of a value, which may be nil.
func (s *values) drop(v *value) {
	if v != nil {
		s.room += int64(len(v.inMemory))
		*v = value{}
	}
}

// take returns the value of a message to one of its readers, and drops it after the last.
func (s *values) take(m *message) ([]byte, error) {
	b, err := s.read(m.value)
	s.release(m)
	return b, err
}

// release is take for a reader that does not need the value after all.
func (s *values) release(m *message) {
	m.readers--
	if m.readers == 0 {
		s.drop(m.value)
	}
}

func (s *values) close() {
	if s.file != nil {
		_ = s.file.Close() // nothing reads it again
	}
}
