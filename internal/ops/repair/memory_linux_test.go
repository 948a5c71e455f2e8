package repair

import (
	"errors"
	"fmt"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/manifest"
)

func TestARowOfPostgresThatCannotFit(t *testing.T) {
	t.Parallel()
	server := peers.StartPostgres(t)
	const docs, byReplication, bySelect = "public.docs", "publication: lake", "method: select, table: 'public.*'"
	large := fmt.Sprintf("repeat('x', %d)", len(largeText))
	begin := func(t *testing.T, options string) (*peers.Database, *limitedSync) {
		db := server.Create(t)
		db.Query(`create table docs (id int primary key, body text, data bytea); create table other (id int primary key);
			insert into docs values (1, 'a'); create publication lake for all tables`)
		return db, newLimitedSync(t, docs, "from: %q, %s", db.Address(), options)
	}

	for name, options := range map[string]string{"replication": byReplication, "select": bySelect} {
		t.Run("is a bad record of its table with "+name, func(t *testing.T) {
			db, s := begin(t, options)
			s.must(s.sync(lowLimit).Err)
			db.Query("insert into docs values (2, " + large + "), (3, 'c'); insert into other values (1)")
			s.wantStop(`column "body" of public.docs`)
			s.wantRows("public.other", "1")
			s.rejectOne()
			s.wantRows(docs, "1 3")
			s.wantRepair()
			s.wantRows(docs, "1 2* 3")
		})
	}

	for name, options := range map[string]string{"replication": byReplication, "select": bySelect} {
		t.Run("stays in a table without a key with "+name, func(t *testing.T) {
			db, s := begin(t, options+", rejects: aside")
			s.topic = "public.notes"
			wantCount := func(want int) {
				t.Helper()
				if rows := s.rows(s.topic); len(rows) != want {
					t.Fatalf("the topic has the rows %q, want %d", rows, want)
				}
			}
			db.Query("create table notes (n int, body text); alter table notes replica identity full; insert into notes values (1, " + large + "), (2, " + large + "), (3, 'c')")
			s.must(s.sync(tightLimit).Err)
			db.Query("delete from notes where n = 1")
			s.must(s.sync(40 << 20).Err) // a row can be read, but not stored
			wantCount(2)

			// Under this limit not even the digest of a row can be made.
			db.Query("delete from notes where n = 3; insert into notes values (4, " + large + ")")
			s.must(s.sync(tightLimit).Err)
			db.Query("delete from notes where n = 4")
			r := s.sync(lowLimit)
			if r.State == pipeline.Behind { // replication leaves the comparison to the next cycle
				r = s.sync(lowLimit)
			}
			if !errors.As(r.Err, new(limits.NeedsMemory)) {
				t.Fatalf("the cycle ends with %v", r.Err)
			}
			wantCount(2)
			s.must(s.sync(tightLimit).Err)
			wantCount(1)
		})
	}

	t.Run("is not stored by a column batch of a snapshot", func(t *testing.T) {
		db, s := begin(t, byReplication)
		db.Query("insert into docs select i, 'a', case i when 3000 then " + large + "::bytea end from generate_series(2, 5000) i")
		s.wantStop(`column "data" of public.docs`)
		s.rejectOne()
	})

	t.Run("can have values that would each fit", func(t *testing.T) {
		db, s := begin(t, byReplication)
		s.must(s.sync(lowLimit).Err)
		db.Query("update docs set id = 2, body = repeat('x', 6000000), data = repeat('x', 3000000)::bytea")
		s.wantStop("a row of public.docs")
		s.rejectOne()
		s.wantRows(docs, "")
	})

	t.Run("is added if its large column is dropped", func(t *testing.T) {
		db, s := begin(t, byReplication+", table: public.docs, drop: [body]")
		s.must(s.sync(lowLimit).Err)
		db.Query("insert into docs values (2, " + large + ")")
		s.must(s.sync(lowLimit).Err)
		s.wantRows(docs, "1 2")
	})

	t.Run("holds the slot no longer after a delete and a repair", func(t *testing.T) {
		db, s := begin(t, byReplication)
		s.must(s.sync(lowLimit).Err)
		db.Query("insert into docs values (2, " + large + "), (3, 'c')")
		if r := s.repair(lowLimit); !errors.As(r.Err, new(limits.NeedsMemory)) {
			t.Fatalf("a repair while the row is there: %v", r.Err)
		}
		db.Query("delete from docs where id = 2")
		written := db.Query("select pg_current_wal_lsn()")[0]
		s.wantStop(`column "body" of public.docs`)
		r := s.repair(lowLimit)
		if r.Err != nil || len(r.Problems) != 1 || r.Problems[0].Doubt != manifest.DoubtLogGap {
			t.Fatalf("the repair has left %+v: %v", r.Problems, r.Err)
		}
		s.wantRows(docs, "1 3")
		s.must(s.sync(lowLimit).Err) // only a cycle of all tables moves the slot
		if db.Query("select confirmed_flush_lsn >= '" + written + "' from pg_replication_slots where database = current_database()")[0] != "t" {
			t.Error("the slot has not passed the row")
		}
	})

	t.Run("is not left to a resync that would be refused", func(t *testing.T) {
		db, s := begin(t, byReplication+", set: {fold: first}")
		s.must(s.sync(lowLimit).Err)
		db.Query("insert into docs values (2, " + large + "), (3, 'c')")
		if err := s.wantStop(`column "body" of public.docs`); errors.Is(err, commandline.ErrResync) {
			t.Errorf("the error is %v", err)
		}
		s.rejectOne()
		s.wantRows(docs, "1 3")
	})
}

// See TestLargeRecordsAreNeverLostAndTheirAdviceWorks. JSON has bytes in base64, which the stream sends in hex.
func TestLargeRowsOfPostgresAreNeverLostAndTheirAdviceWorks(t *testing.T) {
	t.Parallel()
	server := peers.StartPostgresRelease(t, peers.NewestPostgres, "max_replication_slots=1000")
	for method, options := range map[string]string{"replication": "publication: lake", "select": "method: select"} {
		for kind, body := range map[string]string{"text": "%s", "bytea": "decode(%s, 'base64')"} {
			t.Run(method+" with "+kind, func(t *testing.T) {
				if (method == "select") == (kind == "bytea") && *memorySeeds == 0 {
					tier.Third(t) // the other two have each method and each kind
				}
				runMemoryHistories(t, func(t *testing.T) (string, func(sizedRow)) {
					db := server.Create(t)
					db.Query("create table t (id text primary key, n text, op text, body " + kind + ", junk text); create publication lake for all tables")
					return fmt.Sprintf("from: %q, table: public.t, %s", db.Address(), options), func(r sizedRow) {
						if r.Op == "D" {
							db.Query(fmt.Sprintf("delete from t where id = '%s'", r.ID))
							return
						}
						text := fmt.Sprintf("repeat('x', %d)", len(r.Body))
						db.Query(fmt.Sprintf(`insert into t values ('%s', '%s', '', %s, repeat('x', %d))
							on conflict (id) do update set n = excluded.n, body = excluded.body, junk = excluded.junk`, r.ID, r.N, fmt.Sprintf(body, text), len(r.Junk)))
					}
				})
			})
		}
	}
}
