package drivers

import (
	"fmt"
	"strings"
	"testing"
)

// keyTypes has keys as Postgres 15 and Debezium 3.5 write them, and as other programs export them.
var keyTypes = []struct {
	typ     string
	events  []string
	exports map[string][]string // by the end of the file's name
}{
	{"bigint", []string{"1", "9007199254740993"}, map[string][]string{"csv": {"1", "9007199254740993"}, "0.csv": {"001", "9007199254740993"}, "json": {"1.0", `"9007199254740993"`}}},
	{"text", []string{`"12"`, `"007"`, `"1.0"`}, map[string][]string{"csv": {"12", "007", "1.0"}, "json": {`"12"`, `"007"`, `"1.0"`}}},
	{"boolean", []string{"true", "false"}, map[string][]string{"csv": {"t", "f"}, "1.csv": {"1", "0"}, "py.csv": {"True", "False"}, "json": {"true", "false"}}},
	{"numeric2", []string{`"AJY="`, `"BqQ="`, `"/so="`}, map[string][]string{"csv": {"1.50", "17.00", "-3.10"}, "json": {"1.5", "17.0", "-3.1"}, "9.json": {"1.500000000", "17", "-3.100"}}},
	{"numeric", []string{`{"scale":0,"value":"Ag=="}`, `{"scale":1,"value":"Dw=="}`, `{"scale":0,"value":"ZA=="}`}, map[string][]string{"csv": {"2.0", "1.50", "100"}, "json": {"2.0", "1.50", "100"}}},
	{"double", []string{"1.5", "17.0", "1.0E21", "1.0E-5"}, map[string][]string{"csv": {"1.5", "17", "1e+21", "1e-05"}, "json": {"1.5", "17", "1e+21", "0.00001"}}},
	{"real", []string{"17.0", "0.1", "1.0E10"}, map[string][]string{"csv": {"17", "0.1", "1e+10"}, "json": {"17.0", "0.10000000149011612", "10000000000.0"}}},
	{"date", []string{"20455", "-3590"}, map[string][]string{"csv": {"2026-01-02", "1960-03-04"}, "json": {`"2026-01-02T00:00:00.000"`, `"1960-03-04T00:00:00.000"`}}},
	{"time", []string{"11045000000", "11045120000"}, map[string][]string{"csv": {"03:04:05", "03:04:05.12"}, "json": {`"03:04:05.000000"`, `"03:04:05.120000"`}}},
	{"timestamp", []string{"1767323045000000", "1767323045120000"}, map[string][]string{
		"csv": {"2026-01-02 03:04:05", "2026-01-02 03:04:05.12"}, "json": {`"2026-01-02T03:04:05"`, `"2026-01-02T03:04:05.120000"`},
	}},
	{"timestamptz", []string{`"2026-07-02T03:04:05.123456Z"`, `"2026-01-02T03:04:05.000000Z"`, `"2026-01-02T03:04:05.120000Z"`}, map[string][]string{
		"csv":        {"2026-07-02 03:04:05.123456+00", "2026-01-02 03:04:05+00", "2026-01-02 03:04:05.12+00"},
		"berlin.csv": {"2026-07-02 05:04:05.123456+02", "2026-01-02 04:04:05+01", "2026-01-02 04:04:05.12+01"},
		"json":       {`"2026-07-02T03:04:05.123456+00:00"`, `"2026-01-02T03:04:05+00:00"`, `"2026-01-02T03:04:05.12+00:00"`},
	}},
	{"bytea", []string{`"AP8="`, `"YWJjZA=="`, `"YWJj"`}, map[string][]string{
		"csv": {`\x00ff`, `\x61626364`, `\x616263`}, "json": {`"\\x00ff"`, `"\\x61626364"`, `"\\x616263"`}, "64.csv": {"AP8=", "YWJjZA==", "YWJj"},
	}},
}

func TestARowHasTheSameKeyInAnExportAndInItsEvents(t *testing.T) {
	for _, c := range keyTypes {
		for name, values := range c.exports {
			for _, key := range []string{"id", "id,shop"} {
				table := dbTable{"t", "*id:" + c.typ + " " + map[string]string{"id,shop": "*"}[key] + "shop:int v:text"}
				export, events := "id,shop,v|", ""
				if strings.HasSuffix(name, "json") {
					export = ""
				}
				for i, value := range values {
					if strings.HasSuffix(name, "json") {
						export += fmt.Sprintf(`{"id":%s,"shop":7,"v":"export"}|`, value)
					} else {
						export += value + ",7,export|"
					}
					events += table.event("u", c.events[i]+` 7 "event"`)
				}
				for _, order := range []string{"export event export", "event export event"} {
					t.Run(fmt.Sprint(c.typ, "/", name, "/", key, "/", order), func(t *testing.T) {
						w := newWorld(t)
						for input := range strings.FieldsSeq(order) {
							if input == "export" {
								w.add(w.write("in."+name, export), "key="+key)
							} else {
								w.add(w.write("events", events), "format=debezium")
							}
							if state := w.state(); strings.Count(state, "v:") != len(values) || strings.Count(state, "v:"+input) != len(values) {
								t.Fatalf("after the %s: %s", input, state)
							}
						}
					})
				}
			}
		}
	}
}

func TestEventsWithoutSchemasMeetAnExportOrStop(t *testing.T) {
	for _, c := range []struct {
		cell, event string
		meets       bool
	}{
		{"t", "true", true},
		{"2026-01-02", "20455", true},
		{"2026-01-02 03:04:05.12", "1767323045120", true},
		{"2026-01-02 03:04:05.12", "1767323045120000", true},
		{"2026-01-02 03:04:05.12", "1767323045120000000", true},
		{"1970-01-02 00:00:00", "86400000", false}, // its unit is not known
		{"17.00", `"BqQ="`, false},
		{"1.5", `{"scale":1,"value":"Dw=="}`, false},
	} {
		w := newWorld(t)
		w.add(w.write("1.csv", "id,v|"+c.cell+",0|"), "key=id")
		w.write("2", dbTable{"t", "*id v"}.event("u", c.event+" 1"))
		if !c.meets {
			w.stops("send them with their schema", "2", "format=debezium")
			continue
		}
		w.add("2", "format=debezium")
		if state := w.state(); strings.Count(state, "v:") != 1 || !strings.Contains(state, "v:1") {
			t.Errorf("%+v: %s", c, state)
		}
	}
}

func TestAnExportWhoseKeysAreNotOfTheTypeOfItsEventsStops(t *testing.T) {
	w := newWorld(t)
	w.add(w.write("1.csv", "id,v|$1.50,0|"), "key=id")
	w.stops("", w.write("2", dbTable{"t", "*id:numeric2 v:int"}.events(`u "AJY=" 1`)), "format=debezium")
	w.has("$1.50={id:$1.50,v:0}")
}
