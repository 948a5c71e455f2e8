package logical

import (
	"math"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgoutput"
)

func TestARemovalThatCommitsFirstDoesNotHideAnOlderOne(t *testing.T) {
	const table, oldest = 1, math.MaxUint32 // the ids wrap around after it
	writes := newPartWrites()
	for _, by := range []pgoutput.Xid{5, oldest, 6} {
		writes.note(table, &pgoutput.Message{Kind: pgoutput.Delete, Table: table, Old: make([]pgoutput.Value, 1)}, by)
	}
	if got := writes.firstRemoval[table]; got != oldest {
		t.Errorf("the oldest removal is by transaction %d, want %d", got, uint32(oldest))
	}
}
