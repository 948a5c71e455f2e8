package database

import (
	"fmt"
	"strings"
	"testing"
)

func TestTheSpoolKeepsEachQueueInOrder(t *testing.T) {
	var s Spool
	defer s.Close()
	queues := []*Queue{s.NewQueue(), s.NewQueue()}
	message := func(i int) string {
		if i == 2001 {
			return strings.Repeat("x", bufferedBytes+1) // a chunk of its own
		}
		return fmt.Sprint(i, strings.Repeat(".", i%5000))
	}
	const count = 4000
	for i := range count {
		if err := queues[i%2].Add([]byte(message(i))); err != nil {
			t.Fatal(err)
		}
	}
	for next, q := range queues {
		for data, err := range q.All() {
			if err != nil || string(data) != message(next) {
				t.Fatalf("message %d is %.20q, %v", next, data, err)
			}
			next += 2
		}
		if next < count || len(q.chunks) < 2 {
			t.Errorf("a queue ends before message %d, and has %d chunks", next, len(q.chunks))
		}
	}
}

// Two cycles read the same record, and both replace it. Nothing that either knows is lost.
