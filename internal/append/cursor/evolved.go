package cursor

import (
	"context"

	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/append/reading"
	"github.com/ledgerfold/ledgerfold/internal/decode/evolution"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// isEvolved reports whether the topic has message i of a record at a position, with the aliases and defaults of a later schema of Avro.
// A trimmed row has left at most a fingerprint, so it is recognized only as the newest schema reads the message.
func (p *positions) isEvolved(ctx context.Context, rec *appender.Record, i int, at segments.Position) (bool, error) {
	own := record.NotesOf(rec).Schema
	if own == nil {
		return false, nil
	}
	newest, err := p.newestLike(ctx, own)
	if err != nil || newest == nil || !newest.Follows(own) {
		return false, err
	}
	version, m := p.run.Version(), rec.Messages[i]
	if !at.EntryPosition().After(version.RetainedAfter) {
		m.Value = newest.ChainFrom(own, version.Settings.Fold == manifest.FoldPartial).Apply(m.Value)
		return p.compare(&m, at, hasTime(&m)) == nil, nil
	}
	row, err := p.storedAt(ctx, at)
	if row == nil || err != nil || !newest.Recognizes(row.Value, m.Value, own) {
		return false, err
	}
	m.Value = row.Value
	return segments.FingerprintOf(row).Is(&m, hasTime(&m)), nil
}

// newestLike returns the version of a schema that the topic had when the cursor was loaded, or a later one. It is nil if there is none.
func (p *positions) newestLike(ctx context.Context, own *evolution.Schema) (*evolution.Schema, error) {
	if p.memory == nil {
		memory, err := reading.Of(ctx, p.run.Version())
		if err != nil {
			return nil, err
		}
		p.memory = &memory
	}
	return p.memory.NewestLike(own), nil
}
