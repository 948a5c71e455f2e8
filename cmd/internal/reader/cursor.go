package reader

import (
	"context"
	"fmt"
	"strings"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// cursorFlag returns the value of a flag if it is meant as a cursor, and else "". No position, version or time has an underscore.
func cursorFlag(s *program.Session, name string) readerlib.Cursor {
	if text := s.Flags.String(name); strings.Contains(text, "_") && !strings.Contains(text, "/") {
		return readerlib.Cursor(text)
	}
	return ""
}

// applyCursors moves a reader to the cursor of --from, and ends a selection at that of --to. It returns the options with that start.
func applyCursors(ctx context.Context, s *program.Session, r *source, o readerlib.Options, sel *selection) (readerlib.Options, error) {
	if to := cursorFlag(s, "to"); to != "" {
		// Only the place matters, so the view is one that no trim affects.
		end, err := readerlib.Open(ctx, r.topic, readerlib.Options{View: readerlib.ByKey})
		if err == nil {
			err = end.Resume(ctx, to)
		}
		if err != nil {
			return o, fmt.Errorf("--to: %w", err)
		}
		sel.end = end.Place()
	}
	if from := cursorFlag(s, "from"); from != "" {
		if err := r.Resume(ctx, from); err != nil {
			return o, fmt.Errorf("--from: %w", err)
		}
		o.Start = readerlib.After(r.Place())
	}
	return o, nil
}

// warnOfLostPosition warns a script that continues after its last message, if it misses messages for that reason.
func warnOfLostPosition(s *program.Session, m *manifest.Manifest, o readerlib.Options) {
	after, err := segments.ParsePosition(s.Flags.String("from"))
	if err != nil || !s.Flags.Bool("exclusive") || after.IsNone() || o.Version != readerlib.Newest() {
		return
	}
	switch entry := after.EntryPosition(); {
	case entry.After(m.Last):
		s.Log.Warn(fmt.Sprintf("--from %s lies beyond the end of the topic, %s; if the topic was created again or restored from a backup, read it from the beginning",
			after, m.Last))
	case o.View == readerlib.Raw && entry.Before(m.RetainedAfter):
		s.Log.Warn(fmt.Sprintf("the messages after --from %s through %s are trimmed, and are not printed", after, m.RetainedAfter))
	}
}
