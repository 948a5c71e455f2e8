package segments

import "math/bits"

// lz4Encoder writes frames of LZ4, whose blocks do not depend on each other.
//
// A block is a list of sequences. Each has literals, which are bytes as they are, and then a match, which repeats
// earlier bytes of the block. The last sequence has only literals:
//
//	token | rest of the number of literals | literals | distance of the match | rest of its length
//
// Compression is the largest part of an ingest, and the encoder of pierrec/lz4 takes 25% to 50% longer for the same
// size, because it accepts blocks of any length. Here a place in a block is a uint16, so an entry of the hash table
// needs no check of its age, and a read needs no bounds check. The library still decodes all frames.
type lz4Encoder struct {
	places [1 << lz4HashBits]uint16 // where bytes with this hash were last seen

	// Both arrays are longer than their content, so that whole words can be read and written at its end.
	block     [lz4BlockBytes + lz4ShortCopy]byte
	sequences [lz4BlockBytes + lz4BlockBytes/255 + 2*lz4ShortCopy]byte
}

// These are given by the format.
const (
	lz4FrameHeader = "\x04\x22\x4d\x18\x60\x40\x82" // independent blocks of 64 KiB, without checksums
	lz4BlockBytes  = 64 << 10
	lz4Stored      = 1 << 31 // in the size of a block that is not compressed

	lz4MinMatch     = 4
	lz4TokenLength  = 15 // from this on, a length continues outside of the token
	lz4LastMatch    = 12 // no match begins in so many bytes at the end of a block
	lz4LastLiterals = 5  // no match reaches into so many bytes at the end of a block
)

const (
	lz4HashBits  = 15
	lz4ShortCopy = 16 // bytes that are copied without a call
)

// appendFrame appends the frame of data to dst. The frame does not depend on earlier calls.
func (e *lz4Encoder) appendFrame(dst, data []byte) []byte {
	dst = append(dst, lz4FrameHeader...)
	for len(data) > 0 {
		n := copy(e.block[:lz4BlockBytes], data)
		body := e.compress(n)
		size := uint32(len(body))
		if len(body) >= n {
			body, size = data[:n], uint32(n)|lz4Stored
		}
		dst = little.AppendUint32(dst, size)
		dst = append(dst, body...)
		data = data[n:]
	}
	return little.AppendUint32(dst, 0)
}

// compress returns the sequences of a block of n bytes. They are valid until the next call.
func (e *lz4Encoder) compress(n int) []byte {
	clear(e.places[:])
	size := 0 // of the sequences so far
	done := 0 // bytes of the block that they stand for
	for i := 1; i < n-lz4LastMatch; {
		// Look for earlier copies of the bytes at i and at i+1. The steps grow while there are none, so that data
		// which cannot be compressed costs little.
		word := e.word(i)
		first, second := lz4Hash(word), lz4Hash(word>>8)
		seen, secondSeen := int(e.places[first]), int(e.places[second])
		e.places[first], e.places[second] = uint16(i), uint16(i+1)
		if uint32(e.word(seen)) != uint32(word) {
			if uint32(e.word(secondSeen)) != uint32(word>>8) {
				i += 2 + (i-done)>>6
				continue
			}
			i++
			seen = secondSeen
		}

		// Extend the match in both directions.
		distance := i - seen
		end := e.matchEnd(i+lz4MinMatch, distance, n-lz4LastLiterals)
		if seen >= 8 {
			differences := e.word(i-8) ^ e.word(seen-8)
			i -= min(bits.LeadingZeros64(differences)>>3, i-done)
		}

		// Write the sequence. Most are short, and need no call.
		literals, length := i-done, end-i-lz4MinMatch
		if literals < lz4TokenLength && length < lz4TokenLength {
			out := (*[lz4ShortCopy + 3]byte)(e.sequences[size:])
			out[0] = lz4Token(literals, length)
			*(*[lz4ShortCopy]byte)(out[1:]) = [lz4ShortCopy]byte(e.block[uint16(done):])
			little.PutUint16(out[1+literals&lz4TokenLength:], uint16(distance)) // the mask saves a bounds check
			size += 3 + literals
		} else {
			out := append(e.sequences[:size], lz4Token(literals, length))
			out = appendLZ4Length(out, literals)
			out = append(out, e.block[done:i]...)
			out = little.AppendUint16(out, uint16(distance))
			size = len(appendLZ4Length(out, length))
		}
		i, done = end, end
	}
	out := append(e.sequences[:size], lz4Token(n-done, 0))
	out = appendLZ4Length(out, n-done)
	return append(out, e.block[done:n]...)
}

// matchEnd returns the first place from i on whose byte differs from the one at a distance before it, or at most limit.
func (e *lz4Encoder) matchEnd(i, distance, limit int) int {
	for ; i < limit; i += 8 {
		if differences := e.word(i) ^ e.word(i-distance); differences != 0 {
			return min(i+bits.TrailingZeros64(differences)>>3, limit)
		}
	}
	return limit
}

// word returns the eight bytes at a place of the block.
func (e *lz4Encoder) word(place int) uint64 {
	i := int(uint16(place)) // shows the compiler that the bytes are within the array
	return little.Uint64(e.block[i : i+8])
}

// lz4Hash is the hash of the first six bytes of a word. Shorter matches save too little for their time.
func lz4Hash(word uint64) uint64 {
	const prime = 0x79b185ebca87
	return word * (prime << 16) >> (64 - lz4HashBits)
}

// lz4Token returns the first byte of a sequence.
func lz4Token(literals, length int) byte {
	return byte(min(literals, lz4TokenLength)<<4 | min(length, lz4TokenLength))
}

// appendLZ4Length appends the part of a length that its token cannot hold.
func appendLZ4Length(out []byte, length int) []byte {
	if length < lz4TokenLength {
		return out
	}
	for length -= lz4TokenLength; length >= 255; length -= 255 {
		out = append(out, 255)
	}
	return append(out, byte(length))
}
