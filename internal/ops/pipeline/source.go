package pipeline

import (
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/ledgerfold/ledgerfold/internal/ops/syncfile"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/drivers"
	"github.com/ledgerfold/ledgerfold/internal/source/files"
	"github.com/ledgerfold/ledgerfold/internal/util/names"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// spec is an entry of the list of sources in a file. It stands for one source.Match, or with a pattern for any number.
type spec struct {
	line      int
	from      string // as it is written, so without the values of variables
	way       string // all options as they are written, without secrets
	options   source.Options
	topic, to string
	exclude   []string
	excluded  []*regexp.Regexp // of exclude
	settings  []string         // as name=value
	publishes bool
	history   manifest.HistoryState // on or off; none if the file does not say

	source.Description
	pattern *regexp.Regexp // of Name

	ownTopic, ownTable string // topicFor(name) and its table; check compares them for each pair of sources
}

// check completes a source, and returns what is wrong with it, alone or beside the earlier ones.
func (s *spec) check(earlier []*spec) (err error) {
	if s.options.From == "" {
		return errors.New("from is missing")
	}
	s.options.EachEntry = strings.Contains(s.topic, "*")
	if s.Description, err = drivers.Describe(s.options); err != nil {
		return option.PlainKey.Respell(err)
	}
	s.pattern = names.Pattern(s.Name)
	switch stars := strings.Count(s.topic, "*"); {
	case s.Name == "" && s.topic == "":
		return errors.New("topic is missing, and from has no name that it could take")
	case s.Group != "" && s.Name == "*" && s.topic != "" && stars != 1:
		return errors.New("each table gets a topic of its own, so topic needs one * for SCHEMA.TABLE; or name one table with table")
	case s.isPattern() && s.topic != "" && (stars != s.pattern.NumSubexp() || strings.Contains(s.Name, "?")):
		return errors.New("each match gets a topic of its own, so topic needs a * for each * of the pattern, which must have no ?; or leave topic out")
	case !s.isPattern() && stars > 0:
		return errors.New("topic has a *, but the source is no folder, and no pattern of topics of Kafka or Pulsar, or of database tables")
	case s.to != "" && !s.publishes:
		return errors.New("to names a table, but publish is false")
	case s.to != "" && !s.isSingle() && !strings.Contains(s.to, "*"):
		return errors.New("each topic gets a table of its own, so to needs a * for the name of the topic")
	case s.options.Snapshot && s.options.ResetReading:
		return errors.New("reset-reading would read the snapshot again and again; run compact ingest with it once")
	}
	topic := s.topicFor(s.Name)
	s.ownTopic, s.ownTable = topic, s.tableFor(topic)
	isPattern := s.isPattern()
	for _, other := range earlier {
		if other.ownTopic == "" {
			continue // it is wrong itself
		}
		if err := errors.Join(s.checkHistoryTable(other), other.checkHistoryTable(s)); err != nil {
			return err
		}
		switch {
		case topic == other.ownTopic && (!isPattern || s.from == other.from && s.Group == other.Group && s.Name == other.Name && other.exclude == nil):
			return fmt.Errorf("the source in line %d has the topic %q, too; a topic takes one source, so name another with topic", other.line, topic)
		case s.to != "" && s.ownTable == other.ownTable:
			return fmt.Errorf("the source in line %d has the same table", other.line)
		}
	}
	return manifest.CheckName(topic)
}

func (s *spec) keepsAll() bool { return slices.Contains(s.settings, "fold=all") }

func (s *spec) isPattern() bool { return names.IsPattern(s.Name) }

// isSingle reports whether the file alone tells the one topic of the source.
func (s *spec) isSingle() bool {
	splitsPartitions := s.HasPartitions && !s.options.MergePartitions && !s.options.Format.Partition.Valid
	return !s.isPattern() && !splitsPartitions
}

// takes reports whether the source stands for a match with a name.
func (s *spec) takes(name string) bool {
	return s.pattern.MatchString(name) && !(s.isPattern() && s.excludes(name))
}

func (s *spec) excludes(name string) bool {
	short := strings.TrimPrefix(name, s.DefaultPrefix)
	return slices.ContainsFunc(s.excluded, func(e *regexp.Regexp) bool { return e.MatchString(name) || e.MatchString(short) })
}

// topicFor returns the topic of a match with a name that the pattern matches.
func (s *spec) topicFor(name string) string { return s.TopicFor(s.topic, name) }

// tableFor returns the address of the table of a topic, or "" for its folder in the store.
func (s *spec) tableFor(topic string) string {
	return strings.ReplaceAll(s.to, "*", manifest.EscapeName(topic))
}

// identify tells a match what its topic is bound to. Brokers can get other addresses, so their topics are known by name.
func (s *spec) identify(match *source.Match, last mark) {
	service, from := s.Service, s.from
	if isEntry := s.options.EachEntry && !match.Options.EachEntry; isEntry { // so that it can get a source of its own later
		service = match.Options.From
		from = files.Below(s.from, strings.TrimPrefix(withoutParameters(service), withoutParameters(s.Service)))
	}
	place := withoutParameters(service)
	if s.IsBroker {
		place = ""
	} else if !strings.Contains(place, "://") {
		place, _ = filepath.Abs(service) // without a current folder, no file is found
	}
	match.Place = fmt.Sprintln(strings.TrimSuffix(place, "/"), match.Name)
	match.SchemaOrigin = source.SchemaOriginOf(match.Place, &match.Options)
	match.From, match.IsLog = from, s.HasPartitions
	match.WasSynced = last.source == s.id() && last.read != 0
}

func withoutParameters(address string) string {
	address, _, _ = strings.Cut(address, "?")
	return address
}

// id tells the topics of this source from those of others.
func (s *spec) id() uint64 {
	return digest(s.from, s.Name, s.topic, filepath.Base(s.Account))
}

func digest(parts ...any) uint64 { return xxhash.Sum64String(fmt.Sprintln(parts...)) }

// yields reports whether another source takes a match of the pattern of s: one that names it, or an earlier pattern.
func (f *File) yields(s *spec, name string) bool {
	at := slices.Index(f.sources, s)
	for i, other := range f.sources {
		findsSame := other.Service == s.Service || (other.Parent != "" && other.Parent == s.Service)
		if s.isPattern() && (i < at || !other.isPattern()) && findsSame && other.takes(name) {
			return true
		}
	}
	return false
}

// checkLoops returns an ErrFile if a source would read what the pipeline writes.
func (f *File) checkLoops(store string) error {
	d := syncfile.NewDocument(f.Name, nil)
	for _, s := range f.sources {
		check := func(what, address string, isFile bool) {
			if s.Contains != nil && s.Contains(address, isFile) {
				d.Wrong(s.line, "from contains %s, which would be read as input; give the inputs a folder of their own", what)
			}
		}
		check("the store", store, false)
		check("its table", s.to, false)
		if s.history == manifest.HistoryOn && s.historyTable() != s.to {
			check("the table of its history", s.historyTable(), false)
		}
		if source.IsFileName(s.options.Rejects) {
			check("its rejects", source.InFolder(f.folder, s.options.Rejects), true)
		}
	}
	return d.Err()
}

// Shard is one of several parts into which topics are divided by their names. The zero value is all topics.
type Shard struct{ Index, Count int }

// ParseShard reads I/N, with I from 0. An empty text is all topics.
func ParseShard(text string) (s Shard, err error) {
	if text == "" {
		return s, nil
	}
	index, count, _ := strings.Cut(text, "/")
	if s.Index, err = strconv.Atoi(index); err == nil {
		s.Count, err = strconv.Atoi(count)
	}
	if err != nil || s.Index < 0 || s.Index >= s.Count {
		return Shard{}, fmt.Errorf("%q is no shard; want I/N with I from 0 to N-1, as in 0/4", text)
	}
	return s, nil
}

func (s Shard) has(topic string) bool {
	return s.Count == 0 || xxhash.Sum64String(topic)%uint64(s.Count) == uint64(s.Index)
}
