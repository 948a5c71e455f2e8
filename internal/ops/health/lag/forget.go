package lag

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"
)

const forgetAfter = 30 * 24 * time.Hour // for sources and reports that no cycle has touched

// Forget deletes the old reports of other writers. It keeps the last reading of each of some topics, which would otherwise stop
// being stale. It is called after Save.
func (b *Board) Forget(ctx context.Context, topics []string, now time.Time) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.found.isAll {
		return nil
	}
	all := b.withSaved()
	byAge := func(a, b object) int { return cmp.Compare(a.millis, b.millis) }
	for _, o := range slices.SortedFunc(maps.Values(b.found.last), byAge) {
		if now.Sub(o.time()) <= forgetAfter {
			break
		}
		r := all[o.writer]
		r.Records = nil
		r.Schedule.IsPartial = true
		r.Sources = slices.DeleteFunc(slices.Clone(r.Sources), func(s Source) bool {
			_, in, _ := all.lastRead(s.Topic, now)
			current, _, _ := all.sourceOf(s.Topic, now)
			return in.writer != o.writer || current.IsExcluded || !slices.Contains(topics, s.Topic)
		})
		var err error
		r.Holds = maps.Clone(r.Holds)
		maps.DeleteFunc(r.Holds, func(id string, _ Hold) bool { return b.saved.Holds[id].Name != "" })
		if len(r.Sources)+len(r.Holds) > 0 {
			err = b.found.replace(ctx, b.store, r, now)
		} else {
			err = b.found.delete(ctx, b.store, o.writer)
		}
		if err != nil {
			return fmt.Errorf("forget old reports: %w", err)
		}
	}
	return nil
}
