package stride

import (
	"math/bits"
)

// onlyLiterals finds no matches.
func onlyLiterals(array []byte) matcher {
	return func(e *Encoder, from int) int {
		to := min(len(array), from+blockBytes)
		e.literals = append(e.literals, array[from:to]...)
		return to
	}
}

// constant takes elements that are all equal, as those of most headers are. Decoders copy a match that overlaps itself byte by
// byte. So each block of a large array repeats only what lies before it.
func constant(array []byte, start, width int) matcher {
	const small, firstBytes = 16 << 10, 1 << 10
	return func(e *Encoder, from int) int {
		if from > start {
			distance := min(from-start, blockBytes/2) / width * width
			return e.addMatchOrLiterals(array, from, min(len(array), from+distance), distance)
		}
		to := len(array)
		if to > small {
			to = min(to, from+firstBytes)
		}
		e.literals = append(e.literals, array[from:from+width]...)
		return e.addMatchOrLiterals(array, from+width, to, width)
	}
}

// addMatchOrLiterals ends a block that has no sequences yet with bytes that equal those at a distance. It returns their end.
func (e *Encoder) addMatchOrLiterals(array []byte, from, to, distance int) int {
	if to-from < minMatch {
		e.literals = append(e.literals, array[from:to]...)
	} else {
		e.sequences.add(len(e.literals), to-from, distance)
	}
	return to
}

// counterPeriod is after how many elements the lowest byte of a counter comes again.
const counterPeriod = 256

// counter suits numbers of 4 or 8 bytes that count up by one. Each differs from the one a period earlier only in its second byte, which
// is the same for a whole period. So such a period becomes a block whose literals and sequences are all alike, and takes about 15 bytes.
func counter(array []byte, start, width int) matcher {
	period := counterPeriod * width
	// A period begins at the second byte of a number whose first byte is 0.
	first := start + (counterPeriod-int(array[start]))%counterPeriod*width + 1
	return func(e *Encoder, from int) int {
		to := first + period
		if from > start {
			to = from + period
		}
		if from == start || to > len(array) || !repeatsPeriod(array[from:to], array[from-period:from], width) {
			return window{width: width, first: 1, length: width - 1}.matchBlock(e, array, start, from, min(to, len(array)))
		}
		e.literals = e.literals[:counterPeriod]
		fill(e.literals, array[from])
		e.sequences.setRuns(append(e.sequences.runs, run{usual: counterPeriod}), 1, width-1, period)
		return to
	}
}

// repeatsPeriod reports whether the elements of a period all begin with one byte, and otherwise equal those of the period before.
func repeatsPeriod(period, before []byte, width int) bool {
	firstBytes := uint64(1)
	if width == 4 {
		firstBytes = 1<<32 | 1
	}
	others, first := ^(firstBytes * 0xFF), firstBytes*uint64(period[0])
	var differs uint64
	for ; len(period) >= 8 && len(before) >= 8; period, before = period[8:], before[8:] {
		differs |= little.Uint64(period) ^ (little.Uint64(before)&others | first)
	}
	return differs == 0
}

// highBytes matches the high bytes of each number that equal those of its predecessor, however many they are, and runs of equal numbers.
func highBytes(array []byte, width int) matcher {
	return func(e *Encoder, from int) int {
		to := min(len(array), from+blockBytes/width*width)
		block, literals := array[from:to], e.literals[:cap(e.literals)]
		mask := lowBytes(width)
		i := min(width, len(block))
		count := copy(literals, block[:i])
		pending := count // literals that no sequence has yet
		for ; i+max(width, 8) <= len(block); i += width {
			low := little.Uint64(block[i:])
			differing := (bits.Len64((low^little.Uint64(block[i-width:]))&mask) + 7) >> 3
			little.PutUint64(literals[count:], low)
			if width > 8 && little.Uint64(block[i+8:]) != little.Uint64(block[i-8:]) {
				high := little.Uint64(block[i+8:])
				little.PutUint64(literals[count+8:], high)
				differing = 8 + (bits.Len64(high^little.Uint64(block[i-8:]))+7)>>3
			}
			switch {
			case width-differing < minMatch: // all its bytes were copied
				count += width
				pending += width
			case pending+differing == 0:
				e.sequences.extendLast(width)
			default:
				e.sequences.add(pending+differing, width-differing, width)
				count += differing
				pending = 0
			}
		}
		count += copy(literals[count:], block[i:])
		e.literals = literals[:count]
		return to
	}
}

// lowBytes returns the mask of the first n bytes of a word. n can be outside of 0 to 8.
func lowBytes(n int) uint64 { return ^uint64(0) >> (64 - 8*uint(min(max(n, 0), 8))) }

const (
	maxWidth  = 48 // of elements with a window
	maxWindow = 24 // also of an anchor
)

// window matches the same bytes of each element, if they equal those of its predecessor. All matches then have one length and one
// distance, which take no bits.
type window struct{ width, first, length int }

func (w window) matcher(array []byte, start int) matcher {
	return func(e *Encoder, from int) int {
		size := blockBytes
		if from == start && len(array) > 16*samples*w.width {
			size = samples * w.width // only the first match of a frame needs bits for its distance
		}
		return w.matchBlock(e, array, start, from, min(len(array), from+size))
	}
}

// matchBlock is a matcher for a block with a given end. The elements begin at start.
func (w window) matchBlock(e *Encoder, array []byte, start, from, to int) int {
	// A step is the bytes between two windows, and then a window. The first step has a whole element before it.
	gap := w.width - w.length
	at := start + w.first + w.length + w.width
	if at < from {
		at += (from - at + w.width - 1) / w.width * w.width
	}
	at = min(at, to)
	literals, runs := e.literals[:cap(e.literals)], e.sequences.runs
	count := copy(literals, array[from:at])
	last := min(to-w.width, len(array)-maxWidth-maxWindow)
	if w.width <= 8 {
		last = min(to-w.width, len(array)-8)
	}
	for pending, usual := count, 0; ; { // literals that no sequence has yet, and the sequences of the open run
		steps := w.copyGaps(literals[count:], array, at, last)
		at, count = at+steps*w.width, count+steps*gap
		switch {
		case steps > 0 && pending > 0:
			runs = append(runs, run{uint32(usual), uint32(pending + gap)})
			pending, usual = 0, steps-1
		case steps > 0:
			usual = steps
		}
		if at > last {
			e.sequences.setRuns(append(runs, run{usual: uint32(usual)}), gap, w.length, w.width)
			break
		}
		count += copy(literals[count:], array[at:at+w.width])
		at, pending = at+w.width, pending+w.width
	}
	count += copy(literals[count:], array[at:to])
	e.literals = literals[:count]
	return to
}

// copyGaps copies the bytes before the windows of the steps from a place on, while these equal the windows before. It returns how many
// steps these are. The last one that it may take begins at last.
func (w window) copyGaps(literals, array []byte, at, last int) (steps int) {
	width, gap := w.width, w.width-w.length
	if lastVector := min(last, len(array)-maxWidth-vectorBytes); hasVectors && at <= lastVector {
		steps = copyGapsInVectors(literals, array, at, lastVector, width, gap)
		literals, at = literals[steps*gap:], at+steps*width
		if at <= lastVector {
			return steps
		}
	}
	if at > last {
		return steps
	}
	if width <= 8 {
		mask, before := lowBytes(width)&^lowBytes(gap), little.Uint64(array[at-width:])
		for count := 0; at <= last; at, count = at+width, count+gap {
			step := little.Uint64(array[at : at+8])
			if (step^before)&mask != 0 {
				break
			}
			little.PutUint64(literals[count:count+8], step)
			before = step
			steps++
		}
		return steps
	}
	masks := [3]uint64{lowBytes(w.length), lowBytes(w.length - 8), lowBytes(w.length - 16)}
	window := (*[maxWindow]byte)(array[at+gap-width:])
	a, b, c := little.Uint64(window[:]), little.Uint64(window[8:]), little.Uint64(window[16:])
	for count := 0; at <= last; at, count = at+width, count+gap {
		window = (*[maxWindow]byte)(array[at+gap:])
		if (little.Uint64(window[:])^a)&masks[0]|(little.Uint64(window[8:])^b)&masks[1]|(little.Uint64(window[16:])^c)&masks[2] != 0 {
			break
		}
		if gap <= 16 {
			*(*[16]byte)(literals[count:]) = [16]byte(array[at:])
		} else {
			copy(literals[count:], array[at:at+gap])
		}
		steps++
	}
	return steps
}

func boolToInt(b bool) int {
	if b {
		return 1
	}
	return 0
}
