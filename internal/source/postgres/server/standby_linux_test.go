package server

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/manifest"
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
// The primary updates and vacuums at random before and after that position.
func TestTheSnapshotOfASlotOnAStandbyNeverLacksRowsInSilence(t *testing.T) {
	t.Parallel()
	for _, feedback := range []string{"on", "off", "lost"} {
		t.Run("feedback "+feedback, func(t *testing.T) {
			t.Parallel()
			p := startPair(t, feedback)
			for round := range 12 {
				after := activity(round % 3)
				rows, err := p.scanSlowSnapshot(after)
				isRefused := feedback == "off" && errors.Is(err, errNoFeedback) || feedback == "lost" && errors.Is(err, failure.ErrUnreachable)
				isExact := rows == 10 && err == nil
				if !isExact && (after == idles || !isRefused) {
					t.Fatalf("round %d: %d rows of 10, %v", round, rows, err)
				}
				// The guard is gone, and the tables that need no snapshot can go on.
				await(t, p.standby, "select count(*) = 2 from pg_stat_activity where application_name = 'ledgerfold'")
				if rows, err := countRows(t, p.holder, fmt.Sprint("select from public.t where n = ", p.n)); rows != 10 || err != nil {
					t.Fatalf("after round %d: %d rows of 10, %v", round, rows, err)
				}
			}
		})
	}
}

// activity is what a primary does after the position of a snapshot.
type activity int

const (
	writes  activity = iota
	idles            // it logs only records that change no row
	commits          // an update that was open at that position
)

// pair is a primary with ten rows, and a standby. Unless its feedback is lost, a transaction that holds up its replay does so forever.
type pair struct {
	*testing.T
	primary, standby  *peers.Database
	holder, other     *Conn // to the standby
	open, overlapping *Conn // to the primary
	random            *rand.Rand
	n                 int // the value of all rows
}

func startPair(t *testing.T, feedback string) *pair {
	p := &pair{T: t, primary: peers.StartPostgresRelease(t, peers.NewestPostgres, "autovacuum=off", "wal_writer_delay=1ms"), random: rand.New(rand.NewPCG(1, 65))}
	p.primary.Query("create table t as select 0 as n from generate_series(1, 10)")
	if feedback == "lost" { // on its way to the primary
		p.standby = p.primary.Standby("middle").Standby("standby", "max_standby_streaming_delay=0", "hot_standby_feedback=on")
	} else {
		p.standby = p.primary.Standby("standby", "max_standby_streaming_delay=-1", "hot_standby_feedback="+feedback)
	}
	if feedback == "on" {
		await(t, p.primary, "select xmin is not null from pg_replication_slots")
	}
	p.holder = connect(t, t.Context(), p.standby.Address())
	p.other = connect(t, t.Context(), p.standby.Address())
	p.open = connect(t, t.Context(), p.primary.Address())
	p.overlapping = connect(t, t.Context(), p.primary.Address())
	return p
}

func (p *pair) ok(err error) {
	p.Helper()
	if err != nil {
		p.Fatal(err)
	}
}

// write updates or vacuums a few times, and waits until the standby has replayed that.
func (p *pair) write() {
	for range 1 + p.random.IntN(4) {
		if p.random.IntN(2) == 0 {
			p.primary.Query("vacuum (truncate false) t")
			continue
		}
		p.n++
		p.primary.Query(fmt.Sprint("update t set n = ", p.n))
	}
	p.awaitReplay(flushLog)
}

const (
	flushLog   = "select pg_logical_emit_message(false, 'test', '', true)"
	logRunning = "select pg_log_standby_snapshot()"
	beginWrite = "begin; select pg_current_xact_id()"
)

// beginUpdateAcross ends the transaction that the slot waits for, so that the slot gets its position while an update is open. That takes
// three records of running transactions, and the transactions that one record lists must end before the next record.
func (p *pair) beginUpdateAcross() {
	for _, begin := range []string{beginWrite, beginWrite, "begin; update public.t set n = n + 1"} {
		p.ok(p.overlapping.Exec(p.Context(), begin))
		p.primary.Query("select pg_current_xact_id()") // so the open transaction is not the newest
		p.ok(p.open.Exec(p.Context(), "commit"))
		p.open, p.overlapping = p.overlapping, p.open
		p.awaitReplay(logRunning)
	}
}

// awaitReplay runs a statement on the primary that returns a position, and waits until the standby has replayed that.
func (p *pair) awaitReplay(statement string) {
	await(p.T, p.standby, "select pg_last_wal_replay_lsn() >= '"+p.primary.Query(statement)[0]+"'")
}

// scanSlowSnapshot takes a snapshot whose walsender is frozen for a while, and counts the rows that have the right value in it.
func (p *pair) scanSlowSnapshot(after activity) (rows int, _ error) {
	// The primary also logs its running transactions by itself, every 15 seconds. That must not move the slot's position. A slot ignores
	// such records while a transaction older than its catalog_xmin is open, so the standby learns of one before the slot is created.
	p.ok(p.open.Exec(p.Context(), beginWrite))
	p.awaitReplay(logRunning)
	// With no record to read, the walsender sleeps, so it holds no lock when it is frozen.
	p.standby.Query("select pg_wal_replay_pause()")
	await(p.T, p.standby, "select pg_get_wal_replay_pause_state() = 'paused'")
	var snapshot Snapshot
	taken := make(chan error, 1)
	go func() {
		var err error
		snapshot, err = p.holder.TakeSnapshot(p.Context())
		taken <- err
	}()
	await(p.T, p.standby, "select count(*) = 1 from pg_stat_activity where wait_event = 'WalSenderWaitForWal'")
	sender, err := strconv.Atoi(p.standby.Query("select active_pid from pg_replication_slots")[0])
	p.ok(err)
	p.ok(syscall.Kill(sender, syscall.SIGSTOP))
	resume := sync.OnceFunc(func() { _ = syscall.Kill(sender, syscall.SIGCONT) })
	defer resume()
	p.standby.Query("select pg_wal_replay_resume()")

	p.write()
	want := p.n
	if after == commits {
		p.beginUpdateAcross()
	} else {
		p.ok(p.open.Exec(p.Context(), "commit"))
		p.awaitReplay(logRunning)
	}
	var latest manifest.LSN // up to here, the rows have the wanted value
	p.ok(latest.UnmarshalText([]byte(p.primary.Query("select pg_current_wal_insert_lsn()")[0])))
	switch after {
	case writes:
		p.write()
	case idles:
		p.awaitReplay(logRunning)
	case commits:
		p.ok(p.open.Exec(p.Context(), "commit"))
		p.n++
		p.awaitReplay(logRunning)
		p.primary.Query("vacuum (truncate false) t")
		p.awaitReplay(flushLog)
	}
	resume()
	if err := <-taken; err != nil {
		return 0, err
	}
	if snapshot.At > latest {
		p.Fatalf("the snapshot is at %s, but the test has arranged for %s at the latest", snapshot.At, latest)
	}
	p.ok(p.other.Enter(p.Context(), snapshot))
	rows, err = countRows(p.T, p.other, fmt.Sprint("select from public.t where n = ", want))
	return rows, errors.Join(err, p.other.EndReading(p.Context()), p.holder.EndReading(p.Context()))
}

func TestASlotOfAPromotedStandbyCanFailOver(t *testing.T) {
	t.Parallel()
	standby := peers.StartPostgres(t).Standby("standby")
	c := connect(t, t.Context(), standby.Address())
	standby.Query("select pg_promote()")
	if err := c.CreateSlot(t.Context(), "lake"); err != nil {
		t.Fatal(err)
	}
	if got := standby.Query("select failover from pg_replication_slots")[0]; got != "t" {
		t.Errorf("failover is %q, want t", got)
	}
}
