package manifest

import (
	"fmt"
	"slices"
)

// New state in a manifest is of one of two kinds:
//
//	optional    A program that does not know it is right without it. It is just a new member.
//	            Commits keep it (see unknown.go), but those of release 0.2.0 drop it. So it
//	            may be missing or out of date, and the code that uses it must notice that.
//	required    A program that does not know it would answer wrongly, or write something wrong.
//	            The manifest names a feature, and such a program refuses the topic as newer.
//
// A manifest names a feature only while the topic uses it. One that names none has format 1,
// so a topic that uses nothing new stays usable by all releases since 0.2.0.

// feature is required state. Its name never gets another meaning.
type feature struct {
	name string
	need need

	// isUsed reports whether a version has the state, and reads nothing. If it is nil, an edit
	// calls require, and all later versions name the feature.
	isUsed func(*Manifest) bool
}

// need says who must know a feature.
type need int

const (
	byNobody  need = iota
	byWriters      // programs that commit, collect or publish
	byReaders      // all programs
)

// features lists the features other than settings, which have theirs in settings.go.
// docs/internals/format-manifest.md describes each.
var features = []feature{
	firstLayout,
	highestTransaction,
	deleteRule,
	valueMapping,
	dropColumns,
	cellRules,
	schemaRules,
	movedColumns,
	keySpelling,
	rekeying,
	mergedPartitions,
	pulsarCursor,
	pulsarDecoding,
	postgresCursor,
	postgresMoney,
	postgresBackfill,
	postgresSelect,
	databaseCursor,
	consistentPoints,
	exactTypes,
	sortedSources,
	doubts,
	latentGaps,
	inexactRows,
	eventNanos,
	timeUnit,
	rebuilt,
	columnSegments,
	columnChecksums,
	sourceSums,
	timedSums,
	historyFeature,
	historyNameFeature,
	detectedColumns,
	foldAll,
	zonelessTimes,
	replayBase,
	orderingIDs,
}

// eventNanos is named while parts of a millisecond decide which message of a key wins.
var eventNanos = feature{name: "event_nanos", need: byReaders, isUsed: func(m *Manifest) bool {
	return m.EventNanos && m.Settings.EventTimeOrder
}}

// allFeatures returns all features that this program knows.
func allFeatures() []feature {
	all := slices.Clone(features)
	for _, s := range settings {
		if s.need != byNobody {
			all = append(all, feature{s.name, s.need, func(m *Manifest) bool { return !s.isDefault(&m.Settings) }})
		}
	}
	return all
}

// required is the features that an object names, in order.
type required struct {
	Readers []string `json:"reader_required,omitempty"`
	Writers []string `json:"writer_required,omitempty"`
}

// format is that of an object with these features.
func (r required) format() int {
	if len(r.Readers)+len(r.Writers) == 0 {
		return plainFormat
	}
	return featureFormat
}

// set names a feature or not. It changes no list that another version has.
func (r *required) set(f feature, isUsed bool) {
	names := &r.Writers
	if f.need == byReaders {
		names = &r.Readers
	}
	if slices.Contains(*names, f.name) == isUsed {
		return
	}
	*names = slices.DeleteFunc(slices.Clone(*names), func(name string) bool { return name == f.name })
	if isUsed {
		*names = append(*names, f.name)
		slices.Sort(*names)
	}
}

// require makes m, and all versions after it, name a feature.
func (m *Manifest) require(f feature) { m.required.set(f, true) }

// usedFeatures returns the features that m must name.
func (m *Manifest) usedFeatures() required {
	r := m.required
	for _, f := range allFeatures() {
		if f.isUsed != nil {
			r.set(f, f.isUsed(m))
		}
	}
	return r
}

// Features lists, in order, the features that a program must know to read or change this version.
// Without any, every release since 0.2.0 can.
func (m *Manifest) Features() []string {
	r := m.usedFeatures()
	return slices.Sorted(slices.Values(slices.Concat(r.Readers, r.Writers)))
}

// CheckWritable returns an ErrUnsupported if only a newer program may change the topic or its
// tables. Commits and collections check this themselves; a job calls it before other work.
func (m *Manifest) CheckWritable() error {
	if err := checkFeatures("writers", m.required.Writers); err != nil {
		return fmt.Errorf("topic %q: %w", m.Name, err)
	}
	return nil
}

// checkFeatures returns an ErrUnsupported if this program does not know one of the names.
func checkFeatures(who string, names []string) error {
	known := allFeatures()
	for _, name := range names {
		if !slices.ContainsFunc(known, func(f feature) bool { return f.name == name }) {
			return fmt.Errorf("%s need the feature %q: %w", who, name, ErrUnsupported)
		}
	}
	return nil
}
