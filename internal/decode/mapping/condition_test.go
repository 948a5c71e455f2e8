package mapping_test

import (
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
)

func TestARowDeletesItsKeyIfItMeetsACondition(t *testing.T) {
	for _, c := range []struct {
		conditions      string
		deletes, others []string // members of a row
	}{
		{"op=D", []string{`"op":"D"`, `"OP":"D"`}, []string{`"op":"d"`, `"op":"DD"`, `"op":null`, `"n":"D"`}},
		{"gone=true", []string{`"gone":true`, `"gone":"TRUE"`}, []string{`"gone":false`, `"gone":1`}},
		{"gone=1", []string{`"gone":1`, `"gone":1.0`, `"gone":"1.00"`}, []string{`"gone":10`, `"gone":1.5`, `"gone":"1."`}},
		{"gone=10.0", []string{`"gone":10`}, []string{`"gone":1`, `"gone":100`}},
		{"name=", []string{`"name":null`, `"name":""`}, []string{`"name":"ann"`, `"n":1`}},
		{
			"at!=",
			[]string{`"at":"2026-03-04"`, `"at":false`, `"at":0`, `"at":"NULL"`},
			[]string{`"at":null`, `"at":""`, `"at":NaN`, `"at":"NaN"`, `"n":1`},
		},
		{"meta.op=D", []string{`"meta":{"op":"D"}`}, []string{`"op":"D"`, `"meta":null`, `"meta":{}`}},
		{`"a=b"=c=d`, []string{`"a=b":"c=d"`}, []string{`"a":"b"`}},
		{"op=D gone=true", []string{`"op":"D"`, `"gone":true`, `"op":"U","gone":true`}, []string{`"op":"U","gone":false`}},
	} {
		o := options{key: "id", deleteWhen: strings.Fields(c.conditions)}
		for _, members := range c.deletes {
			if r := o.apply(t, `{"id":1,`+members+`}`); show(r, r.Value) != null || string(r.Key) != "1" {
				t.Errorf("%s: %s does not delete key 1: %s, %v", c.conditions, members, r.Value, r.Err)
			}
		}
		for _, members := range c.others {
			row := `{"id":1,` + members + `}`
			if r := o.apply(t, row); show(r, r.Value) != row {
				t.Errorf("%s: %s is not stored: %v", c.conditions, members, r.Err)
			}
		}
	}
}

func TestADeleteKeepsItsEventTimeAndNeedsNoValue(t *testing.T) {
	o := options{key: "id", value: "data", eventTime: "at", timeFormat: "ms", deleteWhen: []string{"op=D"}}
	if r := o.apply(t, `{"id":1,"op":"D","at":5}`); show(r, r.Value) != null || showTime(r) != "5" {
		t.Errorf("got %s at %s, %v", r.Value, showTime(r), r.Err)
	}
}

func TestAConditionThatCouldBeMisreadIsRefused(t *testing.T) {
	for _, text := range []string{"", "op", "=D", ".=D", "!=", "op==D", "op!=D", "n>=1", "n<=1", "op!!="} {
		if _, err := mapping.ParseConditions([]string{"gone=true", text}); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}

// An export that writes NULL for null would otherwise delete every row.
func TestACellThatLooksLikeNullIsABadRecordUntilItIsDeclared(t *testing.T) {
	rules := options{key: "id", deleteWhen: []string{"deleted_at!=", "op=D"}}.rules(t)
	rules.HasCells = true
	for _, cell := range []string{`NULL`, `\\N`, `None`, `#N/A`, `0000-00-00 00:00:00`} {
		if r := mapping.NewValues(rules).Map([]byte(`{"id":"1","deleted_at":"` + cell + `"}`)); r.Err == nil {
			t.Errorf("%s: got the value %s", cell, show(r, r.Value))
		}
	}

	r := mapping.NewValues(rules).Map([]byte(`{"id":"1","deleted_at":"NULL","op":"D"}`))
	if show(r, r.Value) != null {
		t.Errorf("a row that meets another condition does not delete: %v", r.Err)
	}

	rules.NullText = []string{"NULL"}
	const row = `{"id":"1","deleted_at":"NULL"}`
	if r := mapping.NewValues(rules).Map([]byte(row)); show(r, r.Value) != row {
		t.Errorf("a row with a declared text is not stored: %v", r.Err)
	}
}

func TestOnlyAConditionWithoutAValueTestsForNull(t *testing.T) {
	rules := options{deleteWhen: []string{"row.deleted_at!=", "op=D"}}.rules(t)
	for field, want := range map[string]bool{"deleted_at": true, "deletedAt": true, "row": false, "op": false} {
		if got := rules.TestsForNull(field); got != want {
			t.Errorf("%s: got %t", field, got)
		}
	}
}
