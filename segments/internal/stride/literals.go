package stride

import (
	"bytes"
	"math"
	"math/bits"
	"slices"

	"github.com/klauspost/compress/huff0"
)

// huffman codes the literals of a block.
//
// Most are digits or other ASCII from a small alphabet. Their codes get at most 7 bits, so eight of them fit into a word, and a
// kernel looks up 32 at a time. Without vectors, a table has the code of each pair. Even that is about three times as fast as the
// library, which takes all other literals.
type huffman struct {
	alphabet []byte
	codes    [128]uint32      // see knownCode
	pairs    *[1 << 15]uint32 // the same for two literals, by their little-endian number; 0 outside of the alphabet
	shuffles [128]byte        // for the kernel, in place of pairs; see makeShuffles
	library  huff0.Scratch
}

const (
	literalsRaw, literalsRLE, literalsHuffman = 0, 1, 2
	longSizes                                 = 3 << 2

	maxCodeBits = 7
	maxAlphabet = 48 // more literals would leave too few short codes for the common ones

	// A code has its bits in the lower half of a number, and their count in the top byte.
	knownCode = 1 << 16
)

// appendLiterals adds the section of a block that has its literals.
func (h *huffman) appendLiterals(dst, literals []byte) []byte {
	const leastCoded = 64
	n := len(literals)
	if n > 1 && bytes.Equal(literals[1:], literals[:n-1]) {
		return append(appendNumber(dst, uint64(literalsRLE|longSizes|n<<4), 3), literals[0])
	}
	if n >= leastCoded {
		const headerBytes = 5
		start := len(dst) + headerBytes
		if coded := h.appendCoded(appendNumber(dst, 0, headerBytes), literals); coded != nil {
			appendNumber(coded[:len(dst)], literalsHuffman|longSizes|uint64(n)<<4|uint64(len(coded)-start)<<22, headerBytes)
			return coded
		}
	}
	return append(appendNumber(dst, uint64(literalsRaw|longSizes|n<<4), 3), literals...)
}

// appendNumber adds the lowest bytes of a number.
func appendNumber(dst []byte, n uint64, size int) []byte {
	for i := range size {
		dst = append(dst, byte(n>>(8*i)))
	}
	return dst
}

// appendCoded adds a code and the four streams of literals in it. It returns nil if that saves nothing.
func (h *huffman) appendCoded(dst, literals []byte) []byte {
	const sampleRuns, runBytes = 32, 32
	var counts [256]int
	if len(literals) > 2*sampleRuns*runBytes {
		for run := range sampleRuns {
			count(&counts, literals[run*(len(literals)-runBytes)/(sampleRuns-1):][:runBytes])
		}
		if entropy(&counts) > 7.5 {
			return nil
		}
		if !isSmallAlphabet(&counts) {
			return h.appendByLibrary(dst, literals)
		}
		if coded := h.appendSmallAlphabet(dst, literals, &counts); coded != nil {
			return coded
		}
		clear(counts[:]) // the sample has missed a literal
	}
	count(&counts, literals)
	if !isSmallAlphabet(&counts) {
		// Making a code takes as long as coding some thousand literals, and its description has a few bits for each of the 256.
		const descriptionBytes = 64
		if entropy(&counts)/8*float64(len(literals))+descriptionBytes > float64(len(literals))*15/16 {
			return nil
		}
		return h.appendByLibrary(dst, literals)
	}
	return h.appendSmallAlphabet(dst, literals, &counts)
}

func count(counts *[256]int, literals []byte) {
	for _, b := range literals {
		counts[b]++
	}
}

// entropy returns the bits that a literal needs on average.
func entropy(counts *[256]int) float64 {
	total, sum := 0, 0.0
	for _, n := range counts {
		total += n
		if n < len(smallWeights) {
			sum += smallWeights[n]
		} else {
			sum += weightOf(n)
		}
	}
	return math.Log2(float64(total)) - sum/float64(total)
}

// weightOf is rounded, so that all processors get the same sum.
func weightOf(count int) float64 { return float64(float64(count) * math.Log2(float64(max(count, 1)))) }

var smallWeights = func() (weights [64]float64) {
	for n := range weights {
		weights[n] = weightOf(n)
	}
	return weights
}()

func isSmallAlphabet(counts *[256]int) bool {
	size := 0
	for b, n := range counts {
		if n > 0 && b >= 128 {
			return false
		}
		size += min(n, 1)
	}
	const base64Size, base64Bits = 65, 5.9 // its literals are equally common
	return 2 <= size && size <= maxAlphabet || maxAlphabet < size && size <= base64Size && entropy(counts) > base64Bits
}

func (h *huffman) appendByLibrary(dst, literals []byte) []byte {
	h.library.Reuse, h.library.WantLogLess = huff0.ReusePolicyNone, 4
	coded, _, err := huff0.Compress4X(literals, &h.library)
	if err != nil { // coding saves nothing
		return nil
	}
	return append(dst, coded...)
}

// appendSmallAlphabet is appendCoded for a small alphabet. It returns nil if a literal has no count.
func (h *huffman) appendSmallAlphabet(dst, literals []byte, counts *[256]int) []byte {
	const jumpBytes = 6 // the sizes of the first three streams
	dst = h.makeCode(dst, counts)
	defer h.forgetCode()
	jumps := len(dst)
	dst = slices.Grow(dst, jumpBytes+len(literals)+32)[:jumps+jumpBytes]
	quarter := (len(literals) + 3) / 4
	for i := range 4 {
		start := len(dst)
		dst = h.appendStream(dst, literals[i*quarter:min(len(literals), (i+1)*quarter)])
		if dst == nil {
			return nil
		}
		if i < 3 {
			little.PutUint16(dst[jumps+2*i:], uint16(len(dst)-start))
		}
	}
	return dst
}

// makeCode gives each literal that has a count a code, and adds the description of the codes; see section 4.2.1 of RFC 8878.
func (h *huffman) makeCode(dst []byte, counts *[256]int) []byte {
	// A code of n bits takes 2^(7-n) of 128 places. Each literal begins with one place. The places that are left go to the
	// literals that gain the most from a shorter code.
	const allPlaces = 1 << maxCodeBits
	var places [128]int
	h.alphabet = h.alphabet[:0]
	for b, n := range counts[:128] {
		if n > 0 {
			h.alphabet = append(h.alphabet, byte(b))
			places[b] = 1
		}
	}
	for left := allPlaces - len(h.alphabet); left > 0; {
		best := -1
		for _, b := range h.alphabet {
			canDouble := places[b] <= left && places[b] < allPlaces/2
			if canDouble && (best < 0 || counts[b]*places[best] > counts[best]*places[b]) {
				best = int(b)
			}
		}
		left -= places[best]
		places[best] *= 2
	}
	fewest := allPlaces
	for _, b := range h.alphabet {
		fewest = min(fewest, places[b])
	}

	// The longest codes come first. The description has four bits of weight for each literal before the last.
	last := int(h.alphabet[len(h.alphabet)-1])
	weights := len(dst) + 1
	dst = append(append(dst, byte(127+last)), make([]byte, (last+1)/2)...)
	next := 0
	for size := fewest; size < allPlaces; size *= 2 {
		for _, b := range h.alphabet {
			if places[b] != size {
				continue
			}
			h.codes[b] = uint32(next/size) | knownCode | uint32(maxCodeBits+1-bits.Len(uint(size)))<<24
			next += size
			if int(b) < last {
				dst[weights+int(b)/2] |= byte(bits.Len(uint(size/fewest))) << (4 - 4*(b&1))
			}
		}
	}

	if hasVectors {
		h.makeShuffles()
	} else {
		h.makePairs()
	}
	return dst
}

// makeShuffles puts each code into one byte, below a bit that marks its length. A shuffle looks up 16 literals. The kernel combines
// all shuffles up to that of a literal by exclusive or, so each has only how it differs from the one before.
func (h *huffman) makeShuffles() {
	const shuffleBytes = 16
	h.shuffles = [len(h.shuffles)]byte{}
	for _, b := range h.alphabet {
		h.shuffles[b] = byte(h.codes[b]) | 1<<(h.codes[b]>>24)
	}
	for b := len(h.shuffles) - 1; b >= shuffleBytes; b-- {
		h.shuffles[b] ^= h.shuffles[b-shuffleBytes]
	}
}

func (h *huffman) makePairs() {
	if h.pairs == nil {
		h.pairs = new([1 << 15]uint32)
	}
	for _, second := range h.alphabet { // which is written first, since a stream is read backwards
		y := h.codes[second]
		for _, first := range h.alphabet {
			x := h.codes[first]
			h.pairs[int(first)|int(second)<<8] = y + uint32(uint8(x))<<(y>>24) + x>>24<<24
		}
	}
}

func (h *huffman) forgetCode() {
	clear(h.codes[:])
	if hasVectors {
		return
	}
	for _, second := range h.alphabet {
		for _, first := range h.alphabet {
			h.pairs[int(first)|int(second)<<8] = 0
		}
	}
}

// appendStream adds the codes of some literals, for which dst has room. It returns nil if one has no code.
func (h *huffman) appendStream(dst, literals []byte) []byte {
	w := bitWriter{bytes: dst}
	var isKnown bool
	if hasVectors {
		rest := len(literals) % vectorBytes
		literals, isKnown = literals[:rest], addCodesInVectors(&w, literals[rest:], &h.shuffles)
	} else {
		rest := len(literals) % 8
		literals, isKnown = literals[:rest], h.addPairs(&w, literals[rest:])
	}
	for _, b := range slices.Backward(literals) {
		code := h.codes[b&127]
		isKnown = isKnown && b < 128 && code&knownCode != 0
		w.add(code, uint8(code>>24))
		w.flush()
	}
	if !isKnown {
		return nil
	}
	w.add(1, 1)
	return w.finish()
}

// addPairs adds the codes of a multiple of eight literals to a writer that has no bits, the last one first. It reports whether each has a code.
func (h *huffman) addPairs(w *bitWriter, literals []byte) bool {
	const pairMask, tops = 1<<15 - 1, 0x8080808080808080
	room, end, pairs := w.bytes[:cap(w.bytes)], len(w.bytes), h.pairs
	known, all := uint32(knownCode), uint64(0)
	var pending, count uint64
	for rest := len(literals); rest >= 8; rest -= 8 {
		word := little.Uint64(literals[rest-8 : rest])
		a, b, c, d := pairs[word>>48&pairMask], pairs[word>>32&pairMask], pairs[word>>16&pairMask], pairs[word&pairMask]
		known &= a & b & c & d
		all |= word
		low, lowCount := uint64(uint16(a))|uint64(uint16(b))<<(a>>24&63), uint64((a+b)>>24)
		high, highCount := uint64(uint16(c))|uint64(uint16(d))<<(c>>24&63), uint64((c+d)>>24)
		pending |= (low | high<<(lowCount&63)) << (count & 63)
		count += lowCount + highCount
		little.PutUint64(room[end:end+8], pending)
		end, pending, count = end+int(count>>3), pending>>(count&56), count&7
	}
	*w = bitWriter{room[:end], pending, uint8(count)}
	return known != 0 && all&tops == 0
}
