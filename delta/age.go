package delta

import (
	"context"
	"fmt"
	"time"
)

// CommittedAt returns when the newest version was written, by the store's clock, or zero if there is no table. It
// costs a GET and a LIST.
func (t *Table) CommittedAt(ctx context.Context) (at time.Time, _ error) {
	first, err := t.lastCheckpoint(ctx)
	if err != nil {
		return at, fmt.Errorf("read Delta table: %w", err)
	}
	for e, err := range t.Objects.List(ctx, logFolder, fmt.Sprintf("%s%020d", logFolder, max(0, first))) {
		if err != nil {
			return time.Time{}, fmt.Errorf("read Delta table: %w", err)
		}
		if _, end := logObject(e.Key); end == commitEnd {
			at = e.Modified
		}
	}
	return at, nil
}
