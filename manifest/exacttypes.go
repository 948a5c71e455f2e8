package manifest

import (
	"context"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/segments"
)

// The declared types of a topic normally only grow, because it keeps rows of all its inputs. A source that has brought
// all rows to one type, as after ALTER TABLE, replaces them with Append.ReplacesTypes. From then on they are exact:
// tables infer no other columns and types, so neither an old row nor a slow publish can bring a dropped column back.
//
// Tables have the rows through the horizon, which may lack the rows of the new type for a long time, as with min_lag.
// So exact types take effect only when the horizon reaches their append. No commit is needed for that: Manifest.types
// compares them with the horizon whenever it reads them.

// nextTypes are the exact types of the rows from an entry on.
type nextTypes struct {
	Through  segments.Position `json:"through"` // the last entry of their append
	Declared declared.Type     `json:"declared"`
}

// maxNextTypes bounds types.Next.
const maxNextTypes = 8

var exactTypes = feature{name: "exact_types", need: byWriters}

// at returns the types that hold for the rows through a horizon.
func (t types) at(horizon segments.Position) types {
	for len(t.Next) > 0 && !t.Next[0].Through.After(horizon) {
		t.Declared = t.Next[0].Declared
		t.IsExact = true
		t.Next = t.Next[1:]
	}
	return t
}

// newest returns the type of the rows at the end of the topic.
func (t types) newest() declared.Type {
	if len(t.Next) == 0 {
		return t.Declared
	}
	return t.Next[len(t.Next)-1].Declared
}

// wasReplaced reports whether the newest types are exact.
func (t types) wasReplaced() bool { return t.IsExact || len(t.Next) > 0 }

// withNext returns t with the types of an append that ends at an entry. If too many wait for the horizon, the last two
// of those become one that holds the rows of both.
func (t types) withNext(through segments.Position, rows declared.Type) types {
	next := slices.Clone(t.Next)
	if n := len(next); n == maxNextTypes {
		next[n-2].Declared = next[n-2].Declared.Join(next[n-1].Declared).Bounded()
		next = next[:n-1]
	}
	t.Next = append(next, nextTypes{through, rows})
	return t
}

// declare returns what gives m the types of the append. m has its segments already.
func (e Append) declare(ctx context.Context, m *Manifest) ([]change[Source], error) {
	if e.ReplacesTypes {
		return m.replaceTypes(ctx, e.Types)
	}
	if e.Takeover != nil {
		taken, err := e.Takeover.From.types(ctx)
		if err != nil {
			return nil, err
		}
		if taken.wasReplaced() {
			return m.replaceTypes(ctx, taken.newest())
		}
	}
	return m.declare(ctx, e.Types)
}

// replaceTypes returns what makes a type the exact one of all rows at the end of m.
func (m *Manifest) replaceTypes(ctx context.Context, rows declared.Type) ([]change[Source], error) {
	if rows.Kind != declared.Struct {
		return nil, broken("an append replaces the types, and declares none")
	}
	rows = rows.Bounded() // a copy
	for i := range rows.Fields {
		rows.Fields[i].IsEmpty = false // the type is no guess, even if the column has only nulls
	}
	t, err := m.types(ctx)
	if err != nil || t.wasReplaced() && rows.Equal(t.newest()) {
		return nil, err
	}
	m.require(exactTypes)
	if t.newest().Kind != declared.Struct {
		t = m.decideFirstZones(t)
	}
	if earlier := t.ofLog(m.RetainedAfter); earlier.Kind == declared.Struct {
		t.Replaced = nextTypes{Through: m.Last, Declared: earlier}
	}
	return m.storeTypes(t.withNext(m.Last, rows))
}

// LogTypes is DeclaredTypes for the rows of the log after an entry, including those whose types a source has replaced since.
func (m *Manifest) LogTypes(ctx context.Context, after segments.Position) (declared.Type, error) {
	t, err := m.types(ctx)
	return t.ofLog(after), err
}

// hasReplacedAfter reports whether rows after an entry can have types that were replaced since.
func (t types) hasReplacedAfter(entry segments.Position) bool {
	return t.Replaced.Declared.Kind == declared.Struct && t.Replaced.Through.After(entry)
}

// ofLog returns a type that holds the rows after an entry.
func (t types) ofLog(after segments.Position) declared.Type {
	if !t.hasReplacedAfter(after) {
		return t.newest()
	}
	return t.Replaced.Declared.Join(t.newest()).Bounded()
}

// restoreReplacedTypes declares the types of the whole log again, if a rebuild has brought earlier rows back into the table.
// They are no longer exact, so a column can widen until it holds both the earlier and the later values.
func (m *Manifest) restoreReplacedTypes(ctx context.Context) error {
	if m.Settings.Fold != FoldAll && m.Settings.Fold != FoldFirst {
		return nil
	}
	t, err := m.types(ctx)
	if err != nil || !t.hasReplacedAfter(m.RetainedAfter) {
		return err
	}
	changes, err := m.forget(types{Declared: t.ofLog(m.RetainedAfter), IsZoneless: t.IsZoneless}, func(string) bool { return true })
	if err != nil {
		return err
	}
	return changeList(ctx, m, &m.lists.Sources, "sources", changes...)
}
