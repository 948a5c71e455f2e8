// Package tape lets the first tier run whole cycles against a database without its server. It records what a real server has
// answered in a test, and replays that.
//
// A test takes steps: it changes or reads the database through [Step]. Between two steps the database stays the same, so a
// request of the product always gets the same reply, in whatever order and on whatever connection it comes. That holds only
// for sources that change nothing in the database, so not for a replication slot.
//
// A request that was not recorded is logged, and ends its connection. CONTRIBUTING.md says how to record again.
package tape

import (
	"bytes"
	"crypto/sha256"
	"encoding/gob"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/klauspost/compress/zstd"
)

var isRecording = flag.Bool("record", false, "record the replies of real servers again; see internal/test/tape")

// IsRecording reports whether the test must start a real server.
func IsRecording() bool { return *isRecording }

// File has the tapes of the subtests of one test.
type File struct {
	mutex   sync.Mutex
	replies map[string][]byte // see Tape.key
}

// Open reads a file. A recording starts with an empty one, and writes it once the test has passed.
func Open(t *testing.T, name string) *File {
	t.Helper()
	f := &File{replies: make(map[string][]byte)}
	if IsRecording() {
		if strings.Contains(flag.Lookup("test.run").Value.String(), "/") || flag.Lookup("test.skip").Value.String() != "" {
			t.Fatal("a recording replaces the whole file, so it must run all subtests")
		}
		t.Cleanup(func() {
			if !t.Failed() && !t.Skipped() {
				must(t, f.write(name))
			}
		})
		return f
	}
	must(t, f.read(name))
	return f
}

func (f *File) read(name string) error {
	packed, err := os.ReadFile(name)
	if err != nil {
		return err
	}
	plain, err := zstd.DecodeTo(nil, packed)
	if err != nil {
		return err
	}
	return gob.NewDecoder(bytes.NewReader(plain)).Decode(&f.replies)
}

func (f *File) write(name string) error {
	var plain bytes.Buffer
	if err := gob.NewEncoder(&plain).Encode(f.replies); err != nil {
		return err
	}
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedBestCompression))
	if err != nil {
		return err
	}
	return os.WriteFile(name, encoder.EncodeAll(plain.Bytes(), nil), 0o644)
}

// Tape has the replies to one subtest. It is safe for concurrent use.
type Tape struct {
	t    *testing.T
	file *File
	step int // guarded by the mutex of the file
}

// Tape returns that of a subtest, by its name.
func (f *File) Tape(t *testing.T) *Tape { return &Tape{t: t, file: f} }

// Step returns the result of the test's own statement, which must survive JSON. Only a recording calls run.
func Step[T any](tape *Tape, statement string, run func() T) (result T) {
	tape.t.Helper()
	tape.file.mutex.Lock()
	tape.step++
	tape.file.mutex.Unlock()

	key := tape.key(0, []byte(statement))
	if IsRecording() {
		encoded, err := json.Marshal(run())
		must(tape.t, err)
		tape.keep(key, encoded)
	}
	encoded, isKnown := tape.reply(key, []byte(statement))
	if !isKnown {
		tape.t.FailNow()
	}
	must(tape.t, json.Unmarshal(encoded, &result))
	return result
}

func (tape *Tape) currentStep() int {
	tape.file.mutex.Lock()
	defer tape.file.mutex.Unlock()
	return tape.step
}

// key identifies a request. It includes the step in which the connection was opened, whose snapshot that may still see.
func (tape *Tape) key(openedIn int, request []byte) string {
	sum := sha256.Sum256(fmt.Append(nil, tape.t.Name(), " ", openedIn, tape.currentStep(), request))
	return string(sum[:6])
}

// keep stores the first reply to a request, or the rest of one that its client has not read to the end.
func (tape *Tape) keep(key string, reply []byte) {
	tape.file.mutex.Lock()
	defer tape.file.mutex.Unlock()
	if bytes.HasPrefix(reply, tape.file.replies[key]) {
		tape.file.replies[key] = reply
	}
}

// reply only logs that it has none, because a client can open a connection that it never needs, such as one to cancel a query.
func (tape *Tape) reply(key string, request []byte) (reply []byte, isKnown bool) {
	tape.file.mutex.Lock()
	defer tape.file.mutex.Unlock()
	reply, isKnown = tape.file.replies[key]
	if !isKnown {
		tape.t.Logf("step %d has no recorded reply to %.400q; CONTRIBUTING.md says how to record again", tape.step, request)
	}
	return reply, isKnown
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
