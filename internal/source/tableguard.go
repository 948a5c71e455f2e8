package source

import (
	"context"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/reading"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// tableGuard is the appender.Guard for the events that concern a whole table: a TRUNCATE, and the end of a snapshot. Their meaning
// depends on whether other tables share the topic. A decoder knows only its own input, so the guard answers from all that the topic has
// had. It stops nothing itself.
type tableGuard struct {
	into          *Import
	server, table string // of the last event that was new
	hasEnough     bool   // further tables would prove nothing
}

func concernsWholeTable(rec *format.Record) bool {
	return record.NotesOf(rec).TruncatesIn != nil || rec.Event == format.SnapshotEnd
}

func (g *tableGuard) Knows(rec *format.Record) bool {
	isOfLastTable := rec.Table == g.table && record.NotesOf(rec).Server == g.server
	return rec.Table == "" || ((isOfLastTable || g.hasEnough) && !concernsWholeTable(rec))
}

func (g *tableGuard) Accepts(ctx context.Context, m *manifest.Manifest, rec *format.Record) (bool, error) {
	notes := record.NotesOf(rec)
	g.server, g.table = notes.Server, rec.Table
	if notes.TruncatesIn == nil { // a TRUNCATE leaves no rows, and a refused one may be the last record that is read
		g.hasEnough = !g.into.Saved.AddTable(g.server, g.table)
	}
	if !concernsWholeTable(rec) {
		return true, nil
	}
	stored, err := reading.Of(ctx, m)
	if err != nil {
		return false, err
	}
	isShared := !g.into.OneTable && g.into.Saved.HasOtherTable(stored, g.server, g.table)
	if notes.TruncatesIn != nil {
		if rec.Truncates != nil { // otherwise its source has made deletes of it
			rec.Truncates = notes.TruncatesIn(isShared)
		}
		g.table = "" // so that its next row adds the table
	} else if isShared {
		rec.Event = format.OtherEvent
	}
	return true, nil
}

// Resolve is never called, because Accepts takes every record.
func (g *tableGuard) Resolve(context.Context, *manifest.Manifest, *format.Record) error { return nil }

// NoteTable is for a source that applies a TRUNCATE by itself, before the guards have seen it. It takes the records that are not committed
// in m through that TRUNCATE, in their order, and gives it the Record.Truncates that fits the tables of the topic.
func (t *Import) NoteTable(ctx context.Context, m *manifest.Manifest, rec *format.Record) error {
	g := tableGuard{into: t}
	if g.Knows(rec) {
		return nil
	}
	_, err := g.Accepts(ctx, m, rec)
	return err
}
