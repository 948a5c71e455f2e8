package mapping_test

import (
	"maps"
	"slices"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
)

func TestOneRecordKeyThatDiffersOutweighsAllThatMatch(t *testing.T) {
	var f mapping.Findings
	for i, step := range []struct{ add, want mapping.KeyMatch }{
		{"", ""},
		{mapping.KeysMatch, mapping.KeysMatch},
		{"", mapping.KeysMatch},
		{mapping.KeysDiffer, mapping.KeysDiffer},
		{mapping.KeysMatch, mapping.KeysDiffer},
	} {
		f.Add(step.add)
		if got, _ := f.Known(); got != step.want || f.HasOtherKeys() != (got == mapping.KeysDiffer) {
			t.Errorf("step %d: got %q, other keys %t; want %q", i, got, f.HasOtherKeys(), step.want)
		}
	}
}

func TestDeletesAloneCannotShowThatTheirKeysMayBeStored(t *testing.T) {
	names := []string{"email"}
	var fresh, informed mapping.Findings
	informed.Add("", names...)
	fresh.AddDelete(names)
	informed.AddDelete(names)
	if !fresh.HasEarlyDelete() || fresh.CheckDeletes() == nil {
		t.Error("a delete before any row is accepted")
	}
	if informed.HasEarlyDelete() || informed.CheckDeletes() != nil {
		t.Error("a delete is refused although earlier inputs had the column")
	}
}

func TestWhatFilesShowAboutDecimalsAddsUp(t *testing.T) {
	var f mapping.Findings
	f.AddDecimals(mapping.Decimals{HasComma: true, Doubtful: []string{"price"}})
	f.AddDecimals(mapping.Decimals{Doubtful: []string{"weight", "price"}})
	if got := f.Decimals(); !got.HasComma || !slices.Equal(got.Doubtful, []string{"price", "weight"}) {
		t.Errorf("got %+v", got)
	}
}

func TestEachDoubtfulColumnIsReportedOnce(t *testing.T) {
	var f mapping.Findings
	for _, step := range []struct{ add, want []string }{
		{[]string{"price"}, []string{"price"}},
		{[]string{"price"}, nil},
		{[]string{"price", "weight"}, []string{"weight"}},
	} {
		f.AddDecimals(mapping.Decimals{Doubtful: step.add})
		if got := f.UnreportedDoubts(); !slices.Equal(got, step.want) {
			t.Errorf("after %q: got %q, want %q", step.add, got, step.want)
		}
	}
}

func TestATypedColumnIsFoundInAnySpelling(t *testing.T) {
	var f mapping.Findings
	mapping.SetTypedColumns(&f, []string{"unit_price"})
	if !mapping.IsTypedColumn(&f, "Unit Price") || mapping.IsTypedColumn(&f, "price") {
		t.Error("want Unit Price to be typed, and price not")
	}
}

func TestOnlyADeclaredTypeProvesThatADeleteColumnIsMissing(t *testing.T) {
	id, op := field("id", declared.Long), field("OP", declared.String)
	found, missing := mapping.Markers{"meta.op": true}, mapping.Markers{"meta.op": false}
	for name, c := range map[string]struct {
		before   mapping.Markers
		declares *declared.Type
		row      string
		want     mapping.Markers
	}{
		"JSON without it":         {nil, nil, `{}`, nil},
		"JSON with it":            {missing, nil, `{"meta":{"op":"U"}}`, found},
		"a type without it":       {nil, new(structOf(op, field("meta", declared.Struct, id))), `{}`, missing},
		"a type with it":          {missing, new(structOf(field("meta", declared.Struct, op))), `{}`, found},
		"a flat type with it":     {nil, new(structOf(field("meta.op", declared.String))), `{}`, found},
		"a map, which may":        {nil, new(structOf(field("meta", declared.Map))), `{}`, found},
		"an earlier input had it": {found, new(structOf(id)), `{}`, found},
	} {
		o := options{deleteWhen: []string{"meta.op=D"}}
		var f mapping.Findings
		f.AddMarkers(c.before)
		reported := new(mapping.MarkerCheck).See(new(o.rules(t)), o.apply(t, c.row), c.declares, &f)
		got := f.Markers()
		if !maps.Equal(got, c.want) || got.AreFound() != c.want["meta.op"] || (reported != nil) != maps.Equal(c.want, missing) {
			t.Errorf("%s: got %v, and %q is reported; want %v", name, got, reported, c.want)
		}
	}
}
