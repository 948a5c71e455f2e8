package postgres

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/ops/history"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/scan"
)

func TestTheHistoryOfPostgresHasWholeRowsAndWholeTransactions(t *testing.T) {
	d := newDatabase(t, peers.StartPostgresRelease(t, peers.NewestPostgres).Create(t))
	d.read("history: true, set: {segment_bytes: 1KiB}")
	d.sql("create table t (id int primary key, n numeric(5,1), big text); create publication lake for table t", "insert into t values (1, 1.5, "+d.bigText+")")
	d.cycle("t", 1)
	d.sql("update t set n = 2.5; update t set n = 3.5", "delete from t")
	d.cycle("t", 3)
	d.HasHistory("public.t", "1=1.5 1=2.5 1=3.5 -1")
	d.Equal("an unsent column is there", len(d.HistoryRows("public.t")[1].Value) > 9000, true)
	version := d.Latest("public.t_history").Version
	d.cycle("t", 0)
	d.Equal("the version after an idle cycle", d.Latest("public.t_history").Version, version)

	d.sql("alter table t drop column big", "insert into t select g, 0 from generate_series(1, 30) g")
	d.read("history: false")
	d.Sync("")
	d.Must(history.Start(t.Context(), d.Topic("public.t")))
	over, end := context.WithCancel(t.Context())
	end()
	filled, err := history.Fill(t.Context(), d.Topic("public.t"), history.Options{Until: over})
	d.Must(err)
	table, err := d.Runner.Publish(t.Context(), d.Topic("public.t_history"), jobs.PublishOptions{})
	d.Must(err)
	d.Equal("half a transaction is copied and not published", []any{filled.Rows > 0, filled.IsComplete, table.Rows}, "[true false 4]")
	d.read("")
	d.Sync("")
	d.Equal("the rows", len(d.HistoryRows("public.t")), 34)
	columns, err := d.Latest("public.t_history").TableColumns(t.Context())
	d.Must(err)
	text := columns.String()
	d.Equal(text, strings.Contains(text, "decimal(5,1)") && strings.Contains(text, "big"), true)
}

func TestTheHistoryShowsEachGapUntilItIsAcknowledged(t *testing.T) {
	d := newDatabase(t, peers.StartPostgresRelease(t, peers.NewestPostgres).Create(t))
	d.read("history: true")
	d.begin()
	for _, c := range []struct {
		keys, missed string
		repairs      int64
	}{
		{"history: true", "delete from t where id = 1", 1},
		{"history: true", "insert into t values (9); delete from t where id = 9", 0},
		{"history: false", "insert into t values (9); delete from t where id = 9", 0},
	} {
		d.read(c.keys)
		d.whenSlotIsFree("pg_drop_replication_slot(slot_name)")
		d.sql(c.missed)
		d.cycleWithGap("t", c.repairs, "was lost")
		d.read("history: true")
		d.Equal("the health after a gap", d.resultOf("t_history", d.Sync("")).Health, "suspect")
		_, err := d.Runner.Acknowledge(t.Context(), d.Topic("public.t_history"), nil)
		d.Must(err)
		d.sql("update t set v = v || 'x'")
		d.Equal("the health once it is acknowledged", d.resultOf("t_history", d.Sync("")).Health, "ok")
	}
}

func TestARenamedColumnAndACompositeKeyOfATableWithAHistory(t *testing.T) {
	d := newDatabase(t, peers.StartPostgresRelease(t, peers.NewestPostgres).Create(t))
	d.read("history: true")
	d.sql("create table t (region text, id int, n int, primary key (region, id)); create publication lake for table t", "insert into t values ('eu', 1, 5)")
	d.cycle("t", 1)
	d.sql("alter table t rename n to total")
	d.Sync("")
	_, err := scan.Of(d.Topic("public.t")).Scan(t.Context(), scan.Columns("n"))
	d.Equal("the old name is unknown", errors.Is(err, scan.ErrUnknownField), true)
	d.HasHistory("public.t", `1,"region":"eu"=5 1,"region":"eu"=<nil>`)

	for key, isRefused := range map[string]bool{"eu,1": true, `{"id":1}`: true, `{"region":"eu", "id":1}`: false, `{"id":2,"region":"eu"}`: false} {
		_, err := d.Runner.Erase(t.Context(), d.Topic("public.t"), [][]byte{[]byte(key)}, jobs.EraseOptions{ChecksForm: true, DryRun: true})
		d.Equal("the refusal of "+key, []bool{err != nil, errors.Is(err, jobs.ErrKeyForm)}, []bool{isRefused, isRefused})
	}
}
