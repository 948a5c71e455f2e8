package consume

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Consumer processes the messages of a topic. Store, Topic and Group are required.
type Consumer struct {
	Store objstore.Store
	Env   manifest.Env
	Topic string
	Group string // the name under which progress is stored

	Workers int // 1 if 0, at most 1000
	Settings

	// Options choose the view, and where a new group starts.
	Options readerlib.Options

	// Wait is called at the end of the topic, as Reader.Follow does. If it is nil, the end of
	// the topic ends Run.
	Wait func(ctx context.Context, pause time.Duration) error

	// LetterTopic has the dead letters: LetterTopic(Topic, Group) if empty. It is created
	// for the first letter.
	LetterTopic string

	// OnTrimmed is called if messages after the progress of the group were trimmed.
	OnTrimmed func(after, through segments.Position)
}

// ErrNoLetterTopic means that a topic has messages that are no dead letters. A dead letter
// there would replace the value of its key.
var ErrNoLetterTopic = errors.New("topic has other messages than dead letters")

const maxWorkers = 1000

// Run processes messages until the end of the topic, or until ctx ends, and continues
// where the group stopped the last time. If another process takes over the group, it
// returns manifest.ErrTakenOver.
func (c *Consumer) Run(ctx context.Context, handle Handler) (Stats, error) {
	if c.Store == nil || c.Topic == "" || c.Group == "" {
		return Stats{}, errors.New("consume: Store, Topic and Group must be set")
	}
	if c.Workers < 0 || c.Workers > maxWorkers || c.Strategy == Declared {
		return Stats{}, fmt.Errorf("consume: %d workers with strategy %d, want up to %d, and no declared slots", c.Workers, c.Strategy, maxWorkers)
	}
	t, err := manifest.Open(ctx, c.Store, c.Topic, c.Env)
	if err != nil {
		return Stats{}, err
	}
	letters := &letterTopic{of: t, store: c.Store, env: c.Env, name: c.LetterTopic}
	if letters.name == "" {
		letters.name = LetterTopic(c.Topic, c.Group)
	}
	if err := letters.check(ctx); err != nil {
		return Stats{}, err
	}
	group, err := OpenGroup(ctx, t, c.Group)
	if err != nil {
		return Stats{}, err
	}
	from, options := group.Progress(), c.Options
	if from.Through.Valid {
		options.Start = from.Start()
	}
	r, err := readerlib.Open(ctx, t, options)
	if err != nil {
		return Stats{}, err
	}
	hasStart := from.Through.Valid || !r.Place().IsNone()
	if trimmed := r.Snapshot().RetainedAfter; options.View == readerlib.Raw && hasStart && trimmed.After(r.Place()) && c.OnTrimmed != nil {
		c.OnTrimmed(r.Place(), trimmed)
	}
	if !from.Through.Valid {
		from.Through = segments.Some(r.Place()) // a new group keeps its start, even if nothing is read
	}

	appendLetters := func(ctx context.Context, list []segments.Message) error {
		if letters.name != LetterTopic(c.Topic, c.Group) { // an erasure does not know it by its name
			if err := t.AddPlace(ctx, manifest.Place{Kind: manifest.PlaceLetters, Address: letters.name}); err != nil {
				return err
			}
		}
		return letters.append(ctx, list)
	}
	writer := LetterWriter{Topic: t.Name(), TopicID: t.ID(), Group: c.Group, Append: appendLetters}
	pool := NewPool(c.Settings, from, Hooks{WriteLetters: writer.Write, Save: group.Save})
	var workers errgroup.Group
	for n := range max(1, c.Workers) {
		workers.Go(func() error { return pool.Work(ctx, fmt.Sprintf("worker-%d", n+1), handle) })
	}
	err = pool.Run(ctx, func(ctx context.Context) iter.Seq2[segments.Message, error] { return c.messages(ctx, r) })
	_ = workers.Wait() // their only error is the end of ctx
	return pool.Stats(), err
}

func (c *Consumer) messages(ctx context.Context, r *readerlib.Reader) iter.Seq2[segments.Message, error] {
	if c.Wait != nil {
		return r.Follow(ctx, c.Wait)
	}
	return toEnd(ctx, r)
}

// toEnd yields the messages to the end of the topic. If the version that is read is deleted
// meanwhile, it continues with the newest one.
func toEnd(ctx context.Context, r *readerlib.Reader) iter.Seq2[segments.Message, error] {
	end := errors.New("end of the topic")
	return func(yield func(segments.Message, error) bool) {
		for m, err := range r.Follow(ctx, func(context.Context, time.Duration) error { return end }) {
			if errors.Is(err, end) || !yield(m, err) {
				return
			}
		}
	}
}
