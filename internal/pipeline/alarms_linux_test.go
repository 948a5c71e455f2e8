package pipeline

import (
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/peers"
)

func TestARenamedTableRaisesTheAlarms(t *testing.T) {
	t.Parallel()
	h := newHooks(t)
	d := newDatabase(t, peers.StartPostgres(t))
	read := func(options string) {
		d.read("table: 'public.*', history: true" + options)
		d.text = "notify: " + h.URL + "\nheartbeat: " + h.URL + "\n" + d.text
	}
	read("")
	d.sql("create table t (id int primary key); create table u (like t including all); insert into t values (1); create publication lake for all tables")
	d.equal("the first cycle", h.after(d.world, 200, Env{}), "GET")
	d.sql("drop table u")
	d.equal("a dropped table", h.after(d.world, 200, Env{}), "GET")

	d.sql("alter table t rename to v")
	d.equal("the rename", h.after(d.world, 200, Env{}),
		"POST Ledgerfold: public.t no longer changes: the table public.t was renamed to public.v. Run `compact repair public.t --sync f.yaml`.")
	d.equal("an idle cycle", h.after(d.world, 200, Env{}), "")
	read(", exclude: [public.t]")
	d.equal("the exclusion", h.after(d.world, 200, Env{}), "POST Ledgerfold: public.t is ok again.; GET")
}

func TestTheRemedyNamesARowFilter(t *testing.T) {
	t.Parallel()
	d := beginWithHistory(t, peers.StartPostgres(t))
	for _, step := range []struct{ filter, want string }{{"where (id > 1)", "lacks the rows that the row filter"}, {"", "has the rows that Postgres publishes"}} {
		d.sql("alter publication lake set table t " + step.filter)
		doubts := d.resultOf("t", d.sync("")).Doubts
		if len(doubts) != 1 || !strings.Contains(doubts[0].Remedy, step.want) {
			t.Errorf("with the filter %q, the doubts are %+v; want %q", step.filter, doubts, step.want)
		}
	}
}
