package manifest

import (
	"context"
	"fmt"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/util/jobreport"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Folded records that all messages through an entry were compacted under one fold and order. It falls behind the
// horizon when a compaction uses another rule, or when a release that does not know it compacts the topic.
type Folded struct {
	Rule    string            `json:"rule"` // as in "fold=last order=event_time"
	Through segments.Position `json:"through"`
}

// IsFoldedAsSet reports whether all compacted rows are known to follow the current fold and order.
func (m *Manifest) IsFoldedAsSet() bool {
	return m.Horizon.IsNone() || m.hasOnlyHadDefaultFold() || m.Folded == Folded{m.Settings.foldText(), m.Horizon}
}

func (m *Manifest) hasOnlyHadDefaultFold() bool {
	return m.Settings.FoldsAs(Settings{}) && !m.EventOrdered && len(m.Folds) == 0
}

// recordFolded notes that all compacted rows follow the current fold and order.
func (m *Manifest) recordFolded() { m.Folded = Folded{m.Settings.foldText(), m.Horizon} }

// changeSettings gives m other settings. A new fold or order raises a doubt about the compacted rows, and the return to
// the one under which they were all compacted settles it.
func (m *Manifest) changeSettings(next Settings, keepsRows bool) {
	was := m.Settings
	isChanged := !was.FoldsAs(next) && !m.Horizon.IsNone()
	if isChanged && m.IsFoldedAsSet() {
		m.recordFolded()
	}
	m.Settings = next
	switch {
	case !isChanged:
	case m.Folded == Folded{next.foldText(), m.Horizon}:
		m.settle(m.SettledBy(jobreport.Report{Job: jobreport.FoldRestored}))
	case !keepsRows:
		reason := fmt.Sprintf("the topic was changed from %s to %s after the messages through %s were compacted", was.foldText(), next.foldText(), m.Horizon)
		m.raise([]Doubt{{Kind: DoubtFold, Reason: reason}})
	}
}

// FoldsAs reports whether two settings have the same fold and order.
func (s Settings) FoldsAs(other Settings) bool {
	return s.Fold == other.Fold && s.EventTimeOrder == other.EventTimeOrder
}

// foldText returns the fold and the order as assignments.
func (s Settings) foldText() string {
	text := func(name string) string {
		i := slices.IndexFunc(settings, func(known setting) bool { return known.name == name })
		return name + "=" + settings[i].get(&s)
	}
	return text("fold") + " " + text("order")
}

// doubtLateRows is called before rows that were added under order=event_time may be folded under the current order.
func (m *Manifest) doubtLateRows(ctx context.Context) error {
	if m.Settings.EventTimeOrder || !m.EventOrdered {
		return nil
	}
	lateRows, err := outOfOrderRecord.Load(m.hiddenItems(ctx), ErrUnsupported)
	if lateRows.IsStored {
		m.raise([]Doubt{{Kind: DoubtLateFile, Reason: "files were added out of order while the topic had order=event_time, and now it orders by position"}})
	}
	return err
}
