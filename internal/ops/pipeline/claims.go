package pipeline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/ops/health/lag"
	"github.com/ledgerfold/ledgerfold/internal/ops/syncfile"
	"github.com/ledgerfold/ledgerfold/internal/source/drivers"
	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
	"github.com/ledgerfold/ledgerfold/internal/util/lazy"
	"github.com/ledgerfold/ledgerfold/internal/util/names"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// The reports tell what past cycles have read. That is enough to list a hold, but not to remove it: a source may be back in its file
// before any cycle has run, or it may have a mistake that keeps each cycle from its hold. So a removal also reads the sync files as they
// are now, and a source that names the hold has a claim to it.

// fromKey matches the text of a sync file that has a source outside of its comments.
var fromKey = lazy.Regexp(`(?m)^[^#\n]*\bfrom\b`)

// claimOfFiles returns why a sync file needs a hold, or "". It reads the file of the caller and those of all reports, as far as this
// machine has them. counts selects the sources that can have a claim.
func (hs Holds) claimOfFiles(ctx context.Context, reports lag.Reports, h lag.Hold, counts func(*spec) bool) string {
	programs := reports.Files()
	for _, name := range append([]string{cmp.Or(hs.File, DefaultFile)}, slices.Sorted(maps.Keys(programs))...) {
		info, err := os.Stat(name)
		if errors.Is(err, fs.ErrNotExist) || (err == nil && !info.Mode().IsRegular()) {
			continue
		}
		body, err := syncfile.ReadBody(ctx, name)
		if err != nil {
			return fmt.Sprintf("the sync file %s may have its source, and cannot be read", name)
		}
		f, _ := parseDocument(name, body, ParseOptions{Flags: hs.FileFlags}) // the variables of other sources need not be set here
		filled, _ := parseDocument(name, body, ParseOptions{Flags: hs.FileFlags, Getenv: orPlaceholder})
		for i, s := range f.sources {
			// The cycles may have a variable in the name of the hold that is not set here.
			isNameUnknown := i < len(filled.sources) && s.options.Value(holdOption(h)) != filled.sources[i].options.Value(holdOption(h))
			mayNameHold := s.namesHold(h) || (isNameUnknown && f.addressOf(s) == h.From)
			if mayNameHold && !leadsElsewhere(reports, f.addressOf(s), h) && counts(s) {
				return fmt.Sprintf("the source in line %d of %s names it", s.line, name)
			}
		}
		// A file that was emptied to end its sync has a mistake, too. That of another program can have keys that are unknown here.
		knowsAllKeys := programs[name] == commandline.ProgramFor(manifest.PlaceDelta)
		isWrong := len(f.sources) == 0 || (knowsAllKeys && HasMistake(ctx, name, hs.FileFlags))
		if isWrong && fromKey().Match(body) {
			return fmt.Sprintf("the sync file %s may have its source, and has a mistake", name)
		}
	}
	return ""
}

// orPlaceholder is os.Getenv with a value for each variable.
func orPlaceholder(variable string) string { return cmp.Or(os.Getenv(variable), "value_of_a_variable") }

// namesHold reports whether a source reads a hold, or would without a mistake in its address. The source need not have passed check.
func (s *spec) namesHold(h lag.Hold) bool {
	given := s.options.Value(holdOption(h))
	d := drivers.Outline(s.options)
	switch {
	case !d.IsBroker || d.Service == "": // the address has a variable that is not set here
		return given == h.Name || (given == "" && s.from == h.From && s.options.Value("method") != "select")
	case h.Topic == "":
		return d.Slot == h.Name
	}
	topic := strings.TrimSuffix(h.ID, "/"+h.Name)
	whole, partition, isPartition := strings.Cut(topic, "-partition-")
	if only := s.options.Format.Partition; isPartition && only.Valid && partition != strconv.Itoa(int(only.V)) {
		return false
	}
	pattern := names.Pattern(d.Name)
	name := topic
	if !pattern.MatchString(topic) {
		name = whole
	}
	isExcluded := names.IsPattern(d.Name) && s.excludes(name)
	if !pattern.MatchString(name) || isExcluded {
		return false
	}
	if given != "" {
		return given == h.Name
	}
	return isSubscriptionOf(h, d.TopicFor(s.topic, name)) // a topic keeps its subscription
}

// holdOption returns the option that names a hold.
func holdOption(h lag.Hold) string {
	if h.Topic != "" {
		return "pulsar-subscription"
	}
	return "slot"
}

// leadsElsewhere reports whether the last cycle at an address has found another slot of the same name there, so on another server.
func leadsElsewhere(reports lag.Reports, address string, h lag.Hold) bool {
	last, isFound := reports.LastHoldAt(address, h.Name)
	return isFound && h.Topic == "" && last.ID != h.ID && last.FormerID != h.ID
}

// fillsOneOf reports whether one of some topics can be that of a source.
func (s *spec) fillsOneOf(topics []string) bool {
	d := drivers.Outline(s.options)
	pattern := names.Pattern(cmp.Or(s.topic, d.TopicFor("", d.Name), "*"))
	return slices.ContainsFunc(topics, func(topic string) bool {
		whole, _, _ := strings.Cut(topic, "-partition-")
		return pattern.MatchString(topic) || pattern.MatchString(whole)
	})
}
