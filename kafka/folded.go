package kafka

import (
	"bytes"
	"context"

	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Kafka knows one fold: the last record of a key wins. Under any other rule a copy writes the state of each key
// at the position of the key's last message. So a run that continues behind any position writes the states that
// are missing, and no others.
//
//	the compacted view   the state replaces the key's messages after the horizon
//	the originals        all messages are written; the state follows the last one, if it differs

// writeFunc gets the messages that a copy has for a position.
type writeFunc func(at segments.Position, messages ...*segments.Message) error

// lookUpBytes is the size of the messages whose keys are looked up at once.
const lookUpBytes = 1 << 20

// eachFolded calls write for the positions behind the place, in order.
func (c *copying) eachFolded(ctx context.Context, write writeFunc) error {
	lasts, err := c.lastPositions(ctx)
	if err != nil {
		return err
	}
	var held []segments.Message
	var size int64
	for m, err := range c.reader.Messages(ctx) {
		if err != nil {
			return err
		}
		if !c.hasKey(m.Key) {
			continue
		}
		if held, size = append(held, m.Clone()), size+m.Bytes()+recordBytes; size >= lookUpBytes {
			if err := c.writeFolded(ctx, held, lasts, write); err != nil {
				return err
			}
			held, size = held[:0], 0
		}
	}
	return c.writeFolded(ctx, held, lasts, write)
}

// lastPositions returns the position of the last message of each key whose state that message may not be.
func (c *copying) lastPositions(ctx context.Context) (map[string]segments.Position, error) {
	m, after := c.reader.Snapshot(), c.reader.Place()
	// A key that has moved would keep its older value in its older partition.
	lastWins := fold.IsPlain(m) && m.ValuesSince == 0 && !(c.restores && c.Read.View == readerlib.Compacted)
	switch view := c.Read.View; {
	case view == readerlib.Latest, lastWins, view == readerlib.Raw && c.Value != nil: // a search of the history has no state
		return nil, nil
	case view == readerlib.Compacted && fold.Of(m.Settings).KeepsAll():
		return nil, nil
	case view == readerlib.Compacted && m.Horizon.After(after) && !m.IsEventTable():
		after = m.Horizon.EndOfEntry()
	}
	version := readerlib.Numbered(m.Version)
	if c.reader.IsReplayed() {
		version = c.Read.Version
	}
	r, err := readerlib.Open(ctx, c.topic, readerlib.Options{View: c.Read.View, Version: version, Start: readerlib.After(after), HeadersOnly: true})
	if err != nil {
		return nil, err
	}
	lasts := make(map[string]segments.Position)
	for m, err := range r.Messages(ctx) {
		if err != nil {
			return nil, err
		}
		if m.Key != nil && c.hasKey(m.Key) {
			lasts[string(m.Key)] = m.Position
		}
	}
	return lasts, nil
}

// writeFolded writes messages, and the states of the keys whose last messages are among them.
func (c *copying) writeFolded(ctx context.Context, messages []segments.Message, lasts map[string]segments.Position, write writeFunc) (err error) {
	var keys [][]byte
	for _, m := range messages {
		if last, ok := lasts[string(m.Key)]; ok && last == m.Position {
			keys = append(keys, m.Key)
		}
	}
	var states []segments.Null[segments.Message]
	if len(keys) > 0 {
		if states, err = c.reader.GetMany(ctx, keys); err != nil {
			return err
		}
	}
	isRaw := c.Read.View == readerlib.Raw
	for i := range messages {
		m := &messages[i]
		switch last, ok := lasts[string(m.Key)]; {
		case ok && last == m.Position:
			state := states[0].V
			if !states[0].Valid {
				state = *m
				state.Kind, state.Value = segments.KindTombstone, nil
			}
			states = states[1:]
			switch {
			case !isRaw:
				err = write(m.Position, &state)
			case state.Kind == m.Kind && bytes.Equal(state.Value, m.Value):
				err = write(m.Position, m)
			default:
				state.Position, state.PublishTime, state.Properties = m.Position, m.PublishTime, m.Properties // and so its partition
				err = write(m.Position, m, &state)
			}
		case !ok || m.Key == nil || isRaw:
			err = write(m.Position, m)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
