package appender

import (
	"crypto/sha256"

	"github.com/ledgerfold/ledgerfold/internal/fold/partial"
	"github.com/ledgerfold/ledgerfold/segments"
	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

// tiedValues has digests, by column, of the values that updates have inherited from a row with their own event time.
//
// The events of a transaction share one time, and stored rows have no log position. So time does not reveal a transaction that
// a connector sends again, whose updates inherit from its final row. What reveals it is a later event that sets a column to the
// value that was inherited.
type tiedValues struct {
	time        segments.Instant // of the transaction
	beginsWhole bool             // its first event for the key has all columns, so the others inherit from that one
	digests     map[string][sha256.Size]byte
}

// advance forgets the values if an event belongs to another transaction.
func (t *tiedValues) advance(time segments.Instant, beginsWhole bool) {
	if t.time != time {
		*t = tiedValues{time: time, beginsWhole: beginsWhole}
	}
}

// add records some columns of a row, except those that have a digest already.
func (t *tiedValues) add(row []byte, columns []string) {
	if t.beginsWhole {
		return
	}
	if t.digests == nil {
		t.digests = make(map[string][sha256.Size]byte)
	}
	for _, column := range columns {
		if _, isKnown := t.digests[column]; !isKnown {
			t.digests[column] = columnDigest(row, column)
		}
	}
}

// areSentBy reports whether an event, without its unsent columns, has one of the values.
func (t *tiedValues) areSentBy(event []byte) bool {
	for column, digest := range t.digests {
		if columnDigest(event, column) == digest {
			return true
		}
	}
	return false
}

func columnDigest(row []byte, column string) [sha256.Size]byte {
	member, _ := partial.Inherit(row, []byte("{}"), []string{column}, jsonvalue.BinarySuffix)
	return sha256.Sum256(member)
}
