package change

import (
	"fmt"

	"github.com/cespare/xxhash/v2"

	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/append/appender/order"
	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// contest applies the verdicts of verdict.go to the rows of the second pass. An older change that would win a tie is stored with a time
// just before that of the newer one, so that it loses. Every other contradiction raises a doubt, because no true time would resolve it.
//
// A change is compared only with the winner so far. If that is aborted later, only times decide between the change and the row before it.
//
// streamspan.go finds the keys that may get a verdict, usually without reading anything. held then follows those keys exactly.
type contest struct {
	stream // the topic and the rows so far

	doubted   verdict // the first one that has raised the doubt
	doubtedAt segments.Position
}

// contender is what a verdict needs of the message that a key holds.
type contender struct {
	id        segments.ChangeID
	published segments.Millis
	valueHash uint64
}

func contenderOf(id segments.ChangeID, published segments.Millis, value []byte) contender {
	return contender{id: id, published: published, valueHash: xxhash.Sum64(value)}
}

// judge compares a row with what its key holds. It may change the event time of the row, unless the held one may still be aborted.
func (c *contest) judge(row *appender.Row, held *holding, mayBeAborted bool) {
	winner := order.Row{Time: held.Event, Change: held.contender.id, Published: held.contender.published, Deletes: held.Deletes}
	found := c.verdictOn(orderedRowOf(row), winner)
	switch {
	case found == agrees:
	case found == olderTies && !mayBeAborted:
		fold.SetRank(&row.Message, fold.JustBefore(winner.Time))
	case c.doubted == agrees && held.differsFrom(&row.Message):
		c.doubted, c.doubtedAt = found, row.Position
	}
}

func (h *holding) differsFrom(m *segments.Message) bool {
	if deletes := m.Kind == segments.KindTombstone; deletes || h.Deletes {
		return deletes != h.Deletes
	}
	return xxhash.Sum64(m.Value) != h.valueHash
}

var verdictReasons = [...]string{
	olderTies:        "has replaced a row with the same time, which is newer if its transaction commits",
	mayBeOlder:       "seems to have come late, and has replaced a row or a delete that may be newer",
	olderWins:        "has come late, and has replaced a newer change that has an earlier time",
	newerLoses:       "has lost to an older change that has a later time",
	losesToSnapshot:  "was sent after a snapshot, but has lost to a row that may lack it, because the connector has given that row a later time",
	survivesTruncate: "has come after a TRUNCATE that would have deleted its row",
}

// doubts returns the doubt about a contradiction, if there was one.
func (c *contest) doubts() []manifest.Doubt {
	if c.doubted == agrees {
		return nil
	}
	reason := fmt.Sprintf("the topic has order=event_time, and the event at position %s %s", c.doubtedAt, verdictReasons[c.doubted])
	return []manifest.Doubt{{Kind: manifest.DoubtMisleadingTime, Reason: reason}}
}
