package cuts_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/ipc"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/ledgerfold/ledgerfold/segments/parquet"
)

// row is a change of a table. Its id is null in a bad record.
type row struct {
	id, op, note string
	n, at        int
}

func (r row) json() string {
	null := func(text string) string {
		if text == "" {
			return "null"
		}
		return `"` + text + `"`
	}
	return fmt.Sprintf(`{"id":%s,"op":%q,"note":%s,"n":%d,"at":%d}`, null(r.id), r.op, null(r.note), r.n, r.at)
}

func (r row) csv() string { return fmt.Sprintf("%s,%s,%s,%d,%d", r.id, r.op, r.note, r.n, r.at) }

// randomRows returns rows with their options. Some inputs are long enough for column batches.
func randomRows(r *rand.Rand, mayBeLong bool) (rows []row, perStep int, in input) {
	in.steps, perStep = 8, 1
	if mayBeLong && r.IntN(3) == 0 {
		in.steps, perStep = 4, 30
	}
	isLate, isBad := r.IntN(3) == 0, r.IntN(4) == 0
	for n := range in.steps * perStep {
		next := row{id: fmt.Sprint("k", r.IntN(3*perStep)), op: pick(r, "U", "U", "U", "D"), note: pick(r, "", "x", "y"), n: n, at: begin + 1000*n}
		if isLate && r.IntN(4) == 0 {
			next.at -= 500 + 1000*r.IntN(5)
		}
		if isBad && r.IntN(in.steps*perStep) == 0 {
			next.id = ""
		}
		rows = append(rows, next)
	}
	in.story, in.options = storyOf(rows), []string{"key: id"}
	in.settings = []string{pick(r, "fold: last", "order: event_time", "fold: partial", "fold: first", "fold: all")}
	for _, option := range []string{"delete-when: op=D", "event-time: at", "drop: note", "rejects: aside"} {
		if r.IntN(2) == 0 {
			in.options = append(in.options, option)
		}
	}
	return rows, perStep, in
}

func rowsOfFiles(r *rand.Rand) input {
	rows, perStep, in := randomRows(r, true)
	var json, csv []string
	for _, row := range rows {
		json, csv = append(json, row.json()), append(csv, row.csv())
	}
	bySteps := func(encode func(from, to int) []byte) func(from, to int) []byte {
		return func(from, to int) []byte { return encode(from*perStep, to*perStep) }
	}
	asJSON, asCSV := bySteps(linesOf("", json)), bySteps(linesOf("id,op,note,n,at\n", csv))
	in.start = pick(r,
		inFiles("ndjson", "", asJSON), inOneFile("ndjson", "", asJSON), inFiles("csv", "", asCSV), inOneFile("csv", "", asCSV),
		inFiles("parquet", "", bySteps(func(from, to int) []byte { return parquetOf(rowSchema, json[from:to]) })),
		inFiles("arrow", "", bySteps(func(from, to int) []byte { return arrowOf(rowSchema, json[from:to]) })),
	)
	return in
}

// valuesOfBrokers takes the keys from the values of records, and has nulls that delete.
func valuesOfBrokers(r *rand.Rand) input {
	rows, _, in := randomRows(r, false)
	records := make([]record, len(rows))
	for i, row := range rows {
		records[i] = record{[]byte(row.id), []byte(row.json())}
		if i > 0 && row.id != "" && r.IntN(5) == 0 {
			records[i].value = nil
		}
	}
	in.story, in.start = storyOf(records), pick(r, inKafka("", records), inPulsar("", records))
	return in
}

// pulsarPayloads has empty payloads, which the other values of the topic make deletes or values.
func pulsarPayloads(r *rand.Rand) input {
	values := pick(r, []string{"", `{"n":1}`}, []string{"", "text"}, []string{"", "", "text", "text", `{"n":1}`})
	records := make([]record, 6)
	for i := range records {
		records[i] = record{fmt.Append(nil, "k", r.IntN(3)), append([]byte{}, pick(r, values...)...)}
	}
	return input{steps: len(records), story: storyOf(records), start: inPulsar("", records)}
}

// messageLines has transactions, and producers that send messages again.
func messageLines(r *rand.Rand) input {
	var lines []string
	txn, isOpen := 0, false
	for n := 0; len(lines) < 10; n++ {
		message := fmt.Sprintf(`{"key":"k%d","value":%s,"producer":"p","sequence":%d`, r.IntN(3), pick(r, fmt.Sprintf(`{"n":%d}`, n), "null"), n)
		switch step := r.IntN(6); {
		case step == 0 && isOpen:
			lines = append(lines, fmt.Sprintf(`{"marker":%q,"txn":"1:%d"}`, pick(r, "commit", "abort"), txn))
			txn, isOpen = txn+1, false
		case step == 1 && len(lines) > 0:
			lines = append(lines, lines[len(lines)-1])
		case step <= 3:
			lines, isOpen = append(lines, fmt.Sprintf(`%s,"txn":"1:%d"}`, message, txn)), true
		default:
			lines = append(lines, message+"}")
		}
	}
	encode := linesOf("", lines)
	return input{steps: len(lines), story: storyOf(lines), start: pick(r, inFiles("ndjson", "", encode), inOneFile("ndjson", "", encode))}
}

var rowSchema = schemaOf("id", "op", "note", "#n", "#at")

// schemaOf returns columns of text, and of numbers for the names that begin with #.
func schemaOf(names ...string) *arrow.Schema {
	fields := make([]arrow.Field, len(names))
	for i, name := range names {
		fields[i] = arrow.Field{Name: name, Type: arrow.BinaryTypes.String, Nullable: true}
		if name[0] == '#' {
			fields[i].Name, fields[i].Type = name[1:], arrow.PrimitiveTypes.Int64
		}
	}
	return arrow.NewSchema(fields, nil)
}

func batchOf(schema *arrow.Schema, rows []string) arrow.RecordBatch {
	batch, _, err := array.RecordFromJSON(memory.DefaultAllocator, schema, strings.NewReader("["+strings.Join(rows, ",")+"]"))
	must(err)
	return batch
}

func parquetOf(schema *arrow.Schema, rows []string) []byte {
	var file bytes.Buffer
	w := parquet.NewTableWriter(&file, schema)
	must(w.Write(batchOf(schema, rows)))
	must(w.Close())
	return file.Bytes()
}

func arrowOf(schema *arrow.Schema, rows []string) []byte {
	var file bytes.Buffer
	w := ipc.NewWriter(&file, ipc.WithSchema(schema))
	must(w.Write(batchOf(schema, rows)))
	must(w.Close())
	return file.Bytes()
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}
