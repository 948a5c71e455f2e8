package scaffold

import (
	"bytes"
	"context"
	"encoding/json/v2"
	"maps"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/util/lazy"
)

// This file recognizes the habits of the programs that write exports.

var (
	plainNumber = lazy.Regexp(`^[-+]?\d+(\.\d+)?([eE][-+]?\d+)?$`)
	commaNumber = lazy.Regexp(`^[-+]?(\d+|\d{1,3}(\.\d{3})+)(,\d+)?$`)

	// Three digits behind a mark may be thousands.
	clearComma = lazy.Regexp(`(,(\d{1,2}|\d{4,})|\.\d{3},\d+)$`)

	listName = lazy.Regexp(`(?i)(ids|list|tags|codes)$`) // "3,10" is then two numbers
)

// mysqlNull is how MySQL, Hive and the text format of Postgres write NULL. No real value looks like it.
const mysqlNull = `\N`

// nullWords often stand for a missing number, but can be values of other columns.
var nullWords = []string{"NULL", "null", "NA", "N/A", "n/a", "#N/A", "None", "-"}

// adviseCSV chooses the options for the spelling of nulls and numbers, and samples again with them.
func (a *advisor) adviseCSV(ctx context.Context) error {
	if !a.sample.IsCSV || a.isMessageFile {
		return nil
	}
	given, chosen := a.match.Options.Format, len(a.options)
	p := profileOf(a.sample)
	escapedNull := strings.ReplaceAll(mysqlNull, `\`, `\\`)
	if i := slices.IndexFunc(p.columns, func(c *column) bool { return c.values[escapedNull] }); i >= 0 && len(given.NullText) == 0 {
		a.options = append(a.options, option("null-text", mysqlNull))
		a.conventions = append(a.conventions, p.columns[i].path()+` has \N, which stands for NULL.`)
	}
	for _, c := range p.columns {
		delete(c.values, escapedNull)
	}
	hasPoints := slices.ContainsFunc(p.columns, func(c *column) bool {
		return c.allMatch(plainNumber().MatchString) && c.anyMatch(func(value string) bool { return strings.Contains(value, ".") })
	})
	hasList := slices.ContainsFunc(p.columns, func(c *column) bool { return listName().MatchString(c.name) && c.hasDecimalCommas() })
	for _, c := range p.columns {
		if given.DecimalMark != "" || !c.hasDecimalCommas() {
			continue
		}
		switch {
		case hasPoints:
			a.alternatives = append(a.alternatives, alternative{"decimal-mark: comma", c.path() + " has decimal commas, but another column has points"})
		case hasList, a.sample.MayUseCommas:
			a.alternatives = append(a.alternatives, alternative{"decimal-mark: comma", "if " + c.path() + " has decimal commas, and no column has lists"})
		default:
			a.options = append(a.options, option("decimal-mark", "comma"))
			a.conventions = append(a.conventions, c.path()+" has numbers with a decimal comma.")
		}
		break
	}
	a.offerNullWord(p)
	if len(a.options) == chosen {
		return nil
	}
	return a.readRows(ctx)
}

// offerNullWord offers null-text for a word that is all that keeps a column from being numeric.
func (a *advisor) offerNullWord(p profile) {
	for _, c := range p.columns {
		for _, word := range nullWords {
			isNumberOrWord := func(value string) bool {
				return value == word || plainNumber().MatchString(value) || commaNumber().MatchString(value)
			}
			if c.values[word] && len(c.values) > 1 && c.allMatch(isNumberOrWord) {
				a.alternatives = append(a.alternatives, alternative{"null-text: '" + word + "'", "otherwise " + c.path() + " is a column of text"})
				return
			}
		}
	}
}

func (c *column) hasDecimalCommas() bool {
	return c.allMatch(commaNumber().MatchString) && c.anyMatch(clearComma().MatchString)
}

func (c *column) allMatch(matches func(string) bool) bool {
	return len(c.values) > 0 && !c.anyMatch(func(value string) bool { return !matches(value) })
}

func (c *column) anyMatch(matches func(string) bool) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(c.values)), matches)
}

// deleteCondition returns the option delete-when for the marker column of AWS DMS, Debezium, Fivetran or Airbyte, or "".
func (p profile) deleteCondition() string {
	for _, c := range p.columns {
		switch {
		case strings.EqualFold(c.name, "Op") && c.hasOnly("I", "U", "D"):
			return c.name + "=D"
		case c.name == "__op" && c.hasOnly("c", "r", "u", "d"):
			return "__op=d"
		case c.name == "__deleted", strings.EqualFold(c.name, "_fivetran_deleted"):
			for _, pair := range [][]string{{"true", "false"}, {"TRUE", "FALSE"}, {"True", "False"}, {"t", "f"}, {"1", "0"}} {
				if c.hasOnly(pair...) {
					return c.name + "=" + pair[0]
				}
			}
		case strings.EqualFold(c.name, "_ab_cdc_deleted_at"):
			return c.name + "!="
		}
	}
	return ""
}

// exportsOf returns a profile for each dated export of a sample, or nil unless it has several.
func exportsOf(sample source.Sample) (exports []profile) {
	for from, to := 0, 1; to <= len(sample.Exports); to++ {
		if to == len(sample.Exports) || sample.Exports[to] != sample.Exports[from] {
			exports = append(exports, profileOf(source.Sample{Parts: sample.Parts[from:to]}))
			from = to
		}
	}
	if len(exports) < 2 {
		return nil
	}
	return exports
}

// areFullExports reports whether each dated export of the sample has the whole table. The records must have keys.
//
// Taking files of changes for exports would delete most rows, so the evidence must be strong: an export has each key once, and nearly all
// keys of the one before it. Half of these rows must also be unchanged. Daily facts, such as the sales of each shop, repeat only their keys.
func (a *advisor) areFullExports() bool {
	const leastRows = 3
	var earlier map[string][]byte
	var first string // of its keys; a window that moves on loses it
	for from, to := 0, 1; to <= len(a.sample.Exports); to++ {
		if to < len(a.sample.Exports) && a.sample.Exports[to] == a.sample.Exports[from] {
			continue
		}
		records := slices.Concat(a.sample.Parts[from:to]...)
		rows := make(map[string][]byte)
		for _, r := range records {
			rows[string(r.Key)] = withoutMembers(r.Value, a.sample.DateNames) // these differ in each export
		}
		if len(rows) < max(leastRows, len(records)) || (earlier != nil && (rows[first] == nil || !repeats(earlier, rows))) {
			return false
		}
		if from > 0 && to == len(a.sample.Exports) {
			return true
		}
		earlier, first, from = rows, string(records[0].Key), to
	}
	return false
}

// withoutMembers returns a row without some members, in a form that is only for comparisons.
func withoutMembers(row []byte, names []string) []byte {
	if len(names) == 0 {
		return row
	}
	fields := fieldsOf(row)
	for _, name := range names {
		delete(fields, name)
	}
	rest, err := json.Marshal(fields, json.Deterministic(true))
	if fields == nil || err != nil {
		return row
	}
	return rest
}

// repeats reports whether later has most keys of earlier, and at least half of these with the same row.
func repeats(earlier, later map[string][]byte) bool {
	shared, unchanged := 0, 0
	for key, row := range earlier {
		if later[key] != nil {
			shared++
		}
		if bytes.Equal(later[key], row) {
			unchanged++
		}
	}
	return 2*unchanged >= shared && 5*shared >= 4*len(earlier)
}
