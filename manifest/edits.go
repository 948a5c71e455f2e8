package manifest

import (
	"github.com/ledgerfold/ledgerfold/internal/util/jobreport"
)

// A restore or a manual import gives a topic rows that its source does not have. Acknowledging the doubt says that this is meant, and
// must not make the topic forget it: a repair would undo the change without asking, and the method select would assume that the topic
// has only the keys of its table. So Manifest.EditedIn stays until a job has compared all rows with the source.

// comparedEdits stands among the kinds of a Settle for that comparison. It is no kind of doubt, so nobody can acknowledge it.
const comparedEdits DoubtKind = "\x00edits"

// endsEdits reports whether a job leaves no row that differs from the source because a person has changed it.
func endsEdits(r jobreport.Report) bool {
	switch r.Job {
	case jobreport.Resync:
		return !r.KeptRows
	case jobreport.Export:
		return r.IsOfSync
	case jobreport.Comparison, jobreport.Audit:
		return true
	}
	return false
}
