package polling

import (
	"context"
	"errors"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/tables"
	"github.com/ledgerfold/ledgerfold/internal/util/names"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// Follow is that of source.Group. A table that the options name stays missing, which is an error.
func (f *selectFeed) Follow(_ context.Context, o source.Options, m *manifest.Manifest) (*source.Match, error) {
	options, err := tables.Parse(&o)
	stored := tables.DefinitionOf(m.Postgres)
	if err != nil || stored == nil || !names.IsPattern(options.Tables) {
		return nil, err
	}
	isOfDatabase := m.Postgres.Slot == f.Slot && m.Postgres.System == f.Identity.System
	if !isOfDatabase || f.Catalog.Tables[stored.Name] != nil {
		return nil, nil
	}
	gone := tables.Fate{Name: stored.Name}
	for _, other := range f.Catalog.Tables {
		if other.OID == m.Postgres.Table.OID {
			gone.NewName = other.Name
		} else if other.HasPart(m.Postgres.Table.OID) {
			gone.Parent = other.Name
		}
	}
	o.Format.Key = ""
	return &source.Match{Name: stored.Name, Options: o, Source: goneTable{gone.Note()}, IsFormer: true}, nil
}

// goneTable is the source.Source of a table that was dropped or renamed. Its topic keeps the last state, and gets a note.
type goneTable struct{ note string }

// IsGone is that of source.Departing.
func (goneTable) IsGone() bool { return true }

func (g goneTable) Backlog(_ context.Context, _ *source.Job, m *manifest.Manifest, _ func(string) bool) (source.Backlog, error) {
	lacksNote := m != nil && m.Postgres != nil && !slices.Contains(m.Postgres.Table.Notes, g.note)
	return source.Backlog{Lag: source.Lag{IsKnown: true, IsGone: true}, HasWork: lacksNote}, nil
}

func (goneTable) DryRun(context.Context, *source.Job, *source.Import) error { return nil }

func (g goneTable) Import(ctx context.Context, to *source.Import) error {
	if to.Latest.Postgres == nil { // it is the scratch topic of a resync
		return source.Missing(errors.New(g.note))
	}
	if slices.Contains(to.Latest.Postgres.Table.Notes, g.note) {
		return nil
	}
	to.Warn(g.note)
	return to.CommitStateFor(ctx, func(base *manifest.Manifest) (manifest.Append, error) {
		cursor := base.Postgres.Clone()
		cursor.Turn++
		cursor.Table.Notes = []string{g.note}
		return manifest.Append{Postgres: cursor}, nil
	})
}
