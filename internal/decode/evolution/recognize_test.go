package evolution

import (
	"encoding/json/jsontext"
	"testing"
)

func TestARowIsRecognizedAsAnyLaterSchemaHasReadIt(t *testing.T) {
	first := &Schema{ID: 1, Fields: []string{"name", "items"}}
	second := &Schema{ID: 2, Fields: []string{"label", "items"}, Rules: &Rules{Fields: []Field{{Name: "label", Aliases: []string{"name"}}}}}
	third := &Schema{ID: 3, Fields: []string{"title", "items", "currency"}, Rules: &Rules{Fields: []Field{
		{Name: "title", Aliases: []string{"label"}}, {Name: "currency", Default: jsontext.Value(`"EUR"`)},
	}}}
	second.Replace(first)
	third.Replace(second)
	value := []byte(`{"name":"a","items":[{"n":1}]}`)
	for row, want := range map[string]bool{
		`{"label":"a","items":[{"n":1}]}`:                             true,
		`{"title":"a","items":[{"n":1,"unit":"g"}],"currency":"USD"}`: true,
		`{"title":"b","items":[{"n":1}],"currency":"EUR"}`:            false,
		`{"title":"a","items":[{"n":2}],"currency":"EUR"}`:            false,
		`{"title":"a","items":[{"n":1},{"n":1}],"currency":"EUR"}`:    false,
		`{"items":[{"n":1}],"currency":"EUR"}`:                        false,
		``:                                                            false,
	} {
		if got := third.Recognizes([]byte(row), value, first); got != want {
			t.Errorf("%s: got %v, want %v", row, got, want)
		}
	}
	if third.Recognizes([]byte(`{"title":"a","more":1}`), []byte(`{"title":"a"}`), third) {
		t.Error("a value of the newest schema is stored as it is, so its row has no more fields")
	}
}
