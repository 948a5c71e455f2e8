package lag

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/objstore"
)

// Schedule describes the cycles that write a report. The zero value knows nothing of them.
type Schedule struct {
	Program string `json:"program,omitempty"` // compact or compact-iceberg
	File    string `json:"file,omitempty"`    // the absolute path of the sync file, on the machine of the cycles
	Shard   string `json:"shard,omitempty"`

	// Froms has the from of each source of a file with shards. They show that it was edited, also in a shard that has no topic left.
	Froms []string `json:"froms,omitempty"`

	// Slots has the names of the replication slots that the sources of the file read, or would without a mistake.
	Slots []string `json:"slots,omitempty"`

	// StaleAfter is how long after the last cycle its sources are Stale. With 0 it follows from the times between the cycles.
	StaleAfter time.Duration `json:"stale_after_ns,omitempty"`

	// HasMistake says that the cycle runs an earlier version of the sync file, because the current one has a mistake.
	HasMistake bool `json:"-"`

	// IsByHand says that a person has run the cycle, so the times before and after it are no gaps of the schedule.
	IsByHand bool `json:"by_hand,omitempty"`

	// IsPartial says that the cycle takes only one topic. In a report, it says that topics of the writer may be missing, so
	// the next cycle reads all other reports again, and other writers do not take it for a peer.
	IsPartial bool `json:"partial,omitempty"`
}

// isKnown is false in the reports of the release 0.4.0.
func (s Schedule) isKnown() bool { return s.Program != "" || s.File != "" }

// IsSameAs reports whether two schedules seem to run the same sync file, which may have been edited in between.
func (s Schedule) IsSameAs(other Schedule) bool {
	return s.isKnown() && s.File == other.File && s.Program == other.Program && s.Shard == other.Shard
}

// heartbeat returns how often a report without news is written.
func (s Schedule) heartbeat() time.Duration {
	return min(10*time.Minute, cmp.Or(s.StaleAfter, StuckAfter)/6)
}

// keptGaps is odd, so that the gaps have a median.
const keptGaps = 3

// nextGaps returns the Gaps of the report that follows r at a time.
func (r report) nextGaps(now time.Time) []time.Duration {
	if r.At.IsZero() {
		return nil
	}
	gaps := append(r.gaps(), max(0, now.Sub(r.At)))
	return gaps[max(0, len(gaps)-keptGaps):]
}

func (r report) gaps() []time.Duration {
	if len(r.Gaps) == 0 && !r.Previous.IsZero() { // an earlier release has written it
		return []time.Duration{r.At.Sub(r.Previous)}
	}
	return slices.Clone(r.Gaps)
}

// staleAfter allows for schedules that are slower than StuckAfter. It takes the median of the gaps, so that a cycle by hand after an
// outage does not make the outage pass for the schedule.
func (r report) staleAfter() time.Duration {
	gaps := r.gaps()
	if r.Schedule.StaleAfter > 0 || len(gaps) == 0 {
		return cmp.Or(r.Schedule.StaleAfter, StuckAfter)
	}
	slices.Sort(gaps)
	return max(StuckAfter, 2*gaps[(len(gaps)-1)/2])
}

// Retire removes a stale topic from the reports, because no sync is meant to read it any more. It reports whether the topic was
// stale. A cycle that reads it again brings it back.
func Retire(ctx context.Context, store objstore.Store, topic string, now time.Time) (hasRetired bool, _ error) {
	found, err := load(ctx, store, "")
	if err != nil {
		return false, err
	}
	if s, _, isFound := found.reports.sourceOf(topic, now); !isFound || s.State != Stale {
		return false, nil
	}
	return found.edit(ctx, store, func(r *report) bool {
		_, hasRecord := r.Records[topic]
		if len(r.of(topic)) == 0 && !hasRecord {
			return false
		}
		r.Sources = slices.DeleteFunc(r.Sources, func(s Source) bool { return s.Topic == topic })
		delete(r.Records, topic)
		r.Schedule.IsPartial = true
		return true
	})
}

// AcknowledgeGone notes that a user knows that the source of a topic is gone. It reports whether that is news.
func AcknowledgeGone(ctx context.Context, store objstore.Store, topic string) (bool, error) {
	found, err := load(ctx, store, "")
	if err != nil {
		return false, err
	}
	return found.edit(ctx, store, func(r *report) (hasChanged bool) {
		sources := r.of(topic)
		for i, s := range sources {
			hasChanged = hasChanged || (s.IsGone && !s.IsAcknowledged)
			sources[i].IsAcknowledged = s.IsGone
		}
		return hasChanged
	})
}

// ProgramsOf returns the programs that sync some topics, as far as the reports know them.
func (all Reports) ProgramsOf(topics []string) (programs []string) {
	for _, r := range all {
		hasTopic := slices.ContainsFunc(topics, func(topic string) bool { return len(r.of(topic)) > 0 })
		if hasTopic && r.Schedule.Program != "" {
			programs = append(programs, r.Schedule.Program)
		}
	}
	slices.Sort(programs)
	return slices.Compact(programs)
}
