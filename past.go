package ledgerfold

import (
	"context"
	"fmt"
	"iter"
	"time"

	"github.com/ledgerfold/ledgerfold/readerlib"
)

// ErrUnknownState says that the log no longer tells exactly what a topic had at some time, as after a trim. With errors.As,
// a *readerlib.UnknownStateError gives the reason and the earliest time that works.
var ErrUnknownState = readerlib.ErrUnknownState

// Past is a topic as readers saw it at some time, without the keys that were erased since. It is safe for concurrent use,
// needs no closing, and never writes to the store. Each method can fail with ErrUnknownState.
type Past struct {
	topic   *Topic
	version readerlib.Version
}

// AsOf returns the topic as it was at a time. Nothing is requested yet. If GC has deleted the version of that time, each call
// of a method replays it from the log; readerlib.AsOf says what that costs.
func (t *Topic) AsOf(at time.Time) *Past { return &Past{t, readerlib.AsOf(at)} }

// Get returns the message with the value that key had. If there was none, the error is ErrKeyNotFound.
func (p *Past) Get(ctx context.Context, key []byte) (Message, error) {
	r, err := readerlib.Open(ctx, p.topic.topic, readerlib.Options{View: readerlib.ByKey, Version: p.version})
	if err != nil {
		return Message{}, err
	}
	m, found, err := r.Get(ctx, key)
	if err == nil && !found {
		err = fmt.Errorf("topic %q: %w: %q", p.topic.topic.Name(), ErrKeyNotFound, key)
	}
	return m, err
}

// Latest yields what Topic.Latest yielded at that time.
func (p *Past) Latest(ctx context.Context) iter.Seq2[Message, error] {
	return p.topic.read(ctx, readerlib.Options{View: readerlib.Latest, Version: p.version})
}

// Read yields what Topic.Read yielded at that time.
func (p *Past) Read(ctx context.Context, start Start) iter.Seq2[Message, error] {
	return p.topic.read(ctx, readerlib.Options{Start: start, Version: p.version})
}

// Changes yields what turns the state of that time into the state of a later one; see readerlib.Changes. If a key was erased
// between the two times, the error is ErrUnknownState.
func (p *Past) Changes(ctx context.Context, until time.Time) iter.Seq2[readerlib.Change, error] {
	return func(yield func(readerlib.Change, error) bool) {
		r, err := readerlib.Open(ctx, p.topic.topic, readerlib.Options{View: readerlib.ByKey, Version: p.version})
		if err != nil {
			yield(readerlib.Change{}, err)
			return
		}
		r.ChangesUntil(ctx, readerlib.AsOf(until))(yield)
	}
}
