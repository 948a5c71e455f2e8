package broker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/ops/resync"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/brokertest"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// firstPublishTime is that of the first entry that a broker gets.
const firstPublishTime segments.Millis = 1767225600001

// world is a broker with the topic "in", whose first ledger is 13, and a topic in memory.
type world struct {
	*testing.T
	*brokertest.Broker
	driver  Driver
	options source.Options
	env     source.Env
	topic   *manifest.Topic
	now     time.Time
	log     *warnings
}

// warnings is a source.Logger that keeps the texts of warnings.
type warnings struct {
	mu    sync.Mutex
	texts []string
}

func (*warnings) Info(string, ...any) {}

func (l *warnings) Warn(message string, _ ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.texts = append(l.texts, message)
}

// hasWarned checks a part of each warning since the last call.
func (w *world) hasWarned(parts ...string) {
	w.Helper()
	if !slices.EqualFunc(w.log.texts, parts, strings.Contains) {
		w.Fatalf("the warnings are %q, want %q", w.log.texts, parts)
	}
	w.log.texts = nil
}

func newWorld(t *testing.T, partitions int, options ...string) *world {
	return worldAt(t, brokertest.Start(t, nil), partitions, options...)
}

func worldAt(t *testing.T, b *brokertest.Broker, partitions int, options ...string) *world {
	w := &world{T: t, Broker: b, options: source.Options{From: b.Address("in"), MergePartitions: true}}
	w.now = firstPublishTime.Time().Add(time.Second)
	w.Create("in", partitions)
	w.env = source.Env{Store: new(mem.Store), Topics: manifest.Env{
		Now:   func() time.Time { return w.now },
		Sleep: func(context.Context, time.Duration) error { return nil },
	}}
	w.log = new(warnings)
	w.env.Log = w.log
	w.set(options...)
	var err error
	w.topic, err = manifest.Create(t.Context(), w.env.Store, manifest.NewTopic{Name: "t", Set: []string{"compression=none"}}, w.env.Topics)
	w.ok(err)
	return w
}

func (w *world) set(options ...string) {
	all := slices.Concat(source.Definitions, definitions)
	for _, option := range options {
		name, text, _ := strings.Cut(option, "=")
		w.ok(all[slices.IndexFunc(all, func(d source.Definition) bool { return d.Name == name })].Set(&w.options, text))
	}
}

func (w *world) ok(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) equal(what string, got, want any) {
	w.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		w.Fatalf("%s:\n got %v\nwant %v", what, got, want)
	}
}

// messages reads "a=1 b=-", where - is null.
func messages(text string) (list []brokertest.Message) {
	for pair := range strings.FieldsSeq(text) {
		key, value, _ := strings.Cut(pair, "=")
		list = append(list, brokertest.Text(key, value))
	}
	return list
}

// send sends each message as an entry of its own.
func (w *world) send(text string) { w.sendTo("in", text) }

func (w *world) sendTo(topic, text string) {
	for _, m := range messages(text) {
		w.Send(topic, brokertest.Single(m))
	}
}

func (w *world) withMatch(use func(*source.Match) error) error {
	var shared source.Shared
	defer shared.Close()
	if err := w.driver.Validate(&w.options); err != nil {
		return err
	}
	matches, err := w.driver.Discover(w.Context(), w.options, &shared)
	if err != nil {
		return err
	}
	return use(matches[0])
}

func (w *world) try() (r source.Result, _ error) {
	err := w.withMatch(func(m *source.Match) (err error) {
		r, err = m.Import(w.Context(), w.env, w.topic)
		return err
	})
	return r, err
}

func (w *world) add() source.Result {
	w.Helper()
	r, err := w.try()
	w.ok(err)
	return r
}

func (w *world) fails(kind error, text string) {
	w.Helper()
	if _, err := w.try(); !errors.Is(err, kind) || !strings.Contains(err.Error(), text) {
		w.Fatalf("the error is %v, want %q with %q", err, kind, text)
	}
}

func (w *world) dryRun() error {
	return w.withMatch(func(m *source.Match) error { return m.DryRun(w.Context(), w.env, w.topic, source.Backlog{}) })
}

// configure replaces the topic by an empty one with a setting.
func (w *world) configure(setting string) {
	w.Helper()
	w.env.Store = new(mem.Store)
	var err error
	w.topic, err = manifest.Create(w.Context(), w.env.Store, manifest.NewTopic{Name: "t", Set: []string{"compression=none", setting}}, w.env.Topics)
	w.ok(err)
}

func (w *world) resync(o resync.Options) error {
	return w.withMatch(func(m *source.Match) error {
		m.Place, m.IsLog, m.WasSynced = "in", true, true
		_, err := resync.Run(w.Context(), w.env, m, w.topic, o)
		return err
	})
}

func (w *world) latest() *manifest.Manifest {
	m, err := w.topic.Latest(w.Context())
	w.ok(err)
	return m
}

func (w *world) read() (all []segments.Message) {
	for m, err := range source.Read(w.Context(), w.topic, readerlib.Options{}) {
		w.ok(err)
		all = append(all, m.Clone())
	}
	return all
}

func show(m segments.Message) string {
	if m.Value == nil {
		return string(m.Key) + "=-"
	}
	return fmt.Sprintf("%s=%s", m.Key, m.Value)
}

// hasLog checks all messages, as in "13:0 a=1, 13:1 a=-". A property pulsar.id follows in parentheses.
func (w *world) hasLog(want string) {
	w.Helper()
	var log []string
	for _, m := range w.read() {
		line := fmt.Sprint(m.Position, " ", show(m))
		if n := len(m.Properties); n > 0 && m.Properties[n-1].Key == IDProperty {
			line += fmt.Sprintf(" (%s)", m.Properties[n-1].Value)
		}
		log = append(log, line)
	}
	w.equal("the log", strings.Join(log, ", "), want)
}

// hasState checks the last value of each key, in order of the keys.
func (w *world) hasState(want string) {
	w.Helper()
	state := make(map[string]string)
	for _, m := range w.read() {
		state[string(m.Key)] = show(m)
		if m.Kind == segments.KindTombstone {
			delete(state, string(m.Key))
		}
	}
	w.equal("the state", strings.Join(slices.Sorted(maps.Values(state)), " "), want)
}

func (w *world) hasDoubts(want ...manifest.DoubtKind) {
	w.Helper()
	var kinds []manifest.DoubtKind
	for _, d := range w.latest().Doubts {
		kinds = append(kinds, d.Kind)
	}
	w.equal("the doubts", kinds, want)
}

// settleDoubts removes all doubts, as a user does who acknowledges them.
func (w *world) settleDoubts() {
	w.Helper()
	_, err := w.topic.Commit(w.Context(), manifest.Change{Edit: manifest.Settle{Kinds: manifest.DoubtKinds(), Through: w.latest().Version}})
	w.ok(err)
}

// isAcknowledged checks the cursors of all durable subscriptions.
func (w *world) isAcknowledged(want ...string) {
	w.Helper()
	w.equal("the subscriptions", slices.Collect(maps.Values(w.Cursors("in"))), want)
}

// trim closes the ledger, and deletes all that is acknowledged.
func (w *world) trim() {
	w.Roll("in")
	w.Trim("in")
}

// appendOwn adds a message that is not from Pulsar, as a restore does.
func (w *world) appendOwn(key string) {
	_, err := ingest.Append(w.Context(), w.topic, slices.Values([]segments.Message{{Key: []byte(key), Value: []byte("1")}}), ingest.Settings{})
	w.ok(err)
}
