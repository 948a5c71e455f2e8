package stride

import (
	"math/bits"
	"slices"
)

// lengthCodes turns lengths into codes and extra bits; see section 3.1.1.3.2.1.1 of RFC 8878.
type lengthCodes struct {
	small [128]uint8 // the code of each short length
	large uint8      // that of a longer one is this plus its number of bits
	extra [53]uint8  // bits of each code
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
)

func (c *lengthCodes) of(length uint32) uint8 {
	if length < uint32(len(c.small)) {
		return c.small[length]
	}
	return c.large + uint8(bits.Len32(length))
}

// appendSequences adds the section of a block that has its sequences.
func (e *Encoder) appendSequences(dst []byte) []byte {
	n := len(e.sequences)
	switch {
	case n == 0:
		return append(dst, 0)
	case n < 0x80:
		dst = append(dst, byte(n))
	case n < 0x7F00:
		dst = append(dst, byte(n>>8|0x80), byte(n))
	default:
		dst = little.AppendUint16(append(dst, 0xFF), uint16(n-0x7F00))
	}
	var counts [3][64]int
	e.encodeLengths(&counts)
	modes := len(dst)
	dst = append(dst, 0)
	for i := range e.tables {
		var mode byte
		dst, mode = e.tables[i].describe(dst, &counts[i], n)
		dst[modes] |= mode << (6 - 2*i)
	}

	// The decoder reads backwards, so the last sequence is written first.
	literals, offsets, matches := &e.tables[0], &e.tables[1], &e.tables[2]
	last := e.coded[n-1]
	literalState, offsetState, matchState := literals.start(last.literal()), offsets.start(last.offset()), matches.start(last.match())
	w := bitWriter{bytes: slices.Grow(dst, 12*n+32)}
	w.bits, w.count = last.bits, uint8(last.codes>>24)
	w.flush()

	// This loop keeps the bitWriter in registers.
	room, end, pending, count := w.bytes[:cap(w.bytes)], len(w.bytes), w.bits, uint64(w.count)
	for i := n - 2; i >= 0; i-- {
		c := e.coded[i]
		var value, width uint32
		offsetState, value, width = offsets.encode(offsetState, c.offset())
		pending |= uint64(value) << (count & 63)
		count += uint64(width)
		matchState, value, width = matches.encode(matchState, c.match())
		pending |= uint64(value) << (count & 63)
		count += uint64(width)
		literalState, value, width = literals.encode(literalState, c.literal())
		pending |= uint64(value) << (count & 63)
		count += uint64(width)
		extra, extraWidth := c.extra()
		if count+extraWidth > 63 {
			little.PutUint64(room[end:], pending)
			end, pending, count = end+int(count>>3), pending>>(count&56), count&7
		}
		pending |= extra << (count & 63)
		count += extraWidth
		little.PutUint64(room[end:], pending)
		end, pending, count = end+int(count>>3), pending>>(count&56), count&7
	}
	w = bitWriter{room[:end], pending, uint8(count)}
	w.add(matchState, matches.log)
	w.add(offsetState, offsets.log)
	w.add(literalState, literals.log)
	w.add(1, 1)
	return w.finish()
}

// codedSequence has the codes of a sequence, and its extra bits.
type codedSequence struct {
	codes uint32 // a byte each: literal length, offset, match length, and the number of extra bits
	bits  uint64
}

func (c codedSequence) literal() uint8              { return uint8(c.codes) }
func (c codedSequence) offset() uint8               { return uint8(c.codes >> 8) }
func (c codedSequence) match() uint8                { return uint8(c.codes >> 16) }
func (c codedSequence) extra() (bits, count uint64) { return c.bits, uint64(c.codes >> 24) }

// encodeLengths makes the codes of the sequences, and counts each kind of them.
func (e *Encoder) encodeLengths(counts *[3][64]int) {
	e.coded = slices.Grow(e.coded[:0], len(e.sequences))[:len(e.sequences)]
	var last sequence
	var c codedSequence
	isRepeatable, run := false, 0 // of c
	countRun := func() {
		counts[0][c.literal()&63] += run
		counts[1][c.offset()&63] += run
		counts[2][c.match()&63] += run
	}
	for i, s := range e.sequences {
		if s != last || !isRepeatable {
			countRun()
			// Behind literals, the offset 1 repeats the last distance. Any other is 3 more than the distance.
			offset := s.distance + 3
			if s.distance == last.distance && s.literals > 0 {
				offset = 1
			}
			c, last, isRepeatable, run = encodeSequence(s, offset), s, offset == 1, 0
		}
		e.coded[i] = c
		run++
	}
	countRun()
}

func encodeSequence(s sequence, offset uint32) codedSequence {
	literal, match := literalCodes.of(s.literals), matchCodes.of(s.match-minMatch)
	offsetCode := uint8(bits.Len32(offset) - 1)
	var extra bitWriter
	extra.add(s.literals, literalCodes.extra[literal])
	extra.add(s.match-minMatch, matchCodes.extra[match])
	extra.add(offset, offsetCode)
	return codedSequence{uint32(literal) | uint32(offsetCode)<<8 | uint32(match)<<16 | uint32(extra.count)<<24, extra.bits}
}

// bitWriter adds bits, the lowest first. Its bytes must have room for 8 more, and it takes up to 56 bits between two flushes.
type bitWriter struct {
	bytes []byte
	bits  uint64
	count uint8
}

// add adds the lowest bits of a value.
func (w *bitWriter) add(value uint32, count uint8) {
	w.bits |= uint64(value&(1<<(count&31)-1)) << (w.count & 63)
	w.count += count
}

func (w *bitWriter) flush() {
	n := len(w.bytes)
	little.PutUint64(w.bytes[n:n+8], w.bits)
	w.bytes = w.bytes[:n+int(w.count>>3)]
	w.bits >>= w.count & 56
	w.count &= 7
}

func (w *bitWriter) finish() []byte {
	w.flush()
	if w.count > 0 {
		return append(w.bytes, byte(w.bits))
	}
	return w.bytes
}

// table is a table of finite state entropy coding; see section 4.1 of RFC 8878. With a single symbol it has no bits.
type table struct {
	log     uint8
	states  [tableSize]uint32 // in order of symbol; each is its place in the decoder's table plus tableSize
	symbols [64]struct{ bits, first int32 }
}

const (
	tableLog  = 8
	tableSize = 1 << tableLog

	modeRLE, modeTable = 1, 2
)

// describe makes the table for symbols with some counts, and adds its description.
func (t *table) describe(dst []byte, counts *[64]int, total int) (_ []byte, mode byte) {
	if only := slices.Index(counts[:], total); only >= 0 {
		t.log, t.states[0] = 0, 0
		t.symbols[only].bits, t.symbols[only].first = 0, 0
		return append(dst, byte(only)), modeRLE
	}
	shares := normalize(counts, total)
	t.build(&shares)
	w := bitWriter{bytes: slices.Grow(dst, 2*len(shares)+16)}
	w.add(tableLog-5, 4)
	for symbol, left := 0, tableSize; left > 0; symbol++ {
		share := shares[symbol]
		width := uint8(bits.Len(uint(left + 1)))
		switch value, short := share+1, 1<<width-1-(left+1); { // the lowest values take one bit less
		case value < short:
			w.add(uint32(value), width-1)
		case value < 1<<(width-1):
			w.add(uint32(value), width)
		default:
			w.add(uint32(value+short), width)
		}
		left -= share
		for zeros := 3; share == 0 && zeros == 3; { // how many more symbols have no share, up to 3 at a time
			for zeros = 0; zeros < 3 && shares[symbol+1] == 0; zeros++ {
				symbol++
			}
			w.add(uint32(zeros), 2)
			w.flush()
		}
		w.flush()
	}
	return w.finish(), modeTable
}

// normalize divides the states of a table among symbols. Each one that occurs gets at least one.
func normalize(counts *[64]int, total int) (shares [64]int) {
	left := tableSize
	for symbol, count := range counts {
		if count > 0 {
			shares[symbol] = max(1, count*tableSize/total)
			left -= shares[symbol]
		}
	}
	for left != 0 {
		step := max(left, -1)
		shares[slices.Index(shares[:], slices.Max(shares[:]))] += step
		left -= step
	}
	return shares
}

func (t *table) build(shares *[64]int) {
	const step = tableSize>>1 + tableSize>>3 + 3
	var spread [tableSize]uint8
	var next [64]int
	place, first := 0, 0
	for symbol, share := range shares {
		for range share {
			spread[place] = uint8(symbol)
			place = (place + step) % tableSize
		}
		most := tableLog - max(bits.Len(uint(share-1))-1, 0) // bits that a state of the symbol writes; some write one less
		t.symbols[symbol].bits, t.symbols[symbol].first = int32(most<<16-share<<max(most, 0)), int32(first-share)
		next[symbol] = first
		first += share
	}
	for place, symbol := range spread {
		t.states[next[symbol]] = uint32(tableSize + place)
		next[symbol]++
	}
	t.log = tableLog
}

// start returns a state that decodes to a symbol.
func (t *table) start(symbol uint8) uint32 {
	state, _, _ := t.encode(1<<t.log&^1, symbol)
	return state
}

// encode returns a state of a symbol, and the count bits that lead from there to the given state.
func (t *table) encode(state uint32, symbol uint8) (next, bits, count uint32) {
	s := t.symbols[symbol&63]
	count = uint32(int32(state)+s.bits) >> 16 & 31
	return t.states[uint8(int32(state>>count)+s.first)], state & (1<<count - 1), count
}
