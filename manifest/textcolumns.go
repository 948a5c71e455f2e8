package manifest

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/internal/util/hidden"
	"github.com/ledgerfold/ledgerfold/internal/value/colname"
	"github.com/ledgerfold/ledgerfold/segments"
)

// TextColumn records that a column of the topic's tables had another type, until a value made it one of strings. It is optional state,
// and has no key or value.
type TextColumn struct {
	Name  string            `json:"name"`
	Was   string            `json:"was"` // the column with its earlier type, for columns.Decode
	Row   segments.Position `json:"row"` // of a message with such a value, or none if inputs have declared different types
	Since time.Time         `json:"since"`
}

// NoColumn is the Was of a column that was added for a value that is no JSON object. The type of that column does not matter.
const NoColumn = "*"

// IsIn reports whether a schema still has the column as the value has left it.
func (c TextColumn) IsIn(s *columns.Schema) bool {
	if c.Was != NoColumn {
		return s.IsText(c.Name)
	}
	return slices.ContainsFunc(s.Columns(), func(other columns.Column) bool {
		return colname.Same(other.Name, c.Name) && other.Type != columns.None && !other.IsGiven
	})
}

var textColumnsRecord = hidden.ManifestJSON[[]TextColumn]("text_columns")

// maxTextColumns bounds the record. The newest entries stay.
const maxTextColumns = 32

// TextColumns returns the columns that have become text, and still are. It may read a node of the manifest.
func (m *Manifest) TextColumns(ctx context.Context) ([]TextColumn, error) {
	stored, err := textColumnsRecord.Load(m.hiddenItems(ctx), segments.ErrCorrupt)
	if !stored.IsStored {
		return nil, err
	}
	s, err := m.TableColumns(ctx)
	return slices.DeleteFunc(stored.V, func(c TextColumn) bool { return !c.IsIn(&s) }), err
}

// addTextColumns replaces the entries of some columns.
func (m *Manifest) addTextColumns(ctx context.Context, added []TextColumn) error {
	return m.replaceTextColumns(ctx, added, func(c TextColumn) bool {
		return slices.ContainsFunc(added, func(other TextColumn) bool { return other.Name == c.Name })
	})
}

// replaceTextColumns removes the entries that pass a test, and adds others.
func (m *Manifest) replaceTextColumns(ctx context.Context, added []TextColumn, isRemoved func(TextColumn) bool) error {
	stored, err := textColumnsRecord.Load(m.hiddenItems(ctx), segments.ErrCorrupt)
	if err != nil || len(added) == 0 && !slices.ContainsFunc(stored.V, isRemoved) {
		return err
	}
	all := append(slices.DeleteFunc(stored.V, isRemoved), added...)
	s, err := hiddenSource(textColumnsRecord, all[max(0, len(all)-maxTextColumns):])
	if err != nil {
		return err
	}
	return changeList(ctx, m, &m.lists.Sources, "sources", put(s))
}

// ResetFields is ResetTypes for the columns of some fields. It is for the jobs of this module.
type ResetFields struct{ Fields []string }

func (ResetFields) kind() string { return ResetTypes{}.kind() }

func (e ResetFields) apply(ctx context.Context, m *Manifest) error {
	t, err := m.types(ctx)
	if err != nil || !m.isTyped(t) {
		return cmp.Or(err, ErrUntyped)
	}
	isMeant := func(field string) bool { return slices.Contains(e.Fields, field) }
	emptied := t.Declared.Emptied().Fields
	t.Declared.Fields = slices.Clone(t.Declared.Fields)
	for i, f := range emptied {
		if isMeant(f.Name) && !t.wasReplaced() { // replaced types follow their source anyway
			t.Declared.Fields[i] = f
		}
	}
	changes, err := m.forget(t, isMeant)
	if err != nil {
		return err
	}
	if err := changeList(ctx, m, &m.lists.Sources, "sources", changes...); err != nil {
		return err
	}
	return m.replaceTextColumns(ctx, nil, func(c TextColumn) bool { // a field of objects may keep such a column
		return c.Was == NoColumn && slices.ContainsFunc(e.Fields, func(field string) bool { return colname.Same(field, c.Name) })
	})
}
