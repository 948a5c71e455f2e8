package manifest

import (
	"cmp"
	"slices"

	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/internal/declared"
)

// An input can declare timestamps without a zone, as Postgres does for the type timestamp. Their columns have no zone
// either, so that every engine shows the same date and time. Release 0.4.0 and earlier took them as UTC, and a column
// must not change its type unasked. So a topic decides once, in types.IsZoneless: when its first types are declared,
// and again when the user resets them. A topic whose first types an earlier release has stored keeps UTC,
// and so does one whose tables have inferred timestamps by then.
//
// Delta Lake has that type only for readers of version 3, and table_mode=copy-on-write promises version 1. So a topic
// decides for UTC in that mode, and one that has decided otherwise gets UTC for as long as it has the mode.

// zonelessTimes keeps programs away that would give the columns of the topic's tables a zone. It is named only once there
// is such a column. Until then those programs may drop types.IsZoneless, which is as if they had begun the topic.
var zonelessTimes = feature{name: "zoneless_times", need: byWriters}

// decideZones returns t with the decision for a topic whose types begin, or begin again.
func (m *Manifest) decideZones(t types) types {
	t.IsZoneless = !m.Settings.CopyOnWrite
	return t
}

// decideFirstZones is decideZones for the first declared types. Nobody has asked for other columns, so a topic keeps UTC if its
// tables may have a timestamp already.
func (m *Manifest) decideFirstZones(t types) types {
	inferred, err := columns.Decode(cmp.Or(t.Columns, "*")) // whoever uses the columns reports the error
	mayHaveTimes := func(c columns.Column) bool { return c.Type == columns.Timestamp || c.Type == columns.Nested }
	if err != nil || slices.ContainsFunc(inferred.Columns(), mayHaveTimes) {
		return t
	}
	return m.decideZones(t)
}

// hasZonelessTimes reports whether the topic has columns without a zone, or gets them when its horizon moves.
func (t types) hasZonelessTimes() bool {
	isLocal := func(n nextTypes) bool { return declared.HasLocalTimes(n.Declared) }
	return t.IsZoneless && (declared.HasLocalTimes(t.Declared) || slices.ContainsFunc(t.Next, isLocal))
}

// isZoneless reports whether the columns of local times have no zone in this version.
func (m *Manifest) isZoneless(t types) bool { return t.IsZoneless && !m.Settings.CopyOnWrite }

// columnTypes returns the declared types as the columns of this version have them.
func (m *Manifest) columnTypes(t types) declared.Type {
	if m.isZoneless(t) {
		return declared.WithZonelessTimes(t.Declared)
	}
	return t.Declared
}
