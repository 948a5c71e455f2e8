package change_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// change is an event with the doc that its row has in the database.
type change struct {
	event
	trueDoc string
}

// randomHistory returns the changes of a table with three keys.
func randomHistory(random *rand.Rand, steps int) (history []change) {
	table := make(map[int]string)
	for step := 1; step <= steps; step++ {
		id, other, newDoc := 1+random.IntN(3), 1+random.IntN(3), fmt.Sprint("doc", step)
		doc, exists := table[id]
		switch action := random.IntN(6); {
		case !exists:
			table[id] = newDoc
			history = append(history, change{insert(step, id, newDoc), newDoc})
		case action == 0:
			table[id] = newDoc
			history = append(history, change{update(step, id, newDoc), newDoc})
		case action == 1:
			delete(table, id)
			history = append(history, change{event: remove(step, id)}, change{event: null(id)})
		case action <= 3 && table[other] == "":
			delete(table, id)
			table[other] = doc
			history = append(history, change{event: remove(step, id)}, change{event: null(id)}, change{insert(step, other, unsent), doc})
		default:
			history = append(history, change{update(step, id, unsent), doc})
		}
	}
	return history
}

// One partition never skips a change, so nothing is uncertain, however often the connector restarts and goes back.
func TestEachStoredRowOfAnOrderedStreamIsTheRowThatTheDatabaseHad(t *testing.T) {
	for _, setting := range []string{"fold=last", "fold=first", "fold=partial", "fold=all", "order=event_time"} {
		for seed := range tier.Depth[uint64](t, 3, 40) {
			t.Run(fmt.Sprintf("%s, seed %d", setting, seed), func(t *testing.T) {
				random := rand.New(rand.NewPCG(seed, 0))
				history := randomHistory(random, 24)
				restart := len(history)/2 + random.IntN(len(history)/2)
				stream := slices.Concat(history[:restart], history[random.IntN(restart):])

				to := newTopic(t, setting)
				var want []segments.Message
				for input := range slices.Chunk(stream, 5+random.IntN(10)) {
					var events []event
					for _, c := range input {
						events = append(events, c.event)
						if c.trueDoc != "" {
							row := event{id: c.id, doc: c.trueDoc}.row()
							want = append(want, segments.Message{Key: []byte(row), Value: []byte(row)})
						}
					}
					to.send(events...)
					if random.IntN(4) == 0 {
						to.compact()
					}
				}

				stored := slices.DeleteFunc(to.Originals(), func(m segments.Message) bool { return m.Kind == segments.KindTombstone })
				if got, want := to.describe(stored), to.describe(want); got != want {
					t.Errorf("got\n  %s\nwant\n  %s", got, want)
				}
				to.wantDoubt(manifest.DoubtLostValue, false)
			})
		}
	}
}
