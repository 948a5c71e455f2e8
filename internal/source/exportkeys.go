package source

import (
	"bytes"
	"context"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/append/reading"
	"github.com/ledgerfold/ledgerfold/internal/value/keyspell"
	"github.com/ledgerfold/ledgerfold/internal/value/primarykey"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// exportedKeys compares the keys of a topic that began with a file with those of its change events.
//
// The events get the spelling of the file, but for some types that is not enough: no rule turns the 1.5 of an event into the
// 1.50 of one row and the 1.500 of another. So when the first event tells the types, the rows with such keys move to the keys
// that the events will have. That needs no decision by the user, since both keys are the same value.
type exportedKeys struct {
	speller keyspell.Speller // with the types of the events

	hasEvents bool // the topic has had events, so a key may be one of theirs
	isAlien   bool // the oldest key is not of these types at all; other such keys may be those of message lines
}

// respelledShape returns the shape of an event whose key has the spelling of a file.
func (g *keyGuard) respelledShape(event *segments.Message, schema keyspell.Schema) primarykey.Shape {
	shape := primarykey.Respelled(g.spelling.Names(), schema, event.Value)
	speller := keyspell.Speller{Spelling: g.spelling.WithTypes(shape.TypeOf)}
	if key, ok := speller.AsEvent(event.Key, false); !ok || !bytes.Equal(key, event.Key) { // only the row has a schema
		return primarykey.Respelled(g.spelling.Names(), keyspell.Schema{}, nil)
	}
	return shape
}

// inspectExport sets c.export, if the event has the spelling of a file.
func (c *keyChange) inspectExport(ctx context.Context) error {
	if !c.to.IsRespelled {
		return nil
	}
	before, err := reading.Of(ctx, c.into.Latest)
	if err != nil {
		return err
	}
	e := &c.export
	e.speller.Spelling, e.hasEvents = c.spelling.WithTypes(c.to.TypeOf), before.Decodes() || c.group >= 0
	for key, err := range keysOf(c.into.Topic)(ctx) {
		if err == nil && c.spelling.OfRows {
			_, isOfTypes := e.speller.AsEvent(key, !e.hasEvents)
			e.isAlien = !isOfTypes
		}
		return err
	}
	return nil
}

func (e *exportedKeys) isStale(key []byte) bool {
	rewritten, ok := e.speller.AsEvent(key, !e.hasEvents)
	if !ok {
		return e.isAlien
	}
	return !bytes.Equal(rewritten, key)
}

// rewriteExport moves the rows with stale keys.
func (c *keyChange) rewriteExport(ctx context.Context, m *manifest.Manifest) error {
	e, saved := &c.export, c.into.Saved
	return c.move(ctx, m, ingest.Moves{
		Move: func(row *segments.Message) error {
			if key, ok := e.speller.AsEvent(row.Key, !e.hasEvents); ok && c.isOfTable(row.Key) {
				row.Key = key
			}
			return nil
		},
		Confirm: func(bool) error {
			if e.hasEvents && c.group < 0 && !saved.IsRekeying {
				c.into.Doubts.Raise(manifest.DoubtInput, "a file and the change events have written the key %s differently, so earlier deletes may have missed their rows", c.to)
			}
			saved.BeginRekeying()
			return nil
		},
	})
}
