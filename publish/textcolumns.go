package publish

import (
	"context"
	"slices"

	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/internal/misfit"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// newTextColumns returns the columns that this run turns into text, unless the topic has recorded that for another table. was is the
// schema of the table until now.
func (r *run) newTextColumns(ctx context.Context, was *columns.Schema) (found []manifest.TextColumn, _ error) {
	changed := r.schema.BecameText(was)
	if len(changed) == 0 || was.Detects() != r.schema.Detects() { // then a setting has changed the types
		return nil, nil
	}
	known, err := r.m.TextColumns(ctx)
	if err != nil {
		return nil, err
	}
	for _, column := range changed {
		c := manifest.TextColumn{Name: column.Columns()[0].Name, Was: column.Encode(), Since: r.topic.Now().UTC()}
		if !slices.ContainsFunc(known, func(other manifest.TextColumn) bool { return other.Name == c.Name }) {
			found = append(found, c)
		}
	}
	return found, misfit.Find(ctx, r.topic, r.m, found)
}
