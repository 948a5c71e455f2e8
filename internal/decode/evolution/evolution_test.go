package evolution

import "testing"

func TestRulesRenameAndFillFieldsAtEachDepth(t *testing.T) {
	item := &Rules{Fields: []Field{{Name: "count", Aliases: []string{"n"}, Default: []byte("1")}}}
	rules := &Rules{Fields: []Field{
		{Name: "title", Aliases: []string{"name"}},
		{Name: "items", Aliases: []string{"lines"}, Inner: &Rules{Each: item}},
		{Name: "by", Inner: &Rules{Each: item}},
	}}
	for value, want := range map[string]string{
		`{"name":"a","x":1.50}`:        `{"title":"a","x":1.50}`,
		`{"name":"a","title":"b"}`:     `{"name":"a","title":"b"}`,
		`{"lines":[{"n":2},{},null]}`:  `{"items":[{"count":2},{"count":1},null]}`,
		`{"by":{"k":{"count":null}}}`:  `{"by":{"k":{"count":null}}}`,
		`{"by":{"k":{}},"items":null}`: `{"by":{"k":{"count":1}},"items":null}`,
		`no JSON`:                      `no JSON`,
	} {
		got := rules.Apply([]byte(value))
		if again := rules.Apply(got); string(got) != want || string(again) != want {
			t.Errorf("%s becomes %s and then %s, want %s", value, got, again, want)
		}
	}
}
