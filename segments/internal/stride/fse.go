package stride

import (
	"math/bits"
	"slices"
)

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

// spread returns the symbol of each place in the decoder's table.
func spread(shares *[64]int) (symbols [tableSize]uint8) {
	const step = tableSize>>1 + tableSize>>3 + 3
	place := uint8(0)
	for symbol, share := range shares {
		for range share {
			symbols[place] = uint8(symbol)
			place += step
		}
	}
	return symbols
}

func (t *table) build(shares *[64]int) {
	var next [64]int
	first := 0
	for symbol, share := range shares {
		most := tableLog - max(bits.Len(uint(share-1))-1, 0) // bits that a state of the symbol writes; some write one less
		t.symbols[symbol].bits, t.symbols[symbol].first = int32(most<<16-share<<max(most, 0)), int32(first-share)
		next[symbol] = first
		first += share
	}
	for place, symbol := range spread(shares) {
		t.states[next[symbol]] = uint32(tableSize + place)
		next[symbol]++
	}
	t.log = tableLog
}
