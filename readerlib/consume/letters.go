package consume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strconv"

	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib/fetch"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Letter is a dead letter: a message that could not be processed, and why. It is
// written to a topic of its own, as a message with the key, value, event time and
// properties of the original one, and more properties that tell the rest.
type Letter struct {
	Topic    string
	TopicID  manifest.TopicID
	Group    string
	Reason   Reason
	Attempts int    // 0: unknown
	Detail   string // for people; may be empty
	Payload  Payload

	// Message is the original message, at its position in Topic. Without payload it
	// has nothing else.
	Message segments.Message

	// Where the letter lies, and since when, if it was read back. After a crash there
	// may be several letters of the same message; Copies counts them.
	At      segments.Position
	Written segments.Millis
	Copies  int
	copies  []segments.Position // in order
}

// Reason says why a message is dead.
type Reason string

const (
	ReasonAttempts Reason = "max-attempts"
	ReasonRejected Reason = "rejected"
)

// Payload says whether a letter has its message.
type Payload string

const (
	Present    Payload = "present"
	Absent     Payload = "absent"     // the topic has no message there, and never will
	Unreadable Payload = "unreadable" // it is damaged
)

// LetterTopic is the default name of the topic with the dead letters of a group.
func LetterTopic(topic, group string) string { return topic + "-" + group + LetterSuffix }

// LetterSuffix ends the default names of topics with dead letters.
const LetterSuffix = "-DLQ"

// The properties of a letter come after those of its message. If the message has one
// of the same name, the last one counts.
const (
	propertyTopic       = "dlq.topic"
	propertyTopicID     = "dlq.topic_id"
	propertyPosition    = "dlq.position"
	propertyGroup       = "dlq.group"
	propertyReason      = "dlq.reason"
	propertyAttempts    = "dlq.attempts"
	propertyDetail      = "dlq.message"
	propertyPublishTime = "dlq.publish_time"
	propertyProducer    = "dlq.producer"
	propertySequence    = "dlq.sequence"
	propertyPayload     = "dlq.payload"
	propertyOwn         = "dlq.own_properties" // how many properties are the message's
)

// encode makes the message that is written for a letter. They share memory. Position
// and publish time are set when it is written.
func (l *Letter) encode() segments.Message {
	m := &l.Message
	letter := segments.Message{
		BatchSize: 1, Kind: m.Kind, Key: m.Key, OrderingKey: m.OrderingKey, Value: m.Value, EventTime: m.EventTime, EventNanos: m.EventNanos,
		Properties: slices.Clone(m.Properties),
	}
	add := func(key, value string) {
		if value != "" {
			letter.Properties = append(letter.Properties, segments.Property{Key: key, Value: []byte(value)})
		}
	}
	add(propertyTopic, cmp.Or(l.Topic, string(l.TopicID)))
	add(propertyTopicID, string(l.TopicID))
	add(propertyPosition, m.Position.String())
	add(propertyGroup, l.Group)
	add(propertyReason, string(l.Reason))
	if l.Attempts > 0 {
		add(propertyAttempts, strconv.Itoa(l.Attempts))
	}
	add(propertyDetail, l.Detail)
	add(propertyPayload, string(l.Payload))
	if l.Payload == Present {
		add(propertyPublishTime, m.PublishTime.String())
	}
	add(propertyProducer, m.Producer.V)
	if m.Sequence.Valid {
		add(propertySequence, strconv.FormatInt(m.Sequence.V, 10))
	}
	add(propertyOwn, strconv.Itoa(len(m.Properties)))
	return letter
}

// decodeLetter reads a letter. ok is false for any other message.
func decodeLetter(m *segments.Message) (l Letter, ok bool) {
	text := make(map[string]string)
	for _, p := range m.Properties {
		text[p.Key] = string(p.Value)
	}
	at, err := segments.ParsePosition(text[propertyPosition])
	own, ownErr := strconv.Atoi(text[propertyOwn])
	if err != nil || ownErr != nil || own < 0 || own > len(m.Properties) || text[propertyTopicID] == "" {
		return l, false
	}
	attempts, _ := strconv.Atoi(text[propertyAttempts])
	l = Letter{
		Topic: text[propertyTopic], TopicID: manifest.TopicID(text[propertyTopicID]), Group: text[propertyGroup],
		Reason: Reason(text[propertyReason]), Attempts: attempts, Detail: text[propertyDetail],
		Payload: Payload(text[propertyPayload]), Message: m.Clone(),
		At: m.Position, Written: m.PublishTime, Copies: 1, copies: []segments.Position{m.Position},
	}
	l.Message.Position, l.Message.BatchSize = at, 1
	if l.Message.Properties = l.Message.Properties[:own]; own == 0 {
		l.Message.Properties = nil
	}
	return l, true
}

// TopicOf returns the topic whose message a dead letter has, or "" if m is no dead letter.
func TopicOf(m *segments.Message) manifest.TopicID {
	l, _ := decodeLetter(m)
	return l.TopicID
}

// decodeLetters reads the letters among messages, in order. Of several letters of the
// same message it returns the first one that has the payload.
func decodeLetters(messages iter.Seq2[segments.Message, error]) ([]Letter, error) {
	type identity struct {
		topic manifest.TopicID
		group string
		at    segments.Position
	}
	var letters []Letter
	known := make(map[identity]int)
	for m, err := range messages {
		if err != nil {
			return nil, err
		}
		l, ok := decodeLetter(&m)
		if !ok {
			continue
		}
		id := identity{l.TopicID, l.Group, l.Message.Position}
		i, isCopy := known[id]
		if !isCopy {
			known[id] = len(letters)
			letters = append(letters, l)
			continue
		}
		copies := append(letters[i].copies, m.Position)
		if letters[i].Payload != Present && l.Payload == Present {
			letters[i] = l
		}
		letters[i].Copies, letters[i].copies = len(copies), copies
	}
	slices.SortFunc(letters, compareLetters)
	return letters, nil
}

func compareLetters(a, b Letter) int { return a.At.Compare(b.At) }

// openLetters returns the letters that are not finished, in order. A message that died again,
// as after a reset of its group, has a copy that is not.
func openLetters(letters []Letter, done Progress) (open []Letter) {
	isDone := func(at segments.Position) bool {
		_, isOpen := slices.BinarySearchFunc(done.Unfinished, at, func(u Unfinished, at segments.Position) int { return u.Position.Compare(at) })
		return !isOpen && !at.After(done.through())
	}
	for _, l := range letters {
		l.copies = slices.DeleteFunc(slices.Clone(l.copies), isDone)
		if l.Copies = len(l.copies); l.Copies > 0 {
			if isDone(l.At) {
				l.At = l.copies[0]
			}
			open = append(open, l)
		}
	}
	slices.SortFunc(open, compareLetters)
	return open
}

// LetterWriter writes the dead letters of one group of a topic.
type LetterWriter struct {
	Topic   string
	TopicID manifest.TopicID
	Group   string

	// Append adds messages to the topic of dead letters. If it returns nil, they are
	// durable. After an error some of them may be there.
	Append func(ctx context.Context, letters []segments.Message) error

	// MaxBytes is how many bytes are appended together: 16 MiB if 0. A larger letter is
	// appended alone.
	MaxBytes int64
}

// Write writes letters in order. Topic and group are those of the writer. If it
// returns nil, all letters are durable.
func (w *LetterWriter) Write(ctx context.Context, letters []Letter) error {
	return w.write(ctx, slices.Values(letters))
}

func (w *LetterWriter) write(ctx context.Context, letters iter.Seq[Letter]) error {
	limit := w.MaxBytes
	if limit == 0 {
		limit = 16 << 20
	}
	var batch []segments.Message
	var bytes int64
	send := func() error {
		if len(batch) == 0 {
			return nil
		}
		if err := w.Append(ctx, batch); err != nil {
			return fmt.Errorf("write %d dead letters: %w", len(batch), err)
		}
		batch, bytes = nil, 0
		return nil
	}
	for l := range letters {
		l.Topic, l.TopicID, l.Group = w.Topic, w.TopicID, w.Group
		m := l.encode()
		if bytes+m.Bytes() > limit {
			if err := send(); err != nil {
				return err
			}
		}
		batch, bytes = append(batch, m), bytes+m.Bytes()
	}
	return send()
}

// Source reads ranges of positions. A *fetch.Fetcher is one.
type Source interface {
	Fetch(ctx context.Context, first, last segments.Position) (fetch.Result, error)
}

// WriteRange writes a letter for each message from first through last, of which only
// the positions are known. why has the reason. An entry that is absent or damaged gets
// a letter without payload. An entry that cannot be read now, or is not settled, ends
// it with an error; letters before that entry may be written.
func (w *LetterWriter) WriteRange(ctx context.Context, from Source, first, last segments.Position, why Letter) error {
	partly := segments.None // the entry in which the fetch before this one ended
	for {
		got, err := from.Fetch(ctx, first, last)
		if err != nil {
			return err
		}
		if err := w.write(ctx, lettersOf(&got, partly, why)); err != nil {
			return err
		}
		for _, f := range got.Failed {
			if !errors.Is(f.Err, segments.ErrCorrupt) {
				return fmt.Errorf("fetch %s: %w", f.Entries, f.Err)
			}
		}
		next := got.NotAttemptedFrom
		if !next.Valid {
			return nil
		}
		if !errors.Is(got.Stopped, fetch.ErrBudget) || !next.V.After(first) {
			return fmt.Errorf("fetch from %s: %w", next.V, got.Stopped)
		}
		if n := len(got.Messages); n > 0 {
			partly = got.Messages[n-1].Position.EntryPosition()
		}
		first = next.V
	}
}

// lettersOf yields the letters of what a fetch found, in order of position. The entry
// partly has letters already, so it is not absent.
func lettersOf(got *fetch.Result, partly segments.Position, why Letter) iter.Seq[Letter] {
	type gap struct {
		fetch.Entries
		Payload
	}
	var gaps []gap
	for _, e := range got.Absent {
		gaps = append(gaps, gap{e, Absent})
	}
	for _, f := range got.Failed {
		if errors.Is(f.Err, segments.ErrCorrupt) {
			gaps = append(gaps, gap{f.Entries, Unreadable})
		}
	}
	slices.SortFunc(gaps, func(a, b gap) int { return a.First.Compare(b.First) })
	letter := func(m segments.Message, p Payload) Letter {
		l := why
		l.Message, l.Payload = m, p
		return l
	}
	return func(yield func(Letter) bool) {
		messages := got.Messages
		for _, g := range gaps {
			for at := g.First; !at.After(g.Last); at = at.NextEntry() {
				for ; len(messages) > 0 && messages[0].Position.Before(at); messages = messages[1:] {
					if !yield(letter(messages[0], Present)) {
						return
					}
				}
				if (at != partly || g.Payload != Absent) && !yield(letter(segments.Message{Position: at}, g.Payload)) {
					return
				}
			}
		}
		for _, m := range messages {
			if !yield(letter(m, Present)) {
				return
			}
		}
	}
}
