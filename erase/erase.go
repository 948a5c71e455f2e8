// Package erase removes all messages of some keys from a topic, as a law or a customer may demand.
//
//	result, err := erase.Keys(ctx, topic, [][]byte{[]byte("customer-17")}, erase.Settings{})
//
// The messages are removed from the originals, the compacted segments and the base of replays. Only segments that have
// one of the keys are written again. All other messages stay, at the same positions. One commit replaces
// the segments and expires all earlier versions. Then the objects that only these have are deleted.
// Last come the copies: tables, dead letters, rejects and the history.
//
// An erasure can stop anywhere. If it is called again, it finishes what is left.
//
// To read the code: erase.go has the steps, and places.go the list of all places. For the segments of
// a topic, segments.go has the steps, find.go looks for keys, rewrite.go writes segments without them, and
// held.go tells what still has them afterwards. table.go, side.go, rejectfile.go and history.go are the other places, and
// orphan.go has the tables of deleted topics.
package erase

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/util/exit"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/publish"
	"github.com/ledgerfold/ledgerfold/segments"
)

// State is what an erasure has come to.
type State string

// The states of an erasure.
const (
	Erased      State = "erased"        // no place has one of the keys
	Waiting     State = "waiting"       // no version from now on has them, but what is in Result.Held may
	NothingToDo State = "nothing_to_do" // no place has the keys, and they were never erased
	Planned     State = "planned"       // by Settings.DryRun
)

// ErrTagged means that a tagged version has one of the keys.
var ErrTagged = exit.New(exit.Usage, "a tag keeps messages that should be erased",
	"nothing was erased. Delete the tags with `compact tag TOPIC NAME --delete`; then run the same command again")

// ErrHeld means that something still has one of the keys. It is for callers that must not take Waiting for
// a success.
var ErrHeld = exit.New(exit.Retryable, "something still has keys that were erased",
	"the keys are gone from the current version. The output lists the remaining copies, and the command that erases each")

// Settings are those of an erasure. The zero value is ready to use.
type Settings struct {
	Writer string // name of the program, which segments record
	DryRun bool   // change nothing

	// Jobs below MinJob have ended. What they have left is deleted.
	MinJob manifest.JobID

	// Check is called for each message of the topic before it is erased. If it returns an error, nothing is. It can
	// be nil.
	Check func(*segments.Message) error

	// PinsSince gives up the readers that began to hold a version before it. Zero gives up none.
	PinsSince time.Time

	// Mentions also erases the rejects whose key cannot be read, if their text has one of the keys.
	// Otherwise they are reported.
	Mentions bool

	// Normalize returns the same bytes for all spellings of a key. With it, Keys finds these in tables, dead
	// letters and rejects. Segments are searched by their key indexes, so their spellings must be among the
	// keys. It can be nil, and must be safe for concurrent use.
	Normalize func(key []byte) []byte

	// LeavesOtherKeys says that the rows may also be stored under keys that are not given. The erasures record that until one
	// with HasAllKeys says that the caller has named them all.
	LeavesOtherKeys, HasAllKeys bool

	// OpenStore opens the folder of a table outside the store. If it is nil, these are reported.
	OpenStore func(ctx context.Context, address string) (objstore.Store, error)

	// Uploads is the store, if it can have unfinished uploads. If it is nil, they are not looked for.
	Uploads objstore.Uploader

	// Survey saves requests if calls for several topics share it. It can be nil.
	Survey *Survey
}

// Result is what an erasure has done.
type Result struct {
	Topic string `json:"topic"`
	State State  `json:"state"`
	Receipt
	Version manifest.Version `json:"version,string"` // the newest one after it
	Deleted int64            `json:"deleted"`        // objects, with those of earlier versions and of ended jobs
	Held    []Held           `json:"held,omitempty"`

	Places      []Held          `json:"places,omitempty"` // beside the topic, that had the keys and were cleared, or would be
	DeadLetters []Result        `json:"dead_letters,omitempty"`
	Rejects     []Result        `json:"rejects,omitempty"`
	History     *Result         `json:"history,omitempty"`
	Table       *publish.Result `json:"-"` // the Delta table in the store, if it was purged
	NotFound    [][]byte        `json:"-"` // those of the given keys that no place has, and that were never erased
}

// Receipt is what a topic keeps of an erasure. It has no text of a key.
type Receipt struct {
	Time     time.Time         `json:"time,omitzero"`
	Through  segments.Position `json:"through"`  // later messages of the keys are new
	Messages int64             `json:"messages"` // that were stored
	Keys     []Key             `json:"keys"`     // those that were found
	Objects  []string          `json:"objects"`  // that had one of the keys
}

// storedReceipt also has the rejects that mention a key, and how to find the keys in tables.
type storedReceipt struct {
	Receipt
	Mentions []storedMention `json:"mentions,omitempty"`
	Cells    storedCells     `json:"key_cells,omitzero"`
	Ahead    []string        `json:"rows_ahead,omitempty"` // see rowsAhead
}

type storedMention struct {
	Text segments.Digest `json:"text"`
	Key  segments.Digest `json:"key"`
}

// Key is a key that was erased.
type Key struct {
	Digest   segments.Digest `json:"digest"` // made with the secret of the topic
	Messages int64           `json:"messages"`
}

// Keys erases the messages that a topic has of some keys, and their copies in its Delta tables, dead
// letters, rejects and history. Messages that come later are new, and stay.
//
// Look at the state of the result: if it is Waiting, something still has one of the keys, or may have it,
// and Held says what to do.
//
// If a tagged version has one of the keys, the error is ErrTagged, and nothing was changed. If other jobs
// change the topic at the same time, it tries again; after some tries the error is manifest.ErrConflict.
func Keys(ctx context.Context, t *manifest.Topic, keys [][]byte, s Settings) (r Result, err error) {
	f := newFinder(t, keys)
	f.matchSpellings(s.Normalize)
	if !s.DryRun { // a dry run for all topics has not erased the origin
		err = checkOrigin(ctx, t, keys)
	}
	if err == nil {
		r, err = everywhere(ctx, f, s)
	}
	if err != nil {
		return Result{}, fmt.Errorf("erase keys of %q: %w", t.Name(), t.Diagnose(ctx, err))
	}
	for _, key := range keys {
		if !f.knows(key) {
			r.NotFound = append(r.NotFound, key)
		}
	}
	return r, nil
}

// Known looks up some keys together. The result reports whether a key is one of these, and the newest
// version of the topic has a message or an erasure of it.
func Known(ctx context.Context, t *manifest.Topic, keys [][]byte) (func(key []byte) bool, error) {
	f := newFinder(t, keys)
	if len(keys) == 0 {
		return f.isKnown, nil
	}
	m, err := t.Latest(ctx)
	if err == nil {
		err = f.load(ctx, m)
	}
	if err != nil {
		return nil, err
	}
	found, err := f.inNewest(ctx, m)
	for _, h := range found {
		f.see(h.rows)
	}
	return f.isKnown, err
}

// KnownAnywhere is Known for all places that Keys erases from. It changes nothing.
func KnownAnywhere(ctx context.Context, t *manifest.Topic, keys [][]byte, s Settings) (func(key []byte) bool, error) {
	f := newFinder(t, keys)
	s.DryRun = true
	if _, err := everywhere(ctx, f, s); err != nil {
		return nil, err
	}
	return f.isKnown, nil
}

// everywhere looks at all places, and then clears them. The topic comes first: its commit records the keys,
// also those that only another place has, so that Check finds them if this process is killed.
func everywhere(ctx context.Context, f *finder, s Settings) (r Result, err error) {
	e := &eraser{topic: f.topic, settings: s, finder: f}
	if err := e.find(ctx); err != nil {
		return r, err
	}
	places, err := placesOf(ctx, f, s)
	if err != nil {
		return r, err
	}
	if !s.DryRun { // first, so that no kill can leave it behind a recorded erasure
		if err := forgetBackfill(ctx, f.topic); err != nil {
			return r, err
		}
	}
	found := lookAt(ctx, places)
	f.seeSpellings()
	if s.DryRun {
		r, err = e.plan(ctx)
	} else {
		r, err = eraseSegments(ctx, f, s)
	}
	if err != nil {
		return r, err
	}
	left := slices.DeleteFunc(slices.Clone(found), func(h Held) bool { return !h.stays() })
	if !s.DryRun {
		left = clearAll(ctx, places)
	}
	r.Places = slices.DeleteFunc(found, func(h Held) bool {
		return h.stays() || slices.ContainsFunc(left, func(l Held) bool { return l.Place == h.Place && l.Command == "" })
	})
	r.Held = f.withCommands(append(r.Held, left...))
	for _, p := range places {
		p.report(&r)
	}
	switch {
	case s.DryRun && len(r.Held)+len(r.Places) > 0:
		r.State = Planned
	case len(r.Held) > 0:
		r.State = Waiting
	}
	return r, ctx.Err()
}

// Receipts yields the receipts of a topic, the oldest first.
func Receipts(ctx context.Context, t *manifest.Topic, m *manifest.Manifest) iter.Seq2[Receipt, error] {
	return func(yield func(Receipt, error) bool) {
		var jobs []manifest.JobID
		for e, err := range m.Erasures(ctx) {
			if err != nil {
				yield(Receipt{}, err)
				return
			}
			jobs = append(jobs, e.Job)
		}
		slices.Sort(jobs)
		for _, job := range slices.Compact(jobs) {
			var r Receipt
			err := t.Receipt(ctx, job, &r)
			if !yield(r, err) || err != nil {
				return
			}
		}
	}
}
