package manifest

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/ledgerfold/ledgerfold/segments"
)

// key orders the items of a list. Segments, ledgers and aborts are in order of position, and transactions in order of
// id. What has a name is in order of a digest of that name, or, for sortedSource, of the name itself.
//
// A key is either a number of 128 bits or a name. One list has only one kind. The zero value is below all keys.
type key struct {
	high, low uint64
	name      string
	isEnd     bool // any number can be the id of a transaction, so endKey needs a field of its own
}

// keyBytes is the size of a key that is a number.
const keyBytes = 16

// endKey is above the keys of all items.
var endKey = key{isEnd: true}

func keyOf(high, low uint64) key { return key{high: high, low: low} }

func digestKey(digest []byte) key {
	return keyOf(binary.BigEndian.Uint64(digest), binary.BigEndian.Uint64(digest[8:]))
}

func positionKey(p segments.Position) key { return keyOf(uint64(p.Ledger+1), uint64(p.Entry+1)) }

func nameKey(name string) key {
	sum := sha256.Sum256([]byte(name))
	return digestKey(sum[:])
}

// next is the lowest key above k.
func (k key) next() key {
	switch {
	case k.name != "":
		return key{name: k.name + "\x00"}
	case k.low+1 != 0:
		return keyOf(k.high, k.low+1)
	case k.high+1 != 0:
		return keyOf(k.high+1, 0)
	}
	return endKey
}

func (k key) compare(other key) int {
	switch {
	case k.isEnd == other.isEnd:
		return cmp.Or(cmp.Compare(k.high, other.high), cmp.Compare(k.low, other.low), strings.Compare(k.name, other.name))
	case k.isEnd:
		return 1
	}
	return -1
}

func (k key) before(other key) bool { return k.compare(other) < 0 }

// short returns keyBytes bytes that stand for k in the name of an object.
func (k key) short() []byte {
	if k.name != "" {
		k = nameKey(k.name)
	}
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, k.high), k.low)
}

// String returns a number in hexadecimal digits, and a name behind a slash.
func (k key) String() string {
	if k.name != "" {
		return "/" + k.name
	}
	return hex.EncodeToString(k.short())
}

func (k key) MarshalText() ([]byte, error) { return []byte(k.String()), nil }

func (k *key) UnmarshalText(text []byte) error {
	if len(text) > 1 && text[0] == '/' {
		*k = key{name: string(text[1:])}
		return nil
	}
	b, err := hex.AppendDecode(nil, text)
	if err != nil || len(b) != keyBytes {
		return fmt.Errorf("bad key %.40q", text)
	}
	*k = digestKey(b)
	return nil
}
