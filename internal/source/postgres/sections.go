package postgres

import (
	"cmp"
	"encoding/binary"
	"maps"
)

// section is a part of a lane's queue that can be decoded without the messages before it. It has at most sectionBytes, or else a single
// large message.
type section struct {
	extent                         // is set when the section ends
	relations map[uint32]*relation // what the queue has said of each OID before it
	bytes     int

	early []run // nil unless it was decoded while the stream went on, and no import has taken them
}

// sectionBytes makes a section one chunk of the spool, and a batch about as large as the blocks of single rows. Smaller ones compress worse.
const sectionBytes = chunkBytes

func (s *section) isLarge() bool { return s.bytes > sectionBytes }

// add adds a message to the queue.
func (l *lane) add(message []byte) error {
	size := len(message) + binary.MaxVarintLen32
	if l.open != nil && l.open.bytes+size > cmp.Or(l.queue.spool.sectionBytes, sectionBytes) {
		buffered := l.queue.buffer // it stays as it is until the next message
		if err := l.queue.flush(); err != nil {
			return err
		}
		ended := l.endSection()
		if l.decodeEarly != nil {
			l.decodeEarly(ended, buffered)
		}
	}
	if l.open == nil {
		l.open = &section{relations: l.relationsSoFar()}
	}
	l.open.bytes += size
	return l.queue.add(message)
}

// relationsSoFar returns a copy of l.described. Sections share one while it stays the same, because a table can have thousands of partitions.
func (l *lane) relationsSoFar() map[uint32]*relation {
	if last := len(l.sections) - 1; last >= 0 && maps.Equal(l.sections[last].relations, l.described) {
		return l.sections[last].relations
	}
	return maps.Clone(l.described)
}

func (l *lane) endSection() *section {
	s := l.open
	s.extent = l.queue.from(l.endedChunks)
	l.sections, l.open = append(l.sections, s), nil
	l.endedChunks = len(l.queue.chunks)
	return s
}

// allSections returns the sections of a lane whose stream has ended. It changes nothing.
func (l *lane) allSections() []*section {
	last := *l.open
	last.extent = l.queue.from(l.endedChunks)
	return append(l.sections[:len(l.sections):len(l.sections)], &last)
}
