package postgres

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

// binaryColumns have a type, SQL for a usual value, and odd values.
var binaryColumns = [][3]string{
	{"boolean", "random() < 0.5", "t"},
	{"smallint", "random() * 60000 - 30000", "-32768,32767"},
	{"integer", "(random() - 0.5) * 2 ^ (random() * 31)", "-2147483648,2147483647"},
	{"bigint", "(random() - 0.5) * 2 ^ (random() * 63)", "-9223372036854775808,9223372036854775807"},
	{"real", "(random() - 0.5) * 10 ^ (random() * 24 - 12)", "NaN,Infinity,-Infinity,-0,1e-45,3.4e38,16777216,33554448,999999.94,2097152.25,0.0001"},
	{"double precision", "(random() - 0.5) * 10 ^ (random() * 40 - 15)", "NaN,Infinity,-Infinity,-0,5e-324,1e23,1e21,1e15,562949953421312.25,562949953421312.75,1e-6,1e-7"},
	{"double precision", "round((random() * 1000)::numeric, (random() * 7)::int)", "0"},
	{"double precision", "floor(random() * 2 ^ 52) / 2 ^ floor(random() * 12)", "0"},
	{"numeric", "round(((random() - 0.5) * 10 ^ (random() * 30 - 8))::numeric, (random() * 22)::int)", "NaN,Infinity,-Infinity,0,0.000,-0.00001,1e30,1e-30,10000,9999.9999,-9223372036854775808"},
	{"numeric(12,2)", "(random() - 0.5) * 10 ^ (random() * 9)", "NaN,0,-0.01,10000"},
	{"price", "random() * 100", "0"},
	{"date", "date '2000-01-01' + ((random() - 0.5) * 10 ^ (random() * 6))::int", "infinity,-infinity,0001-01-01,0001-12-31 BC,4713-01-01 BC,9999-12-31,10000-01-01,5874897-12-31"},
	{"timestamp", "timestamp '2000-01-01' + (random() - 0.5) * 10 ^ (random() * 11) * interval '1s'", "infinity,-infinity,0001-01-01,0001-12-31 23:59:59.999999 BC,9999-12-31 23:59:59.999999,10000-01-01,294276-12-31 23:59:59.5"},
	{"timestamptz", "date_trunc('milliseconds', timestamptz '1970-01-01Z' + (random() - 0.5) * 10 ^ (random() * 11) * interval '1s')", "infinity,-infinity,0001-01-01 00:00Z,0001-01-01 00:00+01,4713-01-01 00:00Z BC,10000-01-01 00:00Z"},
	{"uuid", "md5(random()::text)", "00000000-0000-0000-0000-000000000000,ffffffff-ffff-ffff-ffff-ffffffffffff"},
	{"bytea", "decode(left(md5(random()::text), 2 * (random() * 16)::int), 'hex')", "a"},
	{"text", "chr(1 + (random() * 130)::int) || repeat('é', (random() * 20)::int) || chr(8232 * (random() * 1)::int + 1)", `""`},
	{"jsonb", `jsonb_build_object('a', random())`, "1"},
	{"integer[]", "array[(random() * 9)::int, null]", "null"},
	{"time", "time '00:00' + random() * interval '1 day'", "24:00"},
	{"money", "(random() * 100)::numeric", "-1"},
}

// A snapshot has binary values, and makes batches of most rows. Changes are text, and are added one by one.
func TestACopyGivesRowsTheValuesOfTheirChanges(t *testing.T) {
	t.Parallel()
	server := peers.StartPostgres(t)
	rows := tier.Depth(t, 5000, 100_000)
	var definitions, values, names []string
	for i, c := range binaryColumns {
		odd := fmt.Sprintf("'{%s}'::text[]", c[2])
		definitions, names = append(definitions, fmt.Sprint("c", i, " ", c[0])), append(names, fmt.Sprint("c", i))
		values = append(values, fmt.Sprintf("case when random() < 0.03 then null when random() < 0.03 then (%s)[1 + floor(random() * cardinality(%[1]s))]::%s else (%s)::%[2]s end", odd, c[0], c[1]))
	}
	for _, layout := range []string{"layout=columns", "layout=rows"} {
		t.Run(layout, func(t *testing.T) {
			h := &hurried{T: t, db: server.Create(t), env: source.Env{Store: new(mem.Store)}}
			var err error
			h.topic, err = manifest.Create(context.Background(), h.env.Store, manifest.NewTopic{Name: "t", Set: []string{layout, "batch_bytes=64KiB"}}, h.env.Topics)
			h.must(err)
			h.db.Query(fmt.Sprintf(`create domain price as numeric(8,3); create table t (id int primary key, %s); create publication lake for all tables;
				select setseed(0.62); insert into t select g, %s from generate_series(1, %d) g`, strings.Join(definitions, ", "), strings.Join(values, ", "), rows))
			h.cycle("")
			h.db.Query(fmt.Sprintf("insert into t select -id, %s from t", strings.Join(names, ", ")))
			h.cycle("")

			stored := make(map[string]string)
			for m, err := range source.Read(t.Context(), h.topic, readerlib.Options{}) {
				h.must(err)
				stored[string(m.Key)] = strings.TrimPrefix(string(m.Value), `{"id":`+string(m.Key))
			}
			for id := 1; id <= rows; id++ {
				if copied, streamed := stored[fmt.Sprint(id)], stored[fmt.Sprint(-id)]; copied != streamed || copied == "" {
					t.Fatalf("row %d was copied as\n%s\nand streamed as\n%s", id, copied, streamed)
				}
			}
		})
	}
}

func TestACopyOfATableWithoutAKeyTakesEmptyRows(t *testing.T) {
	t.Parallel()
	h := &hurried{T: t, db: peers.StartPostgres(t).Create(t), env: source.Env{Store: new(mem.Store)}}
	var err error
	h.topic, err = manifest.Create(context.Background(), h.env.Store, manifest.NewTopic{Name: "t"}, h.env.Topics)
	h.must(err)
	const rows = 3 * database.LeastBatchRows
	h.db.Query(fmt.Sprintf(`create table t (a text, b int); alter table t replica identity full; create publication lake for all tables;
		insert into t select case when g %% 2 = 0 then '' end from generate_series(1, %d) g`, rows))
	h.cycle("")
	count := 0
	for _, err := range source.Read(t.Context(), h.topic, readerlib.Options{}) {
		h.must(err)
		count++
	}
	if count != rows {
		t.Errorf("the topic has %d rows, want %d", count, rows)
	}
}

// A compaction keeps such a segment as it is. Without pages, it would have to store a second index.
func TestTheSegmentsOfACopyHaveTheirPages(t *testing.T) {
	t.Parallel()
	h := &hurried{T: t, db: peers.StartPostgres(t).Create(t), env: source.Env{Store: new(mem.Store)}}
	var err error
	h.topic, err = manifest.Create(t.Context(), h.env.Store, manifest.NewTopic{Name: "t", Set: []string{"batch_bytes=64KiB"}}, h.env.Topics)
	h.must(err)
	h.db.Query("create table t (id int primary key); create publication lake for all tables; insert into t select generate_series(1, 20000)")
	h.cycle("")
	m, err := h.topic.Latest(t.Context())
	h.must(err)
	var rowsWithPages int64
	for s, err := range m.Originals(t.Context(), manifest.All) {
		h.must(err)
		if !s.Info.Index.HasNoPages {
			rowsWithPages += s.Info.Counts.Rows()
		}
	}
	if rowsWithPages < 20000 {
		t.Errorf("only %d rows are in segments with pages", rowsWithPages)
	}
}
