package stride

import (
	"bytes"
	"math/bits"
)

// samples is how many neighbouring pairs of elements decide about an array.
const samples = 64

// choose returns the matcher of an array, or nil if it is left to a general encoder. It may move a.Start behind the first element.
func choose(a *Array) matcher {
	if a.Offsets != nil {
		return chooseForTexts(*a)
	}
	width, numbers := a.Width, a.Bytes[a.Start:]
	switch {
	case width == 0 || width > 8 && width != 16 || len(numbers) < 2*width:
		return nil
	case bytes.Equal(numbers[width:], numbers[:len(numbers)-width]):
		return constant(a.Bytes, a.Start, width)
	case len(numbers) > samples*width && bytes.Equal(numbers[2*width:], numbers[width:len(numbers)-width]): // the offsets of a single text
		a.Start += width
		return constant(a.Bytes, a.Start, width)
	case width < 4 && hasRuns(numbers, width):
		return nil
	case width < 4:
		return onlyLiterals(a.Bytes)
	case !hasFewRepeats(numbers, width, 256, 4):
		return nil
	case looksLikeCounter(numbers, width):
		return counter(a.Bytes, a.Start, width)
	case len(numbers) < 2*samples*width, hasRuns(numbers, width):
		return highBytes(a.Bytes, width)
	}
	return chooseWindow(*a, width)
}

func chooseForTexts(a Array) matcher {
	texts := a.Bytes[a.Start:]
	if len(a.Offsets) < 2*samples || len(texts) == 0 {
		return nil
	}
	for _, end := range a.Offsets[1:][:longestCycle] { // as the names of properties
		if period := int(end) - a.Start; period > 0 && period <= 256 && 2*period < len(texts) && bytes.Equal(texts[period:], texts[:len(texts)-period]) {
			return constant(a.Bytes, a.Start, period)
		}
	}
	if width := textWidth(a.Offsets); width >= 4 {
		// A general encoder gains much from each repeat of a text, also from a distant one.
		if len(texts) < 2*samples*width || hasRuns(texts, width) || width > shortText && !hasFewRepeats(texts, width, 1024, 128) {
			return nil
		}
		return chooseWindow(a, width)
	}
	if len(texts) > longestAnchored*len(a.Offsets) && looksRandom(texts) {
		return onlyLiterals(a.Bytes)
	}
	return chooseAnchor(a)
}

// looksRandom reports whether hardly any six bytes come twice in the first texts, as in hashes and encrypted data.
func looksRandom(texts []byte) bool {
	const sampleBytes, mostRepeats = 4 << 10, 16
	var seen [4096]uint32
	repeats := 0
	for at := 0; at < min(len(texts)-8, sampleBytes) && repeats <= mostRepeats; at++ {
		hash := little.Uint64(texts[at:]) << 16 * 0x9E3779B97F4A7C15
		slot, mark := &seen[hash>>52], uint32(hash>>20)
		repeats += boolToInt(*slot == mark)
		*slot = mark
	}
	return repeats <= mostRepeats && hasNoDistantRepeats(texts)
}

// hasNoDistantRepeats looks for a few parts of the last texts in all before them. Whole values can come again after many others.
func hasNoDistantRepeats(texts []byte) bool {
	const parts, partBytes, reach = 4, 16, 256 << 10
	texts = texts[:min(len(texts), reach)]
	for n := 1; n <= parts; n++ {
		at := len(texts) - n*len(texts)/(4*parts)
		if bytes.Contains(texts[:at], texts[at:][:partBytes]) {
			return false
		}
	}
	return true
}

// longestAnchored is the length of the texts in which an anchor is searched.
const longestAnchored = 64

// longestCycle is after how many texts these may repeat for constant.
const longestCycle = 8

// shortText is the length up to which a match for a whole text costs about as much as its literals.
const shortText = 8

// textWidth returns the length that all texts but empty ones have, as times and hashes do, or 0. Longer texts may repeat themselves.
func textWidth(offsets []int32) int {
	var width int32
	for i := 1; i < len(offsets); i++ {
		length := offsets[i] - offsets[i-1]
		if length == width || length == 0 {
			continue
		}
		if width != 0 || length > maxWidth {
			return 0
		}
		width = length
	}
	return int(width)
}

// sampled returns the nth element of a sample of count elements. It has a predecessor. The steps are uneven, so that a period
// of the data does not decide.
func sampled(n, count int) int {
	at, _ := bits.Mul64(uint64(n)*0x9E3779B97F4A7C15, uint64(count-1))
	return 1 + int(at)
}

// hasRuns reports whether many elements equal their predecessors. One match then covers several of them. Single bytes
// have few values, so they are often equal by chance.
func hasRuns(elements []byte, width int) bool {
	equal := 0
	for n := range samples {
		at := width * sampled(n, len(elements)/width)
		if bytes.Equal(elements[at:at+width], elements[at-width:at]) {
			equal++
		}
	}
	if width == 1 {
		return equal > samples*5/8
	}
	return equal > samples/4
}

// hasFewRepeats reports whether at most one in so many of the first elements repeats one that is not its predecessor.
func hasFewRepeats(array []byte, width, sample, oneIn int) bool {
	var seen [2048]uint32
	var last uint32
	count, repeats := min(len(array)/width, sample), 0
	for i := range count {
		var hash uint64
		for element := array[i*width : (i+1)*width]; len(element) > 0; element = element[min(4, len(element)):] {
			word := array[(i+1)*width-max(4, len(element)):] // the last word can overlap the one before
			hash = (hash ^ uint64(little.Uint32(word))) * 0x9E3779B97F4A7C15
		}
		slot, mark := &seen[hash>>53], uint32(hash>>21)
		if *slot == mark && mark != last && mark != 0 {
			repeats++
		}
		*slot, last = mark, mark
	}
	return repeats <= count/oneIn
}

// looksLikeCounter reports whether there are many numbers, and a sample of them counts up by one in its low bytes.
func looksLikeCounter(numbers []byte, width int) bool {
	if width != 4 && width != 8 || len(numbers) < 4*counterPeriod*width {
		return false
	}
	first := little.Uint32(numbers)
	for n := range samples {
		i := sampled(n, len(numbers)/width)
		if little.Uint32(numbers[i*width:]) != first+uint32(i) {
			return false
		}
	}
	return true
}

// chooseWindow finds the bytes that most elements of one width share with their predecessors. They may wrap around from the end of
// an element to the beginning of the next.
func chooseWindow(a Array, width int) matcher {
	elements := a.Bytes[a.Start:]
	var equal [maxWidth]int // of the samples, for each byte of an element
	for n := range samples {
		at := width * sampled(n, len(elements)/width)
		before := elements[at-width : at]
		for i, b := range elements[at : at+width] {
			if b == before[i] {
				equal[i]++
			}
		}
	}
	best := window{width: width}
	mostSaved := samples // a byte for each element; less does not pay for the sequences
	for first := range width {
		matching := samples
		for length := 1; length < width && length <= maxWindow && matching*maxWindow > mostSaved; length++ {
			matching = min(matching, equal[(first+length-1)%width])
			if length >= minMatch && length*matching > mostSaved {
				best.first, best.length, mostSaved = first, length, length*matching
			}
		}
	}
	if best.length == 0 {
		return onlyLiterals(a.Bytes)
	}
	return best.matcher(a.Bytes, a.Start)
}

// chooseAnchor takes texts of any length that are short, or are short without a part that nearly all have, as "order-4711" and
// "17@example.com" are.
func chooseAnchor(a Array) matcher {
	text := func(i int) []byte { return a.Bytes[a.Offsets[i]:a.Offsets[i+1]] }
	var sample, before [][]byte
	size, equal := 0, 0
	for n := 0; n < 4*samples && len(sample) < samples/2; n++ {
		i := sampled(n, len(a.Offsets)-1)
		if len(text(i)) == 0 {
			continue
		}
		sample, before = append(sample, text(i)), append(before, text(i-1))
		size += len(text(i))
		if bytes.Equal(text(i), text(i-1)) {
			equal++
		}
	}
	if len(sample) < samples/2 || equal > len(sample)/4 || size > longestAnchored*len(sample) {
		return nil
	}

	found := anchor{text: commonPart(sample, longestAnchored), offset: longestAnchored}
	literals, extended, latest := size, 0, 0
	for i, t := range sample {
		at := bytes.Index(t, found.text)
		if len(found.text) < minMatch || at < 0 {
			continue
		}
		found.offset, latest = min(found.offset, at), max(latest, at)
		literals -= len(found.text)
		if _, rest, ok := bytes.Cut(before[i], found.text); ok {
			extended += min(commonPrefix(rest, t[at+len(found.text):]), maxExtension)
		}
	}
	found.isFixed, found.extends = latest == found.offset, extended >= len(sample)
	if found.extends {
		literals -= extended
	}
	mostLiterals := shortText
	if a.Start > 0 {
		mostLiterals += 4 // a page of Parquet has the length before each text
	}
	switch {
	case literals > mostLiterals*len(sample):
		return nil
	case literals == size:
		return onlyLiterals(a.Bytes)
	}
	return found.matcher(a.Bytes, a.Offsets)
}

// commonPart returns a text of at most maxWindow bytes that nearly all texts contain. It looks at so many bytes of each.
func commonPart(texts [][]byte, longest int) []byte {
	part, strays := texts[0][:min(len(texts[0]), longest)], 0
	for i, t := range texts {
		if bytes.Contains(t, part) {
			continue
		}
		shorter := longestCommon(part, t[:min(len(t), longest)])
		if i > 1 && 2*len(shorter) < len(part) && strays < len(texts)/8 {
			strays++
			continue
		}
		part = shorter
		if len(part) < minMatch {
			return nil
		}
	}
	return part[:min(len(part), maxWindow)]
}

// longestCommon returns the longest part of a that b has, too.
func longestCommon(a, b []byte) (longest []byte) {
	for from := 0; from+len(longest) < len(a); from++ {
		for from+len(longest) < len(a) && bytes.Contains(b, a[from:from+len(longest)+1]) {
			longest = a[from : from+len(longest)+1]
		}
	}
	return longest
}

func commonPrefix(a, b []byte) (n int) {
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return n
}
