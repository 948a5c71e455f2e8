package cases

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// Eight processes ingest into one topic on a real S3 server. At the same time, two processes
// compact it, and one prints its status. A process that exits with 4 or 5 runs again. In the
// end the topic has each message once, in the order of its producer. The versions that the
// processes have printed are consistent with one sequence of commits.
func TestACrowdLosesNothing(t *testing.T) {
	const ingesters, compactors, rounds, perRound = 8, 2, 2, 50
	store := "folder"
	if tier.IsSecond(t) {
		store = "s3"
	}
	w := newProgramsOn(t, store)
	w.run("", "compact", "create", "crowd")
	c := &crowd{programs: w, begin: time.Now(), made: map[int64]bool{}}

	var wg sync.WaitGroup
	for i := range ingesters {
		wg.Go(func() {
			for round := range rounds {
				var lines strings.Builder
				for n := range perRound {
					seq := round*perRound + n
					fmt.Fprintf(&lines, `{"key":"%d-%d","value":"%d","producer":"p%d","sequence":"%d"}`+"\n", i, seq, seq, i, seq)
				}
				c.do(lines.String(), "ingest", "crowd", "-o", "json")
			}
		})
	}
	for range compactors {
		wg.Go(func() {
			for range rounds {
				c.do("", "run", "crowd", "-o", "json")
			}
		})
	}
	wg.Go(func() {
		for range rounds * 2 {
			c.do("", "status", "crowd", "-o", "json")
		}
	})
	wg.Wait()
	c.do("", "run", "crowd", "-o", "json")
	w.run("", "compact", "verify", "crowd")

	next := int64(0)
	for line := range strings.Lines(w.run("", "reader", "versions", "crowd", "-o", "ndjson")) {
		var v struct {
			Version int64 `json:",string"`
		}
		if err := json.Unmarshal([]byte(line), &v); err != nil || v.Version != next {
			t.Fatalf("version %d comes after %d, %v", v.Version, next-1, err)
		}
		next++
	}
	for _, a := range c.finished {
		for _, b := range c.finished {
			if a.ended < b.began && (b.version < a.version || b.version == a.version && b.made) {
				t.Errorf("%+v began after %+v had ended, but its version is not newer", b, a)
			}
		}
	}
	for _, view := range []string{"--compacted=false", "--compacted"} { // all keys differ
		got := map[string]int{}
		for line := range strings.Lines(w.run("", "reader", "read", "crowd", view, "-o", "ndjson", "--fields", "producer,sequence")) {
			var m struct{ Producer, Sequence string }
			if err := json.Unmarshal([]byte(line), &m); err != nil {
				t.Fatal(err)
			}
			if m.Sequence != fmt.Sprint(got[m.Producer]) {
				t.Errorf("%s: sequence %s of %s comes after %d messages", view, m.Sequence, m.Producer, got[m.Producer])
			}
			got[m.Producer]++
		}
		for i := range ingesters {
			if n := got[fmt.Sprint("p", i)]; n != rounds*perRound {
				t.Errorf("%s: producer %d has %d messages, want %d", view, i, n, rounds*perRound)
			}
		}
	}
}

// crowd runs processes and records the versions that they print.
type crowd struct {
	*programs
	begin time.Time

	mu       sync.Mutex
	finished []process
	made     map[int64]bool // versions that a process reported as its own
}

// process is a process that made a version, or read the newest one.
type process struct {
	command      string
	version      int64
	made         bool
	began, ended time.Duration
}

// do runs a command until it succeeds.
func (c *crowd) do(stdin string, args ...string) {
	for range 50 {
		began := time.Since(c.begin)
		r := try(c.t, c.env, stdin, append([]string{"compact"}, args...)...)
		if r.code == 4 || r.code == 5 {
			continue
		}
		var answer struct{ State, Version string }
		if err := json.Unmarshal([]byte(r.out), &answer); r.code != 0 || err != nil {
			c.t.Errorf("%s: exit %d, %v: %s", args[0], r.code, err, r.err)
			return
		}
		version, err := strconv.ParseInt(answer.Version, 10, 64)
		if err != nil {
			c.t.Errorf("%s printed the version %q", args[0], answer.Version)
		}
		p := process{args[0], version, answer.State == "ingested" || answer.State == "compacted", began, time.Since(c.begin)}
		c.mu.Lock()
		defer c.mu.Unlock()
		if p.made && c.made[version] {
			c.t.Errorf("two processes made version %d", version)
		}
		if p.made {
			c.made[version] = true
		} else if answer.State != "" {
			return // the process may have read the version long before it ended
		}
		c.finished = append(c.finished, p)
		return
	}
	c.t.Errorf("%s never succeeded", args[0])
}
