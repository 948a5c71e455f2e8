package manifest

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/util/checkpoints"
)

// Takeover gives a topic the cursors of another one, which has just read the same source from its beginning. It is part of
// the Append after which both have the same state, so the topic continues where the other one has stopped. Unlike in
// other appends, a cursor can go back.
type Takeover struct {
	// From is the version of the other topic. Its sources, and what it remembers of reading them, replace those with the
	// same names. The topic keeps its own records of exports, because these hold only for one topic.
	From *Manifest

	// Replaces has prefixes of names. The sources with these are deleted, unless From has them.
	Replaces []string

	Sources []Source // are stored in place of those of From

	// Erasures are copies of erasures for the keys that the erased rows have now, if these differ.
	Erasures []Erasure

	// LogGap says why the log may lack changes that the other topic has read, or have them in another order. It may be empty.
	LogGap string

	// Deprecated: copied rows keep their marks. HasInexactRows acts as LostValues.IsLogInexact does.
	HasInexactRows bool
}

func (e *Takeover) apply(ctx context.Context, m *Manifest) error {
	if e == nil {
		return nil
	}
	taken, err := e.sources(ctx, m)
	if err != nil {
		return err
	}
	var gone []string
	for s, err := range m.AllSources(ctx) {
		if err != nil {
			return err
		}
		_, isTaken := taken[s.Name]
		isReplaced := slices.ContainsFunc(e.Replaces, func(prefix string) bool { return strings.HasPrefix(s.Name, prefix) })
		if !isTaken && (isReplaced || s.Name == readingRecord.Name() || e.From.mergedAt(s.Name) >= 0) {
			gone = append(gone, s.Name)
		}
	}
	if err := m.putSources(ctx, slices.Collect(maps.Values(taken)), gone, nil); err != nil {
		return err
	}
	e.takeLogs(m, taken)
	e.takeFeatures(m)
	m.StreamTimes = m.StreamTimes.Join(e.From.StreamTimes)
	m.StreamTimes.Resynced = max(m.StreamTimes.Resynced, e.From.StreamTimes.Sent)
	var erasures []change[Erasure]
	for _, erasure := range e.Erasures {
		erasures = append(erasures, put(erasure))
	}
	return changeList(ctx, m, &m.lists.Erasures, "erasures", erasures...)
}

// sources returns the sources that m gets, by their names.
func (e *Takeover) sources(ctx context.Context, m *Manifest) (map[string]Source, error) {
	taken := make(map[string]Source)
	for s, err := range e.From.AllSources(ctx) {
		if err != nil {
			return nil, err
		}
		if s.Name == typesRecord.Name() {
			continue
		}
		known, isKnown, err := m.Source(ctx, s.Name)
		if err != nil {
			return nil, err
		}
		s.Erasures = known.Erasures
		if s.Log == nil && s.Origin != known.Origin {
			s.Erasures = checkpoints.Rewritten(known.Erasures)
		}
		if s.Log != nil && s.Lines > known.Lines && isKnown {
			s.Erasures = checkpoints.Advance(s.Erasures, uint64(m.ErasedIn), known.Lines)
		}
		if isExport := strings.HasSuffix(s.Name, "=") && s.Last == (Fingerprint{}); isExport {
			if isKnown {
				continue
			}
			// The topic may have read these files as plain rows. So they count as older than all its erasures.
			files, _, _ := strings.Cut(s.Origin, " ")
			s.Origin = files + " #1 ^0"
		}
		if s.Log != nil {
			s.Log = new(*s.Log)
			s.Log.Ledger = -1 // that of the other topic means nothing here
			if known.Log != nil {
				s.Log.Ledger = known.Log.Ledger
			}
		}
		taken[s.Name] = s
	}
	for _, s := range e.Sources {
		taken[s.Name] = s
	}
	return taken, nil
}

// takeLogs takes the merged sources. Their turns go on, so that an import which is under way conflicts.
func (e *Takeover) takeLogs(m *Manifest, taken map[string]Source) {
	was := m.Merged
	m.Merged = slices.DeleteFunc(slices.Clone(was), func(s Merged) bool { return taken[s.Name].Log != nil || e.From.mergedAt(s.Name) >= 0 })
	for _, s := range e.From.Merged {
		if i := slices.IndexFunc(was, func(known Merged) bool { return known.Name == s.Name }); i >= 0 {
			s.Turn = was[i].Turn + 1
		}
		m.Merged = append(m.Merged, s)
	}
	m.LastLog = cmp.Or(e.From.LastLog, m.LastLog)
	m.takeDatabase(e.From)
}

// takeFeatures names the features that the reading of the other topic needs.
func (e *Takeover) takeFeatures(m *Manifest) {
	named := e.From.Features()
	for _, f := range features {
		if f.isUsed == nil && f.name != sortedSources.name && slices.Contains(named, f.name) {
			m.require(f)
		}
	}
}

// noteResync records that the differences of a resync were added under the current settings.
func (m *Manifest) noteResync() {
	if rule := m.Settings.foldText(); !slices.Contains(m.ResyncedAs, rule) {
		m.ResyncedAs = append(slices.Clip(m.ResyncedAs), rule)
	}
}

// MayUndoResync reports whether the current fold and order could let older messages win over the differences of a resync,
// which were chosen to win under other ones. The last message always wins under the default settings.
func (m *Manifest) MayUndoResync() bool {
	current := m.Settings.foldText()
	return !m.Settings.FoldsAs(Settings{}) && slices.ContainsFunc(m.ResyncedAs, func(rule string) bool { return rule != current })
}
