package readerlib

import (
	"context"
	"fmt"

	"github.com/ledgerfold/ledgerfold/manifest"
)

// OpenTableRows opens a reader of the messages that are the rows of a topic's table, including those that are not compacted yet.
// That is the view Latest, or Compacted for an event table.
func OpenTableRows(ctx context.Context, t *manifest.Topic, v Version) (*Reader, error) {
	newest, err := t.Latest(ctx)
	if err != nil {
		return nil, fmt.Errorf("open reader of %q: %w", t.Name(), err)
	}
	r, err := Open(ctx, t, Options{View: tableView(newest), Version: v})
	if err != nil || tableView(r.Snapshot()) == r.View() {
		return r, err
	}
	return Open(ctx, t, Options{View: tableView(r.Snapshot()), Version: v}) // that version has another fold
}

func tableView(m *manifest.Manifest) View {
	if m.IsEventTable() {
		return Compacted
	}
	return Latest
}

// View returns the view that the reader reads.
func (r *Reader) View() View { return r.options.View }
