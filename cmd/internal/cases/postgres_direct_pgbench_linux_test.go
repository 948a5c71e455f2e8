package cases

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// Each transaction of pgbench adds the same amount to a column of each of its tables. So the sums of these columns are equal
// in every state of the database, and differ if a table has half of a transaction or another position than the others.
var pgbenchAmounts = [][2]string{{"pgbench_accounts", "abalance"}, {"pgbench_branches", "bbalance"}, {"pgbench_tellers", "tbalance"}, {"pgbench_history", "delta"}}

func TestPostgresTablesHaveEqualBalancesUnderPgbench(t *testing.T) {
	checkBalances(t, func(*replica) {})
}

func TestSelectedTablesHaveEqualBalancesUnderPgbench(t *testing.T) {
	checkBalances(t, func(r *replica) { r.selectFrom("pooler", "") })
}

func checkBalances(t *testing.T, prepare func(*replica)) {
	onEachPostgres(t, func(t *testing.T, release string) {
		t.Parallel()
		r := openReplica(t, release, "", "lake")
		prepare(r)
		if out, err := r.db.Command("pgbench", "--initialize", "--quiet").CombinedOutput(); err != nil {
			t.Fatalf("pgbench: %v\n%s", err, out)
		}
		r.query("create publication lake for all tables")
		stop := r.startPgbench()

		cycles := tier.Depth(t, 3, 8)
		var sums []string
		for range cycles {
			r.awaitTransactions(50)
			before := r.number("select count(*) from pgbench_history")
			position := r.syncToOnePosition()
			sum, transactions := r.equalSums()
			if after := r.number("select count(*) from pgbench_history"); transactions < before || transactions > after {
				t.Errorf("at %s the tables have %d transactions, want %d to %d", position, transactions, before, after)
			}
			for _, amount := range pgbenchAmounts {
				if recorded := r.recordedPosition(amount[0]); recorded != position {
					t.Errorf("the last version of %s records the position %s, want %s", amount[0], recorded, position)
				}
			}
			sums = append(sums, fmt.Sprintf("%d of %d at %s", sum, transactions, position))
		}
		t.Logf("sums of transactions: %s", strings.Join(sums, ", "))

		stop()
		r.syncToOnePosition()
		r.equalSums()
		for _, amount := range pgbenchAmounts {
			changed := " where " + amount[1] + " <> 0" // equalSums has counted the other accounts
			r.compare("select * from "+amount[0]+changed, r.deltaScan(amount[0])+changed)
		}
	})
}

// Cycles run between the audits, and at the same time as some of them.
func TestAnAuditRaisesNoFalseAlarmUnderPgbench(t *testing.T) {
	for _, method := range []string{"replication", "select"} {
		t.Run(method, func(t *testing.T) {
			t.Parallel()
			r := openReplica(t, peers.NewestPostgres, "", "lake")
			if method == "select" {
				r.selectFrom("primary", "")
			}
			if out, err := r.db.Command("pgbench", "--initialize", "--quiet").CombinedOutput(); err != nil {
				t.Fatalf("pgbench: %v\n%s", err, out)
			}
			r.query("create publication lake for all tables")
			r.startPgbench()
			r.syncToOnePosition()
			audits := tier.Depth(t, 2, 12)
			if tier.IsExhaustive() {
				audits = 50
			}
			for run := range audits {
				var other sync.WaitGroup
				if run%2 == 1 {
					other.Go(func() { r.sync(t.Context()) })
				}
				audit := try(t, r.env(), "", "compact", "audit", "--sync", r.file)
				other.Wait()
				if audit.code != 0 || strings.Count(audit.out, `"state":"equal"`) != 4 || strings.Count(audit.out, `"against":"source"`) != 4 {
					t.Fatalf("run %d: %v", run, audit)
				}
			}
		})
	}
}

// startPgbench returns a function that ends pgbench, and waits until its connections are gone.
func (r *replica) startPgbench() (stop func()) {
	pgbench := r.db.Command("pgbench", "--no-vacuum", "--client=3", "--rate=300", "--time=3600", "--random-seed=1")
	pgbench.Stderr = r.Output()
	r.must(pgbench.Start())
	kill := func() {
		_ = pgbench.Process.Kill()
		_ = pgbench.Wait()
	}
	r.Cleanup(kill)
	return func() {
		kill()
		r.await("select count(*) = 0 from pg_stat_activity where application_name = 'pgbench'")
	}
}

func (r *replica) awaitTransactions(more int64) {
	r.await(fmt.Sprintf("select count(*) >= %d from pgbench_history", r.number("select count(*) from pgbench_history")+more))
}

// await waits until a query returns true.
func (r *replica) await(query string) {
	r.Helper()
	for began := time.Now(); *r.query(query)[0][0] != "t"; time.Sleep(20 * time.Millisecond) {
		if time.Since(began) > 2*time.Minute {
			r.Fatalf("%s stays false", query)
		}
	}
}

func (r *replica) number(query string) (n int64) {
	r.Helper()
	_, err := fmt.Sscan(*r.query(query)[0][0], &n)
	r.must(err)
	return n
}

// syncToOnePosition runs a cycle, and returns the position that all tables of pgbench must report.
func (r *replica) syncToOnePosition() string {
	r.Helper()
	cycle := r.sync(r.Context())
	results := topicResults(r.T, cycle)
	position := results["pgbench_accounts"].Position
	isElsewhere := func(amount [2]string) bool { return results[amount[0]].Position != position }
	if cycle.code != 0 || position == "" || len(results) != len(pgbenchAmounts) || slices.ContainsFunc(pgbenchAmounts, isElsewhere) {
		r.Fatalf("want four tables at one position: %v", cycle)
	}
	return position
}

// equalSums returns the sum that all Delta tables must have, and the number of transactions in them.
func (r *replica) equalSums() (sum, transactions int64) {
	r.Helper()
	var answers []string
	for _, amount := range pgbenchAmounts {
		answers = append(answers, r.askDuckDB(duckRequest{SQL: fmt.Sprintf("select sum(%s), count(*) from %s", amount[1], r.deltaScan(amount[0]))})...)
	}
	_, err := fmt.Sscanf(answers[3], "%d|%d", &sum, &transactions)
	r.must(err)
	if want := []string{fmt.Sprint(sum, "|100000"), fmt.Sprint(sum, "|1"), fmt.Sprint(sum, "|10"), answers[3]}; !slices.Equal(answers, want) {
		r.Errorf("the sums and rows of accounts, branches, tellers and history are %q, want %q", answers, want)
	}
	return sum, transactions
}

// recordedPosition returns the position in the last entry of the log of a Delta table.
func (r *replica) recordedPosition(topic string) string {
	return r.askDuckDB(duckRequest{SQL: fmt.Sprintf(`
		select regexp_extract(content, '"commitInfo":.*"ledgerfold.source-position":"([^"]*)"', 1)
		from read_text('%s/tables/%s/_delta_log/*.json') order by filename desc limit 1`, r.tables, topic)})[0]
}
