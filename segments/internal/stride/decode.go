package stride

import (
	"bytes"
	"math/bits"
	"slices"

	"github.com/klauspost/compress/huff0"
)

// Decoder reads the frames whose sequences are runs, several times as fast as a general decoder: it takes a step for each run. It
// decides nothing. A frame that is damaged, or is not plainly of this kind, is left to the general decoder, and a fuzz test shows
// that both give the same bytes. The zero value is ready to use. It is not safe for concurrent use.
type Decoder struct {
	out      []byte // has the length of the frame's content
	at       int    // in out
	distance int    // of the last match

	literals []byte // of the block, that are left; slack follows them
	room     []byte
	huffman  *huff0.Scratch
	tables   [3]decodingTable // as sequences.streams
	bits     bitReader
}

// Decode fills dst with the content of a frame, or reports false. It may write to all of dst's capacity.
func (d *Decoder) Decode(dst, frame []byte) bool {
	frame, isOwn := bytes.CutPrefix(frame, appendHeader(new([16]byte)[:0], len(dst)))
	d.out, d.at, d.distance = dst, 0, 1
	defer func() { d.out = nil }()
	for isOwn && len(frame) >= 3 {
		header := readNumber(frame[:3])
		isLast, kind, size := header&1 != 0, header>>1&3, int(header>>3)
		stored := size
		if kind == blockRLE {
			stored = 1
		}
		if stored > len(frame)-3 || size > blockBytes {
			return false
		}
		block, from := frame[3:3+stored], d.at
		frame = frame[3+stored:]
		switch {
		case kind == blockRLE && size <= len(dst)-d.at:
			fill(dst[d.at:][:size], block[0])
			d.at += size
		case kind == blockRaw && size <= len(dst)-d.at:
			d.at += copy(dst[d.at:], block)
		case kind != blockCompressed || !d.decodeBlock(block) || d.at-from > blockBytes:
			return false
		}
		if isLast {
			return len(frame) == 0 && d.at == len(dst)
		}
	}
	return false
}

// fill sets all bytes of dst to one.
func fill(dst []byte, b byte) {
	for filled := copy(dst, []byte{b}); filled < len(dst); filled *= 2 {
		copy(dst[filled:], dst[:filled])
	}
}

func readNumber(b []byte) (n uint64) {
	for i, c := range b {
		n |= uint64(c) << (8 * i)
	}
	return n
}

func (d *Decoder) decodeBlock(block []byte) bool {
	literals, rest, ok := cutLiterals(block)
	if !ok || len(rest) == 0 {
		return false
	}
	count, rest := cutCount(rest)
	if count == 0 {
		from := d.at
		d.at += literals.count
		return len(rest) == 0 && d.at <= len(d.out) && d.decodeLiterals(d.out[from:d.at], literals)
	}
	if rest, ok = d.readTables(rest); !ok {
		return false
	}
	offsets, matches := &d.tables[1], &d.tables[2]
	areRuns := offsets.log == 0 && offsets.states[0].extraCount == 0 && matches.log == 0 && matches.states[0].extraCount == 0
	const bytesPerOtherSequence = 64
	if !areRuns && count > 1+min(len(d.out), blockBytes)/bytesPerOtherSequence {
		return false // the library is faster
	}
	d.room = slices.Grow(d.room[:0], literals.count+slack)
	d.literals = d.room[:literals.count]
	if !d.decodeLiterals(d.literals, literals) || !d.bits.reset(rest) {
		return false
	}
	if areRuns {
		ok = d.decodeRuns(count, int(matches.states[0].base)+minMatch)
	} else {
		ok = d.decodeEach(count)
	}
	return ok && d.bits.left == 0 && d.addLiterals(len(d.literals))
}

// codedLiterals is the section of a block that has its literals.
type codedLiterals struct {
	kind  uint64
	count int
	bytes []byte
}

// cutLiterals takes only the long form of sizes, which appendLiterals writes.
func cutLiterals(block []byte) (l codedLiterals, rest []byte, ok bool) {
	header := readNumber(block[:min(len(block), 5)])
	l.kind, l.count = header&3, int(header>>4&(1<<20-1))
	from, size := 3, l.count
	switch l.kind {
	case literalsRLE:
		size = 1
	case literalsHuffman:
		l.count, from, size = int(header>>4&(1<<18-1)), 5, int(header>>22)
	}
	if header&longSizes != longSizes || l.kind > literalsHuffman || l.count > blockBytes || from+size > len(block) {
		return l, nil, false
	}
	l.bytes = block[from : from+size]
	return l, block[from+size:], true
}

// decodeLiterals fills dst, which has the length of the literals.
func (d *Decoder) decodeLiterals(dst []byte, l codedLiterals) bool {
	switch l.kind {
	case literalsRaw:
		copy(dst, l.bytes)
		return true
	case literalsRLE:
		fill(dst, l.bytes[0])
		return true
	}
	code, streams, err := huff0.ReadTable(l.bytes, d.huffman)
	if err != nil {
		return false
	}
	d.huffman, code.MaxDecodedSize = code, l.count
	decoded, err := code.Decoder().Decompress4X(dst[:0:l.count], streams)
	return err == nil && len(decoded) == l.count
}

// cutCount reads what appendCount has written. If that is cut off, the count is 0 and something is left.
func cutCount(section []byte) (count int, rest []byte) {
	switch first := int(section[0]); {
	case first < 0x80:
		return first, section[1:]
	case first < 0xFF && len(section) > 2:
		return first&0x7F<<8 | int(section[1]), section[2:]
	case len(section) > 3:
		return 0x7F00 + int(little.Uint16(section[1:])), section[3:]
	}
	return 0, section
}

func (d *Decoder) readTables(section []byte) (rest []byte, ok bool) {
	if len(section) == 0 || section[0]&3 != 0 {
		return nil, false
	}
	rest = section[1:]
	for i := range d.tables {
		if rest, ok = d.tables[i].read(rest, section[0]>>(6-2*i)&3, streamCodes[i]); !ok {
			return nil, false
		}
	}
	return rest, true
}

// decodeEach takes any sequences, one by one.
func (d *Decoder) decodeEach(count int) bool {
	var states [3]*decodingState
	for i := range d.tables {
		states[i] = &d.tables[i].states[uint8(d.bits.read(d.tables[i].log))]
	}
	for ; ; count-- {
		offset := int(states[1].base) + d.bits.read(states[1].extraCount)
		match := int(states[2].base) + d.bits.read(states[2].extraCount) + minMatch
		literals := int(states[0].base) + d.bits.read(states[0].extraCount)
		if offset > 3 {
			d.distance = offset - 3
		} else if offset != repeatOffset || literals == 0 {
			return false
		}
		if !d.addSequence(literals, match) {
			return false
		}
		if count == 1 {
			return true
		}
		for _, i := range [...]int{0, 2, 1} {
			states[i] = &d.tables[i].states[states[i].next+uint8(d.bits.read(states[i].count))]
		}
	}
}

// decodeRuns takes sequences whose matches have one length, and repeat the distance.
func (d *Decoder) decodeRuns(count, match int) bool {
	t := &d.tables[0]
	state := &t.states[uint8(d.bits.read(t.log))]
	if t.log == 0 && state.extraCount == 0 {
		return d.addRun(count, int(state.base), match)
	}
	t.findSkips()
	alike, usual := 0, 0 // sequences that wait, and their literals
	for count > 0 {
		n, literals := min(int(state.skipped)+1, count), int(state.base)
		state = &t.states[state.last]
		literals += d.bits.read(state.extraCount)
		if literals != usual {
			if alike > 0 && !d.addRun(alike, usual, match) {
				return false
			}
			alike, usual = 0, literals
		}
		alike += n
		count -= n
		if count > 0 {
			state = &t.states[state.next+uint8(d.bits.read(state.count))]
		}
	}
	return d.addRun(alike, usual, match)
}

// addRun adds so many equal sequences that repeat the distance.
func (d *Decoder) addRun(count, literals, match int) bool {
	const wordRoom = 16 + maxWindow
	step, at := literals+match, d.at
	if literals == 0 || count*literals > len(d.literals) || count*step > len(d.out)-at {
		return false
	}
	out, from := d.out[:cap(d.out)], d.literals[:cap(d.literals)]
	end := at + count*step
	hasRoom := d.distance <= at && end+wordRoom <= len(out)
	switch mask := lowBytes(literals); {
	case hasRoom && step <= 8 && step == d.distance:
		matched := little.Uint64(out[at-step:]) &^ mask
		for n := 0; at < end; at, n = at+step, n+literals {
			little.PutUint64(out[at:at+8], little.Uint64(from[n:n+8])&mask|matched)
		}
	case d.distance <= at && literals == 1 && end-at <= d.distance: // a period of a counter
		period := out[at:end]
		copy(period, out[at-d.distance:])
		for n, b := range from[:count] {
			period[n*step] = b
		}
	case hasRoom && step == d.distance && literals <= 16 && match <= maxWindow:
		matched := [maxWindow]byte(out[at-match:])
		for n := 0; at < end; at, n = at+step, n+literals {
			*(*[16]byte)(out[at : at+16]) = [16]byte(from[n : n+16])
			*(*[maxWindow]byte)(out[at+literals : at+literals+maxWindow]) = matched
		}
	default:
		for range count {
			if !d.addSequence(literals, match) {
				return false
			}
		}
		return true
	}
	d.at, d.literals = end, d.literals[count*literals:]
	return true
}

func (d *Decoder) addSequence(literals, match int) bool {
	if !d.addLiterals(literals) || d.distance > min(d.at, blockBytes) || match > len(d.out)-d.at {
		return false
	}
	from, end := d.at-d.distance, d.at+match
	for d.at < end {
		d.at += copy(d.out[d.at:end], d.out[from:d.at])
	}
	return true
}

func (d *Decoder) addLiterals(count int) bool {
	if count > len(d.literals) || count > len(d.out)-d.at {
		return false
	}
	d.at += copy(d.out[d.at:], d.literals[:count])
	d.literals = d.literals[count:]
	return true
}

// bitReader reads what a bitWriter has written, backwards.
type bitReader struct {
	bytes []byte // with 8 more
	left  int    // bits; below 0 if there were too few
}

func (r *bitReader) reset(stream []byte) bool {
	if len(stream) == 0 || stream[len(stream)-1] == 0 {
		return false
	}
	r.bytes = append(append(r.bytes[:0], stream...), 0, 0, 0, 0, 0, 0, 0, 0)
	r.left = 8*(len(stream)-1) + bits.Len8(stream[len(stream)-1]) - 1
	return true
}

func (r *bitReader) read(count uint8) int {
	r.left -= int(count)
	at := uint(max(r.left, 0))
	return int(little.Uint64(r.bytes[at>>3:]) >> (at & 7) & (1<<(count&31) - 1))
}

// decodingTable is the other direction of a table.
type decodingTable struct {
	log    uint8
	states [tableSize]decodingState
}

type decodingState struct {
	base        uint32 // the value, without its extra bits
	extraCount  uint8
	count, next uint8 // the next state is this plus so many bits

	skipped, last uint8 // so many states with the same value follow without a bit being read, through this one
}

// read takes what table.describe has written, and returns what follows it.
func (t *decodingTable) read(description []byte, mode byte, codes *lengthCodes) (rest []byte, ok bool) {
	switch {
	case len(description) == 0:
		return nil, false
	case mode == modeRLE && int(description[0]) < codes.count:
		t.log, t.states[0] = 0, decodingState{base: codes.bases[description[0]], extraCount: codes.extra[description[0]]}
		return description[1:], true
	case mode != modeTable || description[0]&15 != tableLog-5:
		return nil, false
	}
	shares, size := readShares(description, codes.count)
	if size > len(description) {
		return nil, false
	}
	for place, symbol := range spread(&shares) {
		n := shares[symbol]
		shares[symbol]++
		count := tableLog + 1 - bits.Len(uint(n))
		t.states[place] = decodingState{base: codes.bases[symbol], extraCount: codes.extra[symbol], count: uint8(count), next: uint8(n << count)}
	}
	t.log = tableLog
	return description[size:], true
}

// readShares returns the shares in a description, and its size. That is too large if they are not those of a table with so many symbols.
func readShares(description []byte, symbols int) (shares [64]int, size int) {
	at := 4
	peek := func(count int) int {
		from := min(at/8, len(description))
		return int(readNumber(description[from:min(from+3, len(description))])) >> (at % 8) & (1<<count - 1)
	}
	for symbol, left := 0, tableSize; left > 0; symbol++ {
		width := bits.Len(uint(left + 1))
		value, short := peek(width), 1<<width-1-(left+1)
		if low := peek(width - 1); low < short {
			value, width = low, width-1
		} else if value >= 1<<(width-1) {
			value -= short
		}
		at += width
		if symbol >= symbols || value == 0 {
			return shares, len(description) + 1
		}
		shares[symbol] = value - 1
		left -= value - 1
		for zeros := 3; value == 1 && zeros == 3; at += 2 {
			zeros = peek(2)
			symbol += zeros
		}
	}
	return shares, (at + 7) / 8
}

// findSkips sets skipped and last. A state that reads no bit leads to a lower one, unless it has the only symbol.
func (t *decodingTable) findSkips() {
	for i := range t.states[:1<<t.log] {
		s := &t.states[i]
		s.skipped, s.last = 0, uint8(i)
		if next := &t.states[s.next]; s.count == 0 && s.extraCount == 0 && int(s.next) < i && next.base == s.base {
			s.skipped, s.last = next.skipped+1, next.last
		}
	}
}
