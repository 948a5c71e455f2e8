package cuts_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/manifest"
)

// Producers can send records of several names to one topic. Each name has its own versions.

// versionsOfRecords returns the three orderSchemas under each of some names, so that the ids of the second name begin with 4.
func versionsOfRecords(names ...string) (schemas []string) {
	for _, name := range names {
		for _, schema := range orderSchemas {
			schemas = append(schemas, strings.Replace(schema, "Order", name, 1))
		}
	}
	return schemas
}

// avroRecords has three records with three versions each. A late record of an older version must be as the newest version of its own
// name reads it. The stored rows cannot follow a newer version, so that must be a doubt, except in an event table.
func avroRecords(r *rand.Rand) input {
	const names, versions = 3, 3
	var records []record
	var lines []string
	var newest [names]int
	stored, doubts := make(map[string]string), []manifest.DoubtKind{}
	carrierKind, mayGrow := pick(r, "Kafka", "files", "positions"), r.IntN(2) == 0
	for n, name := range append(r.Perm(names)[:2], r.Perm(2*names)...) {
		name %= names
		version := 1 + r.IntN(versions)
		if newest[name] > 0 && !mayGrow {
			version = min(version, newest[name])
		}
		if newest[name] > 0 && version > newest[name] {
			doubts = []manifest.DoubtKind{manifest.DoubtMixedSchemas}
		}
		newest[name] = max(newest[name], version)

		key, text, currency := fmt.Sprint("k", r.IntN(6)), fmt.Sprint("n", n), "EUR"
		value := framed(name*versions+version, text)
		if version > 1 {
			currency = "USD"
			value = framed(name*versions+version, text, currency)
		}
		stored[key] = []string{
			fmt.Sprintf(`{"name":%q}`, text), fmt.Sprintf(`{"name":%q,"currency":%q}`, text, currency), fmt.Sprintf(`{"title":%q,"currency":%q}`, text, currency),
		}[newest[name]-1]
		line := map[string]any{"key": key, "value": string(value)}
		if carrierKind == "positions" {
			line["id"] = fmt.Sprint(n+1, ":0")
		}
		encoded, _ := json.Marshal(line)
		records, lines = append(records, record{[]byte(key), value}), append(lines, string(encoded))
	}
	var rows []string
	for key, row := range stored {
		rows = append(rows, key+"="+row)
	}
	slices.Sort(rows)
	var settings []string
	if r.IntN(4) == 0 {
		settings, doubts, rows = []string{"fold: all"}, []manifest.DoubtKind{}, nil
	}
	return input{
		steps: len(records), story: append(lines, carrierKind), settings: settings, doubts: doubts,
		rows: func(*world) []string { return rows },
		start: func(w *world) (string, func(from, to int)) {
			registry := w.registry(versionsOfRecords("Order", "Refund", "Invoice")...)
			if carrierKind == "Kafka" {
				return inKafka(registry, records)(w)
			}
			return inFiles(".ndjson", registry, linesOf("", lines))(w)
		},
	}
}

func TestABackfillWhoseFirstRecordsChangeTheirSchemaEndsEarly(t *testing.T) {
	w := newWorld(t, "")
	w.reads("from: 's3://in/data/', set: {fold: all}" + w.registry(orderSchemas...))
	for file := range 4 {
		var text []byte
		for _, value := range [][]byte{framed(1, "A"), framed(2, "B", "USD")} {
			line, _ := json.Marshal(map[string]string{"key": "k", "value": string(value)})
			text = append(append(text, line...), '\n')
		}
		w.put(fmt.Sprintf("data/%d.ndjson", file), text)
	}
	w.Plan("t", 2) // it fails the test if it is refused
	w.backfill(2)
	log := w.outcome("").log
	w.Equal("the events", []any{len(log), log[0], log[2]}, []any{8, `k={"name":"A"}`, `k={"name":"A","currency":"EUR"}`})
}
