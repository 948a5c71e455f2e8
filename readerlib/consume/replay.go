package consume

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/ndjson"
	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// letterTopic appends dead letters to a topic, which it creates for the first one.
type letterTopic struct {
	of    *manifest.Topic // whose messages have failed
	store objstore.Store
	env   manifest.Env
	name  string
	topic *manifest.Topic
}

// check returns ErrNoLetterTopic if the topic has other messages.
func (l *letterTopic) check(ctx context.Context) error {
	t, err := manifest.Open(ctx, l.store, l.name, l.env)
	if errors.Is(err, manifest.ErrTopicNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	ok, err := HasLetters(ctx, t)
	if err == nil && !ok {
		err = fmt.Errorf("%q: %w", l.name, ErrNoLetterTopic)
	}
	return err
}

func (l *letterTopic) append(ctx context.Context, letters []segments.Message) error {
	if l.topic == nil {
		t, err := l.of.OpenCompanion(ctx, l.store, l.name, l.env)
		if err != nil {
			return err
		}
		l.topic = t
	}
	_, err := ingest.Append(ctx, l.topic, slices.Values(letters), ingest.Settings{})
	return err
}

// OriginalFields are the fields of a message that its dead letter keeps.
func OriginalFields() []ndjson.Field {
	return []ndjson.Field{ndjson.Key, ndjson.Value, ndjson.EventTime, ndjson.OrderingKey, ndjson.Properties}
}

// HasLetters reports whether a topic is for dead letters: its name says so, or it has no
// message that is none.
func HasLetters(ctx context.Context, t *manifest.Topic) (bool, error) {
	if strings.HasSuffix(t.Name(), LetterSuffix) {
		return true, nil
	}
	r, err := readerlib.Open(ctx, t, readerlib.Options{})
	if err != nil {
		return false, err
	}
	for m, err := range toEnd(ctx, r) { // the first one is enough: Consumer writes only letters
		_, ok := decodeLetter(&m)
		return ok && err == nil, err
	}
	return true, nil
}

// ReadLetters returns the dead letters of a topic in order. If a message has several
// letters, it returns the first one that has the payload.
func ReadLetters(ctx context.Context, t *manifest.Topic) ([]Letter, error) {
	r, err := readerlib.Open(ctx, t, readerlib.Options{})
	if err != nil {
		return nil, err
	}
	return decodeLetters(toEnd(ctx, r))
}

// Replayed counts what Replay did with letters.
type Replayed struct {
	Messages       int64    // appended
	Duplicates     int64    // appended before
	WithoutPayload int64    // there is nothing to append
	Superseded     []Letter // not appended, since their keys have newer messages
}

// Replay appends the messages of letters to a topic as they were. from is the topic of the
// letters. Each letter is replayed once, however often Replay is called: the progress is
// stored in from. If a replay stops before that, the topic recognizes its messages by
// their producers.
//
// A message that goes back to its own topic would replace what came since: a newer value of its
// key, or a delete. So it is replayed only if it is still the last one of its key, also if other
// messages are added meanwhile, or if overwrite is set. The others can be replayed later.
func Replay(ctx context.Context, from, to *manifest.Topic, letters []Letter, overwrite bool) (Replayed, error) {
	var r Replayed
	byOrigin := make(map[string][]Letter) // each has its own progress
	for _, l := range letters {
		origin := ""
		if l.Topic != to.Name() {
			origin = "-" + string(l.TopicID)
		}
		byOrigin[origin] = append(byOrigin[origin], l)
	}
	for _, origin := range slices.Sorted(maps.Keys(byOrigin)) {
		if err := r.replay(ctx, from, to, origin, byOrigin[origin], overwrite || origin != ""); err != nil {
			return r, err
		}
	}
	return r, nil
}

func (r *Replayed) replay(ctx context.Context, from, to *manifest.Topic, origin string, letters []Letter, overwrite bool) error {
	group, err := OpenGroup(ctx, from, "replay-"+string(to.ID())+origin)
	if err != nil {
		return err
	}
	progress := group.Progress()
	open := openLetters(letters, progress)
	r.Duplicates += int64(len(letters) - len(open))
	if len(open) == 0 {
		return nil
	}
	through := progress.through()
	var messages []segments.Message
	sent := make(map[string]*Letter) // by producer
	for i := range open {
		l := &open[i]
		if last := l.copies[len(l.copies)-1]; last.After(through) {
			through = last
		}
		if l.Payload != Present {
			r.WithoutPayload++ // a message without value would delete its key
			continue
		}
		// Letters may be replayed in any order, so each has a producer of its own.
		producer := fmt.Sprintf("dlq-%s-%s", from.ID(), l.At)
		sent[producer] = l
		m := l.Message
		messages = append(messages, segments.Message{
			Key: m.Key, Value: m.Value, EventTime: m.EventTime, EventNanos: m.EventNanos, OrderingKey: m.OrderingKey, Properties: m.Properties,
			Producer: segments.Some(producer), Sequence: segments.Some[int64](0),
		})
	}
	newer := &newerMessages{topic: to, letters: sent}
	settings := ingest.Settings{}
	if !overwrite {
		settings.Skip = newer.skip
	}
	result, err := ingest.Append(ctx, to, slices.Values(messages), settings)
	if err != nil {
		return fmt.Errorf("replay to %q: %w", to.Name(), err)
	}
	r.Messages, r.Duplicates = r.Messages+result.Messages, r.Duplicates+result.Duplicates
	slices.SortFunc(newer.skipped, compareLetters)
	r.Superseded = append(r.Superseded, newer.skipped...)
	left := Progress{Through: segments.Some(through)}
	for _, l := range newer.skipped {
		left.Unfinished = append(left.Unfinished, Unfinished{Position: l.At})
	}
	return group.Save(ctx, left)
}

// newerMessages finds the letters whose keys have newer messages in their topic.
type newerMessages struct {
	topic   *manifest.Topic
	letters map[string]*Letter // by the producer of what is replayed

	version *manifest.Manifest                         // for which the rest was found out
	last    map[string]segments.Null[segments.Message] // of each key
	skipped []Letter
}

// skip is the Skip of an ingest.
func (n *newerMessages) skip(ctx context.Context, after *manifest.Manifest, m *segments.Message) (bool, error) {
	if m.Key == nil {
		return false, nil
	}
	if n.version != after {
		if err := n.read(ctx, after); err != nil {
			return false, err
		}
	}
	l := n.letters[m.Producer.V]
	last := n.last[string(m.Key)]
	isLast := last.V.Position == l.Message.Position && l.TopicID == n.topic.ID()
	if !last.Valid { // the key was deleted, and to delete it again changes nothing
		isLast = fold.Deletes(m, after.Settings.EmptyIsTombstone)
	}
	if !isLast {
		n.skipped = append(n.skipped, *l)
	}
	return !isLast, nil
}

// read finds the last message of each key. One of an open transaction counts: it would come
// before what is replayed, also if it is committed later.
func (n *newerMessages) read(ctx context.Context, m *manifest.Manifest) error {
	r, err := readerlib.Open(ctx, n.topic, readerlib.Options{Version: readerlib.Numbered(m.Version), Isolation: readerlib.ReadUncommitted})
	if err != nil {
		return err
	}
	var keys [][]byte
	for _, l := range n.letters {
		if l.Message.Key != nil {
			keys = append(keys, l.Message.Key)
		}
	}
	found, err := r.GetMany(ctx, keys)
	if err != nil {
		return err
	}
	n.version, n.last = m, make(map[string]segments.Null[segments.Message])
	for i, key := range keys {
		n.last[string(key)] = found[i]
	}
	return nil
}
