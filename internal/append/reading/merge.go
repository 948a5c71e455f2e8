package reading

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"reflect"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
)

// Merge joins the stored memories of two imports that have both begun with a seed, and have not seen each other. The inputs of later follow
// those of earlier. It reports false if one import of them all might have read the later inputs in another way.
func Merge(seed, earlier, later string) (merged string, ok bool) {
	if earlier == seed {
		return later, true
	}
	var base, a, b Memory
	for _, m := range []struct {
		text string
		to   *Memory
	}{{seed, &base}, {earlier, &a}, {later, &b}} {
		if m.text != "" && json.Unmarshal([]byte(m.text), m.to, jsontext.AllowInvalidUTF8(true)) != nil {
			return "", false
		}
	}

	// Some members only collect what the inputs have shown.
	var all Memory
	var findings mapping.Findings
	for _, m := range []Memory{a, b} {
		findings.AddMarkers(m.Markers)
		findings.AddDecimals(m.Decimals)
	}
	all.Markers, all.Decimals, all.Dropped = findings.Markers(), findings.Decimals(), union(a.Dropped, b.Dropped)
	all.Ways, ok = mergeWays(base.Ways, a.Ways, b.Ways)

	// After a decimal comma, all rows are searched for doubtful points, and such columns are text.
	missesComma := a.Decimals.HasComma && !base.Decimals.HasComma
	missesPoints := b.Decimals.HasComma && !a.Decimals.HasComma && len(without(a.Decimals.Doubtful, b.Decimals.Doubtful)) > 0
	if !ok || missesComma || missesPoints {
		return "", false
	}

	var rest [3]string
	for i, m := range []Memory{base, a, b} {
		m.Markers, m.Decimals, m.Dropped, m.Ways = all.Markers, all.Decimals, all.Dropped, all.Ways
		text, err := json.Marshal(m, json.Deterministic(true), jsontext.AllowInvalidUTF8(true))
		if err != nil {
			return "", false
		}
		rest[i] = string(text)
	}
	return mergeJSON(rest[0], rest[1], rest[2])
}

// mergeWays reports false if two imports have changed the way for one kind of input differently.
func mergeWays(base, a, b []Way) (all []Way, ok bool) {
	isInBase := func(w Way) bool {
		return slices.ContainsFunc(base, func(known Way) bool { return reflect.DeepEqual(known, w) })
	}
	all = slices.Clone(a)
	for _, w := range b {
		switch at := slices.IndexFunc(all, w.isLike); {
		case at < 0:
			all = append(all, w)
		case isInBase(w), reflect.DeepEqual(all[at], w):
		case isInBase(all[at]):
			all[at] = w
		default:
			return nil, false
		}
	}
	return all, true
}

// mergeJSON returns a JSON text with the changes that two others have made to a base. It reports false if both have changed the same
// value differently. An empty text is a value that is absent.
func mergeJSON(base, a, b string) (merged string, ok bool) {
	switch {
	case a == b, b == base:
		return a, true
	case a == base:
		return b, true
	}
	var objects [3]map[string]jsontext.Value
	for i, text := range []string{base, a, b} {
		if text != "" && json.Unmarshal([]byte(text), &objects[i], jsontext.AllowInvalidUTF8(true)) != nil {
			return "", false
		}
	}
	members := make(map[string]jsontext.Value)
	for _, object := range objects[1:] {
		for name := range object {
			value, ok := mergeJSON(string(objects[0][name]), string(objects[1][name]), string(objects[2][name]))
			if !ok {
				return "", false
			}
			if value != "" {
				members[name] = jsontext.Value(value)
			}
		}
	}
	text, err := json.Marshal(members, json.Deterministic(true), jsontext.AllowInvalidUTF8(true))
	return string(text), err == nil
}
