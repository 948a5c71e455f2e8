package broker_test

import (
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/drivers"
	"github.com/ledgerfold/ledgerfold/internal/source/sourcetest"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

func TestRealTopicsKeepTheContract(t *testing.T) {
	peers.Pulsar(t)
	for name, c := range map[string]struct {
		partitions int
		option     string
	}{
		"without partitions": {0, ""},
		"one partition":      {2, "partition=1"},
		"merged partitions":  {2, "merge-partitions"},
	} {
		t.Run(name, func(t *testing.T) {
			if c.option == "partition=1" { // a partition is read like a topic without any
				tier.Third(t)
			}
			sourcetest.Run(t, func(t *testing.T) sourcetest.System {
				return realSystem(newMirror(t, c.partitions), c.option)
			})
		})
	}
}

// realSystem writes to the last partition only, because the contract asks for one order of all records. It has no
// Replace: a topic that is created again has higher ids and looks like a trimmed one, which is a doubt and no error.
func realSystem(m *mirror, option string) sourcetest.System {
	options := source.Options{From: m.from()}
	if option != "" {
		m.must(drivers.Assign(&options, option))
	}
	to := m.logs()[max(m.partitions-1, 0)]
	send := func(keys []string) {
		var messages []peers.PulsarMessage
		for _, key := range keys {
			messages = append(messages, peers.PulsarMessage{Key: []byte(key), Value: []byte("v")})
		}
		to.Produce(peers.PulsarSend{Messages: messages, Batch: 2})
	}
	return sourcetest.System{Driver: drivers.For(&options), Options: options, Append: send}
}
