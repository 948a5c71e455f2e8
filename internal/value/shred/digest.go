package shred

import (
	"math/bits"

	"github.com/zeebo/xxh3"

	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
)

// The member digest of a JSON object can be computed from its text, and from the columns of a Table without that text. Sources store
// checksums that are made of it, so it must not change. No member waits for another, so a column takes one multiplication for each row:
//
//	digest = scramble(scramble(seed) + the sum of term * factor over all members)
//	factor = scramble(XXH3(name with its quotes) + the place of the member, from 0) | 1
//
//	value                            term
//	a number that parseNumber reads  its digits + (1 + the count of its decimals) * golden
//	a string                         textDigest of what is between the quotes
//	any other                        XXH3 of its text
//
// A factor is odd, so a change of one term always changes the digest. It guards against accidents, and not against forgery.

var nullTerm = xxh3.HashString("null")

func numberTerm(n number) uint64 { return uint64(n.digits) + (1+uint64(n.decimals))*golden }

func factorOf(name []byte, place int) uint64 { return Scramble(xxh3.Hash(name)+uint64(place)) | 1 }

// Scramble is the last step of SplitMix64. It is reversible, and each bit changes all others.
func Scramble(n uint64) uint64 {
	n = (n ^ n>>30) * 0xBF58476D1CE4E5B9
	n = (n ^ n>>27) * 0x94D049BB133111EB
	return n ^ n>>31
}

// textDigest returns the term of a string. A short one is padded with zeros, which JSON cannot have, and needs no call.
func textDigest(text []byte) uint64 {
	if len(text) > shortTextBytes {
		return xxh3.Hash(text)
	}
	var padded [shortTextBytes]byte
	return shortDigest(&padded, copy(padded[:], text))
}

const shortTextBytes = 16

// shortDigest is textDigest for the first bytes of two words. Each constant has a byte that UTF-8 lacks, so neither factor is 0.
func shortDigest(words *[shortTextBytes]byte, length int) uint64 {
	masks := &shortMasks[length]
	high, low := bits.Mul64(little.Uint64(words[:])&masks[0]^0xFF51AFD7ED558CCD, little.Uint64(words[8:])&masks[1]^0xFEB9C4CE1A85EC53)
	return high ^ low
}

var shortMasks = func() (masks [shortTextBytes + 1][2]uint64) {
	for length := range masks {
		masks[length] = [2]uint64{headMasks[min(length, 8)], headMasks[max(length-8, 0)]}
	}
	return masks
}()

// termOf returns the term of a JSON value.
func termOf(json []byte) uint64 {
	if json[0] == '"' {
		return textDigest(json[1 : len(json)-1])
	}
	if n, length := parseNumber(json); length == len(json) {
		return numberTerm(n)
	}
	return xxh3.Hash(json)
}

// MemberDigester computes member digests of texts. The zero value is ready to use. It is not safe for concurrent use.
type MemberDigester struct{ scanner jsonscan.Scanner }

// Digest returns the member digest of a value. It reports false if that is not exactly one JSON object.
func (d *MemberDigester) Digest(seed uint64, value []byte) (digest uint64, ok bool) {
	if at(value, 0) != '{' {
		return 0, false
	}
	if length, err := d.scanner.Value(value); err != nil || length < len(value) {
		return 0, false
	}
	sum := Scramble(seed)
	for place, m := range d.scanner.Members {
		sum += termOf(m.Value(value)) * factorOf(value[m.NameFrom:m.NameTo], place)
	}
	return Scramble(sum), true
}

// IsTable reports whether a Table has made the batch.
func (b *Batch) IsTable() bool { return b.isTable }

// MemberDigests replaces the seed of each row with its member digest. It is for the batch of a Table.
func (b *Batch) MemberDigests(seeds []uint64) {
	p := newPrinter(b)
	defer p.release()
	scrambleAll(seeds)
	factors := make([]uint64, len(p.pieces)) // 0 until a row has the piece
	for first, rows := range p.runs(b) {
		for place, rest := 0, p.shape; len(rest) > 1; place++ {
			piece, count := rest[0], 1
			if factors[piece.number] == 0 {
				head := piece.text[piece.nesting.closes:][:piece.nesting.headBytes]
				factors[piece.number] = factorOf(head[len("{"):len(head)-len(":")], place)
			}
			for depth := piece.nesting.opens; rest[count].nesting.closes < depth; count++ {
				depth += rest[count].nesting.opens - rest[count].nesting.closes
			}
			if sums := seeds[first:][:rows]; piece.nesting.opens == 0 {
				p.addTerms(sums, piece, first, factors[piece.number])
			} else {
				p.addObjectTerms(sums, rest[:count+1], first, factors[piece.number])
			}
			rest = rest[count:]
		}
	}
	scrambleAll(seeds)
}

// addObjectTerms is addTerms for a member that is an object, whose term is defined on its text. The last of the pieces closes it.
func (p *printer) addObjectTerms(sums []uint64, pieces []*printedPiece, first int, factor uint64) {
	opener, closer := pieces[0], pieces[len(pieces)-1]
	for i := range sums {
		p.text = append(p.text[:0], opener.text[opener.nesting.closes+opener.nesting.headBytes:]...)
		p.text = opener.appendLeaf(p.text, first+i)
		for _, piece := range pieces[1 : len(pieces)-1] {
			p.text = piece.appendLeaf(append(p.text, piece.text...), first+i)
		}
		p.text = append(p.text, closer.text[:closer.nesting.closes]...)
		sums[i] += xxh3.Hash(p.text) * factor
	}
}

func scrambleAll(numbers []uint64) {
	for i, n := range numbers {
		numbers[i] = Scramble(n)
	}
}

// addTerms adds one member to the sums of the rows from first on.
func (p *printer) addTerms(sums []uint64, piece *printedPiece, first int, factor uint64) {
	var blank uint64 // the term of what a null has in the vector
	switch {
	case piece.leaf == leafNumber:
		piece.addNumberTerms(sums, first, factor)
		blank = numberTerm(number{})
	case piece.leaf == leafText && piece.book != nil:
		terms := piece.book.terms
		for i, code := range piece.codes[first:][:len(sums)] {
			sums[i] += terms[code] * factor
		}
		blank = textDigest(nil)
	case piece.leaf == leafText && piece.form == 0:
		addTextTerms(sums, piece.offsets[first:], piece.data, factor)
		blank = textDigest(nil)
	default:
		for i := range sums {
			p.text = piece.appendLeaf(p.text[:0], first+i)
			sums[i] += termOf(p.text) * factor
		}
		return
	}
	for end, row := first+len(sums), first; ; row++ {
		row = piece.nextNull(row, end)
		if row == end {
			return
		}
		sums[row-first] += (nullTerm - blank) * factor
	}
}

func (p *printedPiece) addNumberTerms(sums []uint64, first int, factor uint64) {
	numbers, decimals := p.numbers[first:][:len(sums)], p.decimals[first:][:len(sums)]
	if isZero(decimals) {
		for i, digits := range numbers {
			sums[i] += numberTerm(number{digits: digits}) * factor
		}
		return
	}
	for i, digits := range numbers {
		sums[i] += numberTerm(number{digits, decimals[i]}.asWritten(p.form)) * factor
	}
}

// addTextTerms takes texts that need no escapes, and have wordRoom bytes behind them.
func addTextTerms(sums []uint64, offsets []int32, data []byte, factor uint64) {
	from := int(offsets[0])
	for i, to := range offsets[1:][:len(sums)] {
		if length := uint(int(to) - from); length <= shortTextBytes {
			sums[i] += shortDigest((*[shortTextBytes]byte)(data[from:from+shortTextBytes]), int(length)) * factor
		} else {
			sums[i] += xxh3.Hash(data[from:to]) * factor
		}
		from = int(to)
	}
}
