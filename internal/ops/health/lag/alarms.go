package lag

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/objstore"
)

// Announced returns the problem that was last announced for each subject that had one then. The caller may change the result.
func (b *Board) Announced() map[string]string {
	b.mu.Lock()
	defer b.mu.Unlock()
	announced := make(map[string]string)
	maps.Copy(announced, b.announced)
	return announced
}

// WasTroubled reports whether the last cycle has left a topic with a problem.
func (b *Board) WasTroubled(topic string) bool {
	_, isFound := slices.BinarySearch(b.last.Troubled, topic)
	return isFound
}

// Conclude replaces what Announced returns, and notes which subjects have problems, for the other shards. It is called after Save, and
// writes the report again if there is a change.
func (b *Board) Conclude(ctx context.Context, announced map[string]string, troubled []string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	troubled = slices.Compact(slices.Sorted(slices.Values(troubled)))
	if b.schedule.IsPartial {
		troubled = b.saved.Troubled
	}
	if b.err != nil || (maps.Equal(announced, b.announced) && slices.Equal(troubled, b.saved.Troubled)) {
		return b.err
	}
	b.announced, b.saved.Announced, b.saved.Troubled = announced, announced, troubled
	return b.found.replace(ctx, b.store, b.saved, b.saved.At)
}

// All returns what Read would after Save. It costs a GET for each other report that the cycle has not read.
func (b *Board) All(ctx context.Context) (Reports, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	all := b.withSaved()
	for writer, o := range b.found.last {
		if _, isRead := all[writer]; isRead {
			continue
		}
		err := all.read(ctx, b.store, o)
		if errors.Is(err, objstore.ErrNotFound) { // its writer has just replaced it
			found, err := load(ctx, b.store, "")
			maps.Copy(all, found.reports)
			all[b.writer] = b.saved
			return all, err
		}
		if err != nil {
			return all, err
		}
	}
	return all, nil
}

// TopicsOf returns the topics that a schedule has read last, under any version of its sync file.
func (all Reports) TopicsOf(schedule Schedule, now time.Time) (topics []string) {
	for _, r := range all {
		if !r.Schedule.IsSameAs(schedule) {
			continue
		}
		for _, s := range r.Sources {
			if _, in, _ := all.current(s.Topic, now); in.writer == r.writer {
				topics = append(topics, s.Topic)
			}
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(topics)))
}

// newest returns the last report of each schedule.
func (all Reports) newest() map[[3]string]report {
	last := make(map[[3]string]report)
	for _, r := range all.since(report{}) {
		last[[3]string{r.Schedule.Program, r.Schedule.File, r.Schedule.Shard}] = r
	}
	return last
}

// HasTroubledShard reports whether another one of so many shards of a schedule has a problem, or has stopped. One without a report
// has stopped once the schedule itself has run for longer than it may pause.
func (all Reports) HasTroubledShard(own Schedule, shards int, now time.Time) bool {
	last := all.newest()
	mine := last[[3]string{own.Program, own.File, own.Shard}]
	for i := range shards {
		r, hasRun := last[[3]string{own.Program, own.File, fmt.Sprintf("%d/%d", i, shards)}]
		switch {
		case r.Schedule.Shard == own.Shard:
		case !hasRun && now.Sub(mine.Began) > mine.staleAfter():
			return true
		case hasRun && (len(r.Troubled) > 0 || now.Sub(r.At) > r.staleAfter()):
			return true
		}
	}
	return false
}

// Mistaken returns the schedules whose sync file had a mistake when it was read last, and that fill one of some topics.
func (all Reports) Mistaken(topics []string) (list []Schedule) {
	exists := func(s Source) bool { return slices.Contains(topics, s.Topic) }
	for _, r := range all.newest() {
		if !r.Mistake.IsZero() && slices.ContainsFunc(r.Sources, exists) {
			list = append(list, Schedule{Program: r.Schedule.Program, File: r.Schedule.File})
		}
	}
	slices.SortFunc(list, func(a, b Schedule) int { return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Program, b.Program)) })
	return slices.CompactFunc(list, Schedule.IsSameAs)
}

// NoteMistake notes in the last report of a schedule that its sync file has a mistake, until the next cycle without one. announce gets
// what was announced so far, and returns what is afterwards. isKnown is false, and nothing was done, if the schedule has no report.
func NoteMistake(ctx context.Context, store objstore.Store, s Schedule, now time.Time, announce func(map[string]string) map[string]string) (isKnown bool, _ error) {
	found, err := load(ctx, store, "")
	r, isKnown := found.reports.newest()[[3]string{s.Program, s.File, s.Shard}]
	if !isKnown {
		return false, err
	}
	announced := announce(maps.Clone(r.Announced))
	if !r.Mistake.IsZero() && maps.Equal(announced, r.Announced) {
		return true, nil
	}
	r.Announced, r.Mistake = announced, cmp.Or(r.Mistake, now.UTC())
	return true, found.replace(ctx, store, r, r.At)
}
