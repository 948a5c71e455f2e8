package scaffold

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/drivers"
	"github.com/ledgerfold/ledgerfold/internal/source/files"
	"github.com/ledgerfold/ledgerfold/internal/util/lazy"
)

// series is the entries of a folder whose names differ only in dates and numbers, as orders_2026-03-01.csv and orders_2026-03-02.csv.
type series struct {
	pattern string // matches their names
	entries []*source.Match
}

// numbers matches the dates and counters in a name.
var numbers = lazy.Regexp(`\d+([-_.:T]\d+)*`)

// maxComparedSeries is how many series of a folder are sampled to tell whether it has several tables.
const maxComparedSeries = 50

// tablesIn returns the series of a folder if they are different tables, and otherwise nil.
func tablesIn(ctx context.Context, o source.Options, shared *source.Shared, maxMemory int64) ([]series, error) {
	o.EachEntry = true
	entries, err := drivers.For(&o).Discover(ctx, o, shared)
	if errors.As(err, new(*source.UsageError)) || errors.Is(err, source.ErrMissing) {
		return nil, nil // it is no folder, or the sample says what is wrong with it
	}
	if err != nil {
		return nil, err
	}
	var all []series
	for _, e := range entries {
		name, _, _ := strings.Cut(path.Base(e.Options.From), "?")
		pattern := numbers().ReplaceAllString(name, "*")
		i := slices.IndexFunc(all, func(s series) bool { return s.pattern == pattern })
		if i < 0 {
			i, all = len(all), append(all, series{pattern: pattern})
		}
		all[i].entries = append(all[i].entries, e)
	}
	if len(all) < 2 {
		return nil, nil
	}
	areOfDMS := true // each table of a schema has a folder, and they can have the same columns
	var seen [][]string
	for _, s := range all[:min(len(all), maxComparedSeries)] {
		a := advisor{match: s.entries[0], limit: minSampleSize, maxMemory: maxMemory}
		err := a.detectEncoding(ctx)
		areOfDMS = areOfDMS && a.sample.IsOfDMS && s.isFolder() && strings.Trim(s.pattern, "*") != ""
		if errors.Is(err, format.ErrBadInput) {
			continue // a later sample reports it
		}
		if err != nil {
			return nil, err
		}
		columns := a.sample.Columns()
		if slices.ContainsFunc(seen, func(other []string) bool { return source.OverlapOf(columns, other).IsSmall() }) {
			return all, nil
		}
		seen = append(seen, columns)
	}
	if areOfDMS {
		return all, nil
	}
	return nil, nil
}

func (s series) isFolder() bool { return s.entries[0].Name == path.Base(s.entries[0].Options.From) }

// isSingle reports whether the series is one file or folder, whose name has no date.
func (s series) isSingle() bool {
	const dateDigits = len("202603")
	return len(s.entries) == 1 && !slices.ContainsFunc(numbers().FindAllString(s.entries[0].Name, -1), func(n string) bool { return len(n) >= dateDigits })
}

// match returns the source that reads a series, also its future files. folder is the address of the folder.
func (s series) match(folder string) *source.Match {
	m := *s.entries[0]
	if s.isSingle() {
		return &m
	}
	pattern := s.pattern
	if s.isFolder() {
		pattern += "/*"
	}
	m.Options.From = files.Below(folder, pattern)
	if name := strings.Trim(numbers().ReplaceAllString(m.Name, ""), "-_. "); name != "" {
		m.Name = name
	}
	return &m
}
