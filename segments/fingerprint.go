package segments

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"
)

// Fingerprint is a short digest of a row: 32 bits of its key and value, or of the transaction that
// it ends, and 20 bits of its publish time. So it is an exact number in JSON. 0 is unknown.
type Fingerprint uint64

const timeBits = 20

// FingerprintOf returns the fingerprint of a row.
func FingerprintOf(m *Message) Fingerprint {
	var b [16]byte
	content := uint64(1)
	if m.Kind.IsMarker() {
		binary.LittleEndian.PutUint64(b[:], m.Txn.V.Most)
		binary.LittleEndian.PutUint64(b[8:], m.Txn.V.Least)
		content += xxhash.Sum64(b[:])
	} else {
		for _, text := range [][]byte{m.Key, m.Value} {
			content *= 31
			if text != nil {
				content += xxhash.Sum64(text)
			}
		}
	}
	binary.LittleEndian.PutUint64(b[:], uint64(m.PublishTime))
	return Fingerprint(content>>32<<timeBits | xxhash.Sum64(b[:8])>>(64-timeBits))
}

// Is reports whether f can be the fingerprint of a row. hasTime says whether the publish time of
// the row is known.
func (f Fingerprint) Is(m *Message, hasTime bool) bool {
	if f == 0 {
		return true
	}
	other := FingerprintOf(m)
	if !hasTime {
		f, other = f>>timeBits, other>>timeBits
	}
	return f == other
}

// HasTime reports whether f can be the fingerprint of a row with a publish time.
func (f Fingerprint) HasTime(published Millis) bool {
	const mask = 1<<timeBits - 1
	return f == 0 || f&mask == FingerprintOf(&Message{PublishTime: published})&mask
}
