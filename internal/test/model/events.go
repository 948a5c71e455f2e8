package model

import (
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// KeepsAll reports whether the topic has fold=all.
func (t *Topic) KeepsAll() bool { return t.Settings.Fold == manifest.FoldAll }

// IsDeleted reports whether the last message of a key is a delete outside of open transactions.
func (t *Topic) IsDeleted(key []byte) bool {
	r := t.winner(t.List(View{Compacted: true, Uncommitted: true}), key)
	return r != nil && r.Kind == segments.KindTombstone && !r.Open
}

// isExpiredEvent reports whether a row has gone from an event table because of its age.
func (t *Topic) isExpiredEvent(r *Row) bool { return !r.Live && r.PublishTime < t.ValuesSince }

// RebuildEvents is Rebuild for fold=all: every committed message returns unless it has expired. Among change events,
// a delete without an event time does not count if it follows another delete.
func (t *Topic) RebuildEvents(hasChangeEvents bool) {
	isDeleted := map[string]bool{}
	for _, r := range t.List(View{}) {
		deletes := r.Kind == segments.KindTombstone
		repeats := hasChangeEvents && deletes && !r.EventTime.Valid && isDeleted[string(r.Key)]
		r.Live = !r.Entry().After(t.Horizon) && !t.isExpiredEvent(r) && !repeats
		r.Folded, r.Timed = r.Value, segments.Null[segments.Instant]{}
		if r.Key != nil {
			isDeleted[string(r.Key)] = deletes
		}
	}
	t.Unfolded = true
}
