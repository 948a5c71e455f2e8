package appender

import (
	"bytes"
)

// pair keeps a delete in one segment with the record after it, if that has the same key. The two are one
// change: with fold=partial or first they replace a value, and change streams send a null after each delete.
type pair struct {
	key    []byte // of the record before
	isOpen bool   // that record is a delete
}

// holds takes the next record, and reports whether it belongs into the segment of the one before. A full
// segment gets one more record at most.
func (p *pair) holds(rec *Record, isFull bool) bool {
	if len(rec.Messages) != 1 || rec.Messages[0].Key == nil {
		p.isOpen = false
		return false
	}
	m := &rec.Messages[0]
	isEvent := m.Value == nil && m.EventTime.Valid // a delete event begins a pair of its own
	holds := p.isOpen && !isEvent && bytes.Equal(p.key, m.Key)
	p.isOpen = m.Value == nil && !(holds && isFull)
	if p.isOpen {
		p.key = append(p.key[:0], m.Key...)
	}
	return holds
}
