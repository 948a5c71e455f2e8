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

// registry serves schemas by their ids from 1, apart from empty ones, and returns the option that names it. Any schema with "properties" is a JSON Schema.
func (w *world) registry(schemas ...string) string {
	server := httptest.NewServer(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		id, err := strconv.Atoi(path.Base(r.URL.Path))
		if err != nil || id < 1 || id > len(schemas) || schemas[id-1] == "" {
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

// avroAmongJSON has one producer that uses JSON Schema, and others with versions of an Avro schema. Each new version changes all rows
// before it. If the source assigns the positions, no row changes, and that is a doubt.
func avroAmongJSON(r *rand.Rand) input {
	const jsonID = 4
	schemas := append(slices.Clone(orderSchemas), `{"type":"object","properties":{"name":{"type":"string"}}}`)
	carrierKind := pick(r, "Kafka", "files", "one file", "positions")
	var records []record
	var lines []string
	for n := range 8 {
		id, name := pick(r, jsonID, jsonID, 1+r.IntN(3)), fmt.Sprint("n", n)
		value := map[int][]byte{
			1: framed(1, name), 2: framed(2, name, "USD"), 3: framed(3, name, "USD"), jsonID: fmt.Appendf(framed(jsonID), `{"name":%q}`, name),
		}[id]
		if r.IntN(5) == 0 {
			value = nil
		}
		key := fmt.Sprint("k", r.IntN(4))
		line := map[string]any{"key": key, "value": nil}
		if value != nil {
			line["value"] = string(value)
		}
		if carrierKind == "positions" {
			line["id"] = fmt.Sprint(n+1, ":0")
		}
		text, _ := json.Marshal(line)
		records, lines = append(records, record{[]byte(key), value}), append(lines, string(text))
	}
	in := input{steps: len(records), story: append(lines, carrierKind), isFaultless: carrierKind != "positions"}
	in.start = func(w *world) (string, func(from, to int)) {
		switch registry := w.registry(schemas...); carrierKind {
		case "Kafka":
			return inKafka(registry, records)(w)
		case "one file":
			return inOneFile(".ndjson", registry, linesOf("", lines))(w)
		default:
			return inFiles(".ndjson", registry, linesOf("", lines))(w)
		}
	}
	return in
}

type avroField struct {
	Name    string   `json:"name"`
	Type    string   `json:"type"`
	Aliases []string `json:"aliases,omitempty"`
	Default string   `json:"default,omitempty"`
}

// evolve returns the next version of some fields. It renames one or adds one, and may use a name again that an earlier field has had.
// It may also forget the aliases of a field.
func evolve(r *rand.Rand, fields []avroField) []avroField {
	name := pick(r, slices.DeleteFunc([]string{"a", "b", "c", "d", "e", "f", "g"}, func(name string) bool {
		return slices.ContainsFunc(fields, func(f avroField) bool { return f.Name == name })
	})...)
	fields = slices.Clone(fields)
	for i := range fields {
		fields[i].Aliases = slices.DeleteFunc(slices.Clone(fields[i].Aliases), func(alias string) bool { return alias == name })
	}
	if forgets := &fields[r.IntN(len(fields))]; r.IntN(2) == 0 {
		forgets.Aliases = nil
	}
	if r.IntN(2) == 0 {
		return append(fields, avroField{Name: name, Type: "string", Default: "no " + name})
	}
	f := &fields[r.IntN(len(fields))]
	f.Name, f.Aliases = name, append(f.Aliases, f.Name)
	return fields
}

// resolve returns the names and values of a row as some fields read them.
func resolve(row [][2]string, fields []avroField) [][2]string {
	row = slices.Clone(row)
	for _, f := range fields {
		at := slices.IndexFunc(row, func(cell [2]string) bool { return cell[0] == f.Name })
		if at < 0 {
			at = slices.IndexFunc(row, func(cell [2]string) bool { return slices.Contains(f.Aliases, cell[0]) })
		}
		if at >= 0 {
			row[at][0] = f.Name
		} else if f.Default != "" {
			row = append(row, [2]string{f.Name, f.Default})
		}
	}
	return row
}

// withoutDefaults returns some fields as they read a late record if they are not the newest.
func withoutDefaults(fields []avroField) []avroField {
	fields = slices.Clone(fields)
	for i := range fields {
		fields[i].Default = ""
	}
	return fields
}

// seemsOlder reports whether a later version counts as an older one that was registered late: the newest has all its fields, and has renamed
// some. That happens if a field gets a former name back, and the version with the rename in between has had no record.
func seemsOlder(later, newest []avroField) bool {
	var names, aliases []string
	var row [][2]string
	for _, f := range later {
		names, aliases, row = append(names, f.Name), append(aliases, f.Aliases...), append(row, [2]string{f.Name})
	}
	read := resolve(row, withoutDefaults(newest))
	lacksField := slices.ContainsFunc(read, func(cell [2]string) bool {
		return !slices.ContainsFunc(newest, func(f avroField) bool { return f.Name == cell[0] })
	})
	isRenamed := slices.ContainsFunc(newest, func(f avroField) bool { return !slices.Contains(names, f.Name) && slices.Contains(aliases, f.Name) })
	return !lacksField && !isRenamed && !slices.Equal(read, row)
}

// avroRenames has random versions of a schema. Each begins in its turn or is skipped, while a producer may still use any earlier one.
// A row follows the renames of each later version that has had its turn, whenever the row arrives.
func avroRenames(r *rand.Rand) input {
	versions := [][]avroField{{{Name: "a", Type: "string"}, {Name: "b", Type: "string"}}}
	var records []record
	stored := make(map[string][][2]string)
	turns := []int{1} // the ids of the versions that have been the newest
	for n := range 10 {
		id := len(versions)
		if id < 5 && n > 0 && r.IntN(2) == 0 {
			versions = append(versions, evolve(r, versions[id-1]))
			if id < 4 && r.IntN(3) == 0 {
				versions = append(versions, evolve(r, versions[id]))
			}
			id = len(versions)
		} else if id > 1 && r.IntN(3) == 0 {
			id = 1 + r.IntN(id-1)
		}
		newest := turns[len(turns)-1]
		if id > newest && !seemsOlder(versions[id-1], versions[newest-1]) {
			newest, turns = id, append(turns, id)
			for key, row := range stored {
				stored[key] = resolve(row, versions[id-1])
			}
		}
		var row [][2]string
		var values []any
		for i, f := range versions[id-1] {
			value := fmt.Sprint(n, ".", i)
			row, values = append(row, [2]string{f.Name, value}), append(values, value)
		}
		key := fmt.Sprint("k", r.IntN(6))
		records = append(records, record{[]byte(key), framed(id, values...)})
		for _, later := range turns {
			if id < later && later < newest {
				row = resolve(row, withoutDefaults(versions[later-1]))
			}
		}
		stored[key] = resolve(row, versions[newest-1])
	}
	var schemas, rows []string
	for _, fields := range versions {
		text, _ := json.Marshal(map[string]any{"type": "record", "name": "Row", "fields": fields})
		schemas = append(schemas, string(text))
	}
	for key, row := range stored {
		var members []string
		for _, cell := range row {
			members = append(members, fmt.Sprintf("%q:%q", cell[0], cell[1]))
		}
		rows = append(rows, key+"={"+strings.Join(members, ",")+"}")
	}
	slices.Sort(rows)
	return input{
		steps: len(records), story: slices.Concat(schemas, storyOf(records)),
		rows:  func(*world) []string { return rows },
		start: func(w *world) (string, func(from, to int)) { return inKafka(w.registry(schemas...), records)(w) },
	}
}
