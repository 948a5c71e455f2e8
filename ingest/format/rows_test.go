package format_test

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"
	"testing"
	"testing/iotest"
	_ "time/tzdata"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/segments"
)

// outcome is all that reading an input gives.
type outcome struct {
	messages, former []string // as "key value"
	lines            []int64
	said             []string // errors
	warned           []string
	isCut, unended   bool
	spelling         string
}

func shown(messages []segments.Message) (list []string) {
	for _, m := range messages {
		text := fmt.Sprintf("%s %s", m.Key, m.Value)
		if m.Value == nil {
			text += "deleted"
		}
		if m.EventTime.Valid {
			text += " " + m.EventTime.V.Time().Format("2006-01-02T15:04:05.999")
		}
		list = append(list, text)
	}
	return list
}

// readFrom reads an input to its end, also after bad records.
func readFrom(t testing.TB, in io.Reader, s format.Settings) (o outcome) {
	t.Helper()
	s.Warn = func(text string) { o.warned = append(o.warned, text) }
	if err := s.Validate(); err != nil {
		t.Fatal(err)
	}
	goesOn := func(err error) bool {
		if err != nil && err != io.EOF {
			if !errors.Is(err, format.ErrBadInput) {
				t.Fatalf("the error does not blame the input: %v", err)
			}
			o.said, o.isCut = append(o.said, err.Error()), errors.Is(err, format.ErrCutOff)
		}
		return err == nil || errors.Is(err, format.ErrBadRecord)
	}
	r, err := format.Open(in, s)
	if !goesOn(err) {
		return o
	}
	defer r.Close()
	for rec := (format.Record{}); goesOn(r.Next(&rec)); {
		if n := len(o.lines); n > 0 && rec.Line <= o.lines[n-1] {
			t.Fatalf("line %d comes after line %d", rec.Line, o.lines[n-1])
		}
		o.messages, o.former = append(o.messages, shown(rec.Messages)...), append(o.former, shown(rec.Former)...)
		o.lines, o.unended = append(o.lines, rec.Line), rec.Unended
	}
	o.spelling = r.KeySpelling()
	return o
}

// read reads an input as a file, whose chunks are decoded side by side, and as a slow pipe. Both must give the same.
func read(t testing.TB, input string, s format.Settings) outcome {
	t.Helper()
	pipe := iotest.OneByteReader(strings.NewReader(input))
	if len(input) > 4096 {
		pipe = iotest.HalfReader(strings.NewReader(input))
	}
	file, piped := readFrom(t, strings.NewReader(input), s), readFrom(t, pipe, s)
	isForeign := len(file.said) > 0 && strings.HasPrefix(file.said[0], "at the beginning") // a pipe may show too little for this hint
	if !isForeign && !reflect.DeepEqual(file, piped) {
		t.Fatalf("%.200q: from a file\n%.2000s\nfrom a pipe\n%.2000s", input, fmt.Sprint(file), fmt.Sprint(piped))
	}
	return file
}

type settings = format.Settings

// example is an input with its messages, and a part of its error and of its warning.
type example struct {
	input            string
	s                settings // with the key id, if it has none; "-" is none
	want, says, warn string
}

func check(t *testing.T, name string, examples []example) {
	t.Helper()
	has := func(list []string, part string) bool {
		return (len(list) == 0) == (part == "") && strings.Contains(strings.Join(list, "\n"), part)
	}
	for _, e := range examples {
		e.s.Name, e.s.Key = name, strings.TrimPrefix(cmp.Or(e.s.Key, "id"), "-")
		o := read(t, e.input, e.s)
		if got := strings.Join(o.messages, " | "); got != e.want || !has(o.said, e.says) || !has(o.warned, e.warn) {
			t.Errorf("%.200q:\ngot  %.300s, errors %q, warnings %q\nwant %s, error %q, warning %q", e.input, got, o.said, o.warned, e.want, e.says, e.warn)
		}
	}
}

func TestJSONHasAnyLayout(t *testing.T) {
	const both = `1 {"id":1} | 2 {"id":2}`
	check(t, format.NDJSON, []example{
		{input: `[{"id":1},{"id":2}]`, want: both},
		{input: "\ufeff [\r\n {\r\n \"id\": 1\r\n },\r\n {\"id\": 2},\r\n]", want: both},
		{input: "[{\"id\":1}]\n[]\n[{\"id\":2}]\n", want: both},
		{input: "{ \"id\":\n1 }\n{\n\"id\":2}", want: both},
		{input: `{"id":1}{"id":2}`, want: both},
		{input: "{\"id\":1}\r{\"id\":2}\r", want: both},
		{input: "{\"id\":1},\n\ufeff{\"id\":2}\n", want: both},
		{input: "{\"id\":0}\n{\"id\":1}{\"id\":2}\n", want: `0 {"id":0} | ` + both},
		{input: "[]"},
		{input: `[{"key":"a","value":1},{"key":"a","value":null}]`, s: settings{Key: "-"}, want: "a 1 | a deleted"},
		{input: "{\"id\":\"K\xf6ln\"}\n", want: `Köln {"id":"Köln"}`, warn: "Windows-1252"},

		{input: "{\"id\":\n{\"id\":1}\n{\"id\":2}\n", want: both, says: "line 1: the text ends"},
		{input: "{\"id\":1}\n{\"id\":3}{\"no\":4}{\"id\":5}\n{\"id\":2}\n", want: both, says: `line 2: there is no "id"`},
		{input: `[{"id":1},17,{"id":2}]`, want: both, says: "line 1: a number, want an object"},
		{input: "[{\"id\":1},{\"id\":2},{\n \"id\": None},{\"id\":4}]", want: both, says: "line 2: byte 8: "},
		{input: `{"id":{"0":1,"1":2},"v":{"0":3,"1":4}}`, says: `orient="records"`},
		{input: `{"id":1,}`, says: "a comma too many"},
		{input: "// exported\n", says: "no comments"},
		{input: `{"n":1,"the rows":[{"id":1}]}`, says: `jq '."the rows"' FILE`},
	})
}

func TestColumnsAreFoundByTheirNames(t *testing.T) {
	check(t, format.NDJSON, []example{
		{input: `{"ID":1,"id":2}`, s: settings{Value: "ID"}, want: "2 1"},
		{input: `{"Order ID":1,"R":"\u0061"}`, s: settings{Key: "r,order_id", Value: "R"}, want: `{"order_id":1,"r":"a"} a`},
		{input: `{"No.":1,"a,b":2}`, s: settings{Key: "No.", Value: `."a,b"`}, want: "1 2"},
		{input: `{"a":0,"a.b":1,"c":{"\u0064":[ 2 ]}}`, s: settings{Key: "a.b", Value: "c.d"}, want: "1 [2]"},
		{input: `{"id_base64":"/w==","v":""}`, s: settings{Value: "v"}, want: "\xff "},
		{input: `{"ID":1,"Id":2}`, says: "or another column"},
		{input: `{"id":1,"id":2}`, says: "twice"},
		{input: `{"_id":1}`, says: `there is no "id"`},
		{input: `{"id":1,"r":null}`, s: settings{Key: "id,r"}, says: `the key "r" is null`},
	})
}

func TestARowCanDeleteItsKey(t *testing.T) {
	when := func(conditions ...string) settings { return settings{DeleteWhen: conditions, Value: "v"} }
	dms := when("Op=D")
	dms.Columns = []string{"Op", "id", "v"}
	check(t, format.CSV, []example{
		{input: "op,id,v\nI,1,a\nD,1,a\nd,2,b\n,3,c\n", s: when("Op=D"), want: "1 a | 1 deleted | 2 b | 3 c"},
		{input: "x,id,v\nTrue,1,a\n1.0,2,b\n10,3,c\nFALSE,4,d\n", s: when("x=true", "x=1"), want: "1 deleted | 2 deleted | 3 c | 4 d"},
		{input: "id,v\n1,a\n", s: when("Op=D"), want: "1 a", warn: `no row has the column "Op"`},
		{input: "I,1,a\nD,2,b\n", s: dms, want: "1 a | 2 deleted"},
		{input: "1,a\n", s: dms, want: "1 a", warn: "full load"},
		{input: "I,1\n", s: dms, says: "it has 2 cells, and --columns names 3"},
	})
	check(t, format.NDJSON, []example{
		{input: `{"id":1,"v":2} {"id":1,"m":{"gone":true}}`, s: when("m.gone=true"), want: "1 2 | 1 deleted"},
		{input: `{"value":1}`, s: settings{Key: "-", DeleteWhen: []string{"a=b"}}, says: "--key"},
	})
	for _, text := range []string{"Op", "=D", "Op!=D", "Op==D"} {
		if when(text).Validate() == nil {
			t.Errorf("%s is taken for a condition", text)
		}
	}
}

func TestNoColumnIsLeftOutInSilence(t *testing.T) {
	folders := []format.Constant{{Name: "r", Value: "eu"}, {Name: "ID", Value: "9"}, {Name: "day", IsNull: true}}
	check(t, format.CSV, []example{
		{input: "id\n1\n", s: settings{Key: "r,id", Constants: folders}, want: `{"id":"1","r":"eu"} {"id":"1","r":"eu","day":null}`},
		{input: "sensor,value\nboiler,5\n", s: settings{Key: "-"}, says: "--key sensor"},
		{input: "cost$(date),v\n", s: settings{Key: "-"}, says: "--key 'cost$(date)'"},
		{input: "\"a,b\",v\n", s: settings{Key: "-"}, says: `--key '"a,b"'`},
		{input: "R_\n1\n", s: settings{Key: "r", Constants: folders[:1]}, want: `eu {"R_":"1","r":"eu"}`},
		{input: "key,value,unit\na,5,m\n", s: settings{Key: "-", Constants: folders[:1]}, want: "a 5", warn: `left out: "unit", "r"`},
		{input: ",id,,\n0,1,,x\n", want: `1 {"":"0","id":"1","column_4":"x"}`},
	})
	check(t, format.NDJSON, []example{{input: `{"sensor":"boiler","value":5}`, s: settings{Key: "-"}, want: " 5", warn: `left out: "sensor"`}})
}

// The fingerprints of stored sources are made of these messages and lines.
func TestRecordsSayHowEarlierReleasesReadThem(t *testing.T) {
	for _, e := range []example{
		{input: "id,v\n\n1,a\n"},
		{input: "id,v\r\n\r\n1,\"a\r\nb\"\r\n", want: `1 {"id":"1","v":"a\nb"}`},
		{input: "id,v\r\r\n\n1,a\r\r\n", want: `1 {"id":"1","v\r":"a\r"}`},
		{input: "id, v,\n\n1, a,\n", want: `1 {"id":"1"," v":" a","":null}`},
		{input: "id\n\n1\n", s: settings{Constants: []format.Constant{{Name: "r"}}}, want: `1 {"id":"1"}`},
		{input: "id\n\n1\n", s: settings{DeleteWhen: []string{"id=1"}}, want: `1 {"id":"1"}`},
		{input: "id,t\n\n1,20260304\n", s: settings{EventTime: "t", Value: "id"}, want: "1 1 1970-08-23T11:51:44"},
		{input: "id\n\n1\n", s: settings{KeySpelling: read(t, `{"id":2.0}`, settings{Key: "id"}).spelling}, want: `1 {"id":"1"}`},
	} {
		e.s.Name, e.s.Key = format.CSV, "id"
		if o := read(t, e.input, e.s); strings.Join(o.former, "") != e.want || fmt.Sprint(o.lines) != "[3]" {
			t.Errorf("%q: got %q at %v, want %s at 3", e.input, o.former, o.lines, e.want)
		}
	}
}

func TestEventTimesHaveOneMeaningOrAreRefused(t *testing.T) {
	var examples []example
	add := func(timeFormat, want, says string, texts ...string) {
		if want != "" {
			want = "1 1 " + want
		}
		for _, text := range texts {
			s := settings{EventTime: "t", Value: "id", TimeFormat: timeFormat}
			examples = append(examples, example{input: fmt.Sprintf(`{"id":1,"t":%q}`, text), s: s, want: want, says: says})
		}
	}
	const at, day = "2026-03-04T10:15:00", "2026-03-04T00:00:00"
	add("", at, "", "2026-03-04T10:15:00+0000", "2026-03-04 10:15:00 UTC", "2026-03-04 02:15:00.000 -0800", "2026-03-04 11:15:00 +01:00",
		" 2026-03-04 10:15 ", "2026-03-04t10:15z", "2026-03-04T06:45-03:30", "2026/3/4 10:15:00,000", "20260304T101500Z", "20260304T1115+01", "20260304101500",
		"20260304101500000", "Wed, 04 Mar 2026 10:15:00 GMT", "Wed, 4 Mar 2026 11:15:00 +0100", "Wed Mar  4 10:15:00 2026", "Wed Mar 04 05:15:00 EST 2026",
		"Wed Mar 04 10:15:00 +0000 2026", "04/Mar/2026:11:15:00 +0100", "March 4th, 2026 at 10:15\u202fa.m.", "4-MAR-2026 3:45 PM GMT+5:30",
		"2026-03-04 11:15:00 +0100 CET", "2026-03-04T11:15+01:00[Europe/Paris]", "2026-03-04 11:15:00 Europe/Paris", "2026-03-04-10.15.00.000000",
		"Wed Mar 04 2026 11:15:00 GMT+0100 (Central European Standard Time)", "1772619300", "1772619300000.0", "1.7726193e15", "1772619300000999999")
	add("", day, "", "20260304", "2026/03/04", "2026.03.04", "4 March 2026", "Mar 4, 2026", "2026年3月4日", "2026-03-03T24:00", "2026-03-04 12:00 AM")
	add("", "2026-03-31T00:00:00", "", "31/03/2026", "3/31/2026", "31.3.2026")
	add("", "", "--time-format day-first", "04/03/2026", "4.3.2026 10:15", "31/03/26", "04-Mar-26")
	add("", "", "--time-format excel", "46085", "46085.5")
	add("", "", "--time-format %", "202603", "260304", "20260231", "04032026", "202603041015")
	add("", "", "offset", "2026-03-04 10:15 CST", "2026-10-25 02:30 Europe/Paris", "2026-03-29 02:30 Europe/Paris")
	add("", "", "not a time", "2026-02-30", "2026-03-04 25:00", "2026-03-04 13:00 PM", "10:15", "NaN", "1e99", "-")
	add("day-first", at, "", "04/03/2026 10:15", "4.3.26, 10:15", at)
	add("month-first", at, "", "3/4/26 10:15 AM")
	add("month-first", "", "not a time", "31/03/2026")
	add("excel", at, "", "46085.4270833333")
	add("ms", "1970-01-01T00:00:46.085", "", "46085")
	add("%d/%m/%y %H:%M", at, "", "04/03/26 10:15", "4/3/26 10:15")
	add("%y%m%d", day, "", "260304", "2026-03-04")
	add("%d/%m/%Y", "", "not a time", "30/02/2026", "03/31/2026", "17")
	check(t, format.NDJSON, append(examples, example{
		input: `{"id":1,"t":1} {"id":1,"t":46085} {"id":1,"t":""}`, s: settings{EventTime: "t", Value: "id"},
		want: "1 1 1970-01-01T00:00:01 | 1 1 1970-01-01T12:48:05 | 1 1",
	}))
	for _, text := range []string{"iso", "%H:%M", "%F %Z"} {
		if (settings{TimeFormat: text}).Validate() == nil {
			t.Errorf("%s is taken for a format", text)
		}
	}
}
