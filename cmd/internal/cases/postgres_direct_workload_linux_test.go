package cases

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
)

// workload draws the statements of TestPostgresTablesSurviveKillsAndDDL. It never looks at the database.
type workload struct {
	random *rand.Rand
	tables []*busyTable
	names  int                      // how many columns were named so far
	deck   []func(*workload) string // the alterations that come next
}

// busyTable is a table of a workload. Its first column is id, which is unique if the table has a key.
type busyTable struct {
	shopTable
	ids       int    // the ids are below this number
	published string // the query for what is published; "": all of the table
	fixed     int    // so many columns at the beginning are never dropped, renamed or retyped
	hasLeft   bool   // the publication
}

const (
	busyIDs      = 90
	partitionIDs = busyIDs / 3
	bulkRows     = 12_000
)

// oneOf is an expression that chooses among values by n.
func oneOf(kind string, values ...string) string {
	return fmt.Sprintf("(array[%s]::%s[])[1 + n %% %d]", strings.Join(values, ", "), kind, len(values))
}

// columnsOfAllTypes has the extreme values of each type, and values whose text depends on settings.
func columnsOfAllTypes() [][3]string {
	columns := [][3]string{{"id", "int", "k"}}
	add := func(name, kind string, values ...string) {
		columns = append(columns, [3]string{name, kind, oneOf(kind, append(values, "null")...)})
	}
	add("small", "smallint", "-32768", "32767", "n % 100")
	add("medium", "int", "-2147483648", "2147483647", "n", "0")
	add("large", "bigint", "-9223372036854775808", "9223372036854775807", "9007199254740993")
	add("flag", "boolean", "true", "false")
	add("total", "numeric(12,2)", "'NaN'", "-9999999999.99", "n / 100.0", "0")
	add("wide", "numeric(38,10)", "9999999999999999999999999999.9999999999", "-0.0000000001")
	add("free", "numeric", "'NaN'", "'Infinity'", "'-Infinity'", "round(n / 7.0, n % 12)", "12345678901234567890", "1.500")
	add("single", "real", "'NaN'", "'Infinity'", "'-0'", "'3.4028235e38'", "'1e-45'", "n / 7.0")
	add("twice", "float8", "'NaN'", "'-Infinity'", "'-0'", "0.1::float8 + 0.2::float8", "'5e-324'", "'1.7976931348623157e308'", "n")
	add("day", "date", "'infinity'", "'-infinity'", "'0001-01-01'", "'1582-10-10'", "'2026-01-02'::date + n")
	add("clock", "time", "'24:00'", "'00:00'::time + n * interval '0.25 s'")
	add("zoned_clock", "timetz", "'03:04:05.678+05:30'")
	add("local", "timestamp", "'infinity'", "'-infinity'", "'1969-12-31 23:59:59.999999'", "'2026-03-29 02:30'")
	add("instant", "timestamptz", "'infinity'", "'-infinity'", "'1890-01-02 03:04+01'", "'2026-01-02 03:04+02'::timestamptz + n * interval '1.000001 s'")
	add("span", "interval", "'1 year -2 days 03:04:05.6'", "n * interval '1 s'")
	add("token", "uuid", "md5(n::text)")
	add("bytes", "bytea", `'\x'`, `'\x00ff5c27'`, "decode("+noise("200")+", 'hex')")
	add("words", "text", "''", "'null'", "'123'", `E'Zoë "\\\n\t😀 ' || n`, noise("150"))
	add("padded", "char(5)", "'ab'", "''")
	add("document", "json", `'{"b": 1.0,  "a": [1e400], "b": null}'`, "'null'", `'"text"'`, "'12'")
	add("binary_document", "jsonb", "jsonb_build_object('n', n / 8.0)", "'null'", "'[]'", "'true'")
	add("feeling", "mood", "'sad'", "'so, so'")
	add("cost", "price", "n / 100.0", "1")
	add("address", "inet", "'192.0.2.1'", "'2001:db8::/32'")
	add("bits", "varbit", "'0101'", "''")
	add("during", "tstzrange", "'[2026-01-02 03:04+02,)'", "'empty'")
	add("place", "point", "point(0.1::float8 + 0.2::float8, n)")
	add("couple", "pair", "row(n, 'a \"b\"')::pair")
	return append(columns, [][3]string{
		{"numbers", "int[]", "array(select nullif(hashint4(n + i), hashint4(n + 2)) from generate_series(1, n % 3 * 400) i)"},
		{"tags", "text[]", `array['a,b', null, 'NULL', '', '{"\}', n::text]`},
		{"shares", "float8[]", "array['NaN', n / 3.0::float8, null]"},
		{"amounts", "numeric(12,2)[]", "array[n / 100.0, null]"},
		{"instants", "timestamptz[]", "array['2026-01-02 03:04+02'::timestamptz + n * interval '1 s']"},
		{"blobs", "bytea[]", `array['\x00ff'::bytea, null, '\x']`},
		{"feelings", "mood[]", "array['so, so', 'sad']::mood[]"},
		{"tallies", "counts", "array[n, 2]"},
	}...)
}

// newWorkload returns a workload, and the statements that create its tables and the publications lake and rooted.
func newWorkload(random *rand.Rand, isOld bool) (*workload, string) {
	w := &workload{random: random}
	var sql strings.Builder
	sql.WriteString(`create type mood as enum ('sad', 'so, so'); create type pair as (a int, b text);
		create domain price as numeric(12,2); create domain counts as int[];`)
	create := func(name, key, options string, columns [][3]string) *busyTable {
		t := &busyTable{shopTable: shopTable{name, key, columns}, ids: busyIDs, fixed: len(columns)}
		w.tables = append(w.tables, t)
		if key != "" {
			key = ", primary key (" + key + ")"
		}
		fmt.Fprintf(&sql, "create table %s (%s%s) %s;", name, t.part("%[1]s %[2]s"), key, options)
		return t
	}
	usual := func() [][3]string {
		return [][3]string{{"id", "int", "k"}, {"shop", "int not null", "n % 5"}, {"v", "int", "n"}, {"notes", "text", noise("n % 2 * 150")}}
	}
	for _, name := range []string{"documents", "altered", "rekeyed", "visitor"} {
		create(name, "id", "", usual())
	}
	create("everything", "id", "", columnsOfAllTypes())
	create("keyless", "", "", [][3]string{{"id", "int", "k % 20"}, {"v", "int", "nullif(n % 3, 0)"}, {"notes", "text", "(select " + noise("n * 150") + " from (select n % 2 n) few)"}})
	sql.WriteString("alter table keyless replica identity full;")
	for _, name := range []string{"by_leaf", "by_root"} {
		create(name, "id", "partition by range (id)", usual())
		columns := "notes text, v int, id int not null, shop int not null" // in another order than those of the table
		if name == "by_root" && isOld {
			columns = "like by_root" // another order is refused, since it can crash Postgres 14
		}
		for i := range 3 {
			fmt.Fprintf(&sql, "create table %s_%d (%s); %s;", name, i, columns, attach(name, i))
		}
	}
	filtered := ""
	if !isOld { // filters came with 15
		create("listed", "id", "", usual()).published = "select id, v, notes from listed"
		create("filtered", "id", "", usual()).published = "select * from filtered where id % 3 <> 0"
		filtered = ", listed (id, v, notes), filtered where (id % 3 <> 0)"
	}
	for _, t := range w.tables {
		sql.WriteString(t.insertRange(0, t.ids*9/10, 77))
	}
	fmt.Fprintf(&sql, `create publication lake for table documents, altered, rekeyed, visitor, everything, keyless, by_leaf%s;
		create publication rooted for table by_root with (publish_via_partition_root)`, filtered)
	return w, sql.String()
}

// addBulk returns a new table whose copy takes a while, and the statements that create and publish it.
func (w *workload) addBulk(rows int) (*busyTable, string) {
	columns := [][3]string{{"id", "int", "k"}, {"v", "int", "n"}, {"notes", "text", noise("(n % 500 = 0 or k < 90)::int * 150")}}
	t := &busyTable{shopTable: shopTable{fmt.Sprint("bulk", rows), "id", columns}, ids: rows}
	w.tables = append(w.tables, t)
	return t, fmt.Sprintf("create table %s (%s, primary key (id)); %s alter publication lake add table %[1]s", t.name, t.part("%[1]s %[2]s"), t.insertRange(0, rows*9/10, 77))
}

// shrink deletes most rows of a large table, which makes later cycles and comparisons cheap.
func (t *busyTable) shrink() string {
	t.ids = 2000
	return fmt.Sprintf("delete from %s where id >= %d", t.name, t.ids)
}

func attach(table string, partition int) string {
	return fmt.Sprintf("alter table %s attach partition %[1]s_%d for values from (%d) to (%d)", table, partition, partition*partitionIDs, (partition+1)*partitionIDs)
}

// insertRange inserts the ids from first to before end that the table lacks.
func (t *busyTable) insertRange(first, end, n int) string {
	condition := "true"
	if t.key != "" {
		condition = fmt.Sprintf("k::text not in (select id::text from %s)", t.name)
	}
	return fmt.Sprintf("insert into %s (%s) select %s from (select k, k + %d n from generate_series(%d, %d) k) numbers where %s;",
		t.name, t.part("%[1]s"), t.part("%[3]s"), n, first, end-1, condition)
}

// pick returns one of the tables with some names.
func (w *workload) pick(names ...string) *busyTable {
	name := names[w.random.IntN(len(names))]
	return w.tables[slices.IndexFunc(w.tables, func(t *busyTable) bool { return t.name == name })]
}

// change returns an insert, an update or a delete. An update sets one column, so Postgres does not send the large values of the others.
func (w *workload) change(t *busyTable) string {
	id, n := w.random.IntN(t.ids), w.random.IntN(50_000)
	if w.random.IntN(2) == 0 {
		id %= busyIDs // rows of a large table change several times, too
	}
	rows := fmt.Sprintf("id = '%d'", id)
	if t.key == "" {
		rows = fmt.Sprintf("ctid in (select ctid from %s where id = %d limit %d)", t.name, id%20, 1+n%2) // not all of the equal rows
	}
	switch kind := w.random.IntN(20); {
	case kind < 5:
		return t.insertRange(id, min(id+2, t.ids), n)
	case kind < 8:
		return fmt.Sprintf("delete from %s where %s;", t.name, rows)
	case kind < 13 && t.key != "":
		return fmt.Sprintf("update %s set id = '%d' where %s and not exists (select from %[1]s where id = '%[2]d');", t.name, w.random.IntN(t.ids), rows)
	}
	column := t.columns[1+w.random.IntN(len(t.columns)-1)]
	return fmt.Sprintf("update %s set %s = %s from (select %d k, %d n) numbers where %s;", t.name, column[0], column[2], id, n, rows)
}

// transaction changes several tables. It may be rolled back, whole or in part.
func (w *workload) transaction() string {
	var sql strings.Builder
	for range 1 + w.random.IntN(6) {
		change := w.change(w.tables[w.random.IntN(len(w.tables))])
		if w.random.IntN(15) == 0 {
			change = "savepoint part;" + change + "rollback to part;"
		}
		sql.WriteString(change)
	}
	if w.random.IntN(8) == 0 {
		return "begin;" + sql.String() + "rollback"
	}
	return "begin;" + sql.String() + "commit"
}

// slowTransaction stays open while others commit. Its tables are never altered, so it can run at any time.
func (w *workload) slowTransaction() string {
	return "begin;" + w.change(w.pick("documents")) + "select pg_sleep(0.03);" + w.change(w.pick("documents", "everything")) + "commit"
}

// alteration returns the next statements of DDL. Each kind comes once before any comes again.
func (w *workload) alteration() string {
	if len(w.deck) == 0 {
		w.deck = slices.Clone(alterationKinds)
		w.random.Shuffle(len(w.deck), func(i, j int) { w.deck[i], w.deck[j] = w.deck[j], w.deck[i] })
	}
	next := w.deck[0]
	w.deck = w.deck[1:]
	return next(w)
}

var alterationKinds = []func(*workload) string{
	func(w *workload) string { return w.addColumn(w.alterable(), false) },
	func(w *workload) string { return w.addColumn(w.alterable(), true) },
	(*workload).dropColumn,
	(*workload).renameColumn,
	(*workload).retypeColumn,
	(*workload).changeKey,
	(*workload).retypeKey,
	(*workload).truncate,
	(*workload).leaveOrJoin,
	func(w *workload) string { return w.leaveOrJoin() + w.change(w.pick("visitor")) + w.leaveOrJoin() },
	func(w *workload) string { return w.truncatePartition(w.pick("by_leaf")) },
	func(w *workload) string { return w.truncatePartition(w.pick("by_root")) },
	func(w *workload) string { return w.detachOrAttach(w.pick("by_leaf")) },
	func(w *workload) string { return w.detachOrAttach(w.pick("by_root")) },
	func(w *workload) string {
		return "vacuum full " + w.pick("altered", "keyless", "by_leaf", "by_root").name
	},
}

// addedTypes has types of added columns, each with its value and a default.
var addedTypes = [][3]string{
	{"int", "n", "7"},
	{"bigint", "n * 1000000::bigint", "-1"},
	{"numeric(12,2)", "n / 100.0", "1.5"},
	{"numeric(20,4)", "n / 16.0", "random()"}, // which rewrites the table
	{"float8", "n / 3.0", "'NaN'"},
	{"boolean", "n % 2 = 0", "true"},
	{"varchar(40)", "'v' || n", "''"},
	{"text", noise("n % 2 * 150"), "'none'"},
	{"date", "'2026-01-02'::date + n", "'2000-01-01'"},
	{"timestamptz", "to_timestamp(n)", "now()"},
	{"int[]", "array[n]", "'{}'"},
}

// alterable returns a table whose columns may change. A detached partition must keep the columns of its table.
func (w *workload) alterable() *busyTable {
	t := w.pick("altered", "altered", "keyless", "by_leaf", "by_root")
	if t.ids < busyIDs {
		return w.pick("altered")
	}
	return t
}

func (w *workload) newName() string {
	w.names++
	return fmt.Sprint("c", w.names)
}

func (w *workload) addColumn(t *busyTable, hasDefault bool) string {
	name, kind := w.newName(), addedTypes[w.random.IntN(len(addedTypes))]
	t.columns = append(t.columns, [3]string{name, kind[0], kind[1]})
	if hasDefault {
		return fmt.Sprintf("alter table %s add %s %s default %s;", t.name, name, kind[0], kind[2])
	}
	return fmt.Sprintf("alter table %s add %s %s;", t.name, name, kind[0])
}

// addedColumn returns a table and the index of a column that may change. If there is none, sql adds one.
func (w *workload) addedColumn() (t *busyTable, at int, sql string) {
	t = w.alterable()
	if len(t.columns) == t.fixed {
		sql = w.addColumn(t, true) + w.change(t)
	}
	return t, t.fixed + w.random.IntN(len(t.columns)-t.fixed), sql
}

// dropColumn may add an empty column of the same name and type.
func (w *workload) dropColumn() string {
	t, at, sql := w.addedColumn()
	column := t.columns[at]
	t.columns = slices.Delete(t.columns, at, at+1)
	sql += fmt.Sprintf("alter table %s drop %s;", t.name, column[0])
	if w.random.IntN(3) == 0 {
		t.columns = append(t.columns, column)
		sql += fmt.Sprintf("alter table %s add %s %s;", t.name, column[0], column[1])
	}
	return sql
}

func (w *workload) renameColumn() string {
	t, at, sql := w.addedColumn()
	old := t.columns[at][0]
	t.columns[at][0] = w.newName()
	return sql + fmt.Sprintf("alter table %s rename %s to %s;", t.name, old, t.columns[at][0])
}

var numberInValue = regexp.MustCompile(`\bn\b`)

func (w *workload) retypeColumn() string {
	t, at, sql := w.addedColumn()
	name, kind := t.columns[at][0], addedTypes[w.random.IntN(len(addedTypes))]
	t.columns[at] = [3]string{name, kind[0], kind[1]}
	sql += fmt.Sprintf("alter table %s alter %s drop default, alter %[2]s type %s", t.name, name, kind[0])
	if kind[0] == "text" {
		return sql + ";"
	}
	return sql + " using " + numberInValue.ReplaceAllString(kind[1], "(id + length("+name+"::text))") + ";"
}

func (w *workload) changeKey() string {
	t := w.pick("rekeyed")
	others := slices.DeleteFunc([]string{"id", "id, shop", "v, id"}, func(key string) bool { return key == t.key })
	t.key = others[w.random.IntN(len(others))]
	return fmt.Sprintf("alter table rekeyed drop constraint rekeyed_pkey, add primary key (%s);", t.key)
}

func (w *workload) retypeKey() string {
	id := &w.pick("rekeyed").columns[0]
	id[1] = map[string]string{"int": "bigint", "bigint": "text", "text": "int"}[id[1]]
	return fmt.Sprintf("alter table rekeyed alter id type %s using id::%[1]s;", id[1])
}

// truncate empties two tables with one statement, and fills half of each again.
func (w *workload) truncate() string {
	a, b := w.pick("documents", "keyless", "altered"), w.pick("by_leaf", "by_root")
	return w.change(a) + fmt.Sprintf("truncate %s, %s;", a.name, b.name) + a.insertRange(0, a.ids/2, w.random.IntN(1000)) + b.insertRange(b.ids/2, b.ids, 1)
}

func (w *workload) truncatePartition(t *busyTable) string {
	return fmt.Sprintf("truncate %s_%d;", t.name, w.random.IntN(3))
}

// detachOrAttach moves the last partition, whose rows change while it is detached.
func (w *workload) detachOrAttach(t *busyTable) string {
	if t.ids == busyIDs {
		t.ids -= partitionIDs
		return fmt.Sprintf("alter table %s detach partition %[1]s_2; update %[1]s_2 set v = v + 1;", t.name)
	}
	t.ids = busyIDs
	sql := fmt.Sprintf("delete from %s_2 where id %% 7 = %d; %s;", t.name, w.random.IntN(7), attach(t.name, 2))
	if w.random.IntN(2) == 0 { // before a cycle can know the partition
		sql += t.insertRange(t.ids-partitionIDs, t.ids, 1) + fmt.Sprintf("truncate %s_2;", t.name)
	}
	return sql
}

func (w *workload) leaveOrJoin() string {
	t := w.pick("visitor")
	t.hasLeft = !t.hasLeft
	if t.hasLeft {
		return "alter publication lake drop table visitor;"
	}
	return "alter publication lake add table visitor;"
}
