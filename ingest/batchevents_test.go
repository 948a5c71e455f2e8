package ingest_test

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/ledgerfold/ledgerfold/ingest/format"
)

// drawEvents returns so many lines of change events, whose rows have the columns id, n and at. One in oddEach is unusual.
func drawEvents(r *rand.Rand, s *format.Settings, oddEach, count int) (text []byte) {
	isOdd := func() bool { return r.IntN(oddEach) == 0 }
	// orOdd returns the usual JSON of a member, and seldom another one.
	orOdd := func(usual any, odd ...string) string {
		if isOdd() {
			return pickOf(r, odd...)
		}
		return fmt.Sprint(usual)
	}
	hasKeys, idFormat, hasTwoKeys := s.Key == "" || r.IntN(2) == 0, pickOf(r, "%d", `"k%d"`, `"é\"%d"`), r.IntN(3) == 0
	connector, finer := pickOf(r, "postgresql", "postgresql", "mysql"), r.IntN(3)
	hasBefore, hasNulls, snapshotRows := r.IntN(2) == 0, hasKeys && r.IntN(2) == 0 && !s.IsForEventTable, r.IntN(2)*r.IntN(count/8+1)
	for i := range count {
		id, n := orOdd(fmt.Sprintf(idFormat, r.IntN(200)), "null", "1.50", `"\u0041"`, "12345678901234567890", "true", "[1]"), r.IntN(20)
		key := fmt.Sprintf(`{"id":%s}`, id)
		if hasTwoKeys {
			key = fmt.Sprintf(`{"n":%d,"id":%s}`, n, id)
		}
		row := func(id string) string {
			return fmt.Sprintf(`{"id":%s,"n":%d,"at":"2026-01-02T03:%02d:00.25Z","list":%s,"c0":%s,"c1":%s}`, id, n, r.IntN(60),
				orOdd(`[{"a":1,"b":2}]`, `[{"a":1,"a":2}]`, `[ {"a": 1} ]`, `["\ud800"]`, "[NaN]"), pickOf(r, "null", "null", "null", "1.5"),
				orOdd(pickOf(r, `"new"`, `"paid"`), `"__debezium_unavailable_value"`, `"__debezium_unavailable_valu\u0065"`, `{"m":1,"k":[2]}`, "NaN"))
		}
		op, snapshot := orOdd(pickOf(r, "c", "u", "u", "u", "d"), "t", "m", "r", "x"), orOdd(`"false"`, "null", "false", `"incremental"`, `"last"`)
		if i < snapshotRows {
			op, snapshot = "r", []string{`"first"`, `"true"`, `"last"`}[min(i, 1)+(i+1)/snapshotRows*min(i, 1)]
		}
		millis := 1_767_323_000_000 + int64(i)
		number := func(n int64) string { return orOdd(n, "null", "0", "-5", `"7"`, "1.0", "1e3") }

		var value string
		if s.Unwrapped {
			value = fmt.Sprintf(`%s,"__deleted":"%v","__op":%q,"__source_ts_ms":%s,"__ts_ms":%s,"__lsn":%s,"__table":%s}`,
				strings.TrimSuffix(row(id), "}"), op == "d", op, number(millis), number(millis+5), number(1000+int64(i)), orOdd(`"t"`, `"u"`, "null"))
		} else {
			before, after := "null", orOdd(row(id), "null", `"{\"id\":1}"`, "{}")
			if op == "d" || (op == "u" && hasBefore) {
				before = row(orOdd(id, "4711"))
			}
			if op == "d" {
				after = "null"
			}
			times := []string{"", `,"ts_us":` + number(millis*1000+7), `,"ts_us":` + number(millis*1000+7) + `,"ts_ns":` + number(millis*1e6+7123)}[finer]
			place := `"lsn"`
			if connector == "mysql" {
				place = `"file":` + orOdd(fmt.Sprintf(`"bin.%06d"`, 1+i/600), "null", `"bin"`, "7") + `,"pos"`
			}
			value = fmt.Sprintf(`{"before":%s,"after":%s,"source":{"connector":%q,"name":"s","ts_ms":%s%s,"snapshot":%s,"db":"d","table":%s,%s:%s},"op":%q,"ts_ms":%s}`,
				before, after, connector, number(millis), times, snapshot, orOdd(`"t"`, `"u"`, "null"),
				place, number(1000+int64(i/2)), op, number(millis+5))
		}
		value = orOdd(value, `{"ts_ms":1}`, "null", `{"schema":null,"payload":`+value+"}")
		if !hasKeys {
			text = append(text, value+"\n"...)
			continue
		}
		key = orOdd(key, "null", `"default"`, "17", `{"other":1}`, `{"schema":null,"payload":`+key+"}")
		text = fmt.Appendf(text, `{"key":%s,"value":%s}`+"\n", key, value)
		if op == "d" && hasNulls {
			text = fmt.Appendf(text, `{"key":%s,"value":null}`+"\n", key)
		}
	}
	return text
}

// withOddEvents puts an event that is read alone behind one in each so many lines of drawEvents, and returns how many these are.
func withOddEvents(r *rand.Rand, lines []byte, each int) (text []byte, count int) {
	for line := range bytes.Lines(lines) {
		text = append(text, line...)
		isUpdate := bytes.Contains(line, []byte(`op":"u"`))
		if !isUpdate || r.IntN(each) > 0 {
			continue
		}
		count++
		if r.IntN(3) == 0 && !bytes.Contains(line, []byte("__op")) {
			text = append(text, `{"key":{"serverName":"s"},"value":{"ts_ms":1}}`+"\n"...)
			continue
		}
		last := bytes.LastIndex(line, []byte(`"c1":"`)) + len(`"c1":"`)
		end := last + bytes.IndexByte(line[last:], '"')
		text = fmt.Appendf(text, "%s%s%s", line[:last], pickOf(r, "__debezium_unavailable_value", `__debezium_unavailable_valu\u0065`), line[end:])
	}
	return text, count
}

// drawOrdinary returns a file for a case, none of whose rows is odd.
func drawOrdinary(r *rand.Rand, c *batchCase, count int) []byte {
	s := c.format
	if s.Name == format.Debezium {
		s.IsForEventTable = slices.Contains(c.topic, "fold=all")
		return drawEvents(r, &s, math.MaxInt, count)
	}
	fields := []arrow.Field{
		{Name: "id", Type: pickOf[arrow.DataType](r, arrow.BinaryTypes.String, arrow.PrimitiveTypes.Int64)},
		{Name: "n", Type: arrow.PrimitiveTypes.Int64},
		{Name: "at", Type: &arrow.TimestampType{Unit: arrow.Microsecond, TimeZone: "UTC"}},
		{Name: "c0", Type: arrow.BinaryTypes.String, Nullable: true},
		{Name: "c1", Type: arrow.BinaryTypes.String},
	}
	csv, json := []byte("id;n;at;c0;c1\n"), []byte(nil)
	for i, id := range r.Perm(count) {
		n, at, amount, state := r.IntN(20), fmt.Sprintf("2026-01-02T03:%02d:00.000%03dZ", r.IntN(60), i%1000), "", pickOf(r, "new", "paid")
		if i%4 == 0 {
			amount = fmt.Sprintf("%d,5", r.IntN(100))
		}
		csv = fmt.Appendf(csv, "%d;%d;%s;%s;%s\n", id, n, at, cmp.Or(amount, strings.Join(s.NullText, "")), state)
		key := fmt.Sprint(id)
		if fields[0].Type.ID() == arrow.STRING {
			key = strconv.Quote(key)
		}
		json = fmt.Appendf(json, `{"id":%s,"n":%d,"at":%q,"c0":%s,"c1":%q}`+"\n", key, n, at, strings.Replace(strconv.Quote(amount), `""`, "null", 1), state)
	}
	if s.Name == format.CSV {
		return csv
	}
	if s.Name == format.NDJSON {
		return json
	}
	table, _, err := array.RecordFromJSON(memory.DefaultAllocator, arrow.NewSchema(fields, nil), bytes.NewReader(json), array.WithMultipleDocs())
	if err != nil {
		panic(err)
	}
	if s.Name == format.Parquet {
		return parquetOf(r, table)
	}
	return arrowOf(table, 500)
}
