package shred

import (
	"github.com/zeebo/xxh3"

	"github.com/ledgerfold/ledgerfold/internal/jsonscan"
)

// The member digest of a JSON object can be computed from its text, and from the columns of a Table without that text. Sources store
// checksums that are made of it, so it must not change. It begins as scramble(seed), and takes one step for each member:
//
//	digest = scramble(digest + leaf) + XXH3(name with its quotes) + tag * golden
//
//	value                            leaf                             tag
//	a number that parseNumber reads  its digits                       the count of its decimals
//	a string                         XXH3 of what is between quotes   stringTag
//	any other                        XXH3 of its text                 otherTag
const stringTag, otherTag = 32, 33

var nullLeaf = xxh3.HashString("null")

func nextDigest(digest, leaf, name, tag uint64) uint64 {
	return scramble(digest+leaf) + name + tag*golden
}

// scramble is the last step of SplitMix64. It is reversible, so no later member can hide a difference, and each bit changes all others.
func scramble(n uint64) uint64 {
	n = (n ^ n>>30) * 0xBF58476D1CE4E5B9
	n = (n ^ n>>27) * 0x94D049BB133111EB
	return n ^ n>>31
}

// leafOf returns the leaf and the tag of a JSON value.
func leafOf(json []byte) (leaf, tag uint64) {
	if json[0] == '"' {
		return xxh3.Hash(json[1 : len(json)-1]), stringTag
	}
	if n, length := parseNumber(json); length == len(json) {
		return uint64(n.digits), uint64(n.decimals)
	}
	return xxh3.Hash(json), otherTag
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
	digest = scramble(seed)
	for _, m := range d.scanner.Members {
		leaf, tag := leafOf(m.Value(value))
		digest = nextDigest(digest, leaf, xxh3.Hash(value[m.NameFrom:m.NameTo]), tag)
	}
	return digest, true
}

// IsTable reports whether a Table has made the batch.
func (b *Batch) IsTable() bool { return b.isTable }

// MemberDigests replaces the seed of each row with its member digest. It is for the batch of a Table.
func (b *Batch) MemberDigests(seeds []uint64) {
	p := newPrinter(b)
	defer p.release()
	for row, seed := range seeds {
		seeds[row] = scramble(seed)
	}
	names := make([]uint64, len(p.pieces))
	for i, piece := range p.pieces {
		if piece.leaf != leafEnd {
			names[i] = xxh3.Hash(piece.text[len("{") : len(piece.text)-len(":")])
		}
	}
	for first, rows := range p.runs(b) {
		const rowsAtOnce = 1024 // whose digests stay in the cache from their first member to their last
		for from := first; from < first+rows; from += rowsAtOnce {
			for _, piece := range p.shape[:len(p.shape)-1] {
				p.addToDigests(seeds[from:min(from+rowsAtOnce, first+rows)], piece, from, names[piece.number])
			}
		}
	}
}

// addToDigests takes the step for one member in the rows from first on.
func (p *printer) addToDigests(digests []uint64, piece *printedPiece, first int, name uint64) {
	hasNulls := piece.vector != nil && piece.hasNull(first, first+len(digests))
	switch {
	case piece.leaf == leafNumber && isZero(piece.decimals[first:][:len(digests)]):
		piece.addIntegersToDigests(digests, first, name)
	case piece.leaf == leafNumber:
		numbers, decimals := piece.numbers[first:][:len(digests)], piece.decimals[first:][:len(digests)]
		for i, digits := range numbers {
			n := number{digits, decimals[i]}.asWritten(piece.form)
			leaf, tag := uint64(n.digits), uint64(n.decimals)
			if hasNulls && piece.isNull(first+i) {
				leaf, tag = nullLeaf, otherTag
			}
			digests[i] = nextDigest(digests[i], leaf, name, tag)
		}
	case piece.leaf == leafText && piece.form == 0:
		from := piece.offsets[first]
		for i, to := range piece.offsets[first+1:][:len(digests)] {
			leaf, tag := xxh3.Hash(piece.data[from:to]), uint64(stringTag)
			if hasNulls && piece.isNull(first+i) {
				leaf, tag = nullLeaf, otherTag
			}
			digests[i], from = nextDigest(digests[i], leaf, name, tag), to
		}
	default:
		for i := range digests {
			p.text = piece.appendLeaf(p.text[:0], first+i)
			leaf, tag := leafOf(p.text)
			digests[i] = nextDigest(digests[i], leaf, name, tag)
		}
	}
}

// addIntegersToDigests is addToDigests for integers, from one null to the next.
func (v *vector) addIntegersToDigests(digests []uint64, first int, name uint64) {
	for len(digests) > 0 {
		numbers := v.numbers[first:v.nextNull(first, first+len(digests))]
		for i, digest := range digests[:len(numbers)] {
			digests[i] = nextDigest(digest, uint64(numbers[i]), name, 0)
		}
		if len(numbers) == len(digests) {
			return
		}
		digests[len(numbers)] = nextDigest(digests[len(numbers)], nullLeaf, name, otherTag)
		digests, first = digests[len(numbers)+1:], first+len(numbers)+1
	}
}
