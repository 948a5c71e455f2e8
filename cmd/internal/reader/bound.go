package reader

import (
	"context"
	"fmt"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// warnOfBound warns of a --to that could pass for time travel. A folded view that is cut off is not the state of that point:
// it lacks every key that got a later message. The cut is harmless if nothing after it is folded.
func warnOfBound(ctx context.Context, s *program.Session, m *manifest.Manifest, o readerlib.Options, sel *selection) error {
	if !s.Flags.IsSet("to") || o.View == readerlib.Raw || o.View == readerlib.Compacted && m.Unfolded && m.IsFoldedAsSet() {
		return nil
	}
	view, folded := "--compacted", segments.Range{After: segments.None, Through: m.Horizon}
	if o.View == readerlib.Latest {
		view, folded.Through = "--latest", lastVisible(m, o.Isolation)
	}
	var cutsFolded bool
	if sel.until.Valid {
		later := m.PublishedSince(sel.until.V)
		originals, err := manifest.Collect(later.Originals(ctx, folded))
		if err != nil {
			return err
		}
		compacted, err := manifest.Collect(later.Compacted(ctx, folded))
		if err != nil {
			return err
		}
		cutsFolded = len(originals)+len(compacted) > 0
	} else if sel.end.Before(lastOf(folded.Through)) {
		isPage, err := isLaterPage(ctx, s, m, o)
		if err != nil {
			return err
		}
		cutsFolded = !isPage
	}
	if cutsFolded {
		s.Log.Warn(fmt.Sprintf("%s with --to %s is not an earlier state: it lacks the keys that have changed since; use --as-of for the state of a time",
			view, s.Flags.String("to")))
	}
	return nil
}

// isLaterPage reports whether --from is a position that skips the beginning of the topic. A range from there cannot pass for a state.
func isLaterPage(ctx context.Context, s *program.Session, m *manifest.Manifest, o readerlib.Options) (bool, error) {
	from, err := segments.ParsePosition(s.Flags.String("from"))
	switch {
	case err != nil:
		return false, nil
	case m.RetainedAfter.IsNone():
		return from.After(m.FirstRetained), nil
	case from.After(m.RetainedAfter):
		return true, nil
	}
	// The beginning of the log is trimmed, so the first message of the view stands for it.
	o.Start = readerlib.Earliest()
	r, err := open(ctx, s, o)
	if err != nil {
		return false, err
	}
	for first, err := range r.Messages(ctx) {
		return from.After(first.Position), err
	}
	return false, nil
}

// lastVisible returns the last entry that readers of a version see.
func lastVisible(m *manifest.Manifest, iso readerlib.Isolation) segments.Position {
	if iso == readerlib.ReadUncommitted {
		return m.Last
	}
	return m.MaxRead
}
