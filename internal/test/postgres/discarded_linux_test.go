package postgres

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/ops/backfill"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

// discards is a history in which the values of table b say whether a restore has discarded them. Their keys are used again afterwards.
type discards struct {
	*restores
	era     string
	firstID int
	plan    *backfill.Plan
}

func newDiscards(t *testing.T, seed int, fold string) *discards {
	d := &discards{restores: newRestores(t, seed), era: "kept", firstID: 1}
	d.read("set: {segment_bytes: 64KiB, batch_bytes: 16KiB, fold: " + fold + "}")
	d.sql("alter table b add v text")
	return d
}

// insert adds rows in one transaction. 2,000 fill several segments.
func (d *discards) insert(rows int) {
	d.did("insert %d rows that are %s", rows, d.era)
	d.sql(fmt.Sprintf("insert into b select g, '%s ' || md5(g::text) from generate_series(%d, %d) g", d.era, d.firstID, d.firstID+rows-1))
	d.firstID += rows
}

func (d *discards) change() {
	if rows := []int{0, 0, 1, 2000}[d.IntN(4)]; rows > 0 {
		d.insert(rows)
		return
	}
	statement := fmt.Sprintf([]string{
		"update b set v = '%s' where id = 0",
		"insert into b values (-1, '%s'); delete from b where id = -1",
		"alter table b add if not exists c text default '%s'",
	}[d.IntN(3)], d.era)
	d.did("%s", statement)
	d.sql(statement)
}

// killedCycle ends a cycle once the cursor of b has a property.
func (d *discards) killedCycle(when string, isReached func(*manifest.Postgres) bool) {
	d.did("cycle that is killed %s", when)
	ctx, kill := context.WithCancel(d.Context())
	defer kill()
	_, _ = d.Try(ctx, pipeline.Env{Store: fault.New(d.Store, func(op fault.Op) fault.Fault {
		if op.Verb != fault.Put {
			return fault.None
		}
		if c := d.cursor(); c == nil || !isReached(c) {
			return fault.None
		}
		kill()
		return fault.Denied
	})})
}

// cursor returns that of b, or nil.
func (d *discards) cursor() *manifest.Postgres {
	topic, err := manifest.Open(d.Context(), d.Store, "public.b", pipeline.Env{}.Topics)
	if err != nil {
		return nil
	}
	m, err := topic.Latest(d.Context())
	if err != nil {
		return nil
	}
	return m.Postgres
}

func (d *discards) cycleThatIsKilledHalfway() {
	d.killedCycle("in a transaction or a snapshot", func(c *manifest.Postgres) bool { return c.Changes > 0 || c.Copy.Row > 0 })
}

// anyJob runs a job that may fail, or be refused.
func (d *discards) anyJob() {
	switch job := d.IntN(6); {
	case job < 2 && d.plan != nil:
		d.did("all tasks, and the commit: %v", job == 0)
		for index := range 4 * d.plan.Tasks {
			_ = d.TryTask(d.Context(), nil, "public.b", *d.plan, index)
		}
		if job == 0 {
			_, _ = d.TryCommit(d.Context(), nil, "public.b", *d.plan)
		}
	case job < 3:
		d.cycleThatIsKilledHalfway()
	case job == 3:
		d.did("two cycles at once")
		var cycles sync.WaitGroup
		for range 2 {
			cycles.Go(func() { _, _ = d.Try(d.Context(), pipeline.Env{}) })
		}
		cycles.Wait()
	default:
		d.anyCycle()
	}
}

func (d *discards) hasDiscardedValue() bool {
	r, err := readerlib.Open(d.Context(), d.Topic("public.b"), readerlib.Options{View: readerlib.Raw})
	d.Must(err)
	isFound := false
	for m, err := range r.Messages(d.Context()) {
		d.Must(err)
		isFound = isFound || bytes.Contains(m.Value, []byte("discarded"))
	}
	return isFound
}

// The oracle, whatever jobs have run and however they have ended: a log with a discarded value has a gap, the latest rows are those of
// the database, and one repair is enough.
func TestNoDiscardedValueStaysWithoutAGap(t *testing.T) {
	t.Parallel()
	for seed := range tier.Depth(t, 6, 48) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			fold := []string{"last", "all"}[seed%2]
			d := newDiscards(t, seed, fold)
			d.insert(2000)
			switch seed / 2 % 3 {
			case 0:
				d.settle()
			case 1:
				_, err := d.Try(t.Context(), pipeline.Env{Only: "public.a"})
				d.Must(err)
			case 2:
				d.plan = new(d.World.Plan("public.b", 2))
				d.cycleWithoutCommits()
			}
			d.backUp()
			firstID := d.firstID
			d.era = "discarded"
			for range 1 + d.IntN(2) {
				d.change()
				d.anyJob()
			}
			d.restoreUnseen()
			d.era, d.firstID = "real", firstID
			for range d.IntN(3) {
				if d.IntN(2) == 0 {
					d.change()
				} else {
					d.anyJob()
				}
			}
			d.syncUntilIdle()

			m := d.Latest("public.b")
			hasGap := m.HasDoubt(manifest.DoubtLogGap) || fold == "last" && len(m.LatentGaps) > 0
			if d.hasDiscardedValue() && !hasGap {
				t.Error("the log has a discarded value, and no gap")
			}
			if fold == "last" {
				d.matches("b", "select * from b")
			}
			d.Equal("the repair of a further cycle", d.resultOf("b", d.Sync("")).Repair, "")
		})
	}
}

// cycleWithout runs a cycle whose puts of some keys are denied.
func (d *discards) cycleWithout(isDenied func(key string) bool) {
	_, _ = d.Try(d.Context(), pipeline.Env{Store: fault.New(d.Store, func(op fault.Op) fault.Fault {
		if op.Verb == fault.Put && isDenied(op.Key) {
			return fault.Denied
		}
		return fault.None
	})})
}

// cycleWithoutCommits advances the slot, and changes no topic.
func (d *discards) cycleWithoutCommits() {
	d.cycleWithout(func(key string) bool { return !strings.HasPrefix(key, "slots/") })
}

// holdSlotBack runs a cycle that takes b beyond the slot, because a fails.
func (d *discards) holdSlotBack() {
	d.sql("insert into a values (1)", "insert into unpublished values (1)")
	d.cycleWithout(func(key string) bool { return strings.Contains(key, "public.a") })
}

// syncUntilIdle runs two cycles, because the one that completes a backfill leaves the later changes to the next.
func (d *discards) syncUntilIdle() {
	d.Sync("")
	d.Sync("")
}

// The random history seldom ends so.
func TestHalfOfADiscardedTransactionIsRepaired(t *testing.T) {
	t.Parallel()
	d := newDiscards(t, 0, "last")
	d.settle()
	d.backUp()
	d.insert(2000)
	d.cycleThatIsKilledHalfway()
	d.Equal("whether the transaction is unfinished", d.cursor().Changes > 0, true)
	d.restoreUnseen()
	d.Sync("")
	d.matches("b", "select * from b")
}

func TestARestartIsNoGapForAnUnfinishedImport(t *testing.T) {
	t.Parallel()
	for name, begin := range map[string]func(*discards){
		"snapshot": func(d *discards) {
			d.insert(2000)
			d.cycleThatIsKilledHalfway()
			d.Equal("whether the snapshot is unfinished", d.cursor().Copy.Row > 0, true)
		},
		"transaction": func(d *discards) {
			d.settle()
			d.insert(2000)
			d.cycleThatIsKilledHalfway()
			d.Equal("whether the transaction is unfinished", d.cursor().Changes > 0, true)
		},
		"backfill": func(d *discards) {
			d.insert(2000)
			p := d.World.Plan("public.b", 2)
			d.Tasks("public.b", p, 0, 1, 2, 3)
			d.restart()
			d.Commit("public.b", p)
			d.Equal("the repair after that of the commit", d.resultOf("b", d.Sync("")).Repair, "")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := newDiscards(t, 0, "all")
			begin(d)
			d.restart()
			r := d.resultOf("b", d.Sync(""))
			d.Equal("the health and the rows", []any{r.Health, len(d.TableRows("public.b"))}, []any{"ok", 2001})
		})
	}
}

const partitionedB = `drop table b; create table b (id int primary key, v text) partition by range (id);
	create table b0 partition of b for values from (0) to (1000); insert into b values (0); alter publication lake add table b`

const nextPartition = "create table b1 partition of b for values from (1000) to (2000)"

func (d *discards) restoreUnseen() {
	d.restore()
	d.sql("insert into unpublished select generate_series(1, 50000)")
}

// In each case the latest rows do not show what was discarded.
func TestADiscardedEventThatNoComparisonFindsIsAGap(t *testing.T) {
	t.Parallel()
	const undone = "insert into b values (1, 'discarded'); delete from b where id = 1;"
	for name, c := range map[string]struct {
		setup, earlier, discarded, afterwards string // earlier is discarded too, and has a cycle of its own
		isKilled                              bool
	}{
		"a column":              {discarded: "alter table b add c text default 'discarded'"},
		"before a partition":    {setup: partitionedB, discarded: undone, afterwards: nextPartition},
		"half of a transaction": {setup: "insert into b select g, md5(g::text) from generate_series(2, 2000) g", discarded: undone + "update b set v = v", isKilled: true},
		"a partition that has come and gone": {
			setup:     partitionedB + "; create table b1 (id int primary key, v text)",
			earlier:   "insert into b1 values (1000, 'discarded'); alter table b attach partition b1 for values from (1000) to (2000)",
			discarded: "alter table b detach partition b1",
		},
		"a dropped table": {discarded: "alter table b add c text default 'discarded'", afterwards: "drop table b"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := newDiscards(t, 0, "all")
			d.sql(c.setup)
			d.settle()
			d.backUp()
			if c.earlier != "" {
				d.sql(c.earlier)
				d.Sync("")
			}
			d.sql(c.discarded)
			if c.isKilled {
				d.cycleThatIsKilledHalfway()
			} else {
				d.Sync("")
			}
			d.restoreUnseen()
			d.sql(c.afterwards)
			d.Sync("")
			d.Equal("whether there is a gap", d.Latest("public.b").HasDoubt(manifest.DoubtLogGap), true)
		})
	}
}

// stalledCycle starts a cycle that waits before its first put for b. The result lets it go on, and waits for its end.
func (d *discards) stalledCycle() (finish func()) {
	reached, goOn := make(chan struct{}), make(chan struct{})
	noteReached := sync.OnceFunc(func() { close(reached) })
	var cycle sync.WaitGroup
	cycle.Go(func() {
		defer noteReached()
		d.cycleWithout(func(key string) bool {
			if strings.Contains(key, "public.b") {
				noteReached()
				<-goOn
			}
			return false
		})
	})
	<-reached
	return func() {
		close(goOn)
		cycle.Wait()
	}
}

func TestACycleThatCommitsAfterARestoreIsRepaired(t *testing.T) {
	t.Parallel()
	d := newDiscards(t, 0, "last")
	d.settle()
	d.backUp()
	d.insert(1)
	finishEarlier := d.stalledCycle()
	d.restoreUnseen()
	d.insert(1)
	finishLater := d.stalledCycle()
	finishEarlier()
	finishLater()
	d.Sync("")
	d.matches("b", "select * from b")
}

func TestARestartIsNoGapIfTheStreamAgrees(t *testing.T) {
	t.Parallel()
	for name, run := range map[string]func(*discards){
		"with a new partition": func(d *discards) {
			d.sql(partitionedB)
			d.settle()
			d.holdSlotBack()
			d.restart()
			d.sql(nextPartition)
		},
		"after a cycle of another topic": func(d *discards) {
			d.settle()
			d.insert(1)
			d.holdSlotBack()
			d.restart()
			_, err := d.Try(d.Context(), pipeline.Env{Only: "public.a"})
			d.Must(err)
		},
		"with half of a transaction that is older than the last event": func(d *discards) {
			d.settle()
			d.sql("select pg_replication_origin_create('o')", `select pg_replication_origin_session_setup('o');
				select pg_replication_origin_xact_setup('0/1', now() - interval '1 minute');
				insert into b select g, md5(g::text) from generate_series(100, 2100) g`)
			d.cycleThatIsKilledHalfway()
			d.Equal("whether the transaction is unfinished", d.cursor().Changes > 0, true)
			d.restart()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := newDiscards(t, 0, "all")
			run(d)
			d.insert(1)
			d.Equal("the health", d.resultOf("b", d.Sync("")).Health, "ok")
		})
	}
}

func TestAnUnprovenTableThatIsDroppedKeepsItsLastChanges(t *testing.T) {
	t.Parallel()
	d := newDiscards(t, 0, "last")
	d.settle()
	d.sql("insert into a values (2)", "alter table b add c int default 1")
	d.holdSlotBack()
	d.restart()
	d.insert(2000)
	d.sql("drop table b")
	d.cycleThatIsKilledHalfway()
	d.syncUntilIdle()
	d.Equal("the rows, and whether there is a gap", []any{len(d.TableRows("public.b")), d.Latest("public.b").HasDoubt(manifest.DoubtLogGap)}, []any{2001, true})
}
