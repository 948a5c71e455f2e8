package publish

import (
	"context"
	"slices"

	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/topic/misfit"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// newTextColumns returns the columns that this run turns into text, unless the topic has recorded that for another table. was is the
// schema of the table until now.
func (r *run) newTextColumns(ctx context.Context, was *columns.Schema) (found []manifest.TextColumn, _ error) {
	for _, column := range r.schema.BecameText(was) {
		found = append(found, manifest.TextColumn{Name: column.Columns()[0].Name, Was: column.Encode(), Since: r.topic.Now().UTC()})
	}
	value := manifest.TextColumn{Name: declared.ValueName, Was: manifest.NoColumn, Since: r.topic.Now().UTC()}
	isValueNew := value.IsIn(&r.schema) && !value.IsIn(was)
	if r.result.NonObjects > 0 && isValueNew && len(was.Columns()) > 0 { // it is for values that are no objects, and had no type before
		found = append(found, value)
	}
	if len(found) == 0 || was.Detects() != r.schema.Detects() { // then a setting has changed the types
		return nil, nil
	}
	found = r.withoutGiven(ctx, found)
	known, err := r.m.TextColumns(ctx)
	if err != nil {
		return nil, err
	}
	found = slices.DeleteFunc(found, func(c manifest.TextColumn) bool {
		return slices.ContainsFunc(known, func(other manifest.TextColumn) bool { return other.Name == c.Name })
	})
	return found, misfit.Find(ctx, r.topic, r.m, found)
}

// withoutGiven removes the columns whose earlier type came from the setting schema. A change of that has made them text, and no value.
func (r *run) withoutGiven(ctx context.Context, found []manifest.TextColumn) []manifest.TextColumn {
	basis, err := r.topic.At(ctx, manifest.Version(r.snapshot.Basis.Version))
	if err != nil || basis.Settings.Schema == "" { // that version may have expired
		return found
	}
	given, err := columns.Parse(basis.Settings.Schema)
	return slices.DeleteFunc(found, func(c manifest.TextColumn) bool { return err == nil && slices.Contains(given.Names(), c.Name) })
}
