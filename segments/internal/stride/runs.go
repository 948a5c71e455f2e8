package stride

import "slices"

// In most arrays of numbers, a sequence differs from the one before only where a carry reaches the matched bytes. So these
// sequences are kept and encoded as runs, which takes a step for each run in place of one for each element.

// run is some sequences with the usual number of literals, and then one with another number, unless that is 0.
type run struct{ usual, other uint32 }

// setRuns gives a block without sequences those of some runs, which lie at the beginning of s.runs. Each has literals, and match is at
// most maxWindow.
func (s *sequences) setRuns(runs []run, usual, match, distance int) {
	if len(runs) > 0 && runs[len(runs)-1] == (run{}) {
		runs = runs[:len(runs)-1]
	}
	if distance == s.distance {
		s.runs, s.usual, s.match = runs, uint32(usual), uint32(match-minMatch)
		return
	}
	s.runs = runs[:0]
	for _, r := range runs {
		for range r.usual {
			s.add(usual, match, distance)
		}
		if r.other > 0 {
			s.add(int(r.other), match, distance)
		}
	}
}

// appendRuns is appendTo for runs.
func (s *sequences) appendRuns(dst []byte) []byte {
	var counts [64]int
	usuals, others := 0, 0
	for _, r := range s.runs {
		usuals += int(r.usual)
		if r.other > 0 {
			counts[literalCodes.of(r.other)]++
			others++
		}
	}
	counts[literalCodes.of(s.usual)] += usuals
	dst = appendCount(dst, usuals+others)

	literals, modes := &s.streams[0], len(dst)
	literals.codes = literalCodes
	dst, mode := literals.table.describe(append(dst, 0), &counts, usuals+others)
	dst[modes] = mode<<6 | modeRLE<<4 | modeRLE<<2
	dst = append(dst, offsetCodes.of(repeatOffset), matchCodes.of(s.match))

	// The decoder reads backwards, so the last sequence is written first.
	last, lastRun := s.usual, &s.runs[len(s.runs)-1]
	if lastRun.other > 0 {
		last, lastRun.other = lastRun.other, 0
	} else {
		lastRun.usual--
	}
	literals.begin(last)
	w := bitWriter{bytes: slices.Grow(dst, 4*(usuals+others)+32)}
	w.add(last, literalCodes.extra[literalCodes.of(last)])
	s.encodeRuns(&w, usuals, others)
	w.add(literals.state, literals.log)
	w.add(1, 1)
	return w.finish()
}

// encodeRuns writes the sequences of s.runs, of which about so many are usual and so many are not.
func (s *sequences) encodeRuns(w *bitWriter, usuals, others int) {
	literals := &s.streams[0]
	usual := literals.stepOf(s.usual)
	one := func(to step) {
		var value, width uint32
		literals.state, value, width = literals.advance(literals.state, &to)
		w.flush()
		w.add(value|to.extra<<width, uint8(width)+to.extraCount)
	}
	hasBits := literals.log > 0 || usual.extraCount > 0
	mayJump := usual.extraCount == 0 && literals.log > 0 && usuals > max(4*others, 8*tableSize)
	if mayJump {
		s.makeJumps(usual)
	}
	for _, r := range slices.Backward(s.runs) {
		if r.other > 0 {
			one(literals.stepOf(r.other))
		}
		for left := r.usual; left > 0 && mayJump; left -= min(left, longestJump) {
			j := s.jumps[min(left, longestJump)-1][uint8(literals.state)]
			w.flush()
			w.add(uint32(j.bits), j.count)
			literals.state = tableSize + uint32(j.state)
		}
		for left := r.usual; left > 0 && hasBits && !mayJump; left-- {
			one(usual)
		}
	}
	w.flush()
}

// longestJump is how many usual sequences are written in one step. Each takes at most two bits, since they have most of the table.
const longestJump = 8

// jumps has, by the number of sequences less one and by the state before them, what they write and the state behind them.
type jumps [longestJump][tableSize]jump

type jump struct {
	bits         uint16
	count, state uint8
}

func (s *sequences) makeJumps(usual step) {
	if s.jumps == nil {
		s.jumps = new(jumps)
	}
	first := &s.jumps[0]
	for state := range first {
		next, value, width := s.streams[0].advance(tableSize+uint32(state), &usual)
		first[state] = jump{uint16(value), uint8(width), uint8(next)}
	}
	for n := 1; n < longestJump; n++ {
		shorter, longer := &s.jumps[n-1], &s.jumps[n]
		for state, a := range shorter {
			b := first[a.state]
			longer[state] = jump{a.bits | b.bits<<(a.count&15), a.count + b.count, b.state}
		}
	}
}
