package manifest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/value/colname"
	"github.com/ledgerfold/ledgerfold/segments"
)

// ColumnMode says how the tables of a topic get the columns that the setting schema does not give.
type ColumnMode string

// The modes.
const (
	ColumnsAuto  ColumnMode = ""      // typed, unless a table of the topic was published without types
	ColumnsTyped ColumnMode = "typed" // from the types that its inputs declare, and else from the values
	ColumnsJSON  ColumnMode = "json"  // from the JSON of the values alone, as release 0.2.0 does

	// ColumnsDetect is ColumnsTyped, and also infers dates, timestamps, lists and structs from JSON.
	ColumnsDetect ColumnMode = "detect"
)

// detectedColumns keeps programs away that would give the columns of the topic other types.
var detectedColumns = feature{name: "detected_columns", need: byReaders, isUsed: func(m *Manifest) bool { return m.Settings.detects() }}

func (s *Settings) detects() bool { return s.Columns == ColumnsDetect }

func (s *Settings) setColumns(text string) error {
	switch mode := ColumnMode(text); mode {
	case "auto":
		s.Columns = ColumnsAuto
	case ColumnsTyped, ColumnsJSON, ColumnsDetect:
		s.Columns = mode
	default:
		return fmt.Errorf("%q is none of auto, typed, detect and json", text)
	}
	return nil
}

// types is what a topic knows for typed columns.
type types struct {
	Declared declared.Type `json:"declared,omitzero"` // holds the rows of all inputs
	Columns  string        `json:"columns,omitempty"` // that its tables have got, see columns.Schema.Encode

	// IsExact says that tables have no other columns and types than Declared. Next are the later values of Declared,
	// for which the horizon is not far enough yet. See exacttypes.go.
	IsExact bool        `json:"exact,omitempty"`
	Next    []nextTypes `json:"next,omitempty"`

	// Replaced holds the rows of all earlier types, which the log has up to its entry.
	Replaced nextTypes `json:"replaced,omitzero"`

	// IsZoneless says that timestamps without a zone get columns without one. See zoneless.go.
	IsZoneless bool `json:"zoneless,omitempty"`
}

func (m *Manifest) types(ctx context.Context) (t types, err error) {
	if m.replayed != nil {
		return m.replayed.Types, nil
	}
	stored, err := typesRecord.Load(m.hiddenItems(ctx), segments.ErrCorrupt)
	if !stored.IsStored {
		return t, err
	}
	return stored.V.at(m.Horizon), nil
}

// storeTypes returns the changes that give m the types, and names the feature that they may need.
func (m *Manifest) storeTypes(t types) ([]change[Source], error) {
	if t.hasZonelessTimes() {
		m.require(zonelessTimes)
	}
	s, err := hiddenSource(typesRecord, t)
	return []change[Source]{put(s)}, err
}

// DeclaredTypes returns what the inputs of the topic have declared of their rows. It may read a node of the manifest.
func (m *Manifest) DeclaredTypes(ctx context.Context) (declared.Type, error) {
	t, err := m.types(ctx)
	return t.newest(), err
}

// declare returns what adds the type of some rows to m.
func (m *Manifest) declare(ctx context.Context, rows declared.Type) ([]change[Source], error) {
	if rows.Kind != declared.Struct {
		return nil, nil
	}
	t, err := m.types(ctx)
	all := t.newest().Join(rows).Bounded()
	if err != nil || all.Equal(t.newest()) {
		return nil, err
	}
	if t.wasReplaced() {
		return m.storeTypes(t.withNext(m.Last, all))
	}
	if t.Declared.Kind != declared.Struct {
		t = m.decideFirstZones(t)
	}
	replaced := make(map[string]bool)
	for i, f := range all.Fields {
		if was := t.Declared.Fields; i < len(was) && was[i].IsEmpty && !was[i].Type.Equal(f.Type) ||
			len(was) == 0 && (m.Settings.Columns == ColumnsTyped || m.Settings.detects()) { // the user has asked for the types of the inputs
			replaced[colname.Key(f.Name)] = true
		}
	}
	if t.Declared = all; len(replaced) == 0 || !m.isTyped(t) {
		return m.storeTypes(t)
	}
	return m.forget(t, func(field string) bool { return replaced[colname.Key(field)] })
}

// forget returns what stores t without the types that the columns of some fields have got.
func (m *Manifest) forget(t types, isMeant func(field string) bool) ([]change[Source], error) {
	if m.Schema = ""; t.Columns == "" {
		return m.storeTypes(t)
	}
	s, err := columns.Decode(t.Columns)
	if err != nil {
		return nil, err
	}
	s = s.WithoutTypes(isMeant)
	s = s.WithDeclared(m.columnTypes(t))
	t.Columns = s.Encode()
	return m.storeTypes(t)
}

// isTyped reports whether the tables of the topic get the types of its inputs.
func (m *Manifest) isTyped(t types) bool {
	if m.Settings.Columns != ColumnsAuto {
		return m.Settings.Columns != ColumnsJSON
	}
	return t.IsExact || m.Schema == "" || t.Columns != "" && !m.hasLostTypes(t)
}

// inferred returns the columns that are known without the setting schema.
func (m *Manifest) inferred(t types) (columns.Schema, error) {
	s, err := columns.Decode(cmp.Or(t.Columns, "*"))
	s = s.WithDetection(m.Settings.detects())
	row := m.withoutRespelledGiven(m.columnTypes(t), &s)
	if t.IsExact {
		return s.OnlyDeclared(row), err
	}
	return s.WithDeclared(row), err
}

// withoutRespelledGiven returns a row without the fields that the setting schema gives in another spelling. They fill the given
// columns, unless the known columns have one for them already.
func (m *Manifest) withoutRespelledGiven(row declared.Type, known *columns.Schema) declared.Type {
	if m.Settings.Schema == "" {
		return row
	}
	given, _ := columns.Parse(m.Settings.Schema) // settings are valid
	row.Fields = slices.DeleteFunc(slices.Clone(row.Fields), func(f declared.Field) bool {
		isRespelled := slices.ContainsFunc(given.Columns(), func(c columns.Column) bool { return c.Name != f.Name && colname.Same(c.Name, f.Name) })
		_, _, isKnown := known.Lookup(columns.Choice{Name: f.Name})
		return isRespelled && !isKnown
	})
	return row
}

// HasLostTypes reports whether the topic had typed tables, and then one was published without types, as by
// release 0.2.0. Its tables stay so until the user sets ColumnsTyped, or they would change with each turn.
func (m *Manifest) HasLostTypes(ctx context.Context) (bool, error) {
	t, err := m.types(ctx)
	return m.hasLostTypes(t), err
}

// hasLostTypes relies on Widen: Schema is empty while the columns are not plain, and that release fills it.
func (m *Manifest) hasLostTypes(t types) bool {
	if m.Settings.Columns != ColumnsAuto || m.Schema == "" || t.Columns == "" || t.IsExact {
		return false
	}
	typed, err := columns.Decode(t.Columns)
	return err == nil && !typed.IsPlain()
}

// TableColumns returns the columns that tables and typed files of the topic start with: those of the setting
// schema, and then those that inputs have declared or that were inferred. It may read a node of the manifest.
// Those of an event table end with _op.
func (m *Manifest) TableColumns(ctx context.Context) (columns.Schema, error) {
	s, err := m.valueColumns(ctx)
	if err == nil && m.IsEventTable() {
		s = s.WithOp()
	}
	mayBeMerged := m.Settings.Fold == FoldPartial || slices.Contains(m.Folds, FoldPartial) || m.Origin.HasMerged
	if err != nil || !mayBeMerged || !s.IsTyped() {
		return s, err
	}
	row, err := m.DeclaredTypes(ctx)
	return s.WithMerged(row), err
}

func (m *Manifest) valueColumns(ctx context.Context) (columns.Schema, error) {
	plain, err := m.Columns()
	if err != nil || m.Settings.Columns == ColumnsJSON {
		return plain, err
	}
	t, err := m.types(ctx)
	if err != nil || !m.isTyped(t) {
		return plain, err
	}
	inferred, err := m.inferred(t)
	s := plain.Given()
	s = s.WithDetection(m.Settings.detects())
	s = s.WithDeclared(declared.Type{})
	s = s.Join(&inferred)
	if t.IsExact {
		return s.OnlyDeclared(m.columnTypes(t)), err
	}
	s = s.WithDeclared(m.columnTypes(t))
	if s.IsPlain() { // then release 0.2.0 infers the same columns, and may have widened them
		s = s.Join(&plain)
	}
	return s, err
}

// Widen adds to the inferred columns of the topic. It conflicts with nothing.
type Widen struct {
	Schema columns.Schema
	Texts  []TextColumn // that a table has had with another type
}

func (Widen) kind() string { return "widen" }

func (e Widen) apply(ctx context.Context, m *Manifest) error {
	if e.Schema.Detects() != m.Settings.detects() {
		return nil // the setting has changed since the types were inferred
	}
	if len(e.Texts) > 0 {
		if err := m.addTextColumns(ctx, e.Texts); err != nil {
			return err
		}
	}
	if e.Schema.IsTyped() {
		all, err := m.widenTyped(ctx, &e.Schema)
		if err != nil || !all.IsPlain() {
			m.Schema = "" // see hasLostTypes
			return err
		}
	}
	known, err := columns.ParseInferred(cmp.Or(m.Schema, "*"))
	m.Schema = known.Join(&e.Schema).String()
	return err
}

// widenTyped adds to the typed columns of m, and returns them.
func (m *Manifest) widenTyped(ctx context.Context, s *columns.Schema) (all columns.Schema, err error) {
	t, err := m.types(ctx)
	if err != nil {
		return all, err
	}
	if all, err = m.inferred(t); err != nil {
		return all, err
	}
	all = all.Join(s)
	t.Columns = all.Encode()
	changes, err := m.storeTypes(t)
	if err != nil {
		return all, err
	}
	return all, changeList(ctx, m, &m.lists.Sources, "sources", changes...)
}

// ResetTypes makes the topic learn the types of its columns again: inferred ones from the rows that it has now,
// and declared ones from the next input that has values for them. It also ends the effect of Append.ReplacesTypes, so
// fields that are not declared get columns again, and times without a zone get the type that a new topic would give them. It conflicts with nothing. If the tables of the topic are not typed,
// the error is ErrUntyped.
type ResetTypes struct{}

// ErrUntyped says that the tables of a topic have the columns of release 0.2.0.
var ErrUntyped = errors.New("only typed columns can be reset; set columns=typed first")

func (ResetTypes) kind() string { return "reset_types" }

func (ResetTypes) apply(ctx context.Context, m *Manifest) error {
	t, err := m.types(ctx)
	if err != nil || !m.isTyped(t) {
		return cmp.Or(err, ErrUntyped)
	}
	if t.wasReplaced() {
		t = types{Declared: t.newest()}
	}
	t.Declared = t.Declared.Emptied()
	changes, err := m.forget(m.decideZones(t), func(string) bool { return true })
	if err != nil {
		return err
	}
	return changeList(ctx, m, &m.lists.Sources, "sources", changes...)
}
