package postgres

import (
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/test/pipelinetest"
)

func TestARenamedTableRaisesTheAlarms(t *testing.T) {
	t.Parallel()
	h := pipelinetest.NewHooks(t)
	d := newDatabase(t, peers.StartPostgres(t))
	read := func(options string) {
		d.read("table: 'public.*', history: true" + options)
		d.Text = "notify: " + h.URL + "\nheartbeat: " + h.URL + "\n" + d.Text
	}
	read("")
	d.sql("create table t (id int primary key); create table u (like t including all); insert into t values (1); create publication lake for all tables")
	d.Equal("the first cycle", h.After(d.World, 200, pipeline.Env{}), "GET")
	d.sql("drop table u")
	d.Equal("a dropped table", h.After(d.World, 200, pipeline.Env{}),
		"POST Ledgerfold: `public.u` is gone: the table was dropped, or has become a partition. Run `compact acknowledge public.u gone --sync f.yaml`.")
	_, err := d.Runner.Acknowledge(t.Context(), d.Topic("public.u"), nil)
	d.Must(err)
	d.Equal("its acknowledgement", h.After(d.World, 200, pipeline.Env{}), "POST Ledgerfold: `public.u` is ok again.; GET")

	d.sql("alter table t rename to v")
	d.Equal("the rename", h.After(d.World, 200, pipeline.Env{}),
		"POST Ledgerfold: `public.t` is renamed: `the table public.t was renamed to public.v`. Run `compact acknowledge public.t renamed --sync f.yaml`.")
	d.Equal("an idle cycle", h.After(d.World, 200, pipeline.Env{}), "")
	read(", exclude: [public.t]")
	d.Equal("the exclusion", h.After(d.World, 200, pipeline.Env{}), "POST Ledgerfold: `public.t` is ok again.; GET")
}

func TestTheRemedyNamesARowFilter(t *testing.T) {
	t.Parallel()
	d := beginWithHistory(t, peers.StartPostgres(t))
	for _, step := range []struct{ filter, want string }{{"where (id > 1)", "lacks the rows that the row filter"}, {"", "gets the rows that Postgres publishes"}} {
		d.sql("alter publication lake set table t " + step.filter)
		doubts := d.resultOf("t", d.Sync("")).Doubts
		if len(doubts) != 1 || !strings.Contains(doubts[0].Reason+doubts[0].Remedy, step.want) {
			t.Errorf("with the filter %q, the doubts are %+v; want %q", step.filter, doubts, step.want)
		}
	}
}
