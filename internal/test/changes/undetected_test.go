package changes_test

import (
	"encoding/json"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/restore"
)

// docs/reference/cdc.md lists the cases in which a value can be wrong without a mark or a doubt. The oracle must still find each
// of them, or else it has to leave that list.
func TestTheOracleFindsEachUndetectedCaseOfTheManual(t *testing.T) {
	logPosition := regexp.MustCompile(`"lsn":\d+,`)
	for name, deliver := range map[string]func(*rand.Rand, *replica, []sentEvent){
		"events without ids are resent": func(r *rand.Rand, c *replica, events []sentEvent) {
			c.add([]string{logPosition.ReplaceAllString(strings.Join(linesOf(withRestarts(r, events, 1), true), ""), "")})
		},
		"Kafka's compaction has removed an event": func(r *rand.Rand, c *replica, events []sentEvent) {
			i := r.IntN(len(events))
			if slices.ContainsFunc(events[i+1:], func(later sentEvent) bool { return later.id == events[i].id }) {
				c.add(linesOf(slices.Delete(events, i, i+1), true))
			}
		},
		"changes overlap with a snapshot": func(r *rand.Rand, c *replica, events []sentEvent) {
			count := len(events)
			c.database.snapshot()
			c.add(linesOf(slices.Concat(c.database.events[count:], events[r.IntN(count):]), true))
		},
		"a restore is acknowledged": func(r *rand.Rand, c *replica, events []sentEvent) {
			third := len(events) / 3
			c.add(linesOf(events[:third], true))
			earlier := readerlib.Numbered(c.latest(c.topic).Version)
			c.add(linesOf(events[third:2*third], true))
			_, err := restore.ToVersion(c.t.Context(), c.topic, earlier, restore.Settings{})
			c.must(err)
			c.add(linesOf(events[2*third:], true))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for seed := range uint64(300) {
				r := rand.New(rand.NewPCG(seed, 5))
				c := newReplica(t, newWideTable(r, false, 3), nil)
				deliver(r, c, slices.Clone(c.database.events))
				if c.isWrongInSilence() {
					return
				}
			}
			t.Error("each wrong value has a mark or a doubt")
		})
	}
}

func (c *replica) isWrongInSilence() bool {
	view := readerlib.Raw
	if c.latest(c.topic).LatentGaps[manifest.ForHistory] != "" { // only a history would be suspect
		view = readerlib.Latest
	}
	for _, m := range c.values(c.topic, view) {
		var got wideRow
		c.must(json.Unmarshal(m.Value, &got))
		if got != c.database.written[got.N] && !isMarked(m) {
			return true
		}
	}
	return false
}
