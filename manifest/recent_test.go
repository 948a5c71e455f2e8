package manifest

import (
	"errors"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/objstore/mem"
)

func TestARecentVersionEndsWithItsTimeOrALostRace(t *testing.T) {
	store, now := new(mem.Store), epoch
	other := newTopic(t, store)
	topic := through(other, store)
	topic.env.RecentFor, topic.env.Now = time.Second, func() time.Time { return now }
	recent := func(of *Topic, want Version) *Manifest {
		t.Helper()
		m, err := of.Recent(t.Context())
		if err != nil || m.Version != want {
			t.Fatalf("got %+v, %v; want version %d", m, err, want)
		}
		return m
	}
	set := func(by *Topic, base Version, want error) {
		t.Helper()
		m := recent(by, base)
		edit := Set{Was: m.Settings, Now: m.Settings}
		edit.Now.SegmentBytes++
		if _, err := by.Commit(t.Context(), Change{Base: m, Edit: edit}); !errors.Is(err, want) {
			t.Fatalf("got %v, want %v", err, want)
		}
	}
	set(topic, 0, nil)
	set(other, 1, nil)
	set(topic, 1, ErrConflict)
	set(other, 2, nil)
	recent(topic, 2)
	now = now.Add(time.Second)
	recent(topic, 3)
}
