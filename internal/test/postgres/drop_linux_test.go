package postgres

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/manifest"
)

const withAddress = "create table t (id int primary key, email text, v text); insert into t values (1, 'ann@example.com', 'v');"

// withAddressInPartition has a partition with its columns in another order.
const withAddressInPartition = "create table t (id int primary key, email text, v text) partition by range (id); create table t1 (v text, id int not null, email text);" +
	"alter table t attach partition t1 for values from (0) to (10); insert into t values (1, 'ann@example.com', 'v');"

// lacksAddress checks that no object has the value of the column email. The topics must not be compressed.
func (d *database) lacksAddress() {
	d.Helper()
	for key, body := range d.Objects("") {
		d.Equal(key+" has the address", strings.Contains(string(body), "ann@"), false)
	}
}

// readWithAndWithoutDrop reads t without its column email, further entries, and then all other tables whole.
func (d *database) readWithAndWithoutDrop(entries string) {
	d.Text = fmt.Sprintf("defaults: {from: '%s', publication: lake, set: {compression: none}}\nsources: [{table: t, drop: email}, %s {table: '*'}]", d.db.Address(), entries)
}

func TestADroppedColumnOfPostgresIsNeverStored(t *testing.T) {
	after := func(query string, transactions ...string) func(*database) {
		return func(d *database) {
			d.sql(withAddress + "create publication lake for table t")
			d.read("drop: email, set: {compression: none}")
			d.Sync("")
			d.sql(transactions...)
			d.Equal("the health", d.Sync("")[0].Health, "ok")
			d.matches("t", query)
			d.lacksAddress()
		}
	}
	const swap = "alter table t rename email to x; alter table t rename v to email; alter table t rename x to v"
	eachRelease(t, map[string]func(*database){
		"it is renamed, and then removed":   after("select id, v from t", "alter table t rename email to old", "update t set v = 'w'", "alter table t drop old"),
		"it swaps its name, and back":       after("select id, v from t", swap, "update t set id = 2", swap),
		"it swaps its name, and is removed": after("select id, v from t", swap, "update t set id = 2", "alter table t drop v; alter table t rename email to v"),
		"it is replaced by a new column": after("select id, v from t",
			"alter table t add fresh text; update t set fresh = email; alter table t drop email; alter table t rename fresh to email"),
		"it is replaced, or swaps its name, behind a removed column": func(d *database) {
			d.sql("create table t (id int primary key, gone int, v text, email text); alter table t drop gone",
				"insert into t values (1, 'v', 'ann@example.com'); create publication lake for table t")
			d.read("drop: email, set: {compression: none}")
			d.Sync("")
			for _, migration := range [][]string{
				{swap, "update t set id = 2", swap},
				{"alter table t rename email to old; alter table t add email text; update t set email = old; alter table t drop old"},
			} {
				d.sql(migration...)
				_, _ = d.Try(d.Context(), pipeline.Env{})
				d.matches("t", "select id, v from t")
				d.lacksAddress()
			}
		},
		"it had the name of a later column": func(d *database) {
			d.sql(withAddress + "create publication lake for table t")
			d.read("drop: email, set: {compression: none}")
			d.Sync("")
			d.sql("alter table t rename email to contact", "update t set v = 'w'", "alter table t drop contact; alter table t add contact text")
			_, _ = d.Try(d.Context(), pipeline.Env{})
			d.matches("t", "select * from t")
			d.lacksAddress()
		},
		"its table is renamed": func(d *database) {
			d.sql(withAddress + "create publication lake for all tables")
			d.readWithAndWithoutDrop("")
			d.Sync("")
			d.sql("alter table t rename to old; create table t (like old including all)")
			for range 2 { // the second time, no cursor has the table any more
				d.fails(pipeline.Env{}, `public.old was read as public.t with the column "email"`)
			}
			d.readWithAndWithoutDrop("{table: old, drop: email},")
			d.Sync("")
			d.matches("old", "select id, v from old")
			d.lacksAddress()

			d.readWithAndWithoutDrop("{table: old},")
			d.SyncWith(pipeline.Env{Resync: "public.old"}, "")
			d.cycle("old", 0)
		},
		"its partition is detached": func(d *database) {
			d.sql(withAddressInPartition + "create publication lake for all tables")
			d.readWithAndWithoutDrop("")
			d.Sync("")
			d.sql("alter table t detach partition t1")
			d.fails(pipeline.Env{}, `public.t1 was read as public.t with the column "email"`)
			d.lacksAddress()
		},
		"it is renamed outside of the column list": func(d *database) {
			if d.isOld {
				d.begin() // Postgres 14 has no column lists
				return
			}
			d.sql(withAddress + "create publication lake for table t (id, v)")
			d.read("drop: email, set: {compression: none}")
			d.Sync("")
			d.sql("alter table t rename email to mail; alter table t add email text", "update t set v = 'w'")
			d.fails(pipeline.Env{}, `is now called "mail"`)
			d.sql("alter publication lake set table t")
			d.fails(pipeline.Env{}, `is now called "mail"`)
			d.lacksAddress()
		},
		"its table is renamed while it is outside of the column list": func(d *database) {
			if d.isOld {
				d.begin()
				return
			}
			d.sql(withAddress + "create publication lake for table t (id, v)")
			d.readWithAndWithoutDrop("")
			d.Sync("")
			d.sql("alter table t rename to old; create table t (like old including all); alter publication lake add table t")
			d.fails(pipeline.Env{}, `public.old was read as public.t with the column "email"`)
			d.sql("alter publication lake set table t, old")
			d.fails(pipeline.Env{}, `public.old was read as public.t with the column "email"`)
			d.lacksAddress()
		},
		"its table is renamed after a first cycle in which another has failed": func(d *database) {
			d.sql(withAddress + "create table u (id int primary key); insert into u values (1); create publication lake for all tables")
			d.readWithAndWithoutDrop("{table: u, drop: id},")
			d.fails(pipeline.Env{}, "a part of the key of public.u")
			d.sql("alter table t rename to old; create table t (like old including all)")
			d.readWithAndWithoutDrop("")
			d.fails(pipeline.Env{}, `public.old was read as public.t with the column "email"`)
			d.lacksAddress()
		},
		"its partition moves to another table": func(d *database) {
			d.sql(withAddressInPartition + "create table archive (like t including all) partition by range (id); create publication lake for all tables")
			d.readWithAndWithoutDrop("")
			d.Sync("")
			d.sql("alter table t detach partition t1; alter table archive attach partition t1 default")
			for range 2 {
				d.fails(pipeline.Env{}, `a partition of public.archive was read as public.t with the column "email"`)
			}
			d.readWithAndWithoutDrop("{table: archive, drop: email},")
			d.Sync("")
			d.matches("archive", "select id, v from archive")
			d.lacksAddress()
		},
		"it is renamed in a partition, and then removed": func(d *database) {
			d.sql(withAddressInPartition + "create publication lake for table t")
			d.read("drop: email, set: {compression: none}")
			d.Sync("")
			d.sql("alter table t rename email to old", "update t set v = 'w'", "alter table t drop old")
			d.Equal("the health", d.Sync("")[0].Health, "ok")
			d.matches("t", "select id, v from t")
			d.lacksAddress()
		},
	})
}

func TestADroppedColumnOfPostgresTakesNoOtherWithItUnnoticed(t *testing.T) {
	begin := func(d *database) {
		d.sql(withAddress + "create publication lake for table t")
		d.read("drop: email, set: {fold: first, compression: none}")
		d.Sync("")
	}
	const insertAndRename = "insert into t values (2, 'two'); alter table t rename v to w"
	// keepsAll checks that a migration leaves a row whole that was inserted just before it.
	keepsAll := func(email, migration string) func(*database) {
		return func(d *database) {
			d.sql("create table t (id int primary key, gone int, email text " + email + ", v text, w text); alter table t drop gone; create publication lake for table t")
			d.read("drop: email, set: {fold: first}")
			d.Sync("")
			d.sql("insert into t (id, v, w) values (1, 'V', 'W')", migration)
			d.Equal("the health", d.Sync("")[0].Health, "ok")
			d.Equal("the rows", d.values("t"), `[{"id":1,"v":"V","w":"W"}]`)
		}
	}
	const generated = "generated always as ('ann@') stored"
	eachRelease(t, map[string]func(*database){
		"another column is renamed":                   keepsAll("", "alter table t rename v to x"),
		"it is not published, and another is renamed": keepsAll(generated, "alter table t rename w to x"),
		"it becomes published, and another is renamed": func(d *database) {
			d.sql("create table t (id int primary key, email text " + generated + ", v text, w text); create publication lake for table t")
			d.read("drop: email, set: {fold: first}")
			d.Sync("")
			d.sql("insert into t (id, v, w) values (1, 'V', 'W')", "alter table t alter email drop expression; alter table t rename w to x")
			_, _ = d.Try(d.Context(), pipeline.Env{})
			d.Equal("the doubt", d.Latest("public.t").HasDoubt(manifest.DoubtLogGap), true)
		},
		"it is removed just after another has left the option": func(d *database) {
			d.sql(withAddress + "create publication lake for table t")
			d.read("drop: [email, v]")
			d.Sync("")
			d.read("drop: email")
			d.SyncWith(pipeline.Env{Resync: "public.t"}, "")
			d.sql("alter table t drop email")
			d.Sync("")
			d.matches("t", "select * from t")
		},
		"a column before it is replaced": func(d *database) {
			d.sql("create table t (id int primary key, v text, email text); create publication lake for table t")
			d.read("drop: email, set: {fold: first}")
			d.Sync("")
			d.sql("insert into t values (1, 'V', 'ann@')", "alter table t drop v; alter table t add v varchar(9)")
			d.Equal("the health", d.Sync("")[0].Health, "ok")
			d.Equal("the rows", d.values("t"), `[{"id":1,"v":"V"}]`)
		},
		"it becomes published": keepsAll(generated, "alter table t alter email drop expression"),
		"it was removed in an earlier cycle": func(d *database) {
			begin(d)
			d.sql("alter table t drop email")
			d.Sync("")
			d.sql(insertAndRename)
			d.Equal("the health", d.Sync("")[0].Health, "ok")
			d.Equal("the inserted value is there", strings.Contains(fmt.Sprint(d.values("t")), "two"), true)
		},
		"it is removed and added again": func(d *database) {
			begin(d)
			d.sql("insert into t values (2, 'ann@', 'two')", "alter table t drop email; alter table t add email text", "insert into t values (3, 'three', 'ann@')")
			d.Equal("the health", d.Sync("")[0].Health, "ok")
			d.matches("t", "select id, v from t")
			d.lacksAddress()
		},
		"it was removed in the same cycle": func(d *database) {
			begin(d)
			d.sql("alter table t drop email", insertAndRename)
			_, _ = d.Try(d.Context(), pipeline.Env{})
			d.Equal("the doubt", d.Latest("public.t").HasDoubt(manifest.DoubtLogGap), true)
		},
	})
}

func TestADroppedColumnOfPostgresIsKnownOnceAFailedCycleHasSeenIt(t *testing.T) {
	const options = "drop: email, set: {compression: none}"
	// begin adds the column again, and lets only a cycle see it whose options are refused.
	begin := func(d *database) {
		d.sql(withAddress + "create publication lake for table t")
		d.read(options)
		d.Sync("")
		d.sql("alter table t drop email")
		d.Sync("")
		d.sql("alter table t add email text")
		d.read("set: {compression: none}")
		d.fails(pipeline.Env{}, "does not match the sync file")
		d.read(options)
	}
	eachRelease(t, map[string]func(*database){
		"it is renamed, filled and removed": func(d *database) {
			begin(d)
			d.sql("alter table t rename email to mail", "update t set mail = 'ann@example.com'", "alter table t drop mail")
			_, _ = d.Try(d.Context(), pipeline.Env{})
			d.matches("t", "select * from t")
			d.lacksAddress()
		},
		"it is renamed, and the option is missing for a cycle": func(d *database) {
			begin(d)
			d.sql("update t set email = 'ann@example.com'", "alter table t rename email to mail")
			d.read("set: {compression: none}")
			_, _ = d.Try(d.Context(), pipeline.Env{})
			d.read(options)
			d.fails(pipeline.Env{}, `is now called "mail"`)
			d.lacksAddress()
		},
		"its table is renamed": func(d *database) {
			begin(d)
			d.sql("update t set email = 'ann@example.com'", "alter table t rename to old")
			d.read("set: {compression: none}")
			d.fails(pipeline.Env{}, `public.old was read as public.t with the column "email"`)
			d.lacksAddress()
		},
		"it swaps its name, and back": func(d *database) {
			const swap = "alter table t rename email to x; alter table t rename v to email; alter table t rename x to v"
			begin(d)
			d.sql("update t set email = 'ann@example.com'", swap, "update t set id = 2", swap)
			_, _ = d.Try(d.Context(), pipeline.Env{})
			d.matches("t", "select id, v from t")
			d.lacksAddress()
		},
		"the cycle has stopped because of an earlier column of that name": func(d *database) {
			d.sql(withAddress + "create publication lake for table t")
			d.read(options)
			d.Sync("")
			d.sql("alter table t rename email to old; alter table t add email text; update t set email = old")
			d.fails(pipeline.Env{}, `is now called "old"`)
			d.sql("alter table t drop old; alter table t rename email to mail")
			d.fails(pipeline.Env{}, `is now called "mail"`)
			d.lacksAddress()
		},
		"the option is added while the table is empty": func(d *database) {
			d.sql("create table t (id int primary key, email text, v text); create publication lake for table t")
			d.read("set: {compression: none}")
			d.Sync("")
			d.read(options)
			d.Sync("")
			d.sql("alter table t rename email to mail; alter table t add email text", "insert into t values (1, 'ann@example.com')")
			d.fails(pipeline.Env{}, `is now called "mail"`)
			d.lacksAddress()
		},
		"it is renamed, and then the entry gets another topic": func(d *database) {
			d.sql(withAddress + "create publication lake for table t")
			d.read("table: t, " + options)
			d.Sync("")
			d.Sync("")
			d.sql("alter table t rename email to mail; alter table t add email text")
			d.read("table: t, topic: other, " + options)
			d.fails(pipeline.Env{}, `is now called "mail"`)
			d.lacksAddress()
		},
		"an older column gets the name, and is then renamed and removed": func(d *database) {
			d.sql("create table t (id int primary key, email text, fresh text); insert into t values (1); create publication lake for table t")
			d.read(options)
			d.Sync("")
			d.sql("alter table t drop email; alter table t rename fresh to email")
			d.read("set: {compression: none}")
			d.fails(pipeline.Env{}, "does not match the sync file")
			d.read(options)
			d.sql("alter table t rename email to old", "update t set old = 'ann@example.com'", "alter table t drop old")
			_, _ = d.Try(d.Context(), pipeline.Env{})
			d.matches("t", "select * from t")
			d.lacksAddress()
		},
		"its table is renamed after it has stopped": func(d *database) {
			d.sql(withAddress + "create publication lake for all tables")
			d.readWithAndWithoutDrop("")
			d.Sync("")
			d.sql("alter table t rename email to old; alter table t add email text; update t set email = old")
			d.fails(pipeline.Env{}, `is now called "old"`)
			d.sql("alter table t drop old; alter table t rename to u; create table t (like u including all)")
			d.fails(pipeline.Env{}, `public.u was read as public.t with the column "email"`)
			d.lacksAddress()
		},
		"the entry that stops a renamed table drops another column": func(d *database) {
			d.sql(withAddress + "create publication lake for all tables")
			d.readWithAndWithoutDrop("")
			d.Sync("")
			d.sql("alter table t rename to old; create table t (like old including all)")
			d.readWithAndWithoutDrop("{table: old, drop: v},")
			d.fails(pipeline.Env{}, `with the column "email"`)
			d.readWithAndWithoutDrop("{table: old, drop: email},")
			d.Sync("")
			d.matches("old", "select id, v from old")
		},
		"only one of two entries for its renamed table has the option": func(d *database) {
			d.sql(withAddress + "create publication lake for all tables")
			d.readWithAndWithoutDrop("")
			d.Sync("")
			d.sql("alter table t rename to u; create table t (like u including all)")
			d.readWithAndWithoutDrop("{table: u, drop: email}, {table: u, topic: raw},")
			for range 2 {
				d.fails(pipeline.Env{}, `public.u was read as public.t with the column "email"`)
			}
			d.lacksAddress()
		},
		"a new column of its name joins the key, and the table is renamed": func(d *database) {
			d.sql(withAddress + "create publication lake for all tables")
			d.readWithAndWithoutDrop("")
			d.Sync("")
			d.sql("alter table t drop email; alter table t add email text default 'ann@example.com'; alter table t drop constraint t_pkey, add primary key (id, email)")
			d.fails(pipeline.Env{}, "a part of the key")
			d.sql("alter table t rename to u; create table t (id int primary key)")
			d.fails(pipeline.Env{}, `public.u was read as public.t with the column "email"`)
			d.lacksAddress()
		},
		"another column is dropped while a second topic is stopped": func(d *database) {
			d.sql(withAddress + "create publication lake for all tables")
			d.readWithAndWithoutDrop("")
			d.Sync("")
			d.sql("alter table t rename to u; create table t (like u including all)")
			d.readWithAndWithoutDrop("{table: u, drop: [email, v]}, {table: u, topic: raw},")
			d.fails(pipeline.Env{}, `with the column "email"`)
			d.sql("alter table u rename to w; create table u (like w including all)")
			d.readWithAndWithoutDrop("{table: w, drop: email},")
			d.fails(pipeline.Env{}, `public.w was read as public.u with the column "v"`)
		},
		"a stopped topic stops no other, and its table gets its name back": func(d *database) {
			d.sql(withAddress + "create publication lake for all tables")
			d.readWithAndWithoutDrop("")
			d.Sync("")
			d.sql("alter table t rename to u; alter table u add phone text")
			d.readWithAndWithoutDrop("{table: u, drop: [email, phone]}, {table: u, topic: other, drop: email}, {table: u, topic: raw},")
			for range 2 {
				d.fails(pipeline.Env{}, `with the column "email"`)
			}
			d.matches("u", "select id, v from u")
			d.Equal("the rows of the other topic", d.Latest("other").CompactedTotals().Live, 1)
			d.sql("alter table u rename to t")
			d.readWithAndWithoutDrop("")
			d.fails(pipeline.Env{}, `public.t was read as public.u with the column "phone"`)
		},
		"a key column was in the option by mistake": func(d *database) {
			d.sql(withAddressInPartition + "create publication lake for all tables")
			d.read("")
			d.Sync("")
			d.read("drop: id")
			d.fails(pipeline.Env{}, "a part of the key")
			d.read("")
			d.sql("alter table t detach partition t1")
			d.Sync("")
			d.matches("t1", "select * from t1")
		},
		"the record of the slot was lost": func(d *database) {
			d.sql(withAddress + "create publication lake for all tables")
			d.readWithAndWithoutDrop("")
			d.Sync("")
			d.Replace("slots/", nil)
			d.Sync("")
			d.sql("alter table t rename to old; create table t (like old including all)")
			d.fails(pipeline.Env{}, `public.old was read as public.t with the column "email"`)
			d.lacksAddress()
		},
		"its partition is made while the table is stopped": func(d *database) {
			d.sql(withAddressInPartition + "create publication lake for all tables")
			d.readWithAndWithoutDrop("")
			d.Sync("")
			d.sql("alter table t rename email to mail; alter table t add email text; create table t2 partition of t default",
				"insert into t values (11, 'ann@example.com')")
			d.fails(pipeline.Env{}, `is now called "mail"`)
			d.sql("alter table t detach partition t2")
			d.fails(pipeline.Env{}, `public.t2 was read as public.t with the column "mail"`)
			d.lacksAddress()
		},
		"a resync has taken it out of the option": func(d *database) {
			d.sql(withAddress + "create publication lake for table t")
			d.read("drop: [email, v]")
			d.Sync("")
			d.read("drop: v")
			d.SyncWith(pipeline.Env{Resync: "public.t"}, "")
			d.sql("alter table t rename email to mail; alter table t add email text")
			d.read("drop: [email, v]")
			d.SyncWith(pipeline.Env{Resync: "public.t"}, "")
			d.matches("t", "select id, mail from t")
		},
	})
}
