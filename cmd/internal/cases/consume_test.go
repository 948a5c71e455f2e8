package cases

import (
	"bufio"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/internal/test/warm"
)

var kills = flag.Int("consume.kills", 4, "how often the test kills reader consume")

// programs runs the programs on one store.
type programs struct {
	t   *testing.T
	env []string
}

func newPrograms(t *testing.T) *programs {
	return &programs{t, append(os.Environ(), "LEDGERFOLD_STORE="+t.TempDir())}
}

// newProgramsOn returns programs that use a store of this kind: "folder", or "s3" or "minio",
// which are two clients of the same real S3 server.
func newProgramsOn(t *testing.T, kind string) *programs {
	p := newPrograms(t)
	if kind == "folder" {
		return p
	}
	server := peers.S3(t)
	p.env = append(p.env, server.Env()...)
	if kind == "minio" {
		p.env = append(p.env, "LEDGERFOLD_STORE="+server.MinioURL())
	}
	return p
}

func (p *programs) command(words ...string) *exec.Cmd {
	cmd := exec.Command(words[0], words[1:]...)
	cmd.Env = p.env
	return cmd
}

func (p *programs) run(stdin string, words ...string) string {
	p.t.Helper()
	cmd := exec.Command(warm.Program(words[0]), words[1:]...)
	cmd.Env, cmd.Stdin = p.env, strings.NewReader(stdin)
	var errs strings.Builder
	cmd.Stderr = &errs
	out, err := cmd.Output()
	if err != nil {
		p.t.Fatalf("%q: %v\n%s", words, err, errs.String())
	}
	return string(out)
}

// consumer is a process of reader consume. Its workers print each message before they answer.
type consumer struct {
	t       *testing.T
	cmd     *exec.Cmd
	log     *bufio.Scanner // standard error, with the lines that the workers print
	handled []string       // ids of messages, in order
	last    map[string]int // the last entry of each key
}

func (p *programs) consume(words ...string) *consumer {
	p.t.Helper()
	worker := `while read -r line; do echo "got $line"; case "$line" in *bad*) echo "reject it is bad";; *) echo ok;; esac; done`
	c := &consumer{t: p.t, last: map[string]int{}}
	c.cmd = p.command(append([]string{"reader", "consume", "orders", "--group", "g", "--workers", "3", "--exec", worker}, words...)...)
	stderr, err := c.cmd.StderrPipe()
	if err == nil {
		err = c.cmd.Start()
	}
	if err != nil {
		p.t.Fatal(err)
	}
	c.log = bufio.NewScanner(stderr)
	return c
}

// await reads n messages from the log, or all if n is negative, and checks that those of a
// key are in order. It returns false if the process has ended before.
func (c *consumer) await(n int) bool {
	for ; n != 0 && c.log.Scan(); n-- {
		text, ok := strings.CutPrefix(c.log.Text(), "got ")
		if !ok {
			c.t.Errorf("unexpected log line %q", c.log.Text())
			continue
		}
		var m struct{ ID, Key string }
		if err := json.Unmarshal([]byte(text), &m); err != nil {
			c.t.Fatalf("%q: %v", text, err)
		}
		var entry int
		if _, err := fmt.Sscanf(m.ID, "0:%d", &entry); err != nil {
			c.t.Fatal(err)
		}
		if last, ok := c.last[m.Key]; ok && last >= entry {
			c.t.Errorf("%s of key %s comes after 0:%d", m.ID, m.Key, last)
		}
		c.last[m.Key] = entry
		c.handled = append(c.handled, m.ID)
	}
	return n == 0
}

// The test kills reader consume several times at random points. In the end each message was
// processed, each rejected message is a dead letter, and the group has read all messages. Each
// process gets the messages of a key in order.
func TestAKilledConsumerLosesNothing(t *testing.T) {
	tier.Slow(t)
	const messages = 300
	rng := rand.New(rand.NewPCG(*killSeed, 0))
	p := newPrograms(t)
	var lines strings.Builder
	for i := range messages {
		value := "good"
		if i%10 == 7 {
			value = "bad"
		}
		fmt.Fprintf(&lines, `{"key":"k%d","value":%q}`+"\n", i%29, value)
	}
	p.run("", "compact", "create", "orders")
	p.run(lines.String(), "compact", "ingest", "orders")

	handled := map[string]int{}
	count := func(c *consumer) {
		for _, id := range c.handled {
			handled[id]++
		}
	}
	killed := 0
	for killed < *kills {
		c := p.consume("--save-interval", "5ms", "--look-ahead", fmt.Sprint(5+rng.IntN(50)))
		if !c.await(1 + rng.IntN(1+messages/max(4, *kills))) {
			_ = c.cmd.Wait()
			count(c)
			break // all messages are finished
		}
		if err := c.cmd.Process.Kill(); err != nil {
			t.Fatal(err)
		}
		killed++
		c.await(-1)
		_ = c.cmd.Wait()
		count(c)
	}
	c := p.consume()
	c.await(-1)
	if err := c.cmd.Wait(); err != nil {
		t.Fatalf("-killseed=%d: the last process: %v", *killSeed, err)
	}
	count(c)
	twice := 0
	for i := range messages {
		switch n := handled[fmt.Sprintf("0:%d", i)]; {
		case n == 0:
			t.Errorf("-killseed=%d: 0:%d was not processed", *killSeed, i)
		case n > 1:
			twice++
		}
	}
	letters := map[string]bool{}
	for line := range strings.Lines(p.run("", "reader", "dlq", "list", "orders")) {
		var l struct{ Position, Reason, Payload string }
		if err := json.Unmarshal([]byte(line), &l); err != nil || l.Reason != "rejected" || l.Payload != "present" || letters[l.Position] {
			t.Errorf("dead letter %s: %v", line, err)
		}
		letters[l.Position] = true
	}
	if len(letters) != messages/10 {
		t.Errorf("-killseed=%d: %d messages are dead letters, want %d", *killSeed, len(letters), messages/10)
	}
	if out := p.run("", "reader", "consume", "orders", "--group", "g", "--exec", "false"); !strings.Contains(out, `"finished":0,`) || !strings.Contains(out, `"unfinished":0,"through":"0:299"`) {
		t.Errorf("the group has not finished all messages: %s", out)
	}
	t.Logf("killed %d times; %d of %d messages were processed more than once", killed, twice, messages)
}

// After a signal, a consumer saves its progress and ends. timeout(1) sends the signal twice.
func TestASignalLeavesAConsumerWhereItIs(t *testing.T) {
	p := newPrograms(t)
	p.run("", "compact", "create", "orders")
	p.run(strings.Repeat(`{"key":"k","value":"v"}`+"\n", 20), "compact", "ingest", "orders")
	c := p.consume("--follow", "--save-interval", "1h")
	c.await(20)
	for range 2 {
		if err := c.cmd.Process.Signal(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
	}
	for c.log.Scan() {
		if !strings.Contains(c.log.Text(), "signal") && !strings.HasPrefix(c.log.Text(), "  ") {
			t.Errorf("unexpected log line %q", c.log.Text())
		}
	}
	_ = c.cmd.Wait()
	if got := c.cmd.ProcessState.ExitCode(); got != 143 {
		t.Errorf("exit %d, want 143", got)
	}
	c = p.consume()
	c.await(-1)
	_ = c.cmd.Wait()
	if len(c.handled) > 1 { // the worker may not have answered the last message
		t.Errorf("processed again: %v", c.handled)
	}
}

// If two processes consume as the same group, the later one continues, and the earlier one
// stops with exit code 5.
func TestTheLaterOfTwoConsumersWins(t *testing.T) {
	tier.Slow(t)
	p := newPrograms(t)
	p.run("", "compact", "create", "orders")
	p.run(strings.Repeat(`{"key":"k","value":"v"}`+"\n", 20), "compact", "ingest", "orders")
	first := p.consume("--follow", "--save-interval", "1ms")
	first.await(20)
	second := p.consume()
	second.await(-1)
	if err := second.cmd.Wait(); err != nil {
		t.Errorf("the second process: %v", err)
	}
	// The first process notices it when it saves its progress.
	p.run(`{"key":"k","value":"v"}`+"\n", "compact", "ingest", "orders")
	var log strings.Builder
	for first.log.Scan() {
		log.WriteString(first.log.Text() + "\n")
	}
	_ = first.cmd.Wait()
	if got := first.cmd.ProcessState.ExitCode(); got != 5 || !strings.Contains(log.String(), "taken over") {
		t.Errorf("the first process: exit %d, want 5\n%s", got, log.String())
	}
}
