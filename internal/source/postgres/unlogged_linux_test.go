package postgres

import (
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/manifest"
)

func TestARepairThatPausesStillReportsAGap(t *testing.T) {
	t.Parallel()
	server := peers.StartPostgres(t)
	const unlogged, logged, migration = "alter table t set unlogged; ", "; alter table t set logged", "alter table t add x int default 7"
	for name, c := range map[string]struct {
		before  []string
		between string // runs after the first pause
		isGap   bool
	}{
		"an unlogged update":                 {[]string{unlogged + "update t set n = 2 where id = 10000" + logged}, "", true},
		"an unlogged delete":                 {[]string{unlogged + "delete from t where id = 1" + logged}, "", true},
		"an unlogged update and a migration": {[]string{unlogged + "update t set n = 2 where id = 10000" + logged}, migration, true},
		"an unlogged insert during a repair": {[]string{migration}, unlogged + "insert into t values (0, 1)" + logged, true},
		"a rewrite and a migration":          {[]string{"vacuum full t"}, migration, false},
		"a rewrite during a migration":       {[]string{migration}, "vacuum full t", false},
		"a large value that is replaced after the pause": {
			[]string{migration, "update t set n = 2 where id = 1", "update t set n = 3 where id > 1", "update t set doc = 'b' where id = 1"}, "", true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := startHurried(t, server.Create(t))
			_, err := h.topic.Commit(t.Context(), manifest.Change{Edit: manifest.SetHistory{State: manifest.HistoryOn}})
			h.must(err)
			h.db.Query("create table t (id int primary key, n int, doc text); alter table t alter doc set storage external;" +
				"insert into t select g, 1, case when g = 1 then repeat('a', 9000) end from generate_series(1, 10000) g; create publication lake for all tables")
			h.pausesAndFinishes("vacuum full t") // a rewrite during the first snapshot is no gap
			h.hasGap(false)
			for _, statement := range c.before {
				h.db.Query(statement)
			}
			h.pausesAndFinishes(c.between)
			h.shows(h.inDatabase(), "after the repair")
			h.hasGap(c.isGap)
		})
	}
}

// pausesAndFinishes runs a cycle that must pause, then a statement if there is one, and then cycles until the import has finished.
func (h *hurried) pausesAndFinishes(statement string) {
	h.Helper()
	if h.cycle("") {
		h.Fatal("the import has not paused")
	}
	if statement != "" {
		h.db.Query(statement)
	}
	for !h.cycle("") {
	}
}

func (h *hurried) hasGap(want bool) {
	h.Helper()
	m, err := h.topic.Latest(h.Context())
	h.must(err)
	if m.HasDoubt(manifest.DoubtLogGap) != want {
		h.Fatalf("the doubts are %v, want a gap: %t", m.Doubts, want)
	}
}

func TestASnapshotThatPausesReportsRowsThatMayCountTwice(t *testing.T) {
	t.Parallel()
	server := peers.StartPostgres(t)
	const insert = "insert into t values (0)"
	for name, c := range map[string]struct {
		key, between        string
		isEventTable, isGap bool
	}{
		"an event table":           {"primary key", insert, true, true},
		"an unchanged event table": {"primary key", "", true, false},
		"a history without a key":  {"", insert, false, true},
		"a history with a key":     {"primary key", insert, false, false},
	} {
		for when, isLate := range map[string]bool{"from the start": false, "afterwards": true} {
			t.Run(name+" "+when, func(t *testing.T) {
				h := startHurried(t, server.Create(t))
				if !isLate {
					h.showEachChange(c.isEventTable)
				}
				h.db.Query("create table t (id int " + c.key + "); insert into t select generate_series(1, 10000); create publication lake for table t")
				h.pausesAndFinishes(c.between)
				h.shows(h.inDatabase(), "after the snapshot")
				if isLate {
					h.hasGap(false)
					h.showEachChange(c.isEventTable)
				}
				h.hasGap(c.isGap)
			})
		}
	}
}

func TestASnapshotThatPausesReportsAnUpdateWithoutItsLargeValue(t *testing.T) {
	t.Parallel()
	server := peers.StartPostgres(t)
	for name, c := range map[string]struct {
		then  string
		isGap bool
	}{
		"the snapshot has the row": {"", false},
		"the row is deleted":       {"delete from t where n = 2", true},
		"the row gets another key": {"update t set id = 0 where n = 2", true},
		"the column is rewritten":  {"alter table t alter doc type text using 'b' || doc", true},
	} {
		t.Run(name, func(t *testing.T) {
			h := startHurried(t, server.Create(t))
			h.db.Query(`create table t (id int primary key, n int, doc text); alter table t alter doc set storage external;
				insert into t select generate_series(1, 3999); insert into t values (4000, 1, repeat('a', 9000));
				create publication lake for table t`)
			h.pausesAndFinishes("update t set n = 2 where n = 1;" + c.then)
			h.shows(h.inDatabase(), "after the snapshot")
			h.hasGap(false)
			h.showEachChange(false)
			h.hasGap(c.isGap)
		})
	}
}

// showEachChange makes the topic an event table, or gives it a history.
func (h *hurried) showEachChange(asEventTable bool) {
	h.Helper()
	m, err := h.topic.Latest(h.Context())
	h.must(err)
	var edit manifest.Edit = manifest.SetHistory{State: manifest.HistoryOn}
	if asEventTable {
		settings := m.Settings
		settings.Fold = manifest.FoldAll
		edit = manifest.Set{Was: m.Settings, Now: settings}
	}
	_, err = h.topic.Commit(h.Context(), manifest.Change{Edit: edit})
	h.must(err)
}
