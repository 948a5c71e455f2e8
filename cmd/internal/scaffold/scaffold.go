// Package scaffold is "compact init": it samples a source, and drafts a sync file for it.
//
//	scaffold.go   finds the topics or tables of the source, and makes the entries of the file
//	advice.go     decides how one of them is read
//	columns.go    judges which columns could be the key
//	conventions.go recognizes delete markers, daily exports and the spelling of nulls and numbers
//	tables.go     finds out whether a folder has several tables
//	yaml.go       writes the file, without secrets
package scaffold

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/source/drivers"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres"
	"github.com/ledgerfold/ledgerfold/internal/store/storeurl"
	"github.com/ledgerfold/ledgerfold/internal/util/lazy"
	"github.com/ledgerfold/ledgerfold/internal/util/names"
)

// Request says what to draft. Relative paths begin in the current folder, where the file belongs.
type Request struct {
	From    string
	Store   string   // "": ./store
	Topic   string   // "": named after the source
	Options []Option // are used for the sample, and written to the file

	MaxMemory int64 // the limit in bytes under which the sample is read; 0: none
}

// Option is one of drivers.Definitions. Only a list has several values.
type Option struct {
	Name   string
	Values []string
}

func option(name, value string) Option { return Option{name, []string{value}} }

// Draft is a sync file that was not saved yet.
type Draft struct {
	Text      string   `json:"text"`
	Topics    []string `json:"topics"`              // that a sync would create now
	Variables []string `json:"variables,omitempty"` // must hold the secrets that were left out of Text

	IsEventTable map[string]bool `json:"-"` // by topic
}

const (
	sampleSize    = 100_000 // records of all topics together
	minSampleSize = 1000    // records of one topic
)

// New samples a source and drafts its sync file. It writes nothing, and does not open the store.
func New(ctx context.Context, r Request) (*Draft, error) {
	r = r.withDefaults()
	if err := storeurl.Check(r.Store); err != nil {
		return nil, source.Usagef("--store: %v", err)
	}
	o, err := withOptions(source.Options{From: r.From}, r.Options)
	if err != nil {
		return nil, err
	}
	o.MergePartitions = drivers.Outline(o).HasPartitions && !o.Format.Partition.Valid
	o.EachEntry = strings.Contains(r.Topic, "*")
	d, err := drivers.Describe(o)
	if err != nil {
		return nil, err
	}
	if err := r.check(d); err != nil {
		return nil, err
	}
	var shared source.Shared
	defer shared.Close()
	matches, err := drivers.For(&o).Discover(ctx, o, &shared)
	if err != nil {
		return nil, err
	}
	var tables []series
	if isFiles := d.Parent != ""; isFiles && r.Topic == "" {
		tables, err = tablesIn(ctx, o, &shared, r.MaxMemory)
		if err != nil {
			return nil, err
		}
	}
	if tables != nil {
		matches = nil
		for _, s := range tables {
			matches = append(matches, s.match(r.From))
		}
		if !slices.ContainsFunc(tables, func(s series) bool { return !s.isSingle() }) {
			r.Topic, d.Name = "*", "*"
		}
	}
	if len(matches) == 0 {
		return nil, source.Missing(fmt.Errorf("the source has no topic or table that matches %q", d.Name))
	}
	matches, refused := withoutRefused(matches)
	var entries []entry
	for _, match := range matches {
		a := advisor{match: match, source: d, limit: max(minSampleSize, sampleSize/len(matches)), maxMemory: r.MaxMemory}
		e := entry{name: match.Name, from: r.From, topic: d.TopicFor(r.Topic, match.Name)}
		if isEntry := d.Contains != nil && match.Options.From != r.From; isEntry {
			e.from, e.isEntry = match.Options.From, true
		}
		e.advice, err = a.advise(ctx)
		if errors.Is(err, format.ErrBadInput) { // the usual hint is about an import that has begun
			err = source.Usagef("%v", err).WithHint("no file was written. `compact init --help` lists the flags that say how to read the source")
		}
		if err != nil && d.IsBroker {
			err = fmt.Errorf("%s: %w", match.Name, err)
		}
		if err != nil {
			return nil, err
		}
		entries = append(entries, e)
	}
	draft := &Draft{IsEventTable: make(map[string]bool)}
	for _, e := range entries {
		draft.Topics = append(draft.Topics, e.topic)
		draft.IsEventTable[e.topic] = e.keepsAll
	}
	if names.IsPattern(d.Name) {
		entries = r.underPattern(entries)
	}
	entries[0].exclude(refused)
	return draft, draft.write(r, entries)
}

// withoutRefused takes out the tables that a database cannot follow, and returns the reasons by their names. If that would leave none,
// it takes out nothing.
func withoutRefused(matches []*source.Match) (others []*source.Match, refused map[string]error) {
	refused = make(map[string]error)
	for _, match := range matches {
		table, isTable := match.Source.(database.Table)
		if isTable && errors.As(table.Refusal(), new(*source.UsageError)) && !names.IsPattern(match.Name) { // other errors pass, and exclude has no escapes
			refused[match.Name] = table.Refusal()
		} else {
			others = append(others, match)
		}
	}
	if others == nil {
		return matches, nil
	}
	return others, refused
}

// exclude leaves some tables out of a pattern, and says why.
func (e *entry) exclude(refused map[string]error) {
	tables := slices.Sorted(maps.Keys(refused))
	for _, name := range tables {
		e.evidence = append(e.evidence, fmt.Sprintf("Excluded, because %v", refused[name]))
	}
	if tables != nil {
		e.options = append(e.options, Option{"exclude", tables})
	}
}

var bareBroker = lazy.Regexp(`^(kafka|pulsar(\+ssl)?)://[^/]+/?$`)

func (r Request) withDefaults() Request {
	r.Store = cmp.Or(r.Store, "./store")
	if bareBroker().MatchString(r.From) {
		r.From = strings.TrimSuffix(r.From, "/") + "/*"
	}
	isPostgres := postgres.Driver{}.Accepts(&source.Options{From: r.From})
	needsNoPublication := func(o Option) bool {
		return o.Name == "publication" || (o.Name == "method" && slices.Contains(o.Values, "select"))
	}
	if isPostgres && !slices.ContainsFunc(r.Options, needsNoPublication) {
		r.Options = append(slices.Clip(r.Options), option("publication", "ledgerfold"))
	}
	return r
}

// check refuses a request whose file a sync could not run.
func (r Request) check(d source.Description) error {
	switch {
	case r.From == "":
		return source.Usagef("the source is empty; name a file, a folder or an address")
	case d.Contains != nil && d.Contains(pipeline.DefaultFile, true):
		return source.Usagef("the source would contain %s, which a sync would read as data", pipeline.DefaultFile).
			WithHint("name one file or a pattern such as '*.csv', or run the command in the parent folder")
	case d.Contains != nil && d.Contains(r.Store, false):
		return source.Usagef("the source would contain the store, which a sync would read as data").WithHint("choose another place with --store")
	case d.Name == "" && r.Topic == "":
		return source.Usagef("cannot derive a topic name from the source").WithHint("add --topic NAME")
	}
	return nil
}

func withOptions(o source.Options, list []Option) (source.Options, error) {
	for _, given := range list {
		for _, value := range given.Values {
			if err := drivers.Set(&o, given.Name, value); err != nil {
				return o, err
			}
		}
	}
	return o, nil
}

// entry is an element of the list of sources.
type entry struct {
	name        string // in the source's own system
	from, topic string
	isEntry     bool // from is a part of the folder of the request
	advice
}

// underPattern joins the entries with the most common advice into one for the pattern. Each of the others names its
// topic, which takes that topic out of the pattern. Empty topics follow the pattern.
func (r Request) underPattern(entries []entry) []entry {
	const maxListed = 10
	votes := make(map[string]int)
	common := entries[0]
	for _, e := range entries {
		if e.isUnsampled {
			continue
		}
		votes[e.decision()]++
		if votes[e.decision()] > votes[common.decision()] {
			common = e
		}
	}
	var exceptions []entry
	var listed []string
	for _, e := range entries {
		if e.isUnsampled || e.decision() == common.decision() {
			listed = append(listed, e.topic+": "+e.evidence[0])
			continue
		}
		if !e.isEntry {
			service, _ := path.Split(r.From)
			e.from = service + path.Base(e.name)
		}
		exceptions = append(exceptions, e)
	}
	if len(listed) > maxListed {
		listed = append(listed[:maxListed], fmt.Sprintf("... and %d more.", len(listed)-maxListed))
	}
	common.from, common.topic = r.From, r.Topic
	common.evidence = append(listed, common.evidence[1:]...)
	return append([]entry{common}, exceptions...)
}
