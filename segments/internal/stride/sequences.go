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

// sequences are those of a block. A sequence is some literals, and then a match: bytes that equal those at a distance before them.
type sequences struct {
	// The three values of each sequence, as the format has them.
	literals []uint32 // how many
	matches  []uint32 // the length, less minMatch
	offsets  []uint32 // repeatOffset, or 3 more than the distance

	// If runs is not empty, it stands for the sequences. All matches then have one short length and repeat the distance, and
	// most sequences have the usual number of literals.
	runs  []run
	usual uint32
	jumps *jumps

	// hasOneMatch says that all matches have the same length.
	hasOneMatch bool

	distance     int // of the last match, which repeatOffset stands for
	keptDistance int // the same before this block: a block that is stored raw has no matches

	streams [3]stream // of literals, offsets and matches, which is their order in the block
}

// repeatOffset repeats the distance of the match before, in a sequence that has literals.
const repeatOffset = 1

func (s *sequences) beginFrame() { s.keptDistance = 0 }

func (s *sequences) beginBlock() {
	s.literals, s.matches, s.offsets = s.literals[:0], s.matches[:0], s.offsets[:0]
	s.runs, s.hasOneMatch, s.distance = s.runs[:0], false, s.keptDistance
}

// keepBlock says that the block is stored with its sequences.
func (s *sequences) keepBlock() { s.keptDistance = s.distance }

func (s *sequences) add(literals, match, distance int) {
	offset := distance + 3
	if boolToInt(distance == s.distance)&boolToInt(literals > 0) != 0 { // one condition, so that it needs no branch
		offset = repeatOffset
	}
	s.distance = distance
	s.literals = append(s.literals, uint32(literals))
	s.matches = append(s.matches, uint32(match-minMatch))
	s.offsets = append(s.offsets, uint32(offset))
}

// extendLast makes the last match longer.
func (s *sequences) extendLast(bytes int) { s.matches[len(s.matches)-1] += uint32(bytes) }

// appendTo adds the section of a block that has its sequences.
func (s *sequences) appendTo(dst []byte) []byte {
	if len(s.runs) > 0 {
		return s.appendRuns(dst)
	}
	n := len(s.literals)
	dst = appendCount(dst, n)
	if n == 0 {
		return dst
	}
	if s.hasOneMatch {
		s.matches = s.matches[:1]
	}

	modes := len(dst)
	dst = append(dst, 0)
	for i, values := range [...][]uint32{s.literals, s.offsets, s.matches} {
		var mode byte
		dst, mode = s.streams[i].describe(dst, values, streamCodes[i])
		dst[modes] |= mode << (6 - 2*i)
	}

	// The decoder reads backwards, so the last sequence is written first.
	literals, offsets, matches := &s.streams[0], &s.streams[1], &s.streams[2]
	lastLiterals, lastOffset, lastMatch := s.literals[n-1], s.offsets[len(s.offsets)-1], s.matches[len(s.matches)-1]
	literals.begin(lastLiterals)
	offsets.begin(lastOffset)
	matches.begin(lastMatch)
	w := bitWriter{bytes: slices.Grow(dst, 12*n+32)}
	s.addExtraBits(&w, lastLiterals, lastMatch, lastOffset)
	s.encodeAll(&w)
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

func (s *sequences) addExtraBits(w *bitWriter, literals, match, offset uint32) {
	w.flush()
	w.add(literals, literalCodes.extra[literalCodes.of(literals)])
	w.add(match, matchCodes.extra[matchCodes.of(match)])
	w.add(offset, offsetCodes.extra[offsetCodes.of(offset)])
	w.flush()
}

// encodeAll writes all sequences but the last. Its loop keeps the bitWriter and the states in registers.
func (s *sequences) encodeAll(w *bitWriter) {
	literals, offsets, matches := &s.streams[0], &s.streams[1], &s.streams[2]
	literalState, offsetState, matchState := literals.state, offsets.state, matches.state
	room, end, pending, count := w.bytes[:cap(w.bytes)], len(w.bytes), w.bits, uint32(w.count)
	lengths := s.literals[:len(s.literals)-1]
	matchLengths, offsetValues := s.matches[:len(lengths)], s.offsets[:len(lengths)]
	for i := len(lengths) - 1; i >= 0; i-- {
		var l, m, o step
		if lengths[i]|matchLengths[i]|offsetValues[i] < smallValues {
			l, m, o = literals.steps[lengths[i]%smallValues], matches.steps[matchLengths[i]%smallValues], offsets.steps[offsetValues[i]%smallValues]
		} else {
			l, m, o = literals.stepOf(lengths[i]), matches.stepOf(matchLengths[i]), offsets.stepOf(offsetValues[i])
		}
		var value, width uint32
		offsetState, value, width = offsets.advance(offsetState, o)
		pending |= uint64(value) << (count & 63)
		count += width
		if matches.log > 0 {
			matchState, value, width = matches.advance(matchState, m)
			pending |= uint64(value) << (count & 63)
			count += width
		}
		literalState, value, width = literals.advance(literalState, l)
		pending |= uint64(value) << (count & 63)
		count += width
		if l.extraCount+m.extraCount+o.extraCount > 32 {
			little.PutUint64(room[end:], pending)
			end, pending, count = end+int(count>>3), pending>>(count&56), count&7
		}
		pending |= uint64(l.extra) << (count & 63)
		count += uint32(l.extraCount)
		pending |= uint64(m.extra) << (count & 63)
		count += uint32(m.extraCount)
		pending |= uint64(o.extra) << (count & 63)
		count += uint32(o.extraCount)
		little.PutUint64(room[end:end+8], pending)
		end, pending, count = end+int(count>>3), pending>>(count&56), count&7
	}
	literals.state, offsets.state, matches.state = literalState, offsetState, matchState
	*w = bitWriter{room[:end], pending, uint8(count)}
}

// stream codes one of the three values of the sequences of a block.
type stream struct {
	table
	codes *lengthCodes
	state uint32
	steps [smallValues]step // of the values that occur
}

// step is all that it takes to write one value.
type step struct {
	bits       int32 // as in table.symbols
	first      int16
	extraCount uint8
	extra      uint32
}

// describe makes the table for some values, and adds its description.
func (s *stream) describe(dst []byte, values []uint32, codes *lengthCodes) (_ []byte, mode byte) {
	var counts [64]int
	s.codes = codes
	if len(values) == 1 { // as in the blocks of a constant
		counts[codes.of(values[0])] = 1
		dst, mode = s.table.describe(dst, &counts, 1)
		s.steps[values[0]%smallValues] = s.stepOf(values[0])
		return dst, mode
	}
	var small [4][smallValues]int32 // neighbours are mostly equal, and would wait for one counter
	for i, v := range values {
		if v < smallValues {
			small[i&3][v]++
		} else {
			counts[codes.of(v)]++
		}
	}
	for v := range smallValues {
		small[0][v] += small[1][v] + small[2][v] + small[3][v]
		counts[codes.small[v]] += int(small[0][v])
	}
	dst, mode = s.table.describe(dst, &counts, len(values))
	for v, count := range small[0] {
		if count > 0 {
			s.steps[v] = s.stepOf(uint32(v))
		}
	}
	return dst, mode
}

func (s *stream) stepOf(value uint32) step {
	code := s.codes.of(value)
	symbol, extraCount := s.symbols[code], s.codes.extra[code]
	return step{bits: symbol.bits, first: int16(symbol.first), extraCount: extraCount, extra: value & (1<<extraCount - 1)}
}

// begin sets a state that decodes to a value.
func (s *stream) begin(value uint32) { s.state, _, _ = s.advance(1<<s.log&^1, s.stepOf(value)) }

// advance returns a state of the value of a step, and the count bits that lead from there to the given state.
func (s *stream) advance(state uint32, to step) (next, bits, count uint32) {
	count = uint32(int32(state)+to.bits) >> 16 & 31
	rest := state >> count
	return s.states[uint8(int32(rest)+int32(to.first))], state - rest<<count, count
}
