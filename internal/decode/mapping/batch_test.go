package mapping_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/value/keyspell"
	"github.com/ledgerfold/ledgerfold/segments"
)

// reading is how a topic reads a file.
type reading struct {
	options
	firstKey string // the JSON key that has settled the spelling of the topic; "": that of the first row
}

// The row path is the definition, so it is the oracle here.
func TestBatchesHaveTheMessagesAndDigestsOfSingleRows(t *testing.T) {
	for name, o := range map[string]reading{
		"no key":           {},
		"a number":         {options: options{key: "id"}},
		"a text":           {options: options{key: "name"}},
		"two columns":      {options: options{key: "name,id"}},
		"event times":      {options: options{key: "id", eventTime: "at"}},
		"deletes":          {options: options{key: "id", deleteWhen: []string{"op=D"}}},
		"no delete column": {options: options{key: "id", deleteWhen: []string{"operation=D"}}},
		"another case":     {options: options{key: "id", deleteWhen: []string{"op=d"}}},
		"keys of Debezium": {options: options{key: "id"}, firstKey: `{"id":1}`},
	} {
		t.Run(name, func(t *testing.T) {
			for format, text := range randomFiles() {
				for sum := range record.SumKinds {
					want, _ := readMessages(t, text, o, sum, false)
					got, batches := readMessages(t, text, o, sum, true)
					if batches == 0 {
						t.Errorf("%s, checksum %d: no batch was made", format, sum)
					}
					for i := range min(len(got), len(want)) {
						if got[i] != want[i] {
							t.Fatalf("%s, checksum %d:\n got %s\nwant %s", format, sum, got[i], want[i])
						}
					}
					if len(got) != len(want) {
						t.Fatalf("%s, checksum %d: got %d lines, want %d", format, sum, len(got), len(want))
					}
				}
			}
		})
	}
}

// randomFiles returns the same rows in two formats. A few rows need a decision, or have a key in another spelling.
func randomFiles() map[string]string {
	random := rand.New(rand.NewPCG(1, 2))
	var json, csv strings.Builder
	csv.WriteString("id,name,op,at\n")
	for i := range 400 {
		id, name := fmt.Sprint(random.IntN(50)), fmt.Sprint("n", random.IntN(50))
		op, at := "UUD"[random.IntN(3)], 1772582400+random.Int64N(1000)
		switch i {
		case 60:
			id += ".0"
		case 120:
			id = "null"
		case 180:
			name = ""
		case 240, 380: // the first also changes what the topic knows of its unit
			at *= 1000
		}
		fmt.Fprintf(&json, `{"id":%s,"name":"%s","op":"%c","at":%d}`+"\n", id, name, op, at)
		fmt.Fprintf(&csv, "%s,\"%s\",%c,%d\n", strings.TrimSuffix(id, "null"), name, op, at)
	}
	return map[string]string{"JSON": json.String(), "CSV": csv.String()}
}

// readMessages describes each row of a file in a line, and then what the reader has reported.
func readMessages(t *testing.T, text string, o reading, sum record.SumKind, takesBatches bool) (lines []string, batches int) {
	t.Helper()
	in := openInput(t, text, o.rules(t), 0)
	key := keyspell.Key{IsOfRow: true, IsUntyped: text[0] != '{'}
	var speller keyspell.Speller
	if o.firstKey != "" {
		speller.Spell(keyspell.Key{Bytes: []byte(o.firstKey), IsJSON: true})
		key.Column = o.key
	}
	var settings *mapping.BatchSettings // nil until the first row has settled the spelling of keys
	for {
		if takesBatches && settings != nil {
			if b, _ := in.PeekBatch(settings); b != nil && b.Refusal() == "" {
				in.TakeBatch()
				b.Take()
				lines = append(lines, describeBatch(b)...)
				b.Release()
				batches++
				continue
			}
		}
		r := in.next(t)
		if r == nil {
			return slices.Concat(lines, in.warnings, in.doubts), batches
		}
		lines = append(lines, describeRow(r, &speller, key, sum))
		if settings == nil {
			settings = &mapping.BatchSettings{Batching: batching, Speller: &speller, Key: key, Sum: sum}
			settings.SkipsJSON = sum == record.SumOfMembers || sum == record.SumOfTimedMembers
		}
	}
}

func describeRow(r *mapping.Result, speller *keyspell.Speller, key keyspell.Key, sum record.SumKind) string {
	if r.Err != nil {
		return fmt.Sprintf("line %d: %v", r.Line, r.Err)
	}
	m := segments.Message{Value: r.Value, EventTime: r.EventTime}
	if r.Key != nil {
		key.Bytes, key.IsJSON = r.Key, r.IsKeyJSON
		m.Key, _ = speller.Spell(key)
	}

	// Checksums are made of the row as earlier releases have read it.
	former := r.Parts
	if r.HasFormer {
		former = r.Former
	}
	rec := &record.Record{Text: r.Text, WasBad: r.WasBad}
	rec.Messages = []segments.Message{{Key: former.Key, Value: former.Value, EventTime: former.EventTime, PublishTime: record.Untimed}}
	var digester record.Digester
	text := describeMessage(r.Line, &m, digester.InSum(sum, rec, digester.Digest(rec)))

	// A batch cannot tell its caller about such a row, so it must not have one.
	if isEmpty := r.Value != nil && len(r.Value) == 0; isEmpty || r.HasOtherUnit {
		text += ", which needs a decision"
	}
	return text
}

func describeBatch(b *mapping.Batch) (lines []string) {
	var values [][]byte
	b.Rows.EachValue(func(value []byte) { values = append(values, slices.Clone(value)) })
	for row := range b.Rows.Len() {
		var m segments.Message
		b.Rows.Header(row, &m)
		if m.Kind != segments.KindTombstone {
			m.Value, values = values[0], values[1:]
		}
		lines = append(lines, describeMessage(b.Lines[row], &m, b.Digests[row]))
	}
	return lines
}

func describeMessage(line int64, m *segments.Message, digest uint64) string {
	return fmt.Sprintf("line %d: key %q, value %q, delete %t, time %v, digest %x", line, m.Key, m.Value, m.Value == nil, m.EventTime, digest)
}
