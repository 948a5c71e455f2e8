package appender

import (
	"crypto/sha256"

	"github.com/ledgerfold/ledgerfold/internal/fold/partial"
	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

// tiedValues has digests, by column, of the values that updates have inherited from a row with their own event time.
//
// The events of a transaction share one time, and stored rows have no log position. So time does not reveal a transaction that
// a connector sends again, whose updates inherit from its final row. What reveals it is a later event that sets a column to the
// value that was inherited.
type tiedValues map[string][sha256.Size]byte

// add records some columns of a row, except those that have a digest already.
func (t *tiedValues) add(row []byte, columns []string) {
	if *t == nil {
		*t = make(tiedValues)
	}
	for _, column := range columns {
		if _, isKnown := (*t)[column]; !isKnown {
			(*t)[column] = columnDigest(row, column)
		}
	}
}

// areSentBy reports whether an event, without its unsent columns, has one of the values.
func (t tiedValues) areSentBy(event []byte) bool {
	for column, digest := range t {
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
