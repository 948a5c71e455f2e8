package server

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/source/failure"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
)

// await polls a condition, because a query that waits would hold up the recovery.
func await(t *testing.T, db *peers.Database, condition string) {
	t.Helper()
	for giveUp := time.Now().Add(time.Minute); db.Query(condition)[0] != "t"; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(giveUp) {
			t.Fatalf("never true: %s", condition)
		}
	}
}

func countRows(t *testing.T, c *Conn, query string) (rows int, _ error) {
	err := c.Scan(t.Context(), query, nil, func(_ Rows, count int) error {
		rows += count
		return nil
	})
	return rows, err
}

// A standby that is about to remove rows waits for the transactions that may need them. It does not wait for one that enters their
// snapshot meanwhile.
func TestAScanOnAStandbyNeverLacksRowsInSilence(t *testing.T) {
	t.Parallel()
	t.Run("the standby ends the holder", func(t *testing.T) {
		scanAfterCleanup(t, func(standby *peers.Database, holder *Conn) {
			standby.Query(fmt.Sprintf("select pg_terminate_backend(%d)", holder.conn.PID()))
		})
	})
	t.Run("the holder ends its transaction", func(t *testing.T) {
		scanAfterCleanup(t, func(_ *peers.Database, holder *Conn) {
			if err := holder.EndReading(t.Context()); err != nil {
				t.Fatal(err)
			}
		})
	})
}

func scanAfterCleanup(t *testing.T, end func(standby *peers.Database, holder *Conn)) {
	primary := peers.StartPostgres(t)
	primary.Query("create table t as select generate_series(1, 10) as id")
	standby := primary.Standby("standby", "max_standby_streaming_delay=-1")
	holder, other := connect(t, t.Context(), standby.Address()), connect(t, t.Context(), standby.Address())
	at, err := holder.TakePoint(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	primary.Query("delete from t where id > 5")
	primary.Query("vacuum (truncate false) t")
	await(t, standby, "select wait_event = 'RecoveryConflictSnapshot' from pg_stat_activity where backend_type = 'startup'")
	replayed := standby.Query("select pg_last_wal_replay_lsn()")[0]
	if err := other.Enter(t.Context(), at.Snapshot); err != nil {
		t.Fatal(err)
	}
	if rows, err := countRows(t, other, "select from public.t"); rows != 10 || err != nil {
		t.Fatalf("while the standby waits: %d rows, %v", rows, err)
	}

	end(standby, holder)
	await(t, standby, "select pg_last_wal_replay_lsn() > '"+replayed+"'")
	for _, query := range []string{"select from public.t where id > 5", "select from public.t"} {
		if rows, err := countRows(t, other, query); rows != 0 || !errors.Is(err, failure.ErrUnreachable) {
			t.Errorf("%s: %d rows, %v; want none, and ErrUnreachable", query, rows, err)
		}
	}
}

// A slot's snapshot is as of a position that the standby has replayed already, so a slow walsender can export one whose rows are gone.
func TestTheSnapshotOfASlotOnAStandbyNeverLacksRowsInSilence(t *testing.T) {
	t.Parallel()
	t.Run("without feedback", func(t *testing.T) {
		if rows, err := scanSlotAfterCleanup(t, "off"); rows != 0 || !errors.Is(err, failure.ErrUnreachable) {
			t.Errorf("%d rows, %v; want none, and ErrUnreachable", rows, err)
		}
	})
	t.Run("with feedback", func(t *testing.T) {
		if rows, err := scanSlotAfterCleanup(t, "on"); rows != 10 || err != nil {
			t.Errorf("%d rows, %v; want 10", rows, err)
		}
	})
}

// scanSlotAfterCleanup reads a slot's snapshot of ten rows. The primary deletes five of them and vacuums before the walsender exports it.
func scanSlotAfterCleanup(t *testing.T, feedback string) (rows int, _ error) {
	primary := peers.StartPostgresRelease(t, peers.NewestPostgres, "autovacuum=off")
	primary.Query("create table t as select generate_series(1, 10) as id")
	standby := primary.Standby("standby", "max_standby_streaming_delay=0", "hot_standby_feedback="+feedback)
	if feedback == "on" {
		await(t, primary, "select xmin is not null from pg_replication_slots")
	}
	holder, other := connect(t, t.Context(), standby.Address()), connect(t, t.Context(), standby.Address())
	open := connect(t, t.Context(), primary.Address()) // the slot waits for it, whenever the primary logs its running transactions
	if err := open.Exec(t.Context(), "begin; select pg_current_xact_id()"); err != nil {
		t.Fatal(err)
	}
	var snapshot Snapshot
	taken := make(chan error, 1)
	go func() {
		var err error
		snapshot, err = holder.TakeSnapshot(t.Context())
		taken <- err
	}()
	await(t, standby, "select count(*) = 1 from pg_replication_slots where restart_lsn is not null")
	sender, err := strconv.Atoi(standby.Query("select active_pid from pg_replication_slots")[0])
	if err != nil {
		t.Fatal(err)
	}
	if err := syscall.Kill(sender, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	resume := sync.OnceFunc(func() { _ = syscall.Kill(sender, syscall.SIGCONT) })
	defer resume()
	if err := open.Exec(t.Context(), "commit"); err != nil {
		t.Fatal(err)
	}
	primary.Query("select pg_log_standby_snapshot()")
	primary.Query("delete from t where id > 5")
	primary.Query("vacuum (truncate false) t")
	end := primary.Query("select pg_logical_emit_message(false, 'test', '', true)")[0]
	await(t, standby, "select pg_last_wal_replay_lsn() >= '"+end+"'")
	resume()

	defer func() { // the tables that need no snapshot go on
		await(t, standby, "select count(*) = 2 from pg_stat_activity where backend_type = 'client backend' and pid <> pg_backend_pid()")
		if rows, err := Select[struct{}](t.Context(), holder, "select from public.t"); len(rows) != 5 || err != nil {
			t.Errorf("after the snapshot: %d rows, %v; want the 5 that are left", len(rows), err)
		}
	}()
	if err := <-taken; err != nil {
		return 0, err
	}
	if err := other.Enter(t.Context(), snapshot); err != nil {
		t.Fatal(err)
	}
	rows, err = countRows(t, other, "select from public.t")
	return rows, errors.Join(err, holder.EndReading(t.Context()))
}

func TestANewSlotDoesNotHoldUpTheReplayOfAStandby(t *testing.T) {
	t.Parallel()
	primary := peers.StartPostgresRelease(t, peers.NewestPostgres, "autovacuum=off")
	primary.Query("create table t as select generate_series(1, 10) as id")
	standby := primary.Standby("standby", "max_standby_streaming_delay=-1")
	open := connect(t, t.Context(), primary.Address())
	if err := open.Exec(t.Context(), "begin; delete from public.t where id > 5"); err != nil { // the slot waits for it
		t.Fatal(err)
	}
	holder := connect(t, t.Context(), standby.Address())
	taken := make(chan error, 1)
	go func() {
		_, err := holder.TakeSnapshot(t.Context())
		taken <- err
	}()
	await(t, standby, "select count(*) = 1 from pg_replication_slots where restart_lsn is not null")
	if err := open.Exec(t.Context(), "commit; begin; select pg_current_xact_id()"); err != nil {
		t.Fatal(err)
	}
	primary.Query("vacuum (truncate false) t")
	end := primary.Query("select pg_logical_emit_message(false, 'test', '', true)")[0]

	if err := <-taken; !errors.Is(err, failure.ErrUnreachable) || !strings.Contains(err.Error(), "replay can go on") {
		t.Errorf("got %v; want ErrUnreachable, for the sake of the replay", err)
	}
	await(t, standby, "select pg_last_wal_replay_lsn() >= '"+end+"'")
}
