package readerlib

import (
	"context"

	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/segments"
)

// newest has the message that counts for each key that has a message after the horizon. It
// makes the Latest view of the compacted one, where these keys may have several
// messages. The other keys have one there, or none. Of an event table it has all keys.
type newest struct {
	hasher segments.Hasher
	rule   fold.Rule
	held   map[segments.Digest]held

	isEventTable bool

	// winners finds the messages of keys with their values. Only if the rule merges.
	winners func(context.Context, [][]byte) ([]segments.Null[segments.Message], error)
}

// held is the message that counts for a key.
type held struct {
	at      segments.Position
	event   segments.Instant
	deletes bool
	isReset bool // no message before the horizon can count
}

func (h held) row() fold.Row { return fold.Row{Event: h.event, Deletes: h.deletes} }

// newest reads the headers of all messages after the horizon. If an older message may count, it reads
// those of compacted segments, too.
func (s *snapshot) newest(ctx context.Context, compacted view) (*newest, error) {
	n := &newest{hasher: s.topic.Hasher(), rule: s.rule(), held: make(map[segments.Digest]held)}
	if n.rule.Merges() {
		n.winners = func(ctx context.Context, keys [][]byte) ([]segments.Null[segments.Message], error) {
			return s.winners(ctx, compacted, keys)
		}
	}
	n.isEventTable = s.manifest.IsEventTable()
	if n.isEventTable {
		return n, n.read(ctx, s, compacted, n.append)
	}
	older, after := compacted, compacted
	older.originals, after.compacted = segments.Range{}, segments.Range{}
	err := n.read(ctx, s, after, n.append)
	if err == nil && n.rule.Keeps() && len(n.held) > 0 {
		err = n.read(ctx, s, older, n.prepend)
	}
	return n, err
}

// read calls add for each message of v that has a key.
func (n *newest) read(ctx context.Context, s *snapshot, v view, add func(segments.Digest, held)) error {
	for b, err := range s.blocks(ctx, v, segments.None, segments.Headers) {
		if err != nil {
			return err
		}
		for i := range b.rows.Len() {
			if key := b.rows.Key(i); key != nil && b.shows(i) {
				row := fold.RowAt(b.rows, i)
				add(n.hasher.Digest(key), held{b.rows.Position(i), row.Event, row.Deletes, n.rule.Resets(row)})
			}
		}
	}
	return nil
}

// append adds the next message after the horizon.
func (n *newest) append(key segments.Digest, next held) {
	if was, ok := n.held[key]; !ok || n.rule.Next(was.row(), next.row()) != fold.Keep {
		next.isReset = next.isReset || was.isReset
		n.held[key] = next
	}
}

// prepend adds the compacted message of a key, after all others.
func (n *newest) prepend(key segments.Digest, older held) {
	if next, ok := n.held[key]; ok && !next.isReset && n.rule.Next(older.row(), next.row()) == fold.Keep {
		n.held[key] = older
	}
}

// has reports whether the Latest view has a row of the compacted view.
func (n *newest) has(rows *segments.Rows, i int) bool {
	key := rows.Key(i)
	if key == nil || rows.Kind(i) == segments.KindTombstone {
		return false
	}
	if len(n.held) == 0 {
		return true
	}
	h, ok := n.held[n.hasher.Digest(key)]
	return !ok || h.at == rows.Position(i)
}

// merge gives the messages of blocks after the horizon the values that their keys have.
func (n *newest) merge(ctx context.Context, blocks []block) error {
	var keys [][]byte
	for _, b := range blocks {
		for i := range b.rows.Len() {
			if b.shows(i) {
				keys = append(keys, b.rows.Key(i))
			}
		}
	}
	found, err := n.winners(ctx, keys)
	if err != nil {
		return err
	}
	for at, b := range blocks {
		values := make(map[int][]byte)
		for i := range b.rows.Len() {
			if b.shows(i) {
				values[i], found = found[0].V.Value, found[1:]
			}
		}
		if blocks[at].rows, err = b.rows.WithValues(values); err != nil {
			return err
		}
	}
	return nil
}
