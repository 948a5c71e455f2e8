package postgres

import (
	"fmt"
	"slices"
	"testing"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/segments"
)

func TestATableHasTheRowsOfSelectStarOrIsRefused(t *testing.T) {
	t.Parallel()
	const family = "create schema chunks; create table t (id int primary key, n int); insert into t values (1, 1);" +
		"create table chunks.one (extra text) inherits (t); insert into chunks.one values (2, 2), (3, 3)"
	// The tests have no Citus, so this stands for its catalog.
	const citus = "set allow_system_table_mods = on; create table pg_catalog.pg_dist_partition as select 't'::regclass as logicalrelid;" +
		"grant select on pg_catalog.pg_dist_partition to public"
	server := peers.StartPostgresRelease(t, peers.NewestPostgres, "max_replication_slots=100")
	for name, test := range map[string]func(*database){
		"select reads inheriting tables": func(d *database) {
			d.selects()
			d.read("table: 'public.*'")
			d.sql(family)
			d.cycle("t", 3)
			d.sql("update t set n = 5 where id = 2; delete from t where id = 3")
			d.cycle("t", 2)
			d.Audits("public.t", "source", "")
			d.sql("insert into chunks.one values (1, 9)")
			d.fails(pipeline.Env{}, "is the same in several rows")
			d.read("table: t, inherited-rows: omit")
			d.Sync("")
			d.matches("t", "select * from only t")
		},
		"select notices the first child": func(d *database) {
			d.selects()
			d.read("table: t")
			d.fill()
			d.cycle("t", 3)
			d.sql("create table child () inherits (t); insert into child values (4, 4)")
			d.cycle("t", 1)
			d.sql("alter table child no inherit t")
			d.cycle("t", 1)
		},
		"replication refuses a parent": func(d *database) {
			d.sql(family, "create publication lake for table only t")
			for range 2 {
				d.fails(pipeline.Env{}, "chunks.one", "inherited-rows")
				d.Equal("whether the topic is empty", d.Latest("public.t").Last.IsNone(), true)
			}
			d.read("inherited-rows: omit")
			d.Sync("")
			d.matches("t", "select * from only t")
			d.Audits("public.t", "source", "")
		},
		"a refused table leaves the publication": func(d *database) {
			d.sql(family, "create table u (id int primary key); insert into u values (1); create publication lake for table only t, u")
			d.fails(pipeline.Env{}, "chunks.one")
			d.sql("alter publication lake drop table only t")
			for _, r := range d.Sync("") {
				d.Equal("whether "+r.Topic+" is failing", r.Health == "failing", false)
			}
		},
		"Citus": func(d *database) {
			d.fill()
			d.sql(citus, "create publication lake for table t")
			d.fails(pipeline.Env{}, "public.t is a table of Citus")
			d.selects()
			d.sql("grant select on t to public")
			d.read("table: t")
			d.cycle("t", 3)
		},
		"policies": func(d *database) {
			d.selects()
			d.fill()
			d.sql("alter table t enable row level security; create policy some_rows on t using (id = 1); create policy none on t using (false)")
			d.fails(pipeline.Env{}, "row security", "USING (true)")
			d.sql(fmt.Sprintf("create policy all_rows on t for select to %s using (true)", d.role))
			d.cycle("t", 3)
			d.sql("delete from t where id = 2")
			d.cycle("t", 1)
			d.Audits("public.t", "source", "")
			d.sql("create policy narrow on t as restrictive using (id = 1)")
			d.fails(pipeline.Env{}, "row security")
		},
		"a view over row security": func(d *database) {
			d.selects()
			d.fill()
			d.sql("alter table t enable row level security; create policy some_rows on t using (id = 1); create view v with (security_invoker) as table t")
			d.read("table: v, key: id")
			d.Sync("")
			d.matches("v", "select * from t where id = 1")
			d.Audits("public.v", "source", "")
		},
		"arrays with other bounds": func(d *database) {
			d.sql("create table t (k int[] primary key, n int); create table pair (k int[], id int, primary key (k, id)); create publication lake for all tables",
				"insert into t values ('{1,2}', 1), ('[0:1]={1,2}', 2); insert into pair select k, 1 from t")
			d.cycle("t", 2)
			d.matches("pair", "select * from pair")
			d.sql("update t set n = 3 where n = 2")
			d.cycle("t", 1)
			d.Audits("public.t", "source", "")
		},
		"an audit reads the source after a manual import": func(d *database) {
			d.begin()
			_, err := ingest.Append(d.Context(), d.Topic("public.t"), slices.Values([]segments.Message{{Key: []byte("9"), Value: []byte(`{"id":9}`)}}), ingest.Settings{})
			d.Must(err)
			d.Sync("")
			d.Equal("whether the topic knows of the edit", d.Latest("public.t").EditedIn > 0, true)
			d.Audits("public.t", "source", "extra 9")
		},
	} {
		t.Run(name, func(t *testing.T) { test(newDatabase(t, server.Create(t))) })
	}
}
