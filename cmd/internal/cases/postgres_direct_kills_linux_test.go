package cases

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

var (
	postgresSeeds = flag.Uint64("postgres.seeds", 1, "number of workloads of TestPostgresTablesSurviveKillsAndDDL for each release")
	postgresSeed  = flag.Uint64("postgres.seed", 1, "of the first workload; the others have the seeds after it")
)

// TestPostgresTablesSurviveKillsAndDDL syncs while the rows and the definitions of tables change. A repair hides all earlier
// mistakes, so the tables are compared after every ten kills, and not only at the end.
//
// A seed decides all random choices. Where a kill hits, and so how many rounds there are, also depends on the machine. A failure
// therefore prints the DDL and the cycles that have led to it.
func TestPostgresTablesSurviveKillsAndDDL(t *testing.T) {
	tier.Third(t)
	iceberg := filepath.Join(t.TempDir(), "compact-iceberg")
	if out, err := exec.Command("go", "build", "-C", module, "-ldflags=-s -w", "-o", iceberg, "./cmd/compact-iceberg").CombinedOutput(); err != nil {
		t.Fatalf("build compact-iceberg: %v\n%s", err, out)
	}
	onEachPostgres(t, func(t *testing.T, release string) {
		for i := range *postgresSeeds {
			seed := *postgresSeed + i
			for _, place := range placesOn(release) {
				t.Run(fmt.Sprint(place, ",seed=", seed), func(t *testing.T) {
					t.Parallel()
					newOrdeal(t, release, place, seed, iceberg).run()
				})
			}
		}
	})
}

// placesOn returns from where a release is read. All but replication use the method select, and the two releases share those places.
func placesOn(release string) []string {
	switch {
	case tier.IsExhaustive():
		return []string{"replication", "primary", "standby", "pooler", "wraparound"}
	case release == peers.OldestPostgres:
		return []string{"replication", "primary", "pooler"}
	}
	return []string{"replication", "standby", "wraparound"}
}

// ordeal is one run of a workload.
type ordeal struct {
	*replica
	work    *workload
	random  *rand.Rand // for the cycles
	slow    *pgconn.PgConn
	iceberg string // the program

	cycleTime time.Duration // of a whole cycle. Kills and deadlines are shares of it, so that they spread over a cycle on any machine
	history   []string      // since the last comparison

	hasLostSlot bool // that of the publication lake

	exitCodes             map[int]int // how often each was seen; -1 is a kill
	overlaps, alterations int
}

func newOrdeal(t *testing.T, release, place string, seed uint64, iceberg string) *ordeal {
	const defaults = "segment_bytes: 128KiB"
	o := &ordeal{
		replica: openReplica(t, release, defaults, "lake", "rooted"), random: rand.New(rand.NewPCG(seed, 1)),
		iceberg: iceberg, cycleTime: 500 * time.Millisecond, exitCodes: make(map[int]int),
	}
	if place != "replication" {
		o.selectFrom(place, defaults)
	}
	o.slow = o.connect()
	var schema string
	o.work, schema = newWorkload(rand.New(rand.NewPCG(seed, 2)), release == peers.OldestPostgres)
	o.query(schema)
	for _, setting := range []string{"datestyle = 'SQL, DMY'", "timezone = 'Asia/Kathmandu'", "intervalstyle = iso_8601", "extra_float_digits = -3", "bytea_output = escape"} {
		o.query("alter database postgres set " + setting)
	}
	return o
}

func (o *ordeal) run() {
	snapshotCycles, repairCycles := o.spanCycles()

	const stages, killsPerStage = 5, 10
	dropsSlot := o.random.IntN(stages - 1) // the last stage shows that the new slot works
	for stage := range stages {
		for round := 0; round <= 2 || o.exitCodes[-1] < (stage+1)*killsPerStage; round++ {
			statements := o.statements(2)
			if stage == dropsSlot && round == 2 && o.selected == nil {
				statements = slices.Insert(statements, o.random.IntN(len(statements)), "select pg_drop_replication_slot('ledgerfold_postgres_lake')")
				o.hasLostSlot = true
			}
			o.round(statements, o.drawCycles()...)
		}
		o.compareAll()
	}
	if o.alterations < len(alterationKinds) || o.overlaps == 0 {
		o.Errorf("only %d alterations and %d overlaps", o.alterations, o.overlaps)
	}
	wantSlots := map[bool]string{true: "ledgerfold_postgres_lake ledgerfold_postgres_rooted"}[o.selected == nil]
	if slots := o.db.Query("select slot_name from pg_replication_slots where slot_type = 'logical' order by 1"); strings.Join(slots, " ") != wantSlots {
		o.Errorf("the slots are %q", slots)
	}
	if r := try(o.T, o.env(), "", "compact", "verify", "--all"); r.code != 0 {
		o.Errorf("verify: %v", r)
	}
	o.Logf("%d kills, %d overlaps, %d alterations; cycles by exit code: %v; the snapshot took %d cycles, and the repair %d",
		o.exitCodes[-1], o.overlaps, o.alterations, o.exitCodes, snapshotCycles, repairCycles)
}

// statements returns the transactions of a round, with up to so many alterations between them.
func (o *ordeal) statements(alterations int) (statements []string) {
	const transactions = 12
	for range transactions {
		if o.work.random.IntN(transactions*2) < alterations {
			o.alterations++
			statements = append(statements, o.work.alteration())
		}
		statements = append(statements, o.work.transaction())
	}
	return statements
}

// plannedCycle is a run of sync. A time of 0 is none.
type plannedCycle struct{ delay, killAfter, maxDuration time.Duration }

// drawCycles returns a cycle, or two that overlap.
func (o *ordeal) drawCycles() []plannedCycle {
	share := func() time.Duration { return time.Millisecond + time.Duration(o.random.Float64()*float64(o.cycleTime)) }
	cycles := make([]plannedCycle, 1+o.random.IntN(4)/3)
	for i := range cycles {
		switch kind := o.random.IntN(10); {
		case kind < 7:
			cycles[i].killAfter = share()
		case kind < 9:
			cycles[i].maxDuration = share()
		}
		if i > 0 {
			o.overlaps++
			cycles[i].delay = share() / 4
		}
	}
	return cycles
}

// round runs cycles while two connections write. It returns the results of the cycles.
func (o *ordeal) round(statements []string, cycles ...plannedCycle) []result {
	length := cmp.Or(cycles[0].killAfter, cycles[0].maxDuration, o.cycleTime)
	slowStatements := []string{o.work.slowTransaction(), o.work.slowTransaction()}
	results := make([]result, len(cycles))
	var running, writing sync.WaitGroup
	ended := make(chan struct{})
	writing.Go(func() { o.write(o.conn, statements, length, ended) })
	writing.Go(func() { o.write(o.slow, slowStatements, length, ended) })
	for i, cycle := range cycles {
		running.Go(func() { results[i] = o.runCycle(cycle) })
	}
	running.Wait()
	close(ended)
	writing.Wait()

	for _, sql := range statements {
		if !strings.HasPrefix(sql, "begin") {
			o.history = append(o.history, fmt.Sprintf("%.300s", sql))
		}
	}
	for i, r := range results {
		o.note(cycles[i], r)
		if cycles[i].killAfter > 0 && r.code == 0 {
			o.cycleTime = min(o.cycleTime, cycles[i].killAfter)
		}
	}
	o.stopIfFailed()
	return results
}

func (o *ordeal) runCycle(cycle plannedCycle) result {
	time.Sleep(cycle.delay)
	ctx, kill := context.WithTimeout(o.Context(), cmp.Or(cycle.killAfter, time.Hour))
	defer kill()
	if cycle.maxDuration > 0 {
		return o.sync(ctx, "--max-duration", fmt.Sprint(cycle.maxDuration.Milliseconds(), "ms"))
	}
	return o.sync(ctx)
}

var repeatedWarning = regexp.MustCompile(`.*msg="(the topic is suspect|some fields do not fit).*\n`)

// note checks the exit code of a cycle. It must be one after which a scheduler simply tries again.
func (o *ordeal) note(cycle plannedCycle, r result) {
	o.exitCodes[r.code]++
	o.history = append(o.history, fmt.Sprintf("cycle with kill after %v, max-duration %v: exit code %d\n%.2000s", cycle.killAfter, cycle.maxDuration, r.code, repeatedWarning.ReplaceAllString(r.err, "")))
	isKilled := r.code == -1 && cycle.killAfter > 0
	if !isKilled && !slices.Contains([]int{0, 4, 5}, r.code) {
		o.Errorf("a cycle has ended with %d: %s", r.code, r.err)
	}
}

func (o *ordeal) stopIfFailed() {
	if o.Failed() {
		o.Fatalf("since the last comparison:\n%s", strings.Join(o.history, "\n"))
	}
}

// write spreads statements over a time, or until the cycles have ended. It repeats those that another connection was in the way of.
func (o *ordeal) write(conn *pgconn.PgConn, statements []string, length time.Duration, ended <-chan struct{}) {
	const deadlock, duplicateKey, slotInUse = "40P01", "23505", "55006"
	began := time.Now()
	for i, sql := range statements {
		select {
		case <-time.After(time.Until(began.Add(length * time.Duration(i) / time.Duration(len(statements))))):
		case <-ended:
		}
		err := conn.Exec(o.Context(), sql).Close()
		for range 1000 {
			refusal, isRefused := errors.AsType[*pgconn.PgError](err)
			if !isRefused || !slices.Contains([]string{deadlock, duplicateKey, slotInUse}, refusal.Code) {
				break
			}
			time.Sleep(20 * time.Millisecond)
			if err = conn.Exec(o.Context(), "rollback").Close(); err == nil {
				err = conn.Exec(o.Context(), sql).Close()
			}
		}
		if err != nil {
			o.Errorf("%s: %v", sql, err)
			return
		}
	}
}

// spanCycles makes a snapshot and a repair take several cycles each, and returns how many. A cycle may get through a whole table if the
// machine suddenly has more time. A larger table then follows.
func (o *ordeal) spanCycles() (snapshot, repair int) {
	for rows := bulkRows; snapshot < 2 || repair < 2; rows *= 2 {
		if rows > 16*bulkRows {
			o.Fatalf("snapshots took at most %d cycles and repairs %d, want several", snapshot, repair)
		}
		bulk, sql := o.work.addBulk(rows)
		o.query(sql)
		o.awaitStandby()
		snapshot = max(snapshot, o.copyInParts(bulk.name))
		o.compareAll()
		o.query(o.work.addColumn(bulk, true))
		o.awaitStandby()
		repair = max(repair, o.copyInParts(bulk.name))
		o.compareAll()
		o.query(bulk.shrink())
	}
	return snapshot, repair
}

// copyInParts runs cycles under load until a topic has all of its snapshot or repair. They begin too short for anything, and
// get longer while they copy nothing. It returns how many have copied rows.
func (o *ordeal) copyInParts(topic string) (parts int) {
	const manyMessages = 500 // more than the changes bring
	limit := 50 * time.Millisecond
	for range 100 {
		r := topicResults(o.T, o.round(o.statements(0), plannedCycle{maxDuration: limit})[0])[topic]
		if r.Messages > manyMessages {
			parts++
		} else {
			limit = min(limit*4/3, time.Minute)
		}
		if r.Position != "" {
			return parts
		}
	}
	o.Errorf("%s is not complete after 100 cycles, of which %d have copied rows", topic, parts)
	o.stopIfFailed()
	return parts
}

// compareAll checks that two quiet cycles make each table equal to that of Postgres.
func (o *ordeal) compareAll() {
	if o.work.pick("visitor").hasLeft {
		o.query(o.work.leaveOrJoin())
	}
	o.awaitStandby()
	var last result
	for i := range 2 {
		began := time.Now()
		last = o.sync(o.Context())
		o.note(plannedCycle{}, last)
		if i == 0 {
			o.cycleTime = time.Since(began)
		}
	}
	if last.code != 0 {
		o.Errorf("the second quiet cycle: %v", last)
	}
	o.checkDoubts(topicResults(o.T, last))
	if r := try(o.T, o.env(), "", o.iceberg, "publish", "--all"); r.code != 0 {
		o.Errorf("compact-iceberg: %v", r)
	}
	o.stopIfFailed()
	var counts []string
	for _, t := range o.work.tables {
		if o.selected != nil {
			t.published = ""
		}
		rows := o.compare(cmp.Or(t.published, "select * from "+t.name), o.deltaScan(t.name), o.icebergScan(t.name))
		counts = append(counts, fmt.Sprint(t.name, "=", rows))
	}
	o.stopIfFailed()
	o.Logf("equal after %d kills, with cycles of %v: %s", o.exitCodes[-1], o.cycleTime.Round(time.Millisecond), strings.Join(counts, " "))
	o.history = nil
}

// checkDoubts checks that a lost slot is recorded as a gap, and that kills and overlaps leave no doubt.
func (o *ordeal) checkDoubts(results map[string]topicResult) {
	for topic, r := range results {
		doubts, gap := fmt.Sprint(r.Doubts), "[{log_gap}]"
		want := "[]"
		if o.hasLostSlot && topic != "by_root" {
			want = gap
		}
		if doubts != want && (topic != "visitor" || doubts != gap || o.selected != nil) { // it leaves the publication
			o.Errorf("%s has the doubts %s, want %s", topic, doubts, want)
		}
	}
}

// A cycle that is killed after its commit leaves the slot behind, so the next stream begins before a partition was attached or detached.
// Postgres 14 then goes on as if that had not happened, if the stream has had an earlier change of the partition.
func TestPostgresPartitionsThatMoveBeforeAKillStayRight(t *testing.T) {
	onEachPostgres(t, func(t *testing.T, release string) {
		t.Parallel()
		r := openReplica(t, release, "", "lake", "rooted")
		forBoth := func(sql string) {
			r.query(strings.ReplaceAll(sql, "T", "by_leaf"))
			r.query(strings.ReplaceAll(sql, "T", "by_root"))
		}
		cycle := func() map[string]topicResult {
			t.Helper()
			return topicResults(t, result{out: succeed(t, r.env(), "compact", "sync", r.file)})
		}
		forBoth(`create table T (id int primary key) partition by range (id);
			create table T_leaves partition of T for values from (0) to (10); create table T_joins (like T)`)
		r.query("create publication lake for table by_leaf; create publication rooted for table by_root with (publish_via_partition_root)")
		cycle()

		forBoth("insert into T_leaves values (1); insert into T_joins values (11)")
		forBoth("alter table T detach partition T_leaves; alter table T attach partition T_joins for values from (10) to (20)")
		r.query("select pg_copy_logical_replication_slot(slot_name, 'old_' || slot_name) from pg_replication_slots")
		cycle()
		r.await("select not bool_or(active) from pg_replication_slots")
		r.query("select pg_drop_replication_slot(slot_name) from pg_replication_slots where slot_name like 'ledgerfold%'")
		r.query("select pg_copy_logical_replication_slot(slot_name, substr(slot_name, 5)) from pg_replication_slots")

		forBoth("insert into T_leaves values (2), (3); insert into T values (12)")
		results := cycle()
		for _, table := range []string{"by_leaf", "by_root"} {
			if rows := r.compare("select * from "+table, r.deltaScan(table)); rows != 2 || results[table].Messages != 1 {
				t.Errorf("%s has %d rows after %d messages, want 2 after 1", table, rows, results[table].Messages)
			}
		}
	})
}
