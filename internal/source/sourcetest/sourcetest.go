// Package sourcetest tests the contract of source.Source. Every driver runs it on its sources.
package sourcetest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

// System is a new, empty input that a test can write to.
type System struct {
	Driver  source.Driver
	Options source.Options // they must name exactly one source

	// Append adds one record for each key. The keys are new, ascending, and have the same length.
	Append func(keys []string)

	// Replace puts records with other keys in the place of all records. It is nil if the source cannot tell that from
	// a change, as for a snapshot.
	Replace func(keys []string)
}

// Run tests the contract. start makes a new System for each part.
func Run(t *testing.T, start func(*testing.T) System) {
	for name, test := range map[string]func(*world){
		"it grows":                       (*world).grows,
		"it is killed at each request":   (*world).isKilled,
		"it is overtaken at any request": (*world).isOvertaken,
		"it is sampled":                  (*world).isSampled,
		"it is replaced":                 (*world).isReplaced,
	} {
		t.Run(name, func(t *testing.T) { test(&world{T: t, System: start(t)}) })
	}
}

const topicName = "t"

type world struct {
	*testing.T
	System
	keys []string // that the input has
}

func (w *world) grows() {
	store := w.newStore()
	for range 3 {
		w.append(3)
		if !w.backlog(store, "").HasWork {
			w.Fatal("the backlog lacks the new records")
		}
		w.must(w.importInto(store))
		w.hasAll(store, "after an import")

		version := w.latest(store).Version
		w.must(w.importInto(store))
		if idle := w.latest(store).Version; idle != version {
			w.Fatalf("an idle import has committed versions %d to %d", version+1, idle)
		}
		if b := w.backlog(store, w.backlog(store, "").State); b.HasWork || b.Records+b.Files+b.Bytes > 0 {
			w.Fatalf("the backlog after an import is %+v", b)
		}
	}
}

func (w *world) isSampled() {
	w.append(3)
	var shared source.Shared
	defer shared.Close()
	matches, err := w.Driver.Discover(w.Context(), w.Options, &shared)
	w.must(err)
	if sampler, ok := matches[0].Source.(source.Sampler); ok {
		sample, err := sampler.Sample(w.Context(), source.NewJob(matches[0].Options, source.Env{}), 100)
		w.must(err)
		var keys []string
		for _, record := range slices.Concat(sample.Parts...) {
			keys = append(keys, string(record.Key))
		}
		slices.Sort(keys)
		if !sample.IsPartial && len(sample.PrimaryKey) == 0 && !slices.Equal(keys, w.keys) {
			w.Errorf("the sample has the keys %q, want %q", keys, w.keys)
		}
	}
	store := w.newStore()
	w.must(w.importInto(store))
	w.hasAll(store, "after a sample")
}

func (w *world) isKilled() {
	before := w.halfImported()
	for _, last := range []fault.Fault{fault.Before, fault.After} {
		for n, isReached := int64(0), true; isReached; n++ {
			store := w.copyOf(before)
			dying := fault.New(store, func(op fault.Op) fault.Fault {
				switch {
				case op.N < n:
					return fault.None
				case op.N == n:
					return last
				}
				return fault.Before
			})
			if w.importInto(dying) == nil {
				w.hasAll(store, fmt.Sprint("after a success with a kill at request ", n))
			}
			w.must(w.importInto(store))
			w.hasAll(store, fmt.Sprint("after a kill at request ", n))
			isReached = dying.Injected() > 0
		}
	}
}

func (w *world) isOvertaken() {
	before := w.halfImported()
	for n, isReached := int64(0), true; isReached; n++ {
		store := w.copyOf(before)
		var hasOvertaken atomic.Bool
		var fasterErr error
		slowerErr := w.importInto(fault.New(store, func(op fault.Op) fault.Fault {
			if op.N == n {
				hasOvertaken.Store(true)
				fasterErr = w.importInto(store)
			}
			return fault.None
		}))
		w.must(fasterErr)
		if !errors.Is(slowerErr, manifest.ErrConflict) {
			w.must(slowerErr)
		}
		w.hasAll(store, fmt.Sprint("after another import at request ", n))
		isReached = hasOvertaken.Load()
	}
}

func (w *world) isReplaced() {
	store := w.newStore()
	w.append(3)
	w.must(w.importInto(store))
	if w.Replace == nil {
		return
	}
	w.Replace([]string{"x000", "x001", "x002", "x003"})
	if err := w.importInto(store); err == nil {
		w.Error("the import has accepted another input")
	}
	w.hasAll(store, "after the input was replaced")
}

// halfImported returns a store whose topic has the first records of the input, and lacks the later ones.
func (w *world) halfImported() objstore.Store {
	store := w.newStore()
	w.append(3)
	w.must(w.importInto(store))
	w.append(2)
	w.append(2)
	return store
}

func (w *world) append(n int) {
	for range n {
		w.keys = append(w.keys, fmt.Sprintf("k%03d", len(w.keys)))
	}
	w.Append(w.keys[len(w.keys)-n:])
}

// env has a clock that stands still, so that no import has the passing of time to record.
func env(store objstore.Store) source.Env {
	return source.Env{Store: store, Topics: manifest.Env{
		Now:   func() time.Time { return time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC) },
		Sleep: func(context.Context, time.Duration) error { return nil },
		Pause: func(_ context.Context, try int) error {
			if try > 3 {
				return errors.New("gave up")
			}
			return nil
		},
	}}
}

func (w *world) newStore() objstore.Store {
	store := new(mem.Store)
	_, err := manifest.Create(w.Context(), store, manifest.NewTopic{Name: topicName, Set: []string{"compression=none"}}, env(store).Topics)
	w.must(err)
	return store
}

func (w *world) copyOf(from objstore.Store) objstore.Store {
	to := new(mem.Store)
	for e, err := range from.List(w.Context(), "", "") {
		w.must(err)
		body, err := from.Get(w.Context(), e.Key, e.Bytes)
		w.must(err)
		w.must(objstore.PutOnce(w.Context(), to, e.Key, body))
	}
	return to
}

// withMatch discovers the source anew and reads its group, as each cycle of a sync does.
func (w *world) withMatch(store objstore.Store, use func(*source.Match) error) error {
	var shared source.Shared
	defer shared.Close()
	matches, err := w.Driver.Discover(w.Context(), w.Options, &shared)
	if err != nil {
		return err
	}
	if len(matches) != 1 {
		return fmt.Errorf("the options name %d sources", len(matches))
	}
	description, err := w.Driver.Describe(w.Options)
	if err != nil {
		return err
	}
	group := shared.Group(description.Group)
	if group == nil {
		return use(matches[0])
	}
	latest := func(ctx context.Context) (*manifest.Manifest, error) {
		return source.NewJob(w.Options, env(store)).LatestOf(ctx, topicName)
	}
	err = group.Read(w.Context(), source.NewPass(env(store), source.Member{Source: matches[0].Source, Topic: topicName, Latest: latest}))
	if err != nil {
		return err
	}
	return errors.Join(use(matches[0]), group.Acknowledge(w.Context()))
}

func (w *world) importInto(store objstore.Store) error {
	return w.withMatch(store, func(m *source.Match) error {
		topic, err := env(store).OpenTopic(w.Context(), topicName, false)
		if err == nil {
			_, err = m.Import(w.Context(), env(store), topic)
		}
		return err
	})
}

// backlog returns the backlog for a caller who knows that the topic has all of the state imported.
func (w *world) backlog(store objstore.Store, imported string) (b source.Backlog) {
	w.must(w.withMatch(store, func(m *source.Match) (err error) {
		b, err = m.Backlog(w.Context(), env(store), w.latest(store), func(state string) bool { return state == imported })
		return err
	}))
	return b
}

func (w *world) open(store objstore.Store) *manifest.Topic {
	topic, err := env(store).OpenTopic(w.Context(), topicName, false)
	w.must(err)
	return topic
}

func (w *world) latest(store objstore.Store) *manifest.Manifest {
	m, err := w.open(store).Latest(w.Context())
	w.must(err)
	return m
}

// hasAll checks that the topic has each record once, in order.
func (w *world) hasAll(store objstore.Store, when string) {
	w.Helper()
	var keys []string
	for m, err := range source.Read(w.Context(), w.open(store), readerlib.Options{}) {
		w.must(err)
		keys = append(keys, string(m.Key))
	}
	if !slices.Equal(keys, w.keys) {
		w.Fatalf("%s the topic has %q, want %q", when, keys, w.keys)
	}
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}
