package cases

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/internal/util/shell"
)

// eventFolder is a sync of a folder with change events.
type eventFolder struct {
	*testing.T
	dir, file string
	files     int
}

func newEventFolder(t *testing.T) *eventFolder {
	f := &eventFolder{T: t, dir: t.TempDir()}
	f.file = filepath.Join(f.dir, "sync.yaml")
	f.write("sync.yaml", "sources: [{topic: t, from: in, format: debezium}]")
	return f
}

func (f *eventFolder) write(name, text string) {
	name = filepath.Join(f.dir, name)
	if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
		f.Fatal(err)
	}
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		f.Fatal(err)
	}
}

// send adds a file with events, each of which is its op, its source.snapshot, its key and its row.
func (f *eventFolder) send(events ...string) {
	var lines strings.Builder
	for _, event := range events {
		words := strings.Fields(event)
		fmt.Fprintf(&lines, `{"key":%s,"value":{"op":%q,"after":%s,"source":{"snapshot":%q}}}`+"\n", words[2], words[0], words[3], words[1])
	}
	f.files++
	f.write(fmt.Sprintf("in/%d.json", f.files), lines.String())
}

// expect runs a command, checks its exit code and a part of its output, and returns what it has printed.
func (f *eventFolder) expect(code int, text string, words ...string) string {
	f.Helper()
	r := try(f.T, []string{"LEDGERFOLD_STORE=" + filepath.Join(f.dir, "store")}, "", words...)
	if r.code != code || !strings.Contains(r.out+r.err, text) {
		f.Fatalf("%q: got %v, want exit code %d and %q", words, r, code, text)
	}
	return r.out
}

// has checks that the topic has the rows with some values of the column v, and no doubt.
func (f *eventFolder) has(want ...string) {
	f.Helper()
	var got []string
	for line := range strings.Lines(f.expect(0, "", "reader", "read", "t", "--latest")) {
		_, value, _ := strings.Cut(strings.ReplaceAll(line, `\`, ""), `"v":"`)
		value, _, _ = strings.Cut(value, `"`)
		got = append(got, value)
	}
	slices.Sort(got)
	if status := f.expect(0, "", "compact", "status", "t"); !slices.Equal(got, want) || strings.Contains(status, "suspect") {
		f.Fatalf("got the rows %q, want %q\n%s", got, want, status)
	}
}

func TestAResyncRekeysTheRowsAndKeepsThemErased(t *testing.T) {
	tier.Slow(t)
	f := newEventFolder(t)
	f.send(`r first {"id":1} {"id":1,"v":"a"}`, `r true {"id":2} {"id":2,"v":"b"}`, `r true {"id":3} {"id":3,"v":"c"}`, `r last {"id":4} {"id":4,"v":"d"}`)
	f.expect(0, "", "compact", "sync", f.file)
	f.expect(0, "", "compact", "erase", "t", "--key", `{"id":4}`)
	f.send(`u false {"no":1} {"no":1,"v":"new"}`)
	f.expect(6, "`compact repair t --sync "+shell.Quote(f.file)+"`", "compact", "sync", f.file)
	f.expect(0, `"rekeyed":3`, "compact", "sync", f.file, "--resync", "t")
	f.has("b", "c", "new")

	// The source has this row only under its old key.
	f.expect(0, "", "compact", "erase", "t", "--key", `{"no":2}`)
	f.expect(0, "", "compact", "sync", f.file, "--resync", "t")
	f.send(`d false {"no":3} null`)
	f.expect(0, "", "compact", "sync", f.file)
	f.has("new")
}

func TestALostValueStaysADoubtWhenItsRowIsRekeyed(t *testing.T) {
	f := newEventFolder(t)
	f.send(`u false {"id":1} {"id":1,"v":"a","doc":"__debezium_unavailable_value"}`)
	f.expect(0, "lost_value", "compact", "sync", f.file)
	f.send(`c false {"id":"2"} {"id":"2","v":"b","doc":"y"}`)
	f.expect(0, "lost_value", "compact", "sync", f.file, "--resync", "t")
	f.send(`r first {"id":"1"} {"id":"1","v":"a","doc":"x"}`, `r last {"id":"2"} {"id":"2","v":"b","doc":"y"}`)
	f.expect(0, "", "compact", "sync", f.file)
	f.has("a", "b")
}

func TestAResyncKeepsARowThatWasErasedAndSentAgainAndRekeyed(t *testing.T) {
	f := newEventFolder(t)
	f.send(`r first {"id":1} {"id":1,"v":"a"}`, `r true {"id":2} {"id":2,"v":"b"}`, `r last {"id":3} {"id":3,"v":"c"}`)
	f.expect(0, "", "compact", "sync", f.file)
	f.expect(0, "", "compact", "erase", "t", "--key", `{"id":1}`)
	f.send(`u false {"id":1} {"id":1,"v":"again"}`, `u false {"no":2} {"no":2,"v":"new"}`)
	f.expect(0, "", "compact", "sync", f.file, "--resync", "t")
	f.expect(0, `"unchanged":3`, "compact", "sync", f.file, "--resync", "t")
	f.has("again", "c", "new")
}

func TestAResyncReplacesTheRowsOnlyAfterACompleteSnapshot(t *testing.T) {
	tier.Slow(t)
	f := newEventFolder(t)
	f.send(`r first {"at":1} {"at":1,"v":"a"}`, `r true {"at":2} {"at":2,"v":"b"}`, `r last {"at":3} {"at":3,"v":"c"}`)
	f.expect(0, "", "compact", "sync", f.file)
	for _, event := range []string{`d false {"at":"T3"} null`, `r first {"at":"T1"} {"at":"T1","v":"A"}`} {
		f.send(event)
		f.expect(6, "compact repair t", "compact", "sync", f.file)
		f.expect(6, "blocking snapshot", "compact", "sync", f.file, "--resync", "t")
		f.expect(0, "", "reader", "get", "t", `{"at":2}`)
	}
	f.send(`r last {"at":"T2"} {"at":"T2","v":"B"}`)
	f.expect(0, "", "compact", "sync", f.file, "--resync", "t")
	f.has("A", "B")
	f.send(`d false {"at":"T1"} null`)
	f.expect(0, "", "compact", "sync", f.file)
	f.has("B")
}

func TestAnErasureFindsARowUnderAllItsKeys(t *testing.T) {
	f := newEventFolder(t)
	f.write("sync.yaml", "sources: [{topic: t, from: in, format: debezium, on-key-change: rekey}]")
	f.send(`c false {"id":1} {"id":1,"v":"a"}`, `c false {"id":2} {"id":2,"v":"b"}`, `c false {"id":3} {"id":3,"v":"c"}`, `c false {"id":4} {"id":4,"v":"d"}`)
	f.send(`c false {"no":5} {"no":5,"v":"e"}`, `c false {"nr":6} {"nr":6,"v":"f"}`)
	f.send(`d false {"nr":3} null`, `c false {"nr":3} {"nr":3,"v":"other"}`)
	f.expect(0, "", "compact", "sync", f.file)

	f.expect(0, "", "compact", "erase", "t", "--key", `{"id":1}`, "--key", `{"nr":2}`)
	if log := f.expect(0, "", "reader", "read", "t"); strings.Contains(log, `\":1`) || strings.Contains(log, `\":2`) || !strings.Contains(log, `\":4`) {
		t.Errorf("the log after the erasure:\n%s", log)
	}
	f.expect(4, `--key '{"nr":3}' --both-keys`, "compact", "erase", "t", "--key", `{"id":3}`)
	f.has("d", "e", "f", "other")
	f.expect(0, "", "compact", "sync", f.file, "--resync", "t")
	f.has("d", "e", "f", "other")
}
