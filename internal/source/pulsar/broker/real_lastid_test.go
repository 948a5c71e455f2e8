package broker_test

import (
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// An import reads up to the last message id, and the broker derives that id from how the topic ends. Each ending is tried
// as the first import and as a later one, and the topic must continue behind it.
func TestRealImportsEndHoweverTheTopicEnds(t *testing.T) {
	peers.Pulsar(t)
	commit := func(m *mirror) { m.source.Commit("x") }
	for name, c := range map[string]struct {
		write    func(*mirror)
		want     string
		proceed  func(*mirror) // may be nil
		wantThen string        // after proceed and one more message
	}{
		"a commit marker": {
			write: func(m *mirror) { m.send("a=1"); m.produceIn("x", "b=2"); commit(m) },
			want:  "a=1 b=2", wantThen: "a=1 b=2 z=9",
		},
		"an aborted transaction": {
			write: func(m *mirror) { m.send("a=1"); m.produceIn("x", "b=2"); m.source.Abort("x") },
			want:  "a=1", wantThen: "a=1 z=9",
		},
		"an open transaction": {
			write: func(m *mirror) { m.send("a=1"); m.produceIn("x", "b=2"); m.send("c=3") },
			want:  "a=1", proceed: commit, wantThen: "a=1 b=2 c=3 z=9",
		},
		"a delayed message": {
			write: func(m *mirror) {
				m.source.Produce(peers.PulsarSend{Messages: []peers.PulsarMessage{{Key: []byte("a"), Value: []byte("1"), DelaySeconds: 3600}}})
			},
			want: "a=1", wantThen: "a=1 z=9",
		},
		"a batch": {
			write: func(m *mirror) { m.source.Produce(peers.PulsarSend{Messages: written("a=1 b=2 c=3"), Batch: 3}) },
			want:  "a=1 b=2 c=3", wantThen: "a=1 b=2 c=3 z=9",
		},
		"an empty ledger": {
			write: func(m *mirror) { m.send("a=1"); m.source.Unload() },
			want:  "a=1", wantThen: "a=1 z=9",
		},
		"nothing": {
			write: func(*mirror) {}, wantThen: "z=9",
		},
		"only an aborted transaction": {
			write: func(m *mirror) { m.produceIn("x", "a=1"); m.source.Abort("x") }, wantThen: "z=9",
		},
		"only an open transaction": {
			write: func(m *mirror) { m.produceIn("x", "a=1") }, proceed: commit, wantThen: "a=1 z=9",
		},
	} {
		for when, isLater := range map[string]bool{"first": false, "later": true} {
			t.Run(name+"/"+when, func(t *testing.T) {
				m := newMirror(t, 0)
				if isLater {
					m.ingest()
				}
				c.write(m)
				for range 2 {
					m.ingest()
					m.has(c.want)
				}
				if c.proceed != nil {
					c.proceed(m)
				}
				m.send("z=9")
				m.ingest()
				m.has(c.wantThen)
				m.equalsReader()
			})
		}
	}
}

func TestRealImportsEndOnATopicThatIsTrimmedToNothing(t *testing.T) {
	m := newMirror(t, 0)
	m.send("a=1 b=2")
	m.ingest()
	m.source.Trim()
	if left := m.source.Read(); len(left) > 0 {
		t.Fatalf("the trim has left %d messages", len(left))
	}
	m.ingest()
	m.has("a=1 b=2")
	m.send("c=3")
	m.ingest()
	m.has("a=1 b=2 c=3")
}

func TestRealFirstImportsOfATopicThatIsTrimmedToNothingDoubtOnlyItsBeginning(t *testing.T) {
	m := newMirror(t, 0)
	m.send("a=1 b=2")
	m.source.Trim()
	for _, list := range []string{"", "", "c=3"} {
		m.send(list)
		_, err := m.try()
		m.must(err)
		m.has(list)
		m.hasDoubts(manifest.DoubtBeginning)
	}
}
