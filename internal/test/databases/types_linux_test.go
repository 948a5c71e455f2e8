package databases_test

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

// awkward has a type, and then pairs of SQL and the JSON that it must become.
var awkward = [][]string{
	{"tinyint(1)", "2", "2", "-128", "-128"},
	{"tinyint unsigned", "255", "255"},
	{"smallint unsigned", "65535", "65535"},
	{"mediumint", "-8388608", "-8388608"},
	{"mediumint unsigned", "16777215", "16777215"},
	{"int(8) unsigned zerofill", "42", "42", "4294967295", "4294967295"},
	{"bigint", "-9223372036854775808", "-9223372036854775808"},
	{"bigint unsigned", "18446744073709551615", "18446744073709551615"},
	{"bit(1)", "1", "1"},
	{"bit(12)", "4095", "4095"},
	{"bit(64)", "18446744073709551615", "18446744073709551615"},
	{"year", "2155", "2155", "0", "0"},
	{"decimal(10,2)", "-0.5", "-0.50", "0", "0.00", "12345678.9", "12345678.90"},
	{"decimal(9,9)", "0.000000001", "0.000000001"},
	{"decimal(8,2) zerofill", "1.5", "1.50"},
	{"decimal(65,30)", "-10000000000000000000000000000000001.5", "-10000000000000000000000000000000001.5" + strings.Repeat("0", 29)},
	{"float", "1234567.8", "1234567.8", "0.1", "0.1", "-0e0", "0"},
	{"float(7,2)", "1.1", "1.1"},
	{"double", "0.1e0 + 0.2e0", "0.30000000000000004", "1e300", "1e+300"},
	{"date", "'1000-01-01'", `"1000-01-01"`, "'0000-00-00'", `"0000-00-00"`, "'2026-00-10'", `"2026-00-10"`, "'2026-02-31'", `"2026-02-31"`},
	{"datetime", "'9999-12-31 23:59:59'", `"9999-12-31T23:59:59"`, "'0000-00-00'", `"0000-00-00 00:00:00"`, "'2026-02-31 01:02:03'", `"2026-02-31 01:02:03"`},
	{"datetime(6)", "'1969-01-02 03:04:00.12'", `"1969-01-02T03:04:00.12"`, "'2026-01-02 03:04:50'", `"2026-01-02T03:04:50"`},
	{"timestamp(3) null", "'2026-01-02 03:04:05.678'", `"2026-01-02T03:04:05.678Z"`, "0", `"0000-00-00 00:00:00.000"`},
	{"time", "'-838:59:59'", `"-838:59:59"`, "'1:02:03'", `"01:02:03"`},
	{"time(1)", "'-00:00:00.1'", `"-00:00:00.1"`, "'-01:00:01.9'", `"-01:00:01.9"`},
	{"time(4)", "'-100:00:00.0001'", `"-100:00:00.0001"`, "0", `"00:00:00.0000"`},
	{"time(6)", "'-00:00:01.000001'", `"-00:00:01.000001"`},
	{"char(5)", "'a  '", `"a"`, "''", `""`},
	{"char(100)", "'ü😀'", `"ü😀"`},
	{"varchar(300)", `'"a\\\n '`, `"\"a\\\n "`},
	{"longtext", "repeat('x', 70000)", `"` + strings.Repeat("x", 70000) + `"`},
	{"varchar(9) charset latin1", "'€ü'", `"€ü"`, "x'81'", "\"\u0081\""},
	{"char(4) charset utf16", "'😀 '", `"😀"`},
	{"text charset utf16le", "'a😀'", `"a😀"`},
	{"char(4) charset utf32", "'a😀'", `"a😀"`},
	{"char(4) charset ucs2", "'ü'", `"ü"`},
	{"varchar(9) charset gbk", "'a汉字'", `"a汉字"`},
	{"binary(4)", "x'6100'", `"YQAAAA=="`},
	{"varbinary(4)", "x'ff00'", `"/wA="`, "''", `""`},
	{"mediumblob", "x'00'", `"AA=="`},
	{"point", "point(1, 2)", `"AAAAAAEBAAAAAAAAAAAA8D8AAAAAAAAAQA=="`},
	{`enum('a', 'it''s', 'b\\c,d', 'ü') charset latin1`, "2", `"it's"`, "3", `"b\\c,d"`, "4", `"ü"`, "'none'", `""`},
	{"set('a', 'b', 'c')", "'c,a'", `"a,c"`, "''", `""`},
	{"int as (id + 1) virtual", "default", ""},
	{"int invisible", "7", "7"},
}

var onlyOfMySQL = [][]string{
	{
		"json", `'{"b": [1, 2.50, -3, 70000, 1e20, 1e23, 1e-7, 5.0, true, null], "a": "\\u00fc\\n<"}'`,
		`"{\"a\":\"ü\\n<\",\"b\":[1,2.5,-3,70000,100000000000000000000.0,1e+23,1e-07,5.0,true,null]}"`,
		"json_array(1.50, 18446744073709551615, -4294967296)", `"[1.50,18446744073709551615,-4294967296]"`,
		"json_array(date'2026-01-02', time'00:00:00', time'-1:02:03.4', timestamp'2026-01-02 03:04:05')",
		`"[\"2026-01-02\",\"00:00:00.000000\",\"-01:02:03.400000\",\"2026-01-02 03:04:05.000000\"]"`,
		"json_array(cast(repeat('x', 57) as binary), cast(repeat('x', 200) as binary), b'1')", "",
		"json_object('k', repeat('x', 70000), 'n', -70000)", `"{\"k\":\"` + strings.Repeat("x", 70000) + `\",\"n\":-70000}"`,
		`'"text"'`, `"\"text\""`, "'null'", `"null"`, "'{}'", `"{}"`,
	},
}

var onlyOfMariaDB = [][]string{
	{"json", `'{"b": 1}'`, `"{\"b\": 1}"`},
	{
		"uuid", "'123e4567-e89b-12d3-a456-426614170000'", `"123e4567-e89b-12d3-a456-426614170000"`,
		"'018f6b1e-0000-7000-8000-000000000000'", `"018f6b1e-0000-7000-8000-000000000000"`,
	},
	{"inet6", "'2001:db8::'", `"2001:db8::"`},
	{"inet4", "'10.0.0.0'", `"10.0.0.0"`},
	{"text unique", "null", "null"}, // it has a hidden column
}

// twice writes rows before the first cycle, and again with other ids after it. It returns what the scan and the log have made of each.
func (w *world) twice(columns []string, rows [][]string) (scanned, logged []map[string]json.RawMessage) {
	w.Helper()
	definition, names := "", ""
	for i, column := range columns {
		definition, names = fmt.Sprint(definition, ", c", i, " ", column), fmt.Sprint(names, ", c", i)
	}
	w.sql("set sql_mode = 'ALLOW_INVALID_DATES'", "create table t (id int primary key"+definition+")")
	for round := range 2 {
		var all []string
		for i, row := range rows {
			all = append(all, fmt.Sprint("(", round*len(rows)+i, ", ", strings.Join(row, ", "), ")"))
		}
		w.sql("insert into t (id" + names + ") values " + strings.Join(all, ", "))
		r := w.Sync("")[0]
		w.Equal("the repair, and whether there are batches", []any{r.Repair, r.Decoded.InBatches > 0}, []any{"", len(rows) > 1024})
	}
	for _, value := range w.values("t", readerlib.Latest) {
		var row map[string]json.RawMessage
		w.Must(json.Unmarshal([]byte(value), &row))
		scanned = append(scanned, row)
	}
	w.Audits("t", "source", "")
	return scanned[:len(rows)], scanned[len(rows):]
}

func TestAValueIsTheSameFromTheLogAndFromAScan(t *testing.T) {
	eachMySQL(t, func(t *testing.T, server *peers.MySQL) {
		t.Run("awkward values", func(t *testing.T) { onMySQL(t, server).hasAwkwardValues() })
		t.Run("random values", func(t *testing.T) { onMySQL(t, server).hasRandomValues() })
		t.Run("each character set", func(t *testing.T) { onMySQL(t, server).hasEachCharset() })
	}, "--default-time-zone=+05:30", "--sql-mode=ANSI_QUOTES,PAD_CHAR_TO_FULL_LENGTH")
}

func (w *world) hasAwkwardValues() {
	cases := slices.Concat(awkward, map[bool][][]string{false: onlyOfMySQL, true: onlyOfMariaDB}[w.isMariaDB()])
	var columns []string
	rows := make([][]string, 9)
	for _, c := range cases {
		columns = append(columns, c[0])
		for i := range rows {
			rows[i] = append(rows[i], append(slices.Clone(c), slices.Repeat([]string{"default"}, 20)...)[1+2*i])
		}
	}
	scanned, logged := w.twice(columns, rows)
	for at, c := range cases {
		for i, name := 0, fmt.Sprint("c", at); 2+2*i < len(c); i++ {
			fromScan, fromLog, want := string(scanned[i][name]), string(logged[i][name]), c[2+2*i]
			if (want != "" && (fromScan != want || fromLog != want)) || (fromScan != fromLog && c[1] != "default") {
				w.Errorf("%s %.60s is %.200s from a scan and %.200s from the log, want %.200s", c[0], c[1+2*i], fromScan, fromLog, want)
			}
		}
	}
}

func (w *world) hasRandomValues() {
	r := rand.New(rand.NewPCG(7, 1))
	digits := func(most int) string { return fmt.Sprintf("%019d%019d", r.Int64(), r.Int64())[38-r.IntN(most+1):] }
	sign := func() string { return []string{"", "-"}[r.IntN(2)] }
	double := func() string { return fmt.Sprintf("%s%s1.%se%d", sign(), digits(1), digits(17), r.IntN(50)-25) }
	var columns []string
	var makers []func() string
	add := func(column string, maker func() string) {
		columns, makers = append(columns, column), append(makers, maker)
	}
	for range 20 {
		whole, scale := r.IntN(35), r.IntN(31)
		add(fmt.Sprintf("decimal(%d,%d)", max(1, whole+scale), scale), func() string { return sign() + "0" + digits(whole) + "." + digits(scale) })
	}
	for scale := range 7 {
		clock := func(hours int) string {
			return fmt.Sprintf("%d:%d:%d.%s0", r.IntN(hours), r.IntN(2)*r.IntN(60), r.IntN(2)*r.IntN(60), digits(scale))
		}
		moment := func(from, years int) string {
			return fmt.Sprintf("'%04d-%d-%d %s'", from+r.IntN(years), 1+r.IntN(12), 1+r.IntN(28), clock(24))
		}
		add(fmt.Sprintf("time(%d)", scale), func() string { return "'" + sign() + clock(1+r.IntN(2)*837) + "'" })
		add(fmt.Sprintf("datetime(%d)", scale), func() string { return moment(1, 9999) })
		add(fmt.Sprintf("timestamp(%d) null", scale), func() string { return moment(1971, 66) })
	}
	add("float", double)
	add("double", double)
	add("double", func() string { return fmt.Sprintf("%s0%s.%se%d", sign(), digits(6), digits(6), -r.IntN(9)) })
	add("bigint", func() string { return sign() + "0" + digits(19) })
	add("varchar(40)", func() string { return []string{"null", `'\\"ü'`, "'" + digits(30) + "'"}[r.IntN(3)] })
	add("varbinary(40)", func() string { return "'" + digits(30) + "'" })
	if !w.isMariaDB() {
		add("json", func() string {
			return fmt.Sprintf("json_object('d', %s, 'whole', %s1%se0, 'i', %s1%s, 'n', %s0%s.%s0)", double(), sign(), digits(24), sign(), digits(18), sign(), digits(20), digits(20))
		})
	}
	rows := make([][]string, tier.Depth(w.T, 1100, 5000))
	for i := range rows {
		for _, maker := range makers {
			rows[i] = append(rows[i], maker())
		}
	}
	scanned, logged := w.twice(columns, rows)
	for i := range rows {
		for at, column := range columns {
			if name := fmt.Sprint("c", at); string(scanned[i][name]) != string(logged[i][name]) {
				w.Fatalf("%s %s is %s from a scan and %s from the log", column, rows[i][at], scanned[i][name], logged[i][name])
			}
		}
	}
}

// The server's own conversion is the oracle.
func (w *world) hasEachCharset() {
	var columns, row []string
	text := []rune(`az~\[ ü ß € Ж ω א ก ա 汉 字 漢 ｱ あ 한 ① 丂 ¥ 😀`)
	for c := rune(0xa0); c < 0x460; c++ {
		text = append(text, c)
	}
	for _, set := range w.query("select character_set_name as name from information_schema.character_sets where character_set_name <> 'binary'") {
		columns = append(columns, "text charset "+set["name"])
		row = append(row, fmt.Sprintf("convert(_utf8mb4 x'%s' using %s)", hex.EncodeToString([]byte(string(text))), set["name"]))
	}
	scanned, logged := w.twice(columns, [][]string{row})
	for name, want := range w.query("select * from t where id = 0")[0] {
		var fromScan string
		if name != "id" && (json.Unmarshal(scanned[0][name], &fromScan) != nil || fromScan != want || string(logged[0][name]) != string(scanned[0][name])) {
			w.Errorf("%s is %.80s from a scan and %.80s from the log, want %.80q", name, scanned[0][name], logged[0][name], want)
		}
	}
}
