package source

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/value/colname"
	"github.com/ledgerfold/ledgerfold/internal/value/primarykey"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// columnGuard is the appender.Guard that raises the doubts reused_column and lost_column; see primarykey.Layout. It reads stored rows only
// when a name is used again, to see whether any has a value of the old column.
//
// If that column is part of the key, a snapshot would add its rows beside the old ones. So this counts as a changed primary key.
type columnGuard struct {
	into   *Import
	keys   *keyGuard
	parser primarykey.Parser
	passed map[string]passedColumns // by table
}

// passedColumns is what the newest event of a table has shown.
type passedColumns struct {
	names []string
	types *declared.Type

	hasUnplaced bool // see primarykey.Layout.Unplaced
}

func newColumnGuard(keys *keyGuard) *columnGuard {
	return &columnGuard{into: keys.into, keys: keys, passed: make(map[string]passedColumns)}
}

func (g *columnGuard) Knows(rec *format.Record) bool {
	event := keyedMessage(rec)
	if event == nil || event.Value == nil || rec.Columns == format.FreeColumns {
		return true
	}
	switch last, ok := g.passed[rec.ColumnsOf]; {
	case !ok, last.hasUnplaced && len(rec.Unsent) == 0:
		return false
	case rec.Types != nil:
		return rec.Types == last.types
	default:
		return g.parser.HasColumns(event.Value, last.names, rec.Unsent)
	}
}

func (g *columnGuard) Accepts(ctx context.Context, m *manifest.Manifest, rec *format.Record) (bool, error) {
	c, err := g.compare(ctx, m, rec)
	isNextLoss := len(c.lost) > 0 && g.into.Doubts.Has(manifest.DoubtLostColumn) // a commit takes one doubt of each kind
	if err != nil || len(c.reusedInKey)+len(c.reused) > 0 || isNextLoss {
		return false, err
	}
	g.remember(rec, c)
	return true, nil
}

func (g *columnGuard) Resolve(ctx context.Context, m *manifest.Manifest, rec *format.Record) error {
	c, err := g.compare(ctx, m, rec)
	if err != nil {
		return err
	}
	if err := g.replaceOldKeys(ctx, m, rec, c.reusedInKey); err != nil {
		return err
	}
	if err := g.doubtOldValues(ctx, rec, c.reused); err != nil {
		return err
	}
	g.remember(rec, c)
	return nil
}

// columnChange is what an event changes about the layout of its table.
type columnChange struct {
	from, to primarykey.Layout
	shown    []string // by the event; to has others if it is a replay

	reusedInKey, reused []string // columns of the event's key, and others
	lost                []string // that the table no longer has
}

func (g *columnGuard) compare(ctx context.Context, m *manifest.Manifest, rec *format.Record) (c columnChange, err error) {
	c.from, err = g.into.Saved.LayoutOf(ctx, m, rec.ColumnsOf)
	if err != nil {
		return c, err
	}
	c.shown = primarykey.ColumnsOf(rec.Types, keyedMessage(rec).Value)
	var reused []string
	c.to, reused = c.from.After(primarykey.Sighting{
		Columns: c.shown, Unsent: rec.Unsent, At: [2]int64{int64(rec.ChangedAt), rec.Order[1]},
		KeepsOrder: rec.Columns == format.OrderedColumns && rec.Order[1] != 0, // without an LSN, some program has rewritten the event
	})
	for _, name := range reused {
		switch {
		case slices.Contains(g.keys.compare(rec, nil).to.Names(), name):
			c.reusedInKey = append(c.reusedInKey, name)
		case rec.Event == format.StreamedEvent:
			// A snapshot replaces the older rows, and it has the generated columns that the log of Postgres lacks.
			c.reused = append(c.reused, name)
		}
	}
	c.lost = g.lostColumns(m, rec, c)
	return c, nil
}

// lostColumns returns the columns whose loss an event proves. A schema always does, and so does a row that has all columns of its table.
// Under fold=partial a row need not have them.
func (g *columnGuard) lostColumns(m *manifest.Manifest, rec *format.Record, c columnChange) []string {
	showsAll := rec.Types != nil || m.Settings.Fold != manifest.FoldPartial
	if !showsAll || len(c.shown) == 0 || g.into.Env.ResyncOf != nil {
		return nil
	}
	return slices.DeleteFunc(c.from.LostIn(c.to), func(name string) bool {
		isSame := func(other string) bool { return colname.Same(name, other) }
		return slices.ContainsFunc(c.to.Columns, isSame) || slices.ContainsFunc(g.keys.settings.Format.Drop, isSame)
	})
}

// remember lets the events with the new layout pass. The next commit stores it, together with the doubt about any lost columns.
func (g *columnGuard) remember(rec *format.Record, c columnChange) {
	if len(c.lost) > 0 {
		g.into.Doubts.Raise(manifest.DoubtLostColumn, "the events of %s no longer have %s, which is null in their rows",
			cmp.Or(strings.Trim(rec.ColumnsOf, "."), "the table"), strings.Join(c.lost, ", "))
	}
	passed := passedColumns{names: c.to.Columns, hasUnplaced: len(c.to.Unplaced) > 0}
	if slices.Equal(c.shown, c.to.Columns) {
		passed.types = rec.Types
	}
	g.passed[rec.ColumnsOf] = passed
	if !c.to.Equal(c.from) {
		g.into.Saved.SetLayout(rec.ColumnsOf, c.to)
	}
}

// findOldValue returns a row of the event's table with a value in one of some columns, or nil. The event replaces its own row.
func (g *columnGuard) findOldValue(ctx context.Context, rec *format.Record, columns []string) (*segments.Message, error) {
	if len(columns) == 0 {
		return nil, nil
	}
	key := keyedMessage(rec).Key
	route := string(g.parser.Route(key))
	options := readerlib.Options{View: readerlib.Compacted, Isolation: readerlib.ReadUncommitted}
	return findRow(ctx, g.into.Topic, options, func(m *segments.Message) bool {
		return !bytes.Equal(m.Key, key) && string(g.parser.Route(m.Key)) == route && g.parser.FirstValued(m.Value, columns) != ""
	})
}

// replaceOldKeys applies the policy for a changed primary key if a row has an old value in one of some key columns.
func (g *columnGuard) replaceOldKeys(ctx context.Context, m *manifest.Manifest, rec *format.Record, columns []string) error {
	row, err := g.findOldValue(ctx, rec, columns)
	if row == nil || err != nil {
		return err
	}
	change := g.keys.compare(rec, g.into.Saved.Keys)
	change.reusedColumn = g.parser.FirstValued(row.Value, columns)
	return change.rekey(ctx, m, row.Key, false)
}

// doubtOldValues raises the doubt if a row has an old value in one of some columns.
func (g *columnGuard) doubtOldValues(ctx context.Context, rec *format.Record, columns []string) error {
	row, err := g.findOldValue(ctx, rec, columns)
	if row == nil || err != nil {
		return err
	}
	g.into.Doubts.Add(manifest.Doubt{
		Kind: manifest.DoubtReusedColumn,
		Reason: fmt.Sprintf("the column %q was dropped and added again, and rows that have not changed since show its old values",
			g.parser.FirstValued(row.Value, columns)),
		Resending: manifest.Resending{IsReady: true}, // the event is outside of snapshots, so the next one is read from its first row
	})
	return nil
}
