package broker

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/brokertest"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/wire"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
)

// Imports are stopped after random records, while consumers are closed and connections are lost at random frames.
func TestInterruptedImportsAddEachMessageOnce(t *testing.T) {
	tier.Slow(t)
	for seed := range uint64(tier.Depth(t, 12, 100)) {
		random := rand.New(rand.NewPCG(seed, 0))
		partitions := int(seed % 3)
		w := newWorld(t, partitions)
		var frames atomic.Uint64
		w.Intercept(func(*brokertest.Session, wire.Frame) bool {
			switch n := frames.Add(1); {
			case (n+seed)%41 == 0:
				w.Unload()
			case (n+seed)%97 == 0:
				w.HangUp()
			}
			return false
		})
		var sent []string
		for range 6 {
			for range random.IntN(5) {
				topic := "in"
				if partitions > 0 {
					topic += suffixOf(random.IntN(partitions))
				}
				first := len(sent)
				for range 1 + random.IntN(3) {
					sent = append(sent, fmt.Sprintf("k%d=xy", len(sent)))
				}
				list := messages(strings.Join(sent[first:], " "))
				if len(list) == 1 {
					w.Send(topic, brokertest.Chunks(list[0])...)
				} else {
					w.Send(topic, brokertest.Batch(list...), brokertest.Hidden())
				}
				if random.IntN(4) == 0 {
					w.Roll(topic)
				}
			}
			w.env.Stop = func() bool { return random.IntN(3) == 0 }
			w.add()
		}
		w.env.Stop = nil
		w.add()
		var got []string
		for _, m := range w.read() {
			got = append(got, show(m))
		}
		w.equal(fmt.Sprint("seed ", seed), got, sent)
		w.hasDoubts()
	}
}

// Two imports run at once with small segments, and each dies at a random write.
func TestKilledAndRivalImportsAddEachMessageOnce(t *testing.T) {
	tier.Slow(t)
	for seed := range uint64(tier.Depth(t, 12, 100)) {
		random := rand.New(rand.NewPCG(seed, 1))
		partitions := int(seed % 3)
		w := newWorld(t, partitions)
		w.configure("segment_bytes=1024")
		var err error
		w.add()
		var sent []string
		name := func() string {
			if partitions == 0 {
				return "in"
			}
			return "in" + suffixOf(random.IntN(partitions))
		}
		next := func() brokertest.Message {
			sent = append(sent, fmt.Sprintf("k%d=xy", len(sent)))
			return messages(sent[len(sent)-1])[0]
		}
		var later []func()
		for range 6 {
			for range random.IntN(9) {
				topic := name()
				switch random.IntN(6) {
				case 0:
					key := fmt.Sprint("big", random.Uint32())
					chunks := brokertest.Chunks(brokertest.Text(key, "xy"))
					w.Send(topic, chunks[0])
					later = append(later, func() { w.Send(topic, chunks[1]); sent = append(sent, key+"=xy") })
				case 1:
					if len(later) > 0 {
						later[0]()
						later = later[1:]
					}
				case 2:
					w.Send(topic, brokertest.Single(next()), brokertest.Hidden())
					w.Roll(topic)
					w.Trim(topic)
				default:
					w.Send(topic, brokertest.Batch(next(), next(), next()))
				}
			}
			if random.IntN(5) == 0 {
				w.appendOwn("own")
			}
			var running sync.WaitGroup
			for range 2 {
				rival, left := *w, new(atomic.Int64)
				left.Store(int64(random.IntN(25)))
				how := []fault.Fault{fault.Before, fault.After}[random.IntN(2)]
				rival.topic, err = manifest.Open(t.Context(), fault.New(w.env.Store, func(op fault.Op) fault.Fault {
					if op.Verb != fault.Put {
						return fault.None
					}
					switch n := left.Add(-1); {
					case n == 0:
						return how
					case n < 0:
						return fault.Before
					}
					return fault.None
				}), "t", w.env.Topics)
				w.ok(err)
				running.Go(func() { _, _ = rival.try() })
			}
			running.Wait()
		}
		w.add()
		var got []string
		for _, m := range w.read() {
			if string(m.Key) != "own" {
				got = append(got, show(m))
			}
		}
		w.equal(fmt.Sprint("seed ", seed), got, sent)
		if d := w.latest().Doubts; len(d) > 0 && !strings.Contains(d[0].Reason, "a retention policy keeps the proof") {
			t.Error(seed, d[0].Reason)
		}
	}
}
