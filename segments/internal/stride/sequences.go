package stride

import (
	"math/bits"
	"slices"
)

// smallValues are looked up in tables.
const smallValues = 128

// lengthCodes turns lengths into codes and extra bits; see section 3.1.1.3.2.1.1 of RFC 8878.
type lengthCodes struct {
	small [smallValues]uint8 // the code of each short length
	large uint8              // that of a longer one is this plus its number of bits
	extra [53]uint8          // bits of each code
	bases [53]uint32         // the lowest length of each code
	count int                // of the codes
}

// newLengthCodes makes codes of which the first ones have no extra bits, the next ones some, and the others double the length.
func newLengthCodes(exact int, extra ...uint8) *lengthCodes {
	c := new(lengthCodes)
	code, length := 0, 0
	for ; code < len(c.extra); code++ {
		switch {
		case code < exact:
		case code < exact+len(extra):
			c.extra[code] = extra[code-exact]
		default:
			c.extra[code] = uint8(bits.Len(uint(length)) - 1)
			c.large = uint8(code - bits.Len(uint(length)))
		}
		c.bases[code], c.count = uint32(length), code+1
		for i := length; i < min(length+1<<c.extra[code], len(c.small)); i++ {
			c.small[i] = uint8(code)
		}
		length = min(length+1<<c.extra[code], blockBytes)
		if length == blockBytes {
			break
		}
	}
	return c
}

var (
	literalCodes = newLengthCodes(16, 1, 1, 1, 1, 2, 2, 3, 3, 4)
	matchCodes   = newLengthCodes(32, 1, 1, 1, 1, 2, 2, 3, 3, 4, 4, 5)
	offsetCodes  = newOffsetCodes()

	streamCodes = [...]*lengthCodes{literalCodes, offsetCodes, matchCodes}
)

// newOffsetCodes makes the codes of offsets. Each is the number of its extra bits.
func newOffsetCodes() *lengthCodes {
	c := &lengthCodes{large: 0xFF} // which subtracts 1
	c.count = windowLog + 1
	for code := range c.count {
		c.extra[code], c.bases[code] = uint8(code), 1<<code
	}
	for offset := 1; offset < len(c.small); offset++ {
		c.small[offset] = uint8(bits.Len(uint(offset)) - 1)
	}
	return c
}

func (c *lengthCodes) of(length uint32) uint8 {
	if length < uint32(len(c.small)) {
		return c.small[length]
	}
	return c.large + uint8(bits.Len32(length))
}

// sequence is some literals, and then a match: bytes that equal those at a distance before them. It has the values that the format has.
type sequence struct {
	literals uint32 // how many
	offset   uint32 // repeatOffset, or 3 more than the distance
	match    uint32 // the length, less minMatch
}

// sequences are those of a block.
type sequences struct {
	list []sequence

	// If runs is not empty, it stands for the sequences. All matches then have one short length and repeat the distance, and
	// most sequences have the usual number of literals.
	runs         []run
	usual, match uint32
	jumps        *jumps

	distance     int // of the last match, which repeatOffset stands for
	keptDistance int // the same before this block: a block that is stored raw has no matches

	streams [3]stream // of literals, offsets and matches, which is their order in the block
}

// repeatOffset repeats the distance of the match before, in a sequence that has literals.
const repeatOffset = 1

func (s *sequences) beginFrame() { s.keptDistance = 0 }

func (s *sequences) beginBlock() {
	s.list, s.runs, s.distance = s.list[:0], s.runs[:0], s.keptDistance
}

// keepBlock says that the block is stored with its sequences.
func (s *sequences) keepBlock() { s.keptDistance = s.distance }

func (s *sequences) add(literals, match, distance int) {
	offset := distance + 3
	if boolToInt(distance == s.distance)&boolToInt(literals > 0) != 0 { // one condition, so that it needs no branch
		offset = repeatOffset
	}
	s.list = append(s.list, sequence{uint32(literals), uint32(offset), uint32(match - minMatch)})
	s.distance = distance
}

// extendLast makes the last match longer.
func (s *sequences) extendLast(bytes int) { s.list[len(s.list)-1].match += uint32(bytes) }

// appendTo adds the section of a block that has its sequences.
func (s *sequences) appendTo(dst []byte) []byte {
	if len(s.runs) > 0 {
		return s.appendRuns(dst)
	}
	n := len(s.list)
	dst = appendCount(dst, n)
	if n == 0 {
		return dst
	}

	modes := len(dst)
	dst = append(dst, 0)
	s.count()
	for i := range s.streams {
		var mode byte
		dst, mode = s.streams[i].describe(dst, n)
		dst[modes] |= mode << (6 - 2*i)
	}

	// The decoder reads backwards, so the last sequence is written first.
	literals, offsets, matches := &s.streams[0], &s.streams[1], &s.streams[2]
	last := s.list[n-1]
	literals.begin(last.literals)
	offsets.begin(last.offset)
	matches.begin(last.match)
	w := bitWriter{bytes: slices.Grow(dst, 12*n+32)}
	s.addExtraBits(&w, last)
	for rest := s.list[:n-1]; len(rest) > 0; {
		rest = s.encodeShort(&w, rest)
		if len(rest) > 0 {
			s.encode(&w, rest[len(rest)-1])
			rest = rest[:len(rest)-1]
		}
	}
	w.add(matches.state, matches.log)
	w.add(offsets.state, offsets.log)
	w.add(literals.state, literals.log)
	w.add(1, 1)
	return w.finish()
}

// appendCount adds the number of sequences.
func appendCount(dst []byte, n int) []byte {
	switch {
	case n < 0x80:
		return append(dst, byte(n))
	case n < 0x7F00:
		return append(dst, byte(n>>8|0x80), byte(n))
	}
	return little.AppendUint16(append(dst, 0xFF), uint16(n-0x7F00))
}

func (s *sequences) addExtraBits(w *bitWriter, q sequence) {
	w.flush()
	w.add(q.literals, literalCodes.extra[literalCodes.of(q.literals)])
	w.add(q.match, matchCodes.extra[matchCodes.of(q.match)])
	w.add(q.offset, offsetCodes.extra[offsetCodes.of(q.offset)])
	w.flush()
}

// encode writes any sequence.
func (s *sequences) encode(w *bitWriter, q sequence) {
	s.streams[1].write(w, q.offset)
	s.streams[2].write(w, q.match)
	s.streams[0].write(w, q.literals)
	s.addExtraBits(w, q)
}

// encodeShort is encode for the last sequences of a list, as long as all their values are small. It returns the others. Its loop keeps
// the bitWriter and the states in registers.
func (s *sequences) encodeShort(w *bitWriter, list []sequence) []sequence {
	literals, offsets, matches := &s.streams[0], &s.streams[1], &s.streams[2]
	literalState, offsetState := literals.state, offsets.state
	hasOneMatch := matches.log == 0 && matchCodes.extra[matchCodes.of(list[0].match)] == 0
	if hasOneMatch && hasVectors {
		return list[:encodeWithOneMatch(s, w, list)]
	}
	room, pending, count := w.bytes[len(w.bytes):cap(w.bytes)], w.bits, uint32(w.count)
	for ; len(list) > 0; list = list[:len(list)-1] {
		q := &list[len(list)-1]
		if q.literals|q.offset|q.match >= smallValues {
			break
		}
		l, o := &literals.steps[q.literals%smallValues], &offsets.steps[q.offset%smallValues]
		extra, extraCount := uint64(l.extra), uint32(l.extraCount)
		var value, width uint32
		offsetState, value, width = offsets.advance(offsetState, o)
		pending |= uint64(value) << (count & 63)
		count += width
		if !hasOneMatch {
			m := &matches.steps[q.match%smallValues]
			matches.state, value, width = matches.advance(matches.state, m)
			pending |= uint64(value) << (count & 63)
			count += width
			extra |= uint64(m.extra) << (extraCount & 63)
			extraCount += uint32(m.extraCount)
		}
		literalState, value, width = literals.advance(literalState, l)
		extra |= uint64(o.extra) << (extraCount & 63)
		pending |= (uint64(value) | extra<<(width&63)) << (count & 63)
		count += width + extraCount + uint32(o.extraCount)
		little.PutUint64(room, pending)
		room, pending, count = room[count>>3&7:], pending>>(count&56), count&7
	}
	literals.state, offsets.state = literalState, offsetState
	*w = bitWriter{w.bytes[:cap(w.bytes)-len(room)], pending, uint8(count)}
	return list
}

// count gives each stream the counts of its values.
func (s *sequences) count() {
	literals, offsets, matches := &s.streams[0], &s.streams[1], &s.streams[2]
	for i := range s.streams {
		s.streams[i].codes, s.streams[i].counts = streamCodes[i], [64]int{}
	}
	for i := range s.list {
		if q := &s.list[i]; q.literals|q.offset|q.match < smallValues {
			literals.smallCounts[q.literals%smallValues]++
			offsets.smallCounts[q.offset%smallValues]++
			matches.smallCounts[q.match%smallValues]++
		} else {
			literals.counts[literalCodes.of(q.literals)]++
			offsets.counts[offsetCodes.of(q.offset)]++
			matches.counts[matchCodes.of(q.match)]++
		}
	}
}

// stream codes one of the three values of the sequences of a block.
type stream struct {
	table
	codes *lengthCodes
	state uint32
	steps [smallValues]step // of the values that smallCounts has had

	// From count until describe: by value for the sequences whose values are all small, and by code for the others.
	smallCounts [smallValues]int32
	counts      [64]int
}

// step is all that it takes to write one value.
type step struct {
	bits       int32 // as in table.symbols
	first      int16
	extraCount uint8
	extra      uint32
}

// describe makes the table for so many values that were counted, and adds its description.
func (s *stream) describe(dst []byte, total int) (_ []byte, mode byte) {
	values := make([]uint8, 0, smallValues)
	for v, count := range s.smallCounts[:] {
		if count > 0 {
			s.counts[s.codes.small[v]] += int(count)
			s.smallCounts[v], values = 0, append(values, uint8(v))
		}
	}
	dst, mode = s.table.describe(dst, &s.counts, total)
	for _, v := range values {
		s.steps[v] = s.stepOf(uint32(v))
	}
	return dst, mode
}

// write adds the bits that lead to the state of a value.
func (s *stream) write(w *bitWriter, value uint32) {
	var bits, count uint32
	s.state, bits, count = s.advance(s.state, new(s.stepOf(value)))
	w.add(bits, uint8(count))
}

func (s *stream) stepOf(value uint32) step {
	code := s.codes.of(value)
	symbol, extraCount := s.symbols[code], s.codes.extra[code]
	return step{bits: symbol.bits, first: int16(symbol.first), extraCount: extraCount, extra: value & (1<<extraCount - 1)}
}

// begin sets a state that decodes to a value.
func (s *stream) begin(value uint32) { s.state, _, _ = s.advance(1<<s.log&^1, new(s.stepOf(value))) }

// advance returns a state of the value of a step, and the count bits that lead from there to the given state.
func (s *stream) advance(state uint32, to *step) (next, bits, count uint32) {
	count = uint32(int32(state)+to.bits) >> 16 & 31
	rest := state >> count
	return s.states[uint8(int32(rest)+int32(to.first))], state - rest<<count, count
}
