package changes_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"strconv"
	"testing"

	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

var namedKey = regexp.MustCompile(`--key '\{"id":(\d+)\}'`)

// The database knows which rows are the same person. Whatever keys these have had, and however their events arrive:
//
//   - An erasure removes or names each key of each person who has had its key.
//   - It removes another key only if that has had nobody else, and has no row now.
//   - It names no key that none of these persons has had, and none at all if it can remove all of them.
//   - The command that it prints completes it.
func TestAnErasureRemovesOrNamesEachKeyOfARow(t *testing.T) {
	n := *streams
	if n == 0 {
		n = tier.Rounds(t, 30, 60, 200)
	}
	for i := range uint64(n) {
		seed := *firstSeed + i
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			checkErasure(t, seed)
		})
	}
}

func checkErasure(t *testing.T, seed uint64) {
	r := rand.New(rand.NewPCG(seed, 4))
	partitions, restarts := 1+r.IntN(3), r.IntN(2)
	database := newWideTable(r, partitions == 1, 3+r.IntN(8))
	c := newReplica(t, database, []string{[]string{"fold=last", "fold=partial", "fold=first", "fold=all", "order=event_time"}[r.IntN(5)]})
	c.add(linesOf(interleaved(r, withRestarts(r, database.events, restarts), partitions), seed%2 == 0))
	before, key := c.personsByKey(), 1+r.IntN(database.keys)

	c.tell("erase %d", key)
	result, err := new(jobs.Runner).Erase(t.Context(), c.topic, [][]byte{fmt.Appendf(nil, `{"id":%d}`, key)}, jobs.EraseOptions{Exact: seed%3 == 0})
	if !errors.Is(err, erase.ErrHeld) {
		c.must(err)
	}
	isNamed := make(map[int]bool)
	for _, held := range result.Held {
		for _, match := range namedKey.FindAllStringSubmatch(held.Command, -1) {
			other, _ := strconv.Atoi(match[1])
			isNamed[other] = true
		}
	}
	after, isOnePerson := c.personsByKey(), len(before[key]) == 1
	for other, persons := range before {
		shared := 0
		for person := range persons {
			if before[key][person] {
				shared++
			}
		}
		isRemoved := after[other] == nil
		switch {
		case shared > 0 && !isRemoved && !isNamed[other]:
			c.fail("key %d is neither removed nor named", other)
		case shared < len(persons) && isRemoved:
			c.fail("key %d is removed, but has had another person", other)
		case shared == 0 && isNamed[other] && other != key:
			c.fail("key %d is named, but has had only other persons", other)
		}
		_, isLive := database.rows[other]
		if isLive && isRemoved && other != key {
			c.fail("key %d is removed, but its row still exists", other)
		}
		isOnePerson = isOnePerson && (shared == 0 || (len(persons) == 1 && (!isLive || other == key)))
	}
	if isOnePerson && restarts == 0 && partitions == 1 && err != nil { // a resent snapshot row looks like another person
		c.fail("the erasure is incomplete: %v", result.Held)
	}
	var named [][]byte
	for other := range isNamed {
		named = append(named, fmt.Appendf(nil, `{"id":%d}`, other))
	}
	if len(named) > 0 {
		_, err = new(jobs.Runner).Erase(t.Context(), c.topic, named, jobs.EraseOptions{BothKeys: true})
		c.must(err)
		_, err = new(jobs.Runner).Erase(t.Context(), c.topic, nil, jobs.EraseOptions{Finish: true})
		c.must(err)
	}
}

// personsByKey returns the persons of whom the log has a row under each key.
func (c *replica) personsByKey() map[int]map[int]bool {
	persons := make(map[int]map[int]bool)
	for _, m := range c.values(c.topic, readerlib.Raw) {
		var row wideRow
		c.must(json.Unmarshal(m.Value, &row))
		if persons[row.ID] == nil {
			persons[row.ID] = make(map[int]bool)
		}
		persons[row.ID][c.database.persons[row.N]] = true
	}
	return persons
}
