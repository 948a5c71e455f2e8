package reader

import (
	"context"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// checkBound refuses a --to that would pass for time travel. A folded view that is cut off is not the state of that point:
// it lacks every key that got a later message. The cut is harmless if nothing after it is folded.
func checkBound(ctx context.Context, s *program.Session, m *manifest.Manifest, o readerlib.Options, sel *selection) error {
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
	} else {
		// Two positions ask for a page of the view. But a page of the state that begins with the log would look like a state.
		from, err := segments.ParsePosition(s.Flags.String("from"))
		isPage := err == nil && (o.View == readerlib.Compacted || from.After(m.FirstRetained))
		cutsFolded = !isPage && sel.end.Before(lastOf(folded.Through))
	}
	if !cutsFolded {
		return nil
	}
	return program.Usagef("%s with --to %s is not an earlier state: it would lack the keys that have changed since", view, s.Flags.String("to")).
		WithHint("use --as-of TIME for the state of a time, --limit for a page of the present one, or leave out " + view + " for a range of the log")
}

// lastVisible returns the last entry that readers of a version see.
func lastVisible(m *manifest.Manifest, iso readerlib.Isolation) segments.Position {
	if iso == readerlib.ReadUncommitted {
		return m.Last
	}
	return m.MaxRead
}
