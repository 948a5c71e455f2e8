package reading

import (
	"context"
	"maps"

	"github.com/ledgerfold/ledgerfold/internal/value/primarykey"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// maxLayouts bounds Memory.Layouts. A database can have thousands of partitions or shards of one table.
const maxLayouts = 64

// LayoutOf returns the columns of a table as this import has changed them, or else as a version has them.
func (i *Import) LayoutOf(ctx context.Context, m *manifest.Manifest, table string) (primarykey.Layout, error) {
	if layout, ok := i.newLayouts[table]; ok {
		return layout, nil
	}
	stored, err := Of(ctx, m)
	return stored.Layouts[table], err
}

// SetLayout makes the next commit store the columns of a table.
func (i *Import) SetLayout(table string, layout primarykey.Layout) {
	if i.newLayouts == nil {
		i.newLayouts = make(map[string]primarykey.Layout)
	}
	i.newLayouts[table] = layout
}

// keepLayouts adds the layouts of this import to the memory, unless another import has stored later ones.
func (i *Import) keepLayouts() {
	if len(i.newLayouts) == 0 {
		return
	}
	all := make(map[string]primarykey.Layout)
	maps.Copy(all, i.Layouts)
	for table, layout := range i.newLayouts {
		stored, isKnown := all[table]
		if isKnown && !stored.IsAfter(layout.Since) || !isKnown && len(all) < maxLayouts {
			all[table] = layout
		}
	}
	i.Layouts = all
}
