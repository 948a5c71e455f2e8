package mapping_test

import (
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
)

func TestTheValueIsTheWholeRowOrWhatItsPathHas(t *testing.T) {
	for _, c := range []struct{ value, row, want string }{
		{"", `{ "id": 1, "n": 1.50, "s": "a b" }`, `{"id":1,"n":1.50,"s":"a b"}`},
		{"v", `{"id":1,"v":{"a": [1, 2]}}`, `{"a":[1,2]}`},
		{"v", `{"id":1,"v":"a\nb"}`, "a\nb"},
		{"v", `{"id":1,"v":""}`, ``},
		{"v", `{"id":1,"v":null}`, null},
		{"v", `{"id":1}`, badRecord},

		{"v", `{"id":1,"v_base64":"/w=="}`, "\xff"},
		{"v", `{"id":1,"v_base64":""}`, ``},
		{"v", `{"id":1,"v_base64":"/w==","v":"plain"}`, `plain`},
		{"v", `{"id":1,"v_base64":"/x=="}`, badRecord}, // a second spelling of the same byte
		{"v", `{"id":1,"v_base64":"/w\n=="}`, badRecord},
	} {
		r := options{key: "id", value: c.value}.apply(t, c.row)
		if got := show(r, r.Value); got != c.want {
			t.Errorf("value %q of %s: got %q (%v), want %q", c.value, c.row, got, r.Err, c.want)
		}
	}
}

func TestAConstantIsAddedUnlessTheRowHasItsName(t *testing.T) {
	rules := options{key: "event_date"}.rules(t)
	rules.Constants = []mapping.Constant{{Name: "event_date", JSON: []byte(`"d"`)}}
	for _, c := range []struct{ row, key, value string }{
		{`{}`, "d", `{"event_date":"d"}`},
		{`{"n":1}`, "d", `{"n":1,"event_date":"d"}`},
		{`{"EVENT_DATE":"own"}`, "own", `{"EVENT_DATE":"own"}`},
		{`{"eventDate":"own"}`, "d", `{"eventDate":"own","event_date":"d"}`},
	} {
		if r := mapping.NewValues(rules).Map([]byte(c.row)); show(r, r.Key) != c.key || show(r, r.Value) != c.value {
			t.Errorf("%s: got %s, %s, %v; want %s, %s", c.row, r.Key, r.Value, r.Err, c.key, c.value)
		}
	}
}

func TestTheBytesOfAResultOutliveLaterRows(t *testing.T) {
	values := mapping.NewValues(options{key: "a,b"}.rules(t))
	first := values.Map([]byte(`{"a": 1, "b": 2}`)).Parts
	values.Map([]byte(`{"a": 3, "b": 4}`))
	if want := `{"a":1,"b":2}`; string(first.Key) != want || string(first.Value) != want {
		t.Errorf("got %s, %s", first.Key, first.Value)
	}
}

func TestAnEventTimeIsReadFromItsColumn(t *testing.T) {
	const march4 = "1772582400000" // 2026-03-04T00:00:00Z
	for _, c := range []struct{ format, row, want string }{
		{"", `{"at":"2026-03-04T01:00:00+01:00"}`, march4},
		{"", `{"at":"2026-03-04 00:00:00"}`, march4},
		{"", `{"at":1772582400}`, march4},
		{"", `{"at":1772582400000000}`, march4},
		{"day-first", `{"at":"04/03/2026"}`, march4},
		{"ms", `{"at":5}`, "5"},
		{"", `{"at":null}`, null},
		{"", `{"at":""}`, null},
		{"", `{"at":NaN}`, null},
		{"", `{"at":"04/03/2026"}`, badRecord},
		{"", `{"at":"soon"}`, badRecord},
		{"", `{"n":1}`, badRecord},
	} {
		r := options{eventTime: "at", timeFormat: c.format}.apply(t, c.row)
		if got := showTime(r); got != c.want {
			t.Errorf("%s as %q: got %s (%v), want %s", c.row, c.format, got, r.Err, c.want)
		}
	}
}

func TestTheFirstNumberFixesTheUnitForAllInputsOfATopic(t *testing.T) {
	rules := options{eventTime: "at"}.rules(t)
	rules.Unit = &new(mapping.Findings).Unit
	mapping.NewValues(rules).Map([]byte(`{"at":1772582400000}`))

	r := mapping.NewValues(rules).Map([]byte(`{"at":1772582400}`))
	if got := showTime(r); got != "1772582400" || !r.HasOtherUnit {
		t.Errorf("got %s ms, other unit %t", got, r.HasOtherUnit)
	}
}
