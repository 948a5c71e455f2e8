// Package testtopic makes topics for tests: in memory, with a clock that the test
// sets, and with ids that count up, so that a test does the same each time.
//
//	t := testtopic.New(tb, "segment_bytes=1KiB")
//	t.Add("3:0 a=1", "3:1 b=2", "3:2 a")     // one input; "3:2 a" deletes a
//	t.Now = t.Now.Add(time.Hour)
//	_, err := compactor.Run(ctx, t.Topic, ...)
//	t.Want(t.Compacted(), "3:1 b=2", "3:2 a")
//
// What the topic must contain after random inputs, package model says. This
// package imports ingest, and no other package of that floor, so the tests inside of
// compactor and readerlib can import it.
package testtopic

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/test/model"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Name is the name of every topic of this package.
const Name = "orders"

// Start is what the clock shows at first.
var Start = time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)

// TB is a *testing.T or a *rapid.T.
type TB interface {
	Helper()
	Fatalf(format string, args ...any)
}

// Topic is a topic of a test. Its methods end the test if they fail.
type Topic struct {
	TB
	*manifest.Topic
	Store *mem.Store
	Now   time.Time // what the clock shows

	ids       atomic.Int64
	nodeBytes int
}

// New makes an empty topic. Settings are given as in "segment_bytes=1KiB"; data is
// not compressed unless they say so.
func New(tb TB, settings ...string) *Topic {
	tb.Helper()
	t := &Topic{TB: tb, Store: new(mem.Store), Now: Start}
	s := manifest.DefaultSettings()
	s.Compression = segments.CompressionNone // most of the time would go there
	for _, assignment := range settings {
		var err error
		s, err = s.With(assignment)
		t.Must(err)
	}
	var err error
	t.Topic, err = manifest.Create(context.Background(), t.Store, manifest.NewTopic{
		Name: Name, Settings: s, Secret: [segments.SecretBytes]byte{1},
	}, t.Env())
	t.Must(err)
	return t
}

// Env has the clock and the ids of the topic.
func (t *Topic) Env() manifest.Env {
	return manifest.Env{Now: func() time.Time { return t.Now }, NewID: t.NewID, Pause: pause, Sleep: noSleep, NodeBytes: t.nodeBytes}
}

// SmallNodes makes the lists of later versions have many small nodes, as those of a large
// topic have.
func (t *Topic) SmallNodes() {
	t.Helper()
	t.nodeBytes = 2 << 10
	t.Topic = t.Through(t.Store)
}

// pause lets a commit be tried ten times, and does not wait.
func pause(ctx context.Context, n int) error {
	if n > 10 {
		return errors.New("tried often enough")
	}
	return ctx.Err()
}

// noSleep is a Sleep that does not wait.
func noSleep(ctx context.Context, _ time.Duration) error { return ctx.Err() }

// NewID returns the next id.
func (t *Topic) NewID() string {
	return fmt.Sprintf("%026d", t.ids.Add(1))
}

// Must fails the test if there is an error.
func (t *Topic) Must(err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("%v", err)
	}
}

// Through opens the topic by way of another store, such as one that counts
// requests or lets them fail.
func (t *Topic) Through(s objstore.Store) *manifest.Topic {
	t.Helper()
	topic, err := manifest.Open(context.Background(), s, Name, t.Env())
	t.Must(err)
	return topic
}

// Head returns the newest version.
func (t *Topic) Head() *manifest.Manifest {
	t.Helper()
	m, err := t.Latest(context.Background())
	t.Must(err)
	return m
}

// Apply commits an edit.
func (t *Topic) Apply(e manifest.Edit) *manifest.Manifest {
	t.Helper()
	m, err := t.Commit(context.Background(), manifest.Change{Edit: e})
	t.Must(err)
	return m
}

// Set changes settings of the topic.
func (t *Topic) Set(assignments ...string) {
	t.Helper()
	was := t.Head().Settings
	now := was
	for _, a := range assignments {
		var err error
		now, err = now.With(a)
		t.Must(err)
	}
	if now != was {
		t.Apply(manifest.Set{Was: was, Now: now})
	}
}

// Add ingests lines as one input: one version with one segment, unless
// segment_bytes is small. Each line is JSON as ingest reads it, or short:
//
//	3:0 a=1          key a, value 1
//	3:1 a            deletes a
//	3:2 =1           a message without key
//	3:3:0/2 a=1      index 0 of a batch of 2
//	3:4 a=1 txn=1,4 event=7 at=12
//	3:5 commit txn=1,4 mark=3
//
// event is the event time in milliseconds since 1970. at is the publish time in
// seconds since Start; without it, the clock gives the time.
func (t *Topic) Add(lines ...string) ingest.Result {
	t.Helper()
	var input strings.Builder
	for _, line := range lines {
		if !strings.HasPrefix(line, "{") {
			l, err := parse(line)
			if err != nil {
				t.Fatalf("line %q: %v", line, err)
			}
			line = strings.TrimSuffix(model.Text([]model.Line{l}), "\n")
		}
		input.WriteString(line + "\n")
	}
	r, err := ingest.Run(context.Background(), t.Topic, strings.NewReader(input.String()),
		ingest.Settings{Writer: "test"})
	t.Must(err)
	return r
}

func parse(text string) (l model.Line, err error) {
	fields := strings.Fields(text)
	if len(fields) < 2 {
		return l, errors.New("want a position, and a key or a marker")
	}
	m := segments.Message{BatchSize: 1, PublishTime: model.ByClock}
	at, size, batch := strings.Cut(fields[0], "/")
	if l.ID.V, err = segments.ParsePosition(at); err != nil {
		return l, err
	}
	l.ID.Valid = true
	if batch {
		if _, err := fmt.Sscan(size, &m.BatchSize); err != nil {
			return l, err
		}
	}
	switch key, value, ok := strings.Cut(fields[1], "="); {
	case key == "commit" && !ok:
		l.End = segments.KindCommit
	case key == "abort" && !ok:
		l.End = segments.KindAbort
	default:
		if key != "" {
			m.Key = []byte(key)
		}
		if ok {
			m.Value = []byte(value)
		}
	}
	for _, option := range fields[2:] {
		name, value, _ := strings.Cut(option, "=")
		var n int64
		if name == "txn" {
			l.Txn, err = segments.ParseTxnID(value)
			m.Txn = segments.Some(l.Txn)
		} else {
			_, err = fmt.Sscan(value, &n)
		}
		if err != nil {
			return l, fmt.Errorf("%s: %w", option, err)
		}
		switch name {
		case "txn":
		case "event":
			m.EventTime = segments.Some(segments.Millis(n))
		case "at":
			m.PublishTime = segments.MillisOf(Start.Add(time.Duration(n) * time.Second))
		case "mark":
			l.Mark = segments.Some(uint64(n))
		default:
			return l, fmt.Errorf("unknown option %s", option)
		}
	}
	if l.End == segments.KindMessage {
		l.Messages = []segments.Message{m}
	}
	return l, nil
}

// Originals returns the rows of all originals, markers too.
func (t *Topic) Originals() []segments.Message {
	t.Helper()
	return t.Rows(Tier(t.Head().Originals).All())
}

// Compacted returns the rows of the compacted tier that are not deleted.
func (t *Topic) Compacted() []segments.Message {
	t.Helper()
	return t.Rows(Tier(t.Head().Compacted).All())
}

// Tier is a method that yields segments of a version, as m.Originals and m.Compacted do.
type Tier func(context.Context, segments.Range) iter.Seq2[*manifest.Segment, error]

// All returns the segments of a tier. It panics if they can't be read.
func (t Tier) All() []*manifest.Segment {
	list, err := manifest.Collect(t(context.Background(), manifest.All))
	if err != nil {
		panic(err)
	}
	return list
}

// ObjectsOf returns the objects that a version names. It panics if they can't be read.
func ObjectsOf(m *manifest.Manifest) map[string]bool {
	objects := make(map[string]bool)
	for object, err := range m.Objects(context.Background()) {
		if err != nil {
			panic(err)
		}
		objects[object] = true
	}
	return objects
}

// Rows returns the rows of segments that are not deleted.
func (t *Topic) Rows(list []*manifest.Segment) []segments.Message {
	t.Helper()
	ctx := context.Background()
	var all []segments.Message
	for _, s := range list {
		if s.Object == "" {
			continue
		}
		file, err := t.OpenSegment(ctx, s)
		t.Must(err)
		deleted, err := t.Deletions(ctx, s)
		t.Must(err)
		for rows, err := range file.ScanAll(ctx, segments.All) {
			t.Must(err)
			for r := range rows.Len() {
				if !deleted.Contains(rows.First() + uint32(r)) {
					all = append(all, rows.Message(r).Clone())
				}
			}
		}
	}
	return all
}

// Want compares messages with lines in the short form of Add. Publish times are
// left out.
func (t *Topic) Want(got []segments.Message, want ...string) {
	t.Helper()
	var lines []string
	for i := range got {
		lines = append(lines, Short(&got[i]))
	}
	if !slices.Equal(lines, want) {
		t.Fatalf("got\n  %s\nwant\n  %s", strings.Join(lines, "\n  "), strings.Join(want, "\n  "))
	}
}

// Short is a message in the short form of Add.
func Short(m *segments.Message) string {
	text := m.Position.String()
	if m.Position.Batch >= 0 {
		text += fmt.Sprintf("/%d", m.BatchSize)
	}
	switch {
	case m.Kind == segments.KindCommit:
		text += " commit"
	case m.Kind == segments.KindAbort:
		text += " abort"
	case m.Value == nil:
		text += " " + string(m.Key)
	default:
		text += fmt.Sprintf(" %s=%s", m.Key, m.Value)
	}
	if m.Txn.Valid {
		text += " txn=" + m.Txn.V.String()
	}
	if m.EventTime.Valid {
		text += fmt.Sprintf(" event=%d", m.EventTime.V)
	}
	return text
}
