package databases_test

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/drivers"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// What an event costs.
const (
	isApplied  = iota // its row images are enough
	isCompared        // a comparison makes the table right, and its history lacks nothing
	hasGap            // the history must say that it may lack changes
)

type event struct {
	before, sql string
	cost        int
	only        string // "mysql", "mariadb" or ""
}

const cascading = "create table g (id int primary key); create table p (id int primary key, code int unique, g int, n int, " +
	"foreign key (g) references g (id) on delete cascade); insert into g values (1), (2); insert into p values (1, 1, 1, 0), (2, 2, 2, 0), (3, 3, 2, 0); "

// events happen to the table t, which has the rows 1 to 3.
var events = map[string]event{
	"savepoints":           {sql: "begin; update t set n = 7; savepoint s; delete from t; rollback to s; commit"},
	"a rotation":           {sql: "update t set n = 7; flush binary logs; delete from t where id = 1"},
	"REPLACE and upserts":  {sql: "replace into t values (1, 5, 'r'); insert into t values (2, 0, '') on duplicate key update n = 9"},
	"a trigger and a view": {sql: "create view v as select * from t; create trigger x before update on t for each row set new.s = 'x'; update v set n = 7"},
	"another table's DDL":  {sql: "create table tt (id int primary key, t int, foreign key (t) references t (id)); alter table tt add x int; update t set n = 7"},
	"a namesake's DDL":     {sql: "create database if not exists other; use other; create table t (id int); truncate t; drop database other; use DB; update t set n = 7"},
	"a heartbeat":          {before: "create table if not exists mysql.beat (n int)", sql: "set binlog_format = statement; insert into mysql.beat values (1)"},
	"compression":          {sql: "set binlog_transaction_compression = on; begin; update t set n = 7; " + insert("t", 10, 3000, "1, 'a'") + "; commit", only: "mysql"},
	"a tagged GTID":        {sql: "set gtid_next = 'automatic:tag'; update t set n = 7; set gtid_next = automatic", only: "mysql"},
	"compressed events":    {sql: "set global log_bin_compress = on; " + insert("t", 10, 3000, "1, 'a'") + "; set global log_bin_compress = off", only: "mariadb"},
	"another domain":       {sql: "set gtid_domain_id = 7; update t set n = 7; set gtid_domain_id = 0; delete from t where id = 1", only: "mariadb"},
	"an update of a parent's other column": {
		before: cascading + "alter table t add foreign key (n) references p (code) on update cascade", sql: "update p set n = 5, id = id + 10",
	},

	"TRUNCATE":                {sql: "update t set n = 7; truncate t", cost: isCompared},
	"a column in the middle":  {sql: "update t set n = 7; alter table t add c int default 4 after id", cost: isCompared},
	"DDL in a comment":        {sql: "/* why */ /*!50100 ALTER TABLE `T` add c int default 4 */", cost: isCompared},
	"a dropped partition":     {before: "alter table t partition by range (id) (partition a values less than (2), partition b values less than maxvalue)", sql: "alter table t drop partition a", cost: isCompared},
	"an online schema change": {sql: "create table _t_gho like t; alter table _t_gho add c int default 1; insert into _t_gho select *, 2 from t; rename table t to _t_del, _t_gho to t", cost: isCompared},
	"another primary key":     {sql: "alter table t drop primary key, add primary key (n, id)", cost: isCompared},
	"a database made again":   {sql: "drop database DB; create database DB; use DB; create table t (id int primary key, n int, s varchar(100))", cost: isCompared},

	"changes after DDL":    {sql: "alter table t modify s varchar(100) after id, change n m int; update t set m = 7", cost: hasGap},
	"changes between DDL":  {sql: "alter table t modify n int first; insert into t (id, n) values (8, 9); alter table t modify n int after id", cost: hasGap},
	"a cascading delete":   {before: cascading + "alter table t add foreign key (n) references p (id) on delete cascade", sql: "delete from p where id = 2", cost: hasGap},
	"a grandparent":        {before: cascading + "alter table t add foreign key (n) references p (id) on delete set null", sql: "delete from g where id = 2", cost: hasGap},
	"a referenced column":  {before: cascading + "alter table t add foreign key (n) references p (code) on update cascade", sql: "update p set code = 8 where id = 2", cost: hasGap},
	"a row's own children": {before: "update t set n = 1; alter table t add foreign key (n) references t (id) on delete cascade", sql: "delete from t where id = 1", cost: hasGap},
	"a parent's new parent": {
		before: "create table g (id int primary key); create table p (id int primary key); insert into g values (1), (2), (3); insert into p select * from g; " +
			"alter table t add foreign key (n) references p (id) on delete cascade",
		sql: "alter table p add foreign key (id) references g (id) on delete cascade; delete from g where id = 2", cost: hasGap,
	},
	"a cascade that an insert hides": {
		before: cascading + "alter table t add foreign key (n) references p (id) on delete cascade",
		sql:    "delete from p where id = 2; insert into t values (2, 1, 'a')", cost: hasGap,
	},
	"a system-versioned parent": {
		before: "create table p (id int primary key) with system versioning; insert into p select id from t; alter table t add foreign key (n) references p (id) on delete cascade",
		sql:    "delete from p where id = 2", cost: hasGap, only: "mariadb",
	},
	"a null that a delete hides": {
		before: cascading + "alter table t add foreign key (n) references p (id) on delete set null", sql: "delete from p where id = 2; delete from t where id = 2", cost: hasGap,
	},
	"cascades that cancel out": {
		before: cascading + "alter table t add foreign key (n) references p (code) on update cascade",
		sql:    "update p set code = 8 where id = 2; update p set code = 2 where id = 2", cost: hasGap,
	},
	"children that are deleted before their parents": {
		before: cascading + "alter table t add foreign key (n) references p (id) on delete cascade on update cascade",
		sql:    "delete from t where n = 1; delete from p where id = 1; delete from t where n = 2; delete from p where id = 2", cost: isCompared,
	},
	"a function that writes while a table is created": {
		before: "create function f() returns int deterministic begin update t set n = 7; return 1; end",
		sql:    "set binlog_format = statement; create table x select f() as id", cost: hasGap, only: "mariadb",
	},
	"a table that is created from a query": {sql: "create table x (id int primary key) select id from t"},
	"a column after an index on an expression": {
		before: "create index e on t ((n + 1)); alter table t add c int", sql: "update t set c = 7", only: "mysql",
	},
	"a parent with a hash index": {
		before: cascading + "alter table p add b text unique, comment 'WITH SYSTEM VERSIONING'; alter table t add foreign key (n) references p (id) on update cascade",
		sql:    "update p set n = 5", only: "mariadb",
	},
	"a column after a hash index": {before: "alter table t add b text unique; alter table t add c int", sql: "update t set c = 7", only: "mariadb"},

	"XA ROLLBACK":          {sql: "xa start 'x'; update t set n = 7; xa end 'x'; xa prepare 'x'; xa rollback 'x'", cost: hasGap},
	"XA in one phase":      {sql: "xa start 'x'; update t set n = 7; xa end 'x'; xa commit 'x' one phase", cost: hasGap, only: "mysql"},
	"minimal images":       {sql: "set binlog_row_image = minimal; update t set n = 7", cost: hasGap},
	"images without blobs": {before: "alter table t add b text; update t set b = 'b'", sql: "set binlog_row_image = noblob; update t set n = 7", cost: hasGap},
	"partial JSON": {
		before: `alter table t add j json; update t set j = '{"a":"some long text"}'`,
		sql:    "set binlog_row_value_options = partial_json; update t set j = json_set(j, '$.a', 'b'); alter table t modify j text", cost: hasGap, only: "mysql",
	},
	"a statement through a view": {before: "create view v as select * from t", sql: "set binlog_format = statement; update v set n = 7", cost: hasGap},
	"a savepoint beside MyISAM": {
		before: "create database if not exists aside; create table if not exists aside.m (n int) engine myisam",
		sql:    "begin; update t set n = 7; savepoint s; delete from t; insert into aside.m values (1); rollback to s; commit", cost: hasGap, only: "mariadb",
	},
	"an emoji in a label":    {before: "alter table t add e enum('a', '😀')", sql: "update t set e = 2", cost: hasGap},
	"DDL that is not logged": {sql: "set sql_log_bin = 0; alter table t change n m int; set sql_log_bin = 1; update t set m = 7", cost: hasGap},
}

func TestEachEventEndsInARightTable(t *testing.T) {
	eachMySQL(t, func(t *testing.T, server *peers.MySQL) {
		start := func(t *testing.T) *world { return onMySQL(t, server) }
		goThroughEvents(t, start, events, server.Release)
		goThrough(t, start, situations)
	})
}

// goThroughEvents runs those that a release has.
func goThroughEvents(t *testing.T, start func(*testing.T) *world, events map[string]event, release string) {
	for _, name := range slices.Sorted(maps.Keys(events)) {
		if e := events[name]; e.only == "" || (e.only == "mariadb") == (release == peers.MariaDB) {
			t.Run(name, func(t *testing.T) { start(t).goesThrough(e) })
		}
	}
}

// goThrough runs each case with the table t, which has the rows 1 to 3.
func goThrough(t *testing.T, start func(*testing.T) *world, cases map[string]func(*world)) {
	for _, name := range slices.Sorted(maps.Keys(cases)) {
		t.Run(name, func(t *testing.T) {
			w := start(t)
			w.sql("create table t (id int primary key, n int, s varchar(100))", insert("t", 1, 3, "%[1]d, 'a'"))
			cases[name](w)
		})
	}
}

func (w *world) goesThrough(e event) {
	w.Text = fmt.Sprintf("sources: [{from: '%s', table: t, topic: t, history: true}]", w.server.Address(w.session.Database))
	w.sql("create table t (id int primary key, n int, s varchar(100))", insert("t", 1, 3, "%[1]d, 'a'"), cmp.Or(e.before, "do 0"))
	w.Sync("")
	w.sql(strings.NewReplacer("DB", w.session.Database, "`T`", "`t`").Replace(e.sql))
	if w.server.Release == peers.MySQL9 && strings.Contains(e.before, " references ") { // it logs what foreign keys do
		e.cost = map[bool]int{false: isApplied, true: isCompared}[strings.HasPrefix(e.sql, "alter")]
	}
	r := w.syncs("t")
	w.Equal("the table is compared, because "+r.Repair, r.Repair != "", e.cost != isApplied)
	w.Equal(fmt.Sprint("there is a gap among ", w.Latest("t").Doubts), w.Latest("t").HasDoubt(manifest.DoubtLogGap), e.cost == hasGap)
	w.sql("set binlog_format = row, binlog_row_image = full", "delete from t where id = 3")
	if !strings.Contains(e.before, "references t") {
		w.Equal("the next repair", w.syncs("t").Repair, "")
	}
}

// situations begin with the table t, which has the rows 1 to 3.
var situations = map[string]func(*world){
	"XA COMMIT in a later cycle": func(w *world) {
		w.syncs("t")
		other := w.another()
		other.sql("xa start 'later'", "update t set n = 7", "xa end 'later'", "xa prepare 'later'")
		w.syncs("t")
		other.sql("xa commit 'later'")
		w.syncs("t")
	},
	"a purged log": func(w *world) {
		w.syncs("t")
		w.sql("update t set n = 7")
		w.purge()
		w.syncs("t")
		w.DoubtsOf("t", manifest.DoubtLogGap)
	},
	"a purge does not overtake an idle table": func(w *world) {
		w.sql("create table u (id int primary key)")
		w.syncs("t")
		w.sql("insert into u values (1)", "flush binary logs")
		w.syncs("t")
		w.purge()
		w.sql("update t set n = 7")
		w.Equal("the repair", w.syncs("t").Repair, "")
		w.DoubtsOf("t")
	},
	"only an audit finds what is not logged": func(w *world) {
		w.syncs("t")
		w.sql("set sql_log_bin = 0", "update t set n = 7 where id = 1")
		w.Audits("t", "source", "different 1 n")
		w.syncs("t")
		w.DoubtsOf("t")
	},
	"a table that is swapped in behind the snapshot": func(w *world) {
		w.syncs("t")
		w.sql("alter table t comment 'stale'", "create table _t_gho like t") // the server would refuse a table that is newer than the snapshot
		swap := func() {
			w.sql("insert into _t_gho select * from t", "rename table t to old, _t_gho to t", "drop table old")
		}
		w.Equal("the import is finished", w.hurried("t", swap), false)
		w.Equal("the messages", w.syncs("t").Messages, 0)
		w.Equal("the log", len(w.log("t")), 3)
	},
	"a scan lets an ALTER pass between its ranges": func(w *world) {
		w.sql(insert("t", 4, 20_000, "%[1]d, 'a'"), "set lock_wait_timeout = 2")
		isAltered := false
		alter := func() bool {
			if !isAltered {
				w.sql("alter table t add c int default 1")
			}
			isAltered = true
			return false
		}
		r, err := w.importWith(source.Env{Stop: alter}, "t", nil)
		w.Must(err)
		w.Equal("the import is unfinished", r.IsUnfinished, true)
		w.syncs("t")
	},
	"keys that differ only in case": func(w *world) {
		w.sql("create table u (id varchar(9) primary key, n int)", "insert into u values ('a', 1), ('b', 2)")
		w.syncs("u")
		w.sql("update u set id = 'A' where id = 'a'", "replace into u values ('B', 3)")
		w.syncs("u")
	},
	"ranges in the order of each kind of key": func(w *world) {
		for i, key := range [][2]string{
			{"a varchar(20), b int, primary key (a, b desc)", "concat(elt(1 + id % 4, 'a', 'B', 'ü', 'Z'), id % 9), id"},
			{"a varchar(20) charset latin1, b int, primary key (a, b)", "concat(elt(1 + id % 3, 'a', 'Ö', '€'), id % 9), id"},
			{"a enum('z', 'a', 'm'), b bigint unsigned, primary key (a, b)", "1 + id % 3, 18446744073709551615 - id"},
			{"a float, b decimal(30, 20), primary key (a, b)", "(id % 7) / 10, 1 + id * 0.00000000000000000001"},
			{"a binary(4), b datetime(3), primary key (a, b)", "char(id % 5 * 60), '2026-01-01' + interval id * 1000 microsecond"},
			{"a text, b int, primary key (a(10))", "concat(id, ' has a long text'), id"},
		} {
			table := fmt.Sprint("k", i)
			w.sql("delete from t", insert("t", 1, 1500, "0, ''"), "create table "+table+" ("+key[0]+")", "insert into "+table+" select "+key[1]+" from t")
			cycles := 1
			for ; !w.hurried(table, nil); cycles++ {
			}
			w.Equal(fmt.Sprintf("after %d cycles, the messages of %s", cycles, key[0]), []any{len(w.log(table)), len(w.inTopic(table)), cycles > 5}, []any{1500, 1500, i < 5})
		}
	},
	"an erasure during a copy takes its bound along": func(w *world) {
		w.sql("create table u (id varchar(20) primary key)", insert("t", 4, 3000, "0, ''"), "insert into u select concat('key', 10000 + id) from t")
		w.hurried("u", nil)
		w.Equal("there is a bound", w.Latest("u").Database().CopiedThrough != nil, true)
		w.erase("u", "key10001")
		w.Equal("the bound", len(w.Latest("u").Database().CopiedThrough), 0)
		w.Sync("")
		w.same("the topic", w.inTopic("u"), w.rows("u")[1:])
	},
	"a comparison does not pause at an erased key": func(w *world) {
		w.sql(insert("t", 4, 1500, "0, ''"))
		for !w.hurried("t", nil) {
		}
		var keys [][]byte
		for id := 1; id <= 1200; id++ {
			keys = append(keys, fmt.Append(nil, id))
		}
		_, err := w.Runner.Erase(w.Context(), w.Topic("t"), keys, jobs.EraseOptions{})
		w.Must(err)
		w.sql("alter table t add c int default 1")
		pauses := 0
		for ; !w.hurried("t", nil); pauses++ {
			var through [][]byte
			w.Must(json.Unmarshal(w.Latest("t").Database().CopiedThrough, &through))
			w.Equal("the bound is an erased key", slices.ContainsFunc(keys, func(key []byte) bool { return bytes.Equal(key, through[0]) }), false)
		}
		w.Equal("whether it has paused, and the rows", []any{pauses > 0, len(w.inTopic("t"))}, []any{true, 300})
	},
	"an erasure names the topic from before a rename": func(w *world) {
		w.sql("create table dropped like t", "insert into dropped select * from t")
		w.syncs("t")
		w.sql("drop table dropped", "rename table t to between_names", "alter table between_names rename to u")
		w.syncs("u")
		for _, c := range [][3]string{{"u", "1", "t"}, {"t", "2", "u"}} {
			r, _ := w.Runner.Erase(w.Context(), w.Topic(c[0]), [][]byte{[]byte(c[1])}, jobs.EraseOptions{})
			if r.State != erase.Waiting || len(r.Held) != 1 || r.Held[0].Place != c[2] {
				w.Fatalf("the erasure in %s is %s, and held by %+v", c[0], r.State, r.Held)
			}
		}
	},
	"an erased row does not return in silence under a longer key": func(w *world) {
		w.sql("create table u (id time primary key)", "insert into u values ('10:00:00'), ('11:00:00')")
		w.syncs("u")
		w.erase("u", "10:00:00")
		w.sql("alter table u modify id time(3)")
		w.Sync("")
		w.DoubtsOf("u", manifest.DoubtUnerased)
	},
	"a copy that each pause undoes stops pausing": func(w *world) {
		w.sql(insert("t", 4, 6000, "1, ''"))
		for id := 10; !w.hurried("t", nil); id++ {
			w.Equal("the copy ends soon", id < 14, true)
			w.sql(fmt.Sprint("set binlog_row_image = minimal; update t set s = ", id, " where id = 1"))
		}
		w.same("the topic", w.inTopic("t"), w.rows("t"))
	},
	"a key whose index is hidden from queries": func(w *world) {
		w.reads("key: n")
		w.sql("alter table t modify n int not null, add unique (n) " + map[bool]string{false: "invisible", true: "ignored"}[w.isMariaDB()])
		w.syncs("t")
	},
	"a table with a column that the account does not see is refused": func(w *world) {
		user := w.session.Database + "@'127.0.0.1'"
		w.sql("create user "+user+" identified by 'du@mmy'", "grant replication slave, replication client on *.* to "+user,
			"grant show view on "+w.session.Database+".* to "+user, "grant select (id, s) on t to "+user)
		w.options = []string{"from=" + strings.Replace(w.server.Address(w.session.Database), "lake:dummy", w.session.Database+":du@mmy", 1)}
		w.reads("")
		w.fails("does not see all columns")
		w.sql("grant select on t to " + user)
		w.Equal("the source shows the password", strings.Contains(w.syncs("t").Source, "mmy"), false)
	},
	"a topic does not take another table by mistake": func(w *world) {
		w.sql("create table u like t")
		w.hurried("t", nil)
		err := drivers.Ingest(w.Context(), "t", w.sourceOptions("u"), source.Env{Store: w.Store})
		w.Equal(fmt.Sprint("the error ", err, " names the table, and the rows"), []any{strings.Contains(fmt.Sprint(err), "the topic follows"), len(w.inTopic("t"))}, []any{true, 3})
		w.Text = fmt.Sprintf("sources: [{from: '%s', table: u, topic: t}]", w.server.Address(w.session.Database))
		w.sql("insert into u select * from t", "update u set n = 7 where id = 1")
		w.Equal("the rows that a resync changes", w.SyncWith(pipeline.Env{Resync: "t"}, "")[0].Resync.Changed, 1)
		w.same("the topic", w.inTopic("t"), w.rows("u"))
	},
	"the first transaction of another server continues the log": func(w *world) {
		w.syncs("t")
		if w.isMariaDB() {
			w.sql("set server_id = 8")
		}
		w.sql("update t set n = 7")
		w.syncs("t")
		w.Equal("the repair of an idle cycle", w.syncs("t").Repair, "")
	},
	"a key without an index is checked": func(w *world) {
		w.Text = fmt.Sprintf("sources: [{from: '%s', table: t, topic: t, key: n}]", w.server.Address(w.session.Database))
		w.sql("alter table t drop primary key")
		w.syncs("t")
		w.sql("update t set s = 'b'", "delete from t where n = 3")
		w.Equal("the repair", w.syncs("t").Repair, "")
		shown := w.rows("t")
		w.sql("insert into t values (9, 1, 'twin')")
		w.fails("is the same in several rows")
		w.sql("update t set n = null where id = 9")
		w.fails("is null in a row")
		w.same("the table", w.published("t"), shown)
		w.sql("delete from t where id = 9")
		w.syncs("t")
	},
	"a dropped column that gives its name away": func(w *world) {
		for _, migration := range []string{"change s contact varchar(100), add s int", "rename column s to contact, add s int after n", "rename column s to n, rename column n to s"} {
			w := onMySQL(w.T, w.server)
			w.reads("drop: s")
			w.sql("create table t (id int primary key, n int, s varchar(100))", insert("t", 1, 1, "1, 'secret'"))
			w.Sync("")
			w.sql("alter table t add c int default 1 after id, add d int after s")
			w.Sync("")
			w.sql("alter table t " + migration)
			w.fails("may now be called")
		}
	},
	"tables that cannot be followed are refused by name": func(w *world) {
		w.sql("create table keyless (n int)", "create table old (id int primary key) engine myisam", "create view v as select 1", "create table _t_gho (n int)")
		w.fails(w.prefix+"keyless has no primary key", "`old` ENGINE = InnoDB;")
		w.same("the other table", w.published("t"), w.rows("t"))
		w.Equal("the objects of the others", len(w.Objects("v/"))+len(w.Objects("_t_gho/")), 0)
	},
	"a virtual column that depends on the time zone must be dropped": func(w *world) {
		w.sql("alter table t add at timestamp null, add isLive int as (if(at is null and s <> '`at` rand(', 1, null)) virtual, add kept date as (date(at)) stored")
		w.syncs("t")
		for _, column := range []string{"timestamp as (kept)", "text as (concat('it''s ', date(at), 'x'))", "text as (monthname(kept))"} {
			w.sql("alter table t add other " + column + " virtual")
			w.fails(`virtual column "other"`)
			w.sql("alter table t drop other")
		}
		w.sql("alter table t add day date as (date(at)) virtual, add month int as (month(day)) virtual")
		w.fails(`virtual column "day"`)
		w.reads("drop: [day], reset-reading: true")
		w.fails(`virtual column "month"`)
		w.reads("drop: [day, month], reset-reading: true")
		w.sql("set time_zone = '+10:00'", "update t set at = '2026-03-01 02:00:00'", "set time_zone = '+00:00'")
		w.Sync("")
		w.sql("alter table t drop month, drop day, drop isLive, drop kept, drop at")
		w.reads("reset-reading: true")
		w.syncs("t")
	},
	"an account gets the grants that it lacks": func(w *world) {
		user := w.session.Database + "@'127.0.0.1'"
		w.options = []string{"from=" + strings.Replace(w.server.Address(w.session.Database), "lake", w.session.Database, 1)}
		w.reads("")
		w.sql("create table p (id int primary key)", "insert into p select id from t", "alter table t add foreign key (n) references p (id) on delete cascade")
		w.fails("denies access")
		w.sql("create user " + user + " identified by 'dummy'")
		w.fails("GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO '" + w.session.Database + "'@'127.0.0.1';")
		w.sql("grant replication client on *.* to " + user)
		w.fails("GRANT SELECT ON `" + w.session.Database + "`.*")
		w.sql("grant select on t to " + user)
		w.fails("GRANT REPLICATION SLAVE")
		w.sql("grant replication slave on *.* to " + user)
		w.fails(".`p` TO ")
		w.sql("grant select on p to " + user)
		w.syncs("t")
		w.sql("revoke select on t from " + user)
		w.fails("no longer sees", ".`t` TO ")
	},
	"a text that is not UTF-8 is a bad row": func(w *world) {
		w.sql("set sql_mode = ''", "create table u (id int primary key, s varchar(9) charset cp1251)", "insert into u values (1, 'a'), (2, x'98')")
		w.fails(`column "s" of `, `key "2"`)
		w.reads("rejects: aside")
		_, _ = w.Try(w.Context(), pipeline.Env{}) // it reports the reject
		w.Equal("the rows", w.inTopic("u"), "[map[id:1 s:a]]")
		w.DoubtsOf("u", manifest.DoubtRejects)
	},
	"each fold": func(w *world) {
		for setting, want := range map[string]string{"fold: first": "1=1 3=3", "fold: partial": "1=<nil> 3=3", "order: event_time": "1=<nil> 3=3", "layout: rows": "1=<nil> 3=3"} {
			w := onMySQL(w.T, w.server)
			w.reads("set: {" + setting + "}")
			w.sql("create table t (id int primary key, n int)", insert("t", 1, 3, "%[1]d"))
			w.Sync("")
			w.sql("update t set n = 7 where id = 1", "set binlog_row_image = minimal", "update t set n = null where id = 1", "delete from t where id = 2")
			w.Sync("")
			w.Has("t", want)
		}
	},
}

// another returns the world with another session.
func (w *world) another() *world {
	session, err := w.server.Connect(w.session.Database)
	w.Must(err)
	w.Cleanup(session.Close)
	other := &world{World: w.World, server: w.server, session: session}
	other.sql = func(statements ...string) { other.query(strings.Join(statements, "; ")) }
	return other
}

// purge deletes all of the log so far. The server keeps a file for as long as a reader or its own recovery may need it.
func (w *world) purge() {
	w.sql("flush binary logs")
	for logs := w.query("show binary logs"); len(logs) > 1; logs = w.query("show binary logs") {
		w.sql("purge binary logs to '" + logs[len(logs)-1]["Log_name"] + "'")
		time.Sleep(10 * time.Millisecond)
	}
}
