package source

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/reading"
	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/value/keyspell"
	"github.com/ledgerfold/ledgerfold/internal/value/primarykey"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// keyGuard is the appender.Guard that stops change events whose keys would miss the stored rows.
//
// The topic remembers the shape of its keys, so an event with that shape costs no request. An event with another shape is
// compared with the stored keys, and is a change only if some row would be left behind: after a TRUNCATE, any key is fine.
// A topic that remembers no shape yet, as those of earlier releases, compares its first event with a sample of its keys.
type keyGuard struct {
	into     *Import
	settings ingest.Settings
	spelling keyspell.Spelling // with which the input is decoded

	parser primarykey.Parser
	passed map[string]passedShape // by table
}

// passedShape is what the last event of a table has shown.
type passedShape struct {
	primarykey.Shape
	types *declared.Type
}

func newKeyGuard(into *Import, s ingest.Settings) *keyGuard {
	spelling, _ := keyspell.Parse(s.Format.KeySpelling) // the settings are valid
	return &keyGuard{into: into, settings: s, spelling: spelling.WithTypes(nil), passed: make(map[string]passedShape)}
}

// keyedMessage returns the message with the newest key of a record, or nil.
func keyedMessage(rec *format.Record) *segments.Message {
	for i := range slices.Backward(rec.Messages) {
		if m := &rec.Messages[i]; m.Key != nil {
			return m
		}
	}
	return nil
}

func (g *keyGuard) Knows(rec *format.Record) bool {
	m := keyedMessage(rec)
	if m == nil {
		return true
	}
	last, ok := g.passed[g.tableOf(rec, m)]
	hasSameSchema := rec.Types == nil || rec.Types == last.types
	if !ok || !hasSameSchema || last.IsRespelled != rec.IsRespelled {
		return false
	}
	return rec.IsRespelled || g.parser.Shows(last.Shape, m.Key)
}

func (g *keyGuard) tableOf(rec *format.Record, m *segments.Message) string {
	if route := g.parser.Route(m.Key); route != nil {
		return string(route)
	}
	return rec.Table
}

// keyChange compares the key of an event with what a topic remembers.
type keyChange struct {
	*keyGuard
	rec   *format.Record
	event *segments.Message
	table string

	tables   primarykey.Tables
	group    int              // of the event in tables, or -1
	from, to primarykey.Shape // from is empty without a group
	isSame   bool             // both are of one key, and to has what they know together
	schema   keyspell.Schema

	export exportedKeys // only if to.IsRespelled

	reusedColumn string // a key column that was dropped and added again, or ""
}

func (g *keyGuard) compare(rec *format.Record, tables primarykey.Tables) *keyChange {
	c := &keyChange{keyGuard: g, rec: rec, event: keyedMessage(rec), tables: tables}
	c.schema = keyspell.Schema{Row: rec.Types, IsDecoded: rec.HasSchema || g.settings.Format.Schemas != nil}
	c.table, c.to = g.tableOf(rec, c.event), primarykey.Of(c.event.Key, c.schema)
	if rec.IsRespelled {
		c.to = g.respelledShape(c.event, c.schema)
	}
	c.to, _ = c.to.OfDocuments(c.event.Value)
	c.group = tables.Find(c.table, c.to)
	if c.group < 0 {
		return c
	}
	c.from = tables[c.group].Shape
	if joined, isSame := c.from.Join(c.to); isSame {
		c.to, c.isSame = joined, true
	}
	return c
}

// sampleKeys is how many keys are compared with an event if nothing suggests a change, and how many are looked up at once.
const sampleKeys = 1000

func (g *keyGuard) Accepts(ctx context.Context, m *manifest.Manifest, rec *format.Record) (bool, error) {
	c := g.compare(rec, g.into.Saved.Keys)
	switch {
	case c.group >= 0 && !c.isSame:
		return false, nil
	case c.isSame && c.to.Equal(c.from), c.group < 0 && len(c.tables) > 0:
		// A new table has no stored rows.
	case m.Last.IsNone():
	case g.into.Saved.ResetsPlainReading() && c.group < 0 && !c.to.IsRespelled:
		// The user knows that the stored messages stay as they are.
	case c.to.IsRespelled && c.to.HasManySpellings():
		return false, nil
	default:
		hasStale, err := c.sample(ctx)
		if hasStale || err != nil {
			return false, err
		}
	}
	c.remember(true)
	return true, nil
}

// sample reports whether one of the oldest keys is stale.
func (c *keyChange) sample(ctx context.Context) (bool, error) {
	if err := c.inspectExport(ctx); err != nil {
		return false, err
	}
	seen := 0
	for key, err := range keysOf(c.into.Topic)(ctx) {
		if err != nil || c.isStale(key) {
			return err == nil, err
		}
		if seen++; seen == sampleKeys {
			break
		}
	}
	return false, nil
}

// remember lets the event pass, and those after it with the same shape. The next commit stores the shape. With isForAll,
// it is also that of the other tables in the event's group.
func (c *keyChange) remember(isForAll bool) {
	if c.group >= 0 && !c.isSame {
		clear(c.passed)
	}
	c.passed[c.table] = passedShape{c.to, c.rec.Types}
	if c.table != "" || c.group >= 0 || len(c.tables) == 0 { // else nothing tells whose key it is
		c.into.Saved.SetKeys(c.tables.With(c.group, c.table, c.to, isForAll))
	}
}

// isOfTable reports whether a stored key may be one of the event's table.
func (c *keyChange) isOfTable(key []byte) bool {
	if route := c.parser.Route(key); route != nil && c.parser.Route(c.event.Key) != nil {
		return string(route) == c.table
	}
	isObject := func(key []byte) bool { return bytes.HasPrefix(key, []byte("{")) }
	switch {
	case c.group < 0: // the topic may also have messages that are no rows
		return c.spelling.OfRows || isObject(key) || !isObject(c.event.Key)
	case len(c.tables) == 1:
		return c.from.IsRespelled || isObject(key) || c.parser.HasNames(c.from, key)
	}
	return c.parser.HasNames(c.from, key)
}

// isStale reports whether the events of the table can no longer have a stored key.
func (c *keyChange) isStale(key []byte) bool {
	switch {
	case !c.isOfTable(key):
		return false
	case !c.to.MayKeep(c.from):
		return true
	case c.to.IsRespelled:
		return c.export.isStale(key)
	}
	return !c.parser.Fits(c.to, key)
}

func (g *keyGuard) Resolve(ctx context.Context, m *manifest.Manifest, rec *format.Record) error {
	saved := g.into.Saved
	stored, err := reading.Of(ctx, m)
	if err != nil {
		return err
	}
	c := g.compare(rec, stored.Keys)
	if c.isSame && c.to.Equal(c.from) { // another import has dealt with the change
		saved.Respell(stored.Spelling)
		c.remember(true)
		return nil
	}
	if len(stored.Keys) == 0 {
		c = g.compare(rec, saved.Keys)
	}
	if err := c.resolve(ctx, m, stored.IsRekeying); err != nil {
		return err
	}
	c.remember(g.parser.Route(c.event.Key) == nil)
	return nil
}

// resolve returns nil if the event can be added.
func (c *keyChange) resolve(ctx context.Context, m *manifest.Manifest, isRekeying bool) error {
	if err := c.inspectExport(ctx); err != nil {
		return err
	}
	stale, err := findRow(ctx, c.into.Topic, allHeaders, func(m *segments.Message) bool { return c.isStale(m.Key) })
	if err != nil {
		return err
	}
	if stale == nil {
		c.respell()
		return nil
	}
	if mixed, isDocument := c.to.OfDocuments(stale.Value); isDocument {
		c.to = mixed
		return nil
	}
	if c.to.IsRespelled && c.to.MayKeep(c.from) && !c.export.isAlien && !c.rec.ID.Valid {
		if err := c.rewriteExport(ctx, m); !errors.Is(err, ingest.ErrSameKey) {
			return err
		}
	}
	if c.group < 0 && !isRekeying && !c.to.IsRespelled {
		hasBoth, err := c.hasNewKeys(ctx)
		if err != nil {
			return err
		}
		if hasBoth { // that is right if two tables share the topic
			c.into.Doubts.Raise(manifest.DoubtInput, "the topic has rows with the keys %s and %s, so a primary key may have changed", c.shapeBefore(stale.Key), c.to)
			return nil
		}
	}
	if err := c.rekey(ctx, m, stale.Key, isRekeying); err != nil {
		return err
	}
	c.respell()
	return nil
}

// findRow returns a current row of a topic that matches, or nil. The options say which parts of the messages the search needs.
func findRow(ctx context.Context, t *manifest.Topic, o readerlib.Options, matches func(*segments.Message) bool) (*segments.Message, error) {
	reader, err := readerlib.Open(ctx, t, o)
	if err != nil {
		return nil, err
	}
	var keys [][]byte // of messages that match, and that later ones may have replaced
	lookUp := func() (*segments.Message, error) {
		rows, err := reader.GetMany(ctx, keys)
		keys = keys[:0]
		if i := slices.IndexFunc(rows, func(row segments.Null[segments.Message]) bool { return row.Valid && matches(&row.V) }); i >= 0 {
			return &rows[i].V, err
		}
		return nil, err
	}
	for m, err := range reader.Messages(ctx) {
		if err != nil {
			return nil, err
		}
		if m.Key != nil && m.Kind == segments.KindMessage && matches(&m) {
			keys = append(keys, bytes.Clone(m.Key))
		}
		if len(keys) < sampleKeys {
			continue
		}
		if row, err := lookUp(); row != nil || err != nil {
			return row, err
		}
	}
	return lookUp()
}

// hasNewKeys reports whether the topic has a message, also a delete, with a key of the new shape.
func (c *keyChange) hasNewKeys(ctx context.Context) (bool, error) {
	for m, err := range Read(ctx, c.into.Topic, allHeaders) {
		if err != nil || m.Key != nil && c.isOfTable(m.Key) && !c.isStale(m.Key) {
			return err == nil, err
		}
	}
	return false, nil
}

// shapeBefore returns the shape of a stale key, for people.
func (c *keyChange) shapeBefore(stale []byte) primarykey.Shape {
	switch {
	case c.group >= 0 && !c.isSame:
		return c.from
	case c.spelling.OfRows:
		return primarykey.Respelled(c.spelling.Names(), keyspell.Schema{}, nil)
	}
	return primarykey.Of(stale, keyspell.Schema{})
}

// respell makes the topic spell its keys as the event does, unless other tables share it.
func (c *keyChange) respell() {
	if len(c.tables) > 1 {
		return
	}
	spelling := c.spelling
	if !c.rec.IsRespelled {
		spelling = keyspell.OfEvent(c.event.Key)
	}
	c.into.Saved.Respell(spelling.String())
}
