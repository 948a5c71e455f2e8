package jobs

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/ops/health"
	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
	"github.com/ledgerfold/ledgerfold/internal/topic/misfit"
	"github.com/ledgerfold/ledgerfold/internal/util/names"
	"github.com/ledgerfold/ledgerfold/internal/util/shell"
	"github.com/ledgerfold/ledgerfold/internal/value/colname"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// TextColumnsOf returns the columns of a version that have become text. It reads one message for each.
func TextColumnsOf(ctx context.Context, t *manifest.Topic, m *manifest.Manifest, synced commandline.Sync) ([]health.TextColumn, error) {
	recorded, err := m.TextColumns(ctx)
	if err != nil {
		return nil, err
	}
	return describeText(ctx, t, m, recorded, synced)
}

func describeText(ctx context.Context, t *manifest.Topic, m *manifest.Manifest, recorded []manifest.TextColumn, synced commandline.Sync) (all []health.TextColumn, _ error) {
	for _, r := range recorded {
		field, was := earlierType(r)
		if was == health.NoColumn && m.IsHistory() { // it shows what the main topic once had, and there is nothing to do
			continue
		}
		c := health.TextColumn{Column: r.Name, Was: was, Since: r.Since, Position: r.Row, Remedy: textRemedy(r, recorded, m, synced)}
		for _, view := range []readerlib.View{readerlib.Compacted, readerlib.Raw} {
			row, err := messageAt(ctx, t, m, view, r.Row)
			if err != nil {
				return nil, err
			}
			if row != nil {
				c.Value = memberOf(row.Value, field)
				if row.Key != nil {
					c.Key = new(shorten(string(row.Key)))
				}
				break
			}
			c.IsReplaced = !r.Row.IsNone()
		}
		all = append(all, c)
	}
	return all, nil
}

// earlierType returns the field of a column, and the name of the type that it had.
func earlierType(c manifest.TextColumn) (field, typeName string) {
	was, err := columns.Decode(c.Was)
	if err != nil {
		return c.Name, "of another type"
	}
	if len(was.Columns()) == 0 {
		return c.Name, health.NoColumn
	}
	return was.Describe(0)
}

// textRemedy advises a command for this topic alone, because a setting in the sync file holds for all topics of a pattern. Each command has
// all text columns of the version, so that it does not undo the command for another one.
func textRemedy(c manifest.TextColumn, all []manifest.TextColumn, m *manifest.Manifest, synced commandline.Sync) string {
	const inFile = ". If the sync file has the setting schema, a sync undoes such a command, so put the new schema into that file instead"
	if m.IsHistory() { // it takes its schema from its main topic
		const harmless = "this raises no alarm. A history keeps earlier values, so the column stays text after a correction"
		if len(withEarlierTypes(c)) == 0 {
			return harmless
		}
		main, _ := names.Origin(m.Name)
		return harmless + ". To give it its type, " + setSchema(synced, main, m, withEarlierTypes(all...)) + inFile +
			". In both tables, those columns then come first, and a value that does not fit moves into _rest with only a warning"
	}
	accept := "the column is meant to be text now, "
	if c.Was == manifest.NoColumn {
		accept = "such values are expected, "
	}
	var asText []string
	for _, other := range all {
		asText = append(asText, other.Name+" string")
	}
	accept += setSchema(synced, m.Name, m, asText)
	remedy := "correct the value in the source, then run `" + synced.Repair(m.Name) + "`. If " + accept
	if m.IsEventTable() { // it keeps the value, also after a correction
		remedy = "if " + accept
	}
	if len(withEarlierTypes(c)) > 0 {
		remedy += ". To keep its type, and move other values into _rest, " + setSchema(synced, m.Name, m, withEarlierTypes(all...))
	}
	if len(all) > 1 {
		remedy += ". These commands list every column that has become text, so check each type before you run one"
	}
	return remedy + inFile
}

// withEarlierTypes returns some columns as a schema lists them. It leaves out those whose type cannot be given.
func withEarlierTypes(list ...manifest.TextColumn) (typed []string) {
	for _, c := range list {
		_, was := earlierType(c)
		if _, err := columns.Parse(c.Name + " " + was); err == nil && was != health.NoColumn {
			typed = append(typed, c.Name+" "+was)
		}
	}
	return typed
}

// setSchema advises the command that adds some columns to the schema of a version. It has the whole value, because the setting is
// replaced, and one without "*" would drop the other columns.
func setSchema(synced commandline.Sync, topic string, m *manifest.Manifest, added []string) string {
	schema := strings.Join(added, ", ") + ", " + cmp.Or(m.Settings.Schema, "*")
	return "run `" + synced.Command("set", topic, shell.Quote("schema="+schema)) + "`"
}

// messageAt returns the message that a view has at a position, or nil.
func messageAt(ctx context.Context, t *manifest.Topic, m *manifest.Manifest, view readerlib.View, p segments.Position) (*segments.Message, error) {
	if p.IsNone() {
		return nil, nil
	}
	r, err := readerlib.Open(ctx, t, readerlib.Options{View: view, Start: readerlib.At(p), Version: readerlib.Numbered(m.Version)})
	if errors.Is(err, readerlib.ErrTrimmed) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	for message, err := range r.Messages(ctx) {
		if err != nil || message.Position != p {
			return nil, err
		}
		return &message, nil
	}
	return nil, nil
}

// memberOf returns the beginning of a member of a JSON object, or "".
func memberOf(object []byte, name string) string {
	var members map[string]json.RawMessage
	_ = json.Unmarshal(object, &members) // other values have none
	if value, isExact := members[name]; isExact {
		return shorten(string(value))
	}
	for other, value := range members {
		if colname.Same(other, name) {
			return shorten(string(value))
		}
	}
	return ""
}

func shorten(text string) string {
	const most = 60
	if len(text) <= most {
		return text
	}
	return strings.ToValidUTF8(text[:most], "") + "…"
}

// CheckText looks for rows that keep the text columns of a version from their earlier types. It may read all compacted rows. It returns the
// columns that have such a row, and the names of the others. With isReadAnew it also looks at the columns that have always been text, since
// an option such as decimal-mark can turn them into numbers.
func CheckText(ctx context.Context, t *manifest.Topic, m *manifest.Manifest, synced commandline.Sync, isReadAnew bool) (blocked []health.TextColumn, free []string, _ error) {
	list, err := m.TextColumns(ctx)
	recorded := len(list)
	if err == nil && isReadAnew {
		list, err = withOtherText(ctx, m, list)
	}
	if err == nil {
		err = misfit.Find(ctx, t, m, list)
	}
	if err != nil {
		return nil, nil, err
	}
	for _, c := range list {
		if c.Row.IsNone() {
			free = append(free, c.Name)
		}
	}
	blocked, err = describeText(ctx, t, m, slices.DeleteFunc(list[:recorded], func(c manifest.TextColumn) bool { return c.Row.IsNone() }), synced)
	return blocked, free, err
}

// withOtherText adds the text columns of CSV files to a list, as columns that had no type before.
func withOtherText(ctx context.Context, m *manifest.Manifest, list []manifest.TextColumn) ([]manifest.TextColumn, error) {
	s, err := m.TableColumns(ctx)
	if err != nil {
		return nil, err
	}
	row, err := m.DeclaredTypes(ctx)
	for i, c := range s.Columns() {
		field, _ := s.Describe(i)
		at := slices.IndexFunc(row.Fields, func(f declared.Field) bool { return f.Name == field && f.Type.Kind == declared.Cell })
		isListed := slices.ContainsFunc(list, func(other manifest.TextColumn) bool { return other.Name == c.Name })
		if at < 0 || isListed || !s.IsTyped() || !s.IsText(c.Name) {
			continue
		}
		untyped := new(columns.Schema).WithDeclared(declared.Type{Kind: declared.Struct, Fields: row.Fields[at : at+1]})
		if untyped.Columns() != nil && untyped.Columns()[0].Name == c.Name {
			list = append(list, manifest.TextColumn{Name: c.Name, Was: untyped.Encode()})
		}
	}
	return list, err
}

// ResetText makes the next publish infer the types of some columns again. The other columns keep theirs.
func ResetText(ctx context.Context, t *manifest.Topic, names []string) error {
	m, err := t.Latest(ctx)
	if err != nil {
		return err
	}
	s, err := m.TableColumns(ctx)
	if err != nil {
		return err
	}
	var fields []string
	for i, c := range s.Columns() {
		if field, _ := s.Describe(i); slices.Contains(names, c.Name) {
			fields = append(fields, field)
		}
	}
	_, err = t.Commit(ctx, manifest.Change{Edit: manifest.ResetFields{Fields: fields}})
	return err
}
