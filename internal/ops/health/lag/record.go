package lag

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/segments"
)

// Cycle is what a cycle has done for a topic. Idle cycles are not recorded, and those that keep failing in the same way share an entry.
type Cycle struct {
	At      time.Time `json:"at"`             // when it ended
	Until   time.Time `json:"until,omitzero"` // about when the failure was last repeated
	Seconds float64   `json:"seconds"`

	Added    int64                `json:"added"`         // messages
	Rows     segments.Null[int64] `json:"rows,omitzero"` // of the table afterwards
	Requests Requests             `json:"requests"`

	Cause string `json:"cause,omitempty"` // of its failure; see Cause
}

// Requests counts requests to the store by their price.
type Requests struct {
	Gets int64 `json:"gets"`
	Puts int64 `json:"puts"` // with listings
}

// Usage sums up the requests of the recorded cycles after a time. The first cycle, which loads the source, does not count.
type Usage struct {
	Since time.Time `json:"since"`
	Requests
}

// record is what a report keeps of the past of a topic.
type record struct {
	Cycles []Cycle `json:"cycles"` // the newest first; never empty
	Usage  Usage   `json:"usage"`
}

// Each cycle reads its report, so the topics share a number of entries.
const (
	maxCycles      = 20 // of a topic
	maxReportCycle = 400
	usageSpan      = 14 * 24 * time.Hour // after which older requests count half
)

// Record notes a cycle that has changed a topic, or has failed.
func (b *Board) Record(topic string, c Cycle) {
	b.mu.Lock()
	defer b.mu.Unlock()
	c.At = c.At.UTC()
	b.inherit(topic)
	r, isKnown := b.records[topic]
	r.Cycles = slices.Clone(r.Cycles)
	if !isKnown || len(r.Cycles) == 0 {
		b.records[topic] = record{Cycles: []Cycle{c}, Usage: Usage{Since: c.At}}
		b.hasNews = true
		return
	}
	r.Usage = r.Usage.plus(c)
	hasRecovered := b.hasNews && b.wasHealthy(topic)
	if isRepeated := c.Cause != "" && c.Cause == r.Cycles[0].Cause && c.Added == 0 && !hasRecovered; isRepeated {
		r.Cycles[0].Until = c.At
	} else {
		r.Cycles = slices.Insert(r.Cycles, 0, c)
		b.hasNews = true
	}
	b.records[topic] = r
}

// wasHealthy reports whether the last report has sources of a topic, and none of them was failing.
func (b *Board) wasHealthy(topic string) bool {
	sources := b.last.of(topic)
	return len(sources) > 0 && !slices.ContainsFunc(sources, Source.IsFailing)
}

func (u Usage) plus(c Cycle) Usage {
	if span := c.At.Sub(u.Since); span > usageSpan {
		u = Usage{c.At.Add(-span / 2), Requests{u.Gets / 2, u.Puts / 2}}
	}
	u.Gets += c.Requests.Gets
	u.Puts += c.Requests.Puts
	return u
}

// bounded returns the records that a report keeps. A topic keeps its last cycle and its last failure, however many topics there are.
func bounded(records map[string]record, now time.Time) map[string]record {
	kept := maps.Clone(records)
	maps.DeleteFunc(kept, func(_ string, r record) bool {
		return len(r.Cycles) == 0 || now.Sub(r.Cycles[0].Ended()) > forgetAfter
	})
	share := min(maxCycles, max(1, maxReportCycle/max(1, len(kept))))
	for topic, r := range kept {
		if len(r.Cycles) <= share {
			continue
		}
		newest := slices.Clone(r.Cycles[:share])
		if failed := slices.IndexFunc(r.Cycles, Cycle.hasFailed); failed >= share {
			newest = append(newest, r.Cycles[failed])
		}
		kept[topic] = record{newest, r.Usage}
	}
	return kept
}

// Ended returns when the last cycle of the entry ended.
func (c Cycle) Ended() time.Time { return cmp.Or(c.Until, c.At) }

func (c Cycle) hasFailed() bool { return c.Cause != "" }

// LastError returns the newest recorded cycle that has failed, or nil.
func (st *Status) LastError() *Cycle {
	if i := slices.IndexFunc(st.Cycles, Cycle.hasFailed); i >= 0 {
		return &st.Cycles[i]
	}
	return nil
}
