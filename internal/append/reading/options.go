package reading

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"maps"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/decode/eventtime"
	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/internal/value/colname"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// Options are the options that decide what the records of a source mean, as JSON by their names in a Way. A sync stores them,
// and so notices when its file is corrected.
type Options map[string]jsontext.Value

// OptionsOf returns the options of a way that are set. Where a schema lies makes no difference to the records.
func OptionsOf(w Way) Options {
	hasSchema := w.hasSchema()
	w.Source, w.Schema, w.Registry, w.Unknown = "", "", "", nil
	o := membersOf(w)
	if hasSchema {
		o["schema"] = jsontext.Value("true")
	}
	if len(w.Drop) > 0 {
		o["drop"], _ = json.Marshal(union(w.Drop, nil), jsontext.AllowInvalidUTF8(true))
	}
	return o
}

func membersOf(w Way) Options {
	o := make(Options)
	text, _ := json.Marshal(w, jsontext.AllowInvalidUTF8(true))
	_ = json.Unmarshal(text, &o) // it was just written
	return o
}

func (o Options) list(name string) (list []string) {
	_ = json.Unmarshal(o[name], &list) // an option that is not set has no elements
	return list
}

// hasSame reports whether an option reads the records that were read with another one in the same way.
func (o Options) hasSame(earlier Options, name string) bool {
	switch {
	case string(o[name]) == string(earlier[name]):
		return true
	case o[name] == nil || earlier[name] == nil:
		return false
	case name == "key" || name == "event_time":
		return isSamePath(earlier.Text(name), o.Text(name))
	case name == "delete_when" || name == "null_text":
		return slices.Equal(union(o.list(name), nil), union(earlier.list(name), nil))
	case name == "columns": // older files lack the columns that were added
		return colname.HasAdded(earlier.list(name), o.list(name))
	}
	return false
}

// Changed returns the names of the options that differ between two versions of a sync file, in order. An option that was
// added is no change if the topic has been read with it anyway.
func (m Memory) Changed(earlier, now Options) (names []string) {
	all := make(Options)
	maps.Copy(all, earlier)
	maps.Copy(all, now)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if !now.hasSame(earlier, name) && (earlier[name] != nil || !m.has(now, name)) {
			names = append(names, name)
		}
	}
	return names
}

// Lacks is Changed for a topic that has stored no options. It returns those that the topic was certainly not read with.
func (m Memory) Lacks(now Options) (names []string) {
	for _, name := range []string{"delete_when", "drop", "event_time", "key", "value"} {
		if len(m.Ways) > 0 && now[name] != nil && !m.has(now, name) {
			names = append(names, name)
		}
	}
	return names
}

// has reports whether the topic remembers one of some options.
func (m Memory) has(o Options, name string) bool {
	if name == "drop" {
		return slices.Equal(union(m.Drop, o.list(name)), m.Drop)
	}
	return m.find(func(w Way) bool { return o.hasSame(OptionsOf(w), name) }) != nil
}

// OptionName returns the name that one of Options has in a sync file.
func OptionName(name string) string {
	if name == "unavailable" {
		return "unavailable-value"
	}
	return strings.ReplaceAll(name, "_", "-")
}

// MakesKeys reports whether a change of one of Options can give the records other keys.
func MakesKeys(name string) bool {
	return slices.Contains([]string{"key", "value", "format", "unwrapped", "schema"}, name)
}

// IsSyntax reports whether one of Options says how a text file is written, and not what its columns mean.
func IsSyntax(name string) bool {
	return slices.Contains([]string{"columns", "header_line", "delimiter", "encoding", "null_text", "decimal_mark"}, name)
}

// ForResync returns the memory with which a source is read again from its beginning, after some options have changed.
// earlier are the options before. What the topic remembers from elsewhere still holds, above all the spelling of its keys.
func (m Memory) ForResync(earlier Options, changed []string) (manifest.Reading, error) {
	if slices.ContainsFunc(changed, MakesKeys) {
		m = Memory{Late: m.Late, Drop: m.Drop, Dropped: m.Dropped, TimeUnit: m.TimeUnit, EarlierColumns: m.EarlierColumns}
	}
	facts := tablesBeforeResync(m.Facts) // the others hold only behind the records that have shown them
	for _, style := range []mapping.Fact{mapping.CurrentSchemas, mapping.Reshaped} {
		if m.Facts[style] { // if the source is empty, no record shows it again, and the topic would seem to be of an older release
			facts[style] = true
		}
	}
	m.Facts, m.Schema, m.OtherSchemas = facts, nil, nil
	if slices.Contains(changed, "event_time") || slices.Contains(changed, "time_format") {
		m.TimeUnit = eventtime.Unit{} // otherwise it stays: the first number that the source still has may suggest another unit
	}
	m.RecordKeys = nil
	m.Markers = maps.Clone(m.Markers)
	maps.DeleteFunc(m.Markers, func(_ string, isFound bool) bool { return !isFound })
	if slices.Contains(changed, "drop") {
		m.Drop = slices.DeleteFunc(slices.Clone(m.Drop), func(path string) bool { return slices.Contains(earlier.list("drop"), path) })
	}
	m.Ways = slices.Clone(m.Ways)
	for i, w := range m.Ways {
		members := membersOf(w)
		maps.DeleteFunc(members, func(name string, _ jsontext.Value) bool { return slices.Contains(changed, name) })
		text, err := json.Marshal(members)
		if err != nil {
			return manifest.Reading{}, err
		}
		m.Ways[i] = Way{}
		if err := json.Unmarshal(text, &m.Ways[i]); err != nil {
			return manifest.Reading{}, err
		}
	}
	return m.stored()
}

// Text returns an option that is a text, or "".
func (o Options) Text(name string) (text string) {
	_ = json.Unmarshal(o[name], &text) // an option that is not set is empty
	return text
}
