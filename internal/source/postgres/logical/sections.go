package logical

import (
	"cmp"
	"encoding/binary"
	"maps"

	"github.com/ledgerfold/ledgerfold/internal/source/database"
)

// section is a part of a lane's queue that can be decoded without the messages before it. It has at most sectionBytes, or else a single
// large message.
type section struct {
	database.Extent                      // is set when the section ends
	relations       map[uint32]*relation // what the queue has said of each OID before it
	bytes           int
	nameBytes       int // about what the names of the columns add to the JSON of its rows

	early []run // nil unless it was decoded while the stream went on, and no import has taken them
}

// sectionBytes makes a section one chunk of the spool, and a batch about as large as the blocks of single rows. Smaller ones compress worse.
const sectionBytes = database.ChunkBytes

// sectionNameBytes bounds the memory of a section's runs. A null takes one byte in the stream, but a name in the JSON and a cell in a column.
// So the changes of a wide table with few values grow by a factor of 40 when they are decoded.
const sectionNameBytes = 4 * sectionBytes

func (s *section) isLarge() bool { return s.bytes > sectionBytes }

// add adds a message without a new row to the queue.
func (l *lane) add(message []byte) error { return l.addWithNames(message, 0) }

// addWithNames adds a message to the queue. NameBytes is about the size of the names in the JSON of its new row.
func (l *lane) addWithNames(message []byte, nameBytes int) error {
	size := len(message) + binary.MaxVarintLen32
	mostBytes := cmp.Or(l.sectionBytes, sectionBytes)
	if l.open != nil && (l.open.bytes+size > mostBytes || l.open.nameBytes+nameBytes > sectionNameBytes) {
		buffered := l.queue.Buffered() // it stays as it is until the next message
		if err := l.queue.Flush(); err != nil {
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
	l.open.nameBytes += nameBytes
	return l.queue.Add(message)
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
	s.Extent = l.queue.From(l.endedChunks)
	l.sections, l.open = append(l.sections, s), nil
	l.endedChunks = l.queue.Chunks()
	return s
}

// allSections returns the sections of a lane whose stream has ended. It changes nothing.
func (l *lane) allSections() []*section {
	last := *l.open
	last.Extent = l.queue.From(l.endedChunks)
	return append(l.sections[:len(l.sections):len(l.sections)], &last)
}
