package ingest

import (
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/append/appender/doubt"
	"github.com/ledgerfold/ledgerfold/internal/util/jobreport"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// note keeps the first doubt of each kind until the comparison has shown whether the inputs are new.
func (s *snapshot) note(kind manifest.DoubtKind, reason string) {
	if !slices.ContainsFunc(s.doubts, func(d manifest.Doubt) bool { return d.Kind == kind }) {
		s.doubts = append(s.doubts, manifest.Doubt{Kind: kind, Reason: reason})
	}
}

// raiseDoubts hands the doubts of the inputs to the commit of their differences. An export with rejects is read again
// by each import, which must neither commit each time nor undo an acknowledgement.
func (d *differences) raiseDoubts() {
	isKnown := d.Source != "" && d.comparison.Record.Files == d.Export.Files
	if isKnown && d.result.Rejected > 0 && d.updates == 0 {
		return
	}
	if d.adding.Doubts == nil {
		d.adding.Doubts = &doubt.Pending{Warn: d.Warn}
	}
	for _, found := range d.doubts {
		d.adding.Doubts.Raise(found.Kind, "%s", found.Reason)
	}
}

// settle makes the last commit of a complete snapshot remove the doubts that it repairs, and reports whether there are any.
func (d *differences) settle(to *manifest.Append) bool {
	if d.count == 0 && !d.AllowEmpty {
		return false
	}
	to.Settles = d.comparison.With.SettledBy(jobreport.Report{Job: jobreport.Export, IsOfSync: d.CheckUndo != nil})
	return len(to.Settles.Kinds) > 0
}
