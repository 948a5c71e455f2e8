package jobs

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/declared"

	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/internal/colname"
	"github.com/ledgerfold/ledgerfold/internal/misfit"
	"github.com/ledgerfold/ledgerfold/internal/util/commandline"
	"github.com/ledgerfold/ledgerfold/internal/util/names"
	"github.com/ledgerfold/ledgerfold/internal/util/shell"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// TextColumn is a column of a table that a value has turned into text. Queries that compute with it fail.
type TextColumn struct {
	Column string    `json:"column"`
	Was    string    `json:"was"` // its earlier type
	Since  time.Time `json:"since"`

	// Position is that of the message with the value, or none. The key and the value are read from there, so they are
	// missing after an erasure or a trim.
	Position   segments.Position `json:"position"`
	Key        *string           `json:"key,omitempty"`
	Value      string            `json:"value,omitempty"`    // its beginning, as JSON
	IsReplaced bool              `json:"replaced,omitempty"` // the table no longer has that row

	Remedy string `json:"remedy"`

	isOfHistory bool
}

// TextColumnKind is the kind of the Problem of a TextColumn. It is no state of health, but alarms report it like one.
const TextColumnKind = "text_column"

// noColumn is TextColumn.Was for the column that only values which are no objects need.
const noColumn = "none"

// Problem describes a column of a topic for people.
func (c TextColumn) Problem(synced commandline.Sync, topic string) Problem {
	command := synced.Repair(topic)
	if c.isOfHistory { // no repair changes it
		command = synced.Cycle()
	}
	p := Problem{Kind: TextColumnKind, Title: "A column has become text", Text: c.cause(), Command: command}
	if c.Was == noColumn {
		p.Title = "A value is no JSON object"
	}
	if !c.IsReplaced {
		p.Remedy = c.Remedy
	}
	return p
}

func (c TextColumn) cause() string {
	row := "the message at " + c.Position.String()
	if c.Key != nil {
		row = fmt.Sprintf("the row with the key %q", *c.Key)
	}
	value := cmp.Or(c.Value, "a value of another type")
	switch {
	case c.Was == noColumn && c.IsReplaced:
		return fmt.Sprintf("The table has the column %s because of %s, whose value was replaced since.", c.Column, row)
	case c.Was == noColumn:
		return fmt.Sprintf("All fields of %s are null, and its value is in the column %s.", row, c.Column)
	case c.Position.IsNone():
		return fmt.Sprintf("%s was %s, and is text because inputs have different types for it.", c.Column, c.Was)
	case c.IsReplaced:
		return fmt.Sprintf("%s was %s, and is text because %s had %s. That value was replaced or deleted since.", c.Column, c.Was, row, value)
	}
	return fmt.Sprintf("%s was %s, and is text because %s has %s.", c.Column, c.Was, row, value)
}

// TextColumnsOf returns the columns of a version that have become text. It reads one message for each.
func TextColumnsOf(ctx context.Context, t *manifest.Topic, m *manifest.Manifest, synced commandline.Sync) ([]TextColumn, error) {
	recorded, err := m.TextColumns(ctx)
	if err != nil {
		return nil, err
	}
	return describeText(ctx, t, m, recorded, synced)
}

func describeText(ctx context.Context, t *manifest.Topic, m *manifest.Manifest, recorded []manifest.TextColumn, synced commandline.Sync) (all []TextColumn, _ error) {
	for _, r := range recorded {
		field, was := earlierType(r)
		if was == noColumn && m.IsHistory() { // it shows what the main topic once had, and there is nothing to do
			continue
		}
		c := TextColumn{Column: r.Name, Was: was, Since: r.Since, Position: r.Row, Remedy: textRemedy(r, recorded, m, synced), isOfHistory: m.IsHistory()}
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
		return c.Name, noColumn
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
		return harmless + ". To give it its type, " + setSchema(main, m, withEarlierTypes(all...)) + inFile +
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
	accept += setSchema(m.Name, m, asText)
	remedy := "correct the value in the source, then run `" + synced.Repair(m.Name) + "`. If " + accept
	if m.IsEventTable() { // it keeps the value, also after a correction
		remedy = "if " + accept
	}
	if len(withEarlierTypes(c)) > 0 {
		remedy += ". To keep its type, and move other values into _rest, " + setSchema(m.Name, m, withEarlierTypes(all...))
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
		if _, err := columns.Parse(c.Name + " " + was); err == nil && was != noColumn {
			typed = append(typed, c.Name+" "+was)
		}
	}
	return typed
}

// setSchema advises the command that adds some columns to the schema of a version. It has the whole value, because the setting is
// replaced, and one without "*" would drop the other columns.
func setSchema(topic string, m *manifest.Manifest, added []string) string {
	schema := strings.Join(added, ", ") + ", " + cmp.Or(m.Settings.Schema, "*")
	return "run `compact set " + shell.Quote(topic) + " " + shell.Quote("schema="+schema) + "`"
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
func CheckText(ctx context.Context, t *manifest.Topic, m *manifest.Manifest, synced commandline.Sync, isReadAnew bool) (blocked []TextColumn, free []string, _ error) {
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
