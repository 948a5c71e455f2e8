package model_test

import (
	"maps"
	"slices"
	"testing"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// drawn has the values that histories give to each setting. A new setting needs a line here.
var drawn = map[string][]string{
	"tombstone_retention": {"0s", "1h", "24h", "forever"},
	"value_retention":     {"0s", "1h", "30h", "forever"},
	"keyless":             {"keep", "drop"},
	"empty_is_tombstone":  {"true", "false"},
	"order":               {"position", "event_time"},
	"fold":                {"last", "partial", "first"},
	"min_lag":             {"0s", "30m", "20h"},
	"max_dead_share":      {"0", "1"},
	"segment_bytes":       {"1KiB", "2KiB", "64MiB"},
	"batch_bytes":         {"1KiB", "1MiB"},
	"compression":         {"none", "lz4", "zstd"},
	"retention":           {"forever", "0s", "2h", "30h"},
	"producer_expiry":     {"0s", "2h", "168h", "forever"},
	"schema":              {"inferred", "a long", "b string, *"},
	"publish":             {"true", "false"},
	"table_mode":          {"merge-on-read", "copy-on-write"},
	"columns":             {"auto", "typed", "json"},
	"layout":              {"rows", "columns"},
}

func drawSetting(d dice) string {
	name := pick(d, slices.Sorted(maps.Keys(drawn))...)
	return name + "=" + pick(d, drawn[name]...)
}

func TestHistoriesDrawEverySettingAndFormat(t *testing.T) {
	for _, name := range manifest.SettingNames() {
		seen := map[manifest.Settings]bool{}
		for _, value := range drawn[name] {
			s, err := manifest.DefaultSettings().With(name + "=" + value)
			if seen[s] = true; err != nil {
				t.Error(err)
			}
		}
		if len(seen) < 2 {
			t.Errorf("no history changes the setting %s: add its values to drawn", name)
		}
	}
	for _, name := range format.Names() {
		if !slices.ContainsFunc(sources, func(s dialect) bool { return s.format.Name == name }) {
			t.Errorf("no history reads the format %s: add it to sources", name)
		}
	}
}
