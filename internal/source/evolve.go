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
// changes no row twice, so a step can be killed and repeated. Several at once could, because a later schema may use a name again.

// changesRows reports whether a schema that follows the newest one may read some rows of a version otherwise.
func (g *schemaGuard) changesRows(m *manifest.Manifest, own *evolution.Schema) bool {
	newest, rules := g.into.Saved.Schema, own.Rules.Effective()
	hasNewRules := rules != nil && (newest == nil || !rules.Equal(newest.Rules.Effective()))
	mayHaveRows := newest != nil || !m.Last.IsNone()
	return hasNewRules && mayHaveRows && !m.IsEventTable() && !mapping.HasFact(g.into.Saved.Findings(), mapping.SeveralRecords)
}

// changeRows appends the rows of a version that a newer schema reads otherwise. types are those of its records. It returns the position
// at which the topic ends then.
func (g *schemaGuard) changeRows(ctx context.Context, m *manifest.Manifest, own *evolution.Schema, types *declared.Type) (segments.Position, error) {
	saved, rules := g.into.Saved, own.Rules
	if mapping.HasFact(saved.Findings(), mapping.IncompleteRows) {
		rules = own.ForIncompleteRows(saved.Schema)
	}
	moves := ingest.Moves{
		With: m, ChangesValues: true,
		Stored: Read(ctx, g.into.Topic, readerlib.Options{View: readerlib.Compacted, Isolation: readerlib.ReadUncommitted, Version: readerlib.Numbered(m.Version)}),
		Move: func(row *segments.Message) error {
			row.Value = g.dropper.AfterChange(row.Value, rules.Apply(row.Value))
			return nil
		},
	}
	stored, err := m.DeclaredTypes(ctx)
	if err != nil {
		return m.Last, err
	}
	renamed := own.Rules.ApplyToType(stored)
	for i, f := range stored.Fields {
		if now := renamed.Fields[i].Name; now != f.Name {
			g.into.Doubts.Raise(manifest.DoubtLostColumn, "a schema has renamed %q to %q", f.Name, now)
		}
	}
	hasOnlySchemas := len(saved.Ways) == 1 && !saved.Late // other inputs may have columns that no type declares
	if hasOnlySchemas && !reflect.DeepEqual(renamed, stored) {
		moves.Types = new(renamed.Join(*types))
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

// SchemaReplay connects the Avro schemas of a scratch topic with those of the real one.
type SchemaReplay struct {
	// Known is the newest schema of the real topic, or nil. The first schema of the scratch topic gets its earlier renames.
	Known *evolution.Schema

	pending []typedSchema // that have become the newest of the scratch topic, in order
}

type typedSchema struct {
	schema evolution.Schema
	types  *declared.Type // of its records
}

// add takes a schema that becomes the newest of the scratch topic.
func (r *SchemaReplay) add(s *evolution.Schema, types *declared.Type, isFirst bool) {
	if isFirst && r.Known != nil && s.IsLike(r.Known) {
		s.Renames = r.Known.RenamesBefore(s.ID)
	}
	r.pending = append(r.pending, typedSchema{*s, types})
}

// ApplyTo lets the real topic follow the schemas that the scratch topic has read since the last call. areIncomplete says that
// mapping.IncompleteRows holds, although the topic has not stored it yet. It reports whether it has committed anything, and how many
// messages it has appended. If another writer appends meanwhile, the error is a manifest.ErrConflict, and the next call goes on.
func (r *SchemaReplay) ApplyTo(ctx context.Context, job *Job, topic *manifest.Topic, areIncomplete bool) (hasCommitted bool, messages int64, _ error) {
	job.ResetReading = false // the options stay until the resync ends
	for ; len(r.pending) > 0; r.pending = r.pending[1:] {
		t, err := job.begin(ctx, topic)
		if err != nil {
			return hasCommitted, messages, err
		}
		if !r.isNextAfter(t.Saved.Schema) {
			continue
		}
		if areIncomplete {
			mapping.AddFact(t.Saved.Findings(), mapping.IncompleteRows)
		}
		err = t.follow(ctx, r.pending[0])
		messages += t.Result.Messages
		if err != nil {
			return hasCommitted, messages, err
		}
		hasCommitted = true
	}
	return hasCommitted, messages, nil
}

// isNextAfter reports whether the first pending schema is later than the newest one of the real topic, which may be nil. The ids do not
// always give the order, so none is later until the scratch topic has passed that schema.
func (r *SchemaReplay) isNextAfter(newest *evolution.Schema) bool {
	if newest == nil {
		return false
	}
	isNewest := func(s typedSchema) bool { return s.schema.ID != 0 && s.schema.ID == newest.ID }
	next := &r.pending[0].schema
	return next.IsLike(newest) && next.Follows(newest) && !slices.ContainsFunc(r.pending, isNewest)
}

// follow changes the rows for a newer schema, and stores it as the newest.
func (t *Import) follow(ctx context.Context, next typedSchema) (err error) {
	own, newest, last := &next.schema, t.Saved.Schema, t.Latest.Last
	g := newSchemaGuard(t, ingest.Settings{Writer: t.Env.Writer, MaxMemory: t.Env.MaxMemory, Format: format.Settings{Drop: t.Format.Drop}})
	if own.Rules != nil {
		g.doubtStrandedName(evolution.Chain{own.Rules}, newest)
	}
	if g.changesRows(t.Latest, own) {
		if last, err = g.changeRows(ctx, t.Latest, own, next.types); err != nil {
			return err
		}
	}
	own.Replace(newest)
	return t.CommitStateFor(ctx, func(base *manifest.Manifest) (manifest.Append, error) {
		if base.Last != last {
			return manifest.Append{}, fmt.Errorf("%w: another writer has appended rows with an older schema", manifest.ErrConflict)
		}
		memory, err := reading.Of(ctx, base)
		if err != nil {
			return manifest.Append{}, err
		}
		stored, err := memory.With(own)
		return manifest.Append{Reading: stored}, err
	})
}
