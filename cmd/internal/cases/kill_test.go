package cases

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

var (
	folderKills = flag.Int("kills", 20, "number of processes to kill that use a folder")
	s3Kills     = flag.Int("s3kills", 5, "number of processes to kill that use an S3 server")
	killSeed    = flag.Uint64("killseed", 1, "seed of the commands and of the times of their kills")
)

// The test kills commands with SIGKILL at random times, and checks the topic after each kill:
// it has all acknowledged messages, each message once and in order, and compact verify finds
// no damage. To kill more commands:
//
//	go test ./cmd/internal/cases -run Killed -timeout 0 -kills 1000 -s3kills 200
//
// A seed repeats the commands and their input. It does not repeat the exact times of the kills,
// which depend on the machine.
func TestAKilledCommandLosesNothing(t *testing.T) {
	tier.Slow(t)
	for _, c := range []struct {
		kind string
		n    int
	}{{"folder", *folderKills}, {"s3", *s3Kills}} {
		t.Run(c.kind, func(t *testing.T) {
			v := &victim{
				programs: newProgramsOn(t, c.kind), rng: rand.New(rand.NewPCG(*killSeed, 0)),
				took: map[string]time.Duration{}, counts: map[string]int{},
			}
			for v.killed < c.n && !t.Failed() {
				v.testTopic(min(c.n, v.killed+40))
			}
			t.Logf("seed %d: %d killed, %v", *killSeed, v.killed, v.counts)
		})
	}
}

// victim is a topic whose commands are killed.
type victim struct {
	*programs
	rng    *rand.Rand
	killed int
	counts map[string]int
	took   map[string]time.Duration // estimated duration of each command

	sent, acked int // number of messages that an ingest has got, and that one has acknowledged
}

// testTopic creates a topic, kills commands on it until their number is maxKills, and deletes
// the topic.
func (v *victim) testTopic(maxKills int) {
	v.sent, v.acked = 0, 0
	v.run("", "compact", "create", "killed", "--set", "segment_bytes=1KiB", "--set", "batch_bytes=1KiB", "--set", "retention=0s")
	for v.killed < maxKills && !v.t.Failed() {
		switch n := v.rng.IntN(10); {
		case n < 4:
			v.ingest(true)
		case n < 7:
			v.tryToKill("", "run", "killed")
		case n < 9:
			v.tryToKill("", "gc", "killed", "--keep-age", "0s")
		default:
			v.tryToKill("", "trim", "killed")
		}
		v.check()
	}
	v.ingest(false)
	for _, args := range [][]string{{"run", "killed"}, {"trim", "killed"}, {"gc", "killed", "--keep-age", "0s"}} {
		v.run("", append([]string{"compact"}, args...)...)
	}
	v.check()
	// If the delete was killed, the topic still exists, or it is deleted.
	v.tryToKill("", "delete", "killed")
	if r := try(v.t, v.env, "", "compact", "delete", "killed"); r.code != 0 && r.code != 3 {
		v.t.Errorf("delete: exit %d: %s", r.code, r.err)
	}
}

// Each ingest gets some messages that the topic already has, and some new ones.
const again, more = 5, 30

// ingest runs an ingest, and may kill it.
func (v *victim) ingest(mayBeKilled bool) {
	from := max(0, v.acked-again)
	v.sent = max(v.sent, v.acked+more)
	var lines strings.Builder
	for n := from; n < v.sent; n++ {
		key := fmt.Sprint("k", n)
		if n%3 == 2 {
			key = "hot"
		}
		fmt.Fprintf(&lines, `{"key":%q,"value":"%d %s","producer":"p","sequence":"%d"}`+"\n", key, n, strings.Repeat("x", 90), n)
	}
	if !mayBeKilled {
		v.run(lines.String(), "compact", "ingest", "killed")
	} else if !v.tryToKill(lines.String(), "ingest", "killed") {
		return
	}
	v.acked = v.sent
}

// tryToKill runs a command, and kills it after a random time. It returns true if the command
// was complete before.
func (v *victim) tryToKill(stdin string, args ...string) (done bool) {
	name := args[0]
	usual := v.took[name]
	if usual == 0 {
		usual = 100 * time.Millisecond
	}
	begin := time.Now()
	ctx, cancel := context.WithTimeout(v.t.Context(), usual/5+time.Duration(v.rng.Int64N(int64(usual))))
	defer cancel()
	r := tryUntil(ctx, v.t, v.env, stdin, append([]string{"compact"}, args...)...)
	switch {
	case r.code == 0:
		v.took[name] = (usual + time.Since(begin)) / 2 // so about half of the commands are killed
		v.counts[name+" done"]++
		return true
	case r.code == -1 && ctx.Err() != nil:
		v.took[name] = usual + usual/10
		v.killed++
		v.counts[name+" killed"]++
	default:
		v.t.Errorf("%q: exit %d: %s", args, r.code, r.err)
	}
	return false
}

// check checks the messages of the topic.
func (v *victim) check() {
	v.run("", "compact", "verify", "killed")
	got := map[string]int{}
	last, hot := -1, -1
	for line := range strings.Lines(v.run("", "reader", "read", "killed", "--compacted", "-o", "ndjson", "--fields", "key,sequence")) {
		var m struct {
			Key      string
			Sequence int `json:",string"`
		}
		if err := json.Unmarshal([]byte(line), &m); err != nil {
			v.t.Fatal(err)
		}
		if m.Sequence <= last {
			v.t.Errorf("%d comes after %d", m.Sequence, last)
		}
		last = m.Sequence
		if m.Key == "hot" {
			hot = m.Sequence
			continue
		}
		if got[m.Key]++; m.Key != fmt.Sprint("k", m.Sequence) {
			v.t.Errorf("key %s has sequence %d", m.Key, m.Sequence)
		}
	}
	if last < v.acked-1 || last >= v.sent {
		v.t.Errorf("the last message is %d; %d were acknowledged, and %d sent", last, v.acked, v.sent)
	}
	for n := range last + 1 {
		if key := fmt.Sprint("k", n); n%3 != 2 && got[key] != 1 {
			v.t.Errorf("message %d of %d exists %d times", n, last+1, got[key])
		}
	}
	if want := last - (last+1)%3; want >= 2 && hot != want {
		v.t.Errorf("the key hot has message %d, want %d", hot, want)
	}
}
