package reconcile

import (
	"hash/maphash"

	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
	"github.com/ledgerfold/ledgerfold/segments"
)

// digester makes the digests by which Spooled.Compare recognizes unchanged rows. They last only as long as the process.
type digester struct {
	isOff    bool // no row has a digest
	hasTimes bool // they include event times
}

// noDigest is that of a message which the join must see in any case.
const noDigest = 0

// seed keeps an input from choosing rows with equal digests.
var seed = maphash.MakeSeed()

func hashOfKey(key []byte) uint64 { return maphash.Bytes(seed, key) }

// ofRow returns the digest of a message without its properties. key is the hash of its key.
func (d digester) ofRow(key uint64, m *segments.Message) uint64 {
	if d.isOff || !fold.HasValue(m) || m.Exactness != segments.Exact {
		return noDigest
	}
	if d.hasTimes {
		rank := fold.Rank(m)
		key = shred.Scramble(key+uint64(rank.Millis)) + uint64(rank.Nanos)
	}
	return shred.Scramble(shred.Scramble(key)+maphash.Bytes(seed, m.Value)) | 1
}

// withProperties adds some properties to a digest.
func withProperties(digest uint64, properties []segments.Property) uint64 {
	for i := 0; digest != noDigest && i < len(properties); i++ {
		p := &properties[i]
		digest = shred.Scramble(shred.Scramble(digest+maphash.String(seed, p.Key))+maphash.Bytes(seed, p.Value)) | 1
	}
	return digest
}

func (d digester) ofWanted(key uint64, m *segments.Message) uint64 {
	return withProperties(d.ofRow(key, m), m.Properties)
}

// ofBatch appends the hashes of the keys and the digests of the rows of a batch to two empty lists.
func (d digester) ofBatch(b *segments.Batch, keys, digests []uint64) (_, _ []uint64) {
	var m segments.Message
	for row := range b.Len() {
		b.Header(row, &m)
		keys, digests = append(keys, hashOfKey(m.Key)), append(digests, noDigest)
	}
	if values := b.Shredded(); values != nil && !d.isOff {
		values.Print(func(row int, value []byte) {
			if d.hasTimes {
				b.Header(row, &m)
			}
			m.Kind, m.Value = segments.KindMessage, value
			digests[row] = d.ofRow(keys[row], &m)
		})
	}
	return keys, digests
}
