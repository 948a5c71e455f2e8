package integers

import "github.com/ledgerfold/ledgerfold/internal/util/textcopy"

// Texts is every Stride'th of some spans in a text.
type Texts struct {
	Text   []byte // a span is read only if eight bytes from its beginning are in here
	Spans  []textcopy.Span
	Stride int
}

// ParseShort reads the first of len(digits) texts as JSON numbers, four at a time, and returns how many. Each becomes its digits
// without the point, and the number of its decimals. It stops before a group with a text that is longer than eight bytes, has a sign or an
// exponent, has fewer decimals than least, or has more and ends in zero. It reads none without vector instructions.
func ParseShort(digits []int64, decimals []uint8, texts Texts, least uint8) int {
	const group = 4
	count := len(digits) / group * group
	if count == 0 || len(texts.Text) < 8 {
		return 0
	}
	texts.Spans = texts.Spans[:(count-1)*texts.Stride+1]
	return parseVectorized(digits[:count], decimals[:count], &texts, least)
}
