package cuts_test

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strconv"
	"strings"
)

// orderSchemas are the versions of one record, by their ids from 1. The second adds a field with a default, and the third renames one.
var orderSchemas = []string{
	`{"type":"record","name":"Order","fields":[{"name":"name","type":"string"}]}`,
	`{"type":"record","name":"Order","fields":[{"name":"name","type":"string"},{"name":"currency","type":"string","default":"EUR"}]}`,
	`{"type":"record","name":"Order","fields":[{"name":"title","type":"string","aliases":["name"]},{"name":"currency","type":"string","default":"EUR"}]}`,
}

// registry serves schemas by their ids from 1, and returns the option that names it. Any schema with "properties" is a JSON Schema.
func (w *world) registry(schemas ...string) string {
	server := httptest.NewServer(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		id, err := strconv.Atoi(path.Base(r.URL.Path))
		if err != nil || id < 1 || id > len(schemas) {
			http.Error(out, `{"error_code":40403}`, http.StatusNotFound)
			return
		}
		answer := map[string]string{"schema": schemas[id-1]}
		if strings.Contains(schemas[id-1], `"properties"`) {
			answer["schemaType"] = "JSON"
		}
		_ = json.NewEncoder(out).Encode(answer)
	}))
	w.Cleanup(server.Close)
	return fmt.Sprintf(", registry: '%s'", server.URL)
}

// framed returns a value with the id of its schema, and with numbers and texts in Avro.
func framed(id int, fields ...any) []byte {
	value := binary.BigEndian.AppendUint32([]byte{0}, uint32(id))
	for _, field := range fields {
		if text, isText := field.(string); isText {
			value = append(binary.AppendVarint(value, int64(len(text))), text...)
		} else {
			value = binary.AppendVarint(value, int64(field.(int)))
		}
	}
	return value
}

// avroVersions has producers with different versions of a schema. Each row must be as the newest version reads it.
func avroVersions(r *rand.Rand) input {
	type order struct{ name, currency string }
	var records []record
	orders, newest, fold := make(map[string]order), 1, pick(r, "fold: last", "fold: partial")
	for n := range 8 {
		key, id, next := fmt.Sprint("k", r.IntN(4)), 1+r.IntN(min(3, 1+n/2)), order{fmt.Sprint("n", n), "EUR"}
		value := framed(id, next.name)
		if id > 1 {
			next.currency = "USD"
			value = framed(id, next.name, next.currency)
		} else if fold == "fold: partial" && newest > 1 {
			next.currency = orders[key].currency
		}
		for key, o := range orders { // a newer schema gives its default to the stored rows
			if id > newest && o.currency == "" {
				orders[key] = order{o.name, "EUR"}
			}
		}
		records, orders[key], newest = append(records, record{[]byte(key), value}), next, max(newest, id)
	}
	var rows []string
	for key, o := range orders {
		rows = append(rows, key+"="+strings.ReplaceAll([]string{
			fmt.Sprintf(`{"name":%q}`, o.name),
			fmt.Sprintf(`{"name":%q,"currency":%q}`, o.name, o.currency),
			fmt.Sprintf(`{"title":%q,"currency":%q}`, o.name, o.currency),
		}[newest-1], `,"currency":""`, ""))
	}
	slices.Sort(rows)
	return input{
		steps: len(records), story: storyOf(records), settings: []string{fold},
		rows:  func(*world) []string { return rows },
		start: func(w *world) (string, func(from, to int)) { return inKafka(w.registry(orderSchemas...), records)(w) },
	}
}
