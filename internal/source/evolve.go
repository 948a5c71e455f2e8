package source

import (
	"context"
	"fmt"
	"reflect"
	"slices"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/reading"
	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/decode/evolution"
	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Stored rows follow their Avro schemas one at a time, and the topic stores each schema before its rows get the next one. A single schema
// changes no row twice, so a step can be killed and repeated. Several at once could, because a later schema may use a name again. Only a
// scratch topic takes several at once, since it never outlives its job.

// skippedBefore returns the renames that lie between the newest schema and a later one, and that no record of the import has shown.
func (g *schemaGuard) skippedBefore(own *evolution.Schema) []evolution.Rename {
	replay := g.into.Env.Schemas
	if !replay.HasKnown() || !own.IsLike(replay.known) {
		return nil
	}
	return replay.known.RenamesBetween(g.into.Saved.NewestLike(own), own)
}

// chainTo returns the rules that lead from the newest schema to a later one. They end with some rules of that schema.
func (g *schemaGuard) chainTo(own *evolution.Schema, last *evolution.Rules) (chain evolution.Chain) {
	for _, skipped := range g.skippedBefore(own) {
		chain = append(chain, skipped.Rules)
	}
	return append(chain, last)
}

// mayHaveRows reports whether any value has come before the next record, in a version or among the rows that are not committed yet.
func (g *schemaGuard) mayHaveRows(m *manifest.Manifest) bool {
	stored := m.OriginalTotals().Counts.Messages + m.CompactedTotals().Counts.Messages
	return g.into.Saved.Schema != nil || g.into.hasPlainValues || stored > 0
}

// changesRows reports whether a schema that follows the newest one may read some rows of a version otherwise.
func (g *schemaGuard) changesRows(m *manifest.Manifest, own *evolution.Schema) bool {
	newest, rules := g.into.Saved.Schema, own.Rules.Effective()
	if newest != nil && own.ID == newest.ID && own.Digest == newest.Digest {
		return false // only the columns to drop differ, and a killed job may have begun with the next schema
	}
	hasNewRules := rules != nil && (newest == nil || !rules.Equal(newest.Rules.Effective()))
	hasSkipped := len(g.skippedBefore(own)) > 0
	return (hasNewRules || hasSkipped) && g.mayHaveRows(m) && !m.IsEventTable() && !mapping.HasFact(g.into.Saved.Findings(), mapping.SeveralRecords)
}

// changeRows appends the rows of a version that a newer schema reads otherwise. types are those of its records. It returns the position
// at which the topic ends then.
func (g *schemaGuard) changeRows(ctx context.Context, m *manifest.Manifest, own *evolution.Schema, types declared.Type) (segments.Position, error) {
	saved, rules := g.into.Saved, own.Rules
	if mapping.HasFact(saved.Findings(), mapping.IncompleteRows) {
		rules = own.ForIncompleteRows(saved.Schema)
	}
	chain := g.chainTo(own, rules)
	moves := ingest.Moves{
		With: m, ChangesValues: true,
		Stored: Read(ctx, g.into.Topic, readerlib.Options{View: readerlib.Compacted, Isolation: readerlib.ReadUncommitted, Version: readerlib.Numbered(m.Version)}),
		Move: func(row *segments.Message) error {
			row.Value = g.dropper.AfterChange(row.Value, chain.Apply(row.Value))
			return nil
		},
	}
	stored, err := m.DeclaredTypes(ctx)
	if err != nil {
		return m.Last, err
	}
	renamed := chain.ApplyToType(stored)
	if err := g.doubtRenamedColumns(ctx, stored, renamed); err != nil {
		return m.Last, err
	}
	hasOnlySchemas := len(saved.Ways) == 1 && !saved.Late // other inputs may have columns that no type declares
	if hasOnlySchemas && !reflect.DeepEqual(renamed, stored) {
		moves.Types = new(renamed.Join(types))
	}
	moved, err := ingest.MoveKeys(ctx, g.into.Topic, moves, g.settings)
	if err != nil {
		return m.Last, err
	}
	g.into.Result.Messages += moved.Messages
	if moved.Last.IsNone() {
		return m.Last, nil
	}
	return moved.Last, nil
}

// doubtRenamedColumns takes the types before and after a schema. A resync names only those that its topic still has.
func (g *schemaGuard) doubtRenamedColumns(ctx context.Context, before, after declared.Type) (err error) {
	known := before
	if of := g.into.Env.ResyncOf; of != nil {
		if known, err = of.DeclaredTypes(ctx); err != nil {
			return err
		}
	}
	for i, f := range before.Fields {
		now := after.Fields[i].Name
		isKnown := slices.ContainsFunc(known.Fields, func(k declared.Field) bool { return k.Name == f.Name })
		if now != f.Name && isKnown {
			g.into.Doubts.Raise(manifest.DoubtLostColumn, "a schema has renamed %q to %q", f.Name, now)
		}
	}
	return nil
}

// follow changes the rows of the topic for a newer schema of which the import has no record, and stores it as the newest, together with
// the types of its records and the pending doubts. If another writer appends meanwhile, the error is a manifest.ErrConflict.
func (t *Import) follow(ctx context.Context, own evolution.Schema, types declared.Type) (err error) {
	newest, last := t.Saved.Schema, t.Latest.Last
	g := newSchemaGuard(t, ingest.Settings{Writer: t.Env.Writer, MaxMemory: t.Env.MaxMemory, Format: format.Settings{Drop: t.Saved.Drop}})
	if newest != nil && own.Rules != nil {
		g.doubtStrandedName(g.chainTo(&own, own.Rules), newest)
	}
	if g.changesRows(t.Latest, &own) {
		if last, err = g.changeRows(ctx, t.Latest, &own, types); err != nil {
			return err
		}
	}
	own.Replace(newest, g.skippedBefore(&own)...)
	return t.CommitStateFor(ctx, func(base *manifest.Manifest) (manifest.Append, error) {
		if base.Last != last {
			return manifest.Append{}, fmt.Errorf("%w: another writer has appended rows with an older schema", manifest.ErrConflict)
		}
		memory, err := reading.Of(ctx, base)
		if err != nil {
			return manifest.Append{}, err
		}
		stored, err := memory.With(&own)
		return manifest.Append{Reading: stored, Types: types}, err
	})
}
