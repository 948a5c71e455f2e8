package jobs

import (
	"context"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/delta"
	"github.com/ledgerfold/ledgerfold/internal/ops/health"
	"github.com/ledgerfold/ledgerfold/internal/util/lazy"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/publish"
)

// Table is a table of a topic.
type Table struct {
	Address     string
	IsInCatalog bool
	isDelta     bool
	folder      objstore.Store // nil unless it was found to be the topic's own
}

// TablesOf returns the tables that a topic has, as far as they can be reached.
func (j *Runner) TablesOf(ctx context.Context, t *manifest.Topic) (tables []Table, _ error) {
	places, err := TablePlaces(ctx, t)
	if err != nil {
		return nil, err
	}
	for _, p := range places {
		table := Table{Address: j.PlaceAddress(t.Name(), p), IsInCatalog: p.Catalog != "", isDelta: p.Kind == manifest.PlaceDelta}
		if table.IsInCatalog {
			tables = append(tables, table)
			continue
		}
		found, err := j.checkTable(ctx, t, p, table.Address, publish.CheckSizes, tablePatience, make(health.DeltaSchemas))
		if err == nil && !found.Rows.Valid && len(found.Damage) == 0 && !found.IsOtherHistory {
			continue
		}
		isOfThisStore := p.Address == "" || (found.Rows.Valid && p.Store == j.Location()) // a copy of a store has the same records
		isOwn := err == nil && !found.IsOtherHistory && isOfThisStore
		if isOwn {
			table.folder, _ = j.openTableFolder(ctx, t.Objects(), p.Kind, t.Name(), p.Address) // the check has opened it
		}
		tables = append(tables, table)
	}
	return tables, ctx.Err()
}

// CanDelete reports whether the table is in a folder, and is certainly that of its topic.
func (t Table) CanDelete() bool { return t.folder != nil }

// The keys that the writers of both table formats make. Users keep other files and other tables below a table's folder.
var (
	dataKey       = lazy.Regexp(`^(d/[^/]+/[^/]+\.arrow\.[^/]+-\d+\.parquet|d/vectors-[^/]+\.puffin|deletion_vector_[-0-9a-f]{36}\.bin)$`)
	deltaLogKey   = lazy.Regexp(`^_delta_log/[^/]+$`)
	icebergLogKey = lazy.Regexp(`^metadata/((snap|data)-[^/]+\.avro|deletes-[^/]+|v\d+\.metadata\.json|version-hint\.text)$`)
)

// Delete deletes the objects of a table for which CanDelete holds, and returns how many others its folder has. The log goes last, so that a
// second call still recognizes the table.
func (t Table) Delete(ctx context.Context) (others int, _ error) {
	logKey := icebergLogKey
	if t.isDelta {
		logKey = deltaLogKey
	}
	var data, log []string
	for e, err := range t.folder.List(ctx, "", "") {
		switch {
		case err != nil:
			return 0, err
		case dataKey().MatchString(e.Key), delta.IsWitness(e.Key):
			data = append(data, e.Key)
		case logKey().MatchString(e.Key):
			log = append(log, e.Key)
		default:
			others++
		}
	}
	for _, keys := range [][]string{data, log} {
		var deletes errgroup.Group
		deletes.SetLimit(16)
		for _, key := range keys {
			deletes.Go(func() error { return t.folder.Delete(ctx, key) })
		}
		if err := deletes.Wait(); err != nil {
			return 0, fmt.Errorf("delete the table %s: %w", t.Address, err)
		}
	}
	return others, nil
}
