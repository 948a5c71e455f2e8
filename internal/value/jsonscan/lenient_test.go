package jsonscan

import (
	"encoding/json"
	"encoding/json/jsontext"
	"testing"
)

func TestLenientSplitsWhatIsAlmostJSON(t *testing.T) {
	for value, strict := range map[string]string{
		`NaN`:                             `"NaN"`,
		`-Infinity`:                       `"-Infinity"`,
		`[1,Infinity,{"NaN":NaN},-1]`:     `[1,"Infinity",{"NaN":"NaN"},-1]`,
		`"\ud83d"`:                        `"\ufffd"`,
		`"\ude00\ud83d\ud83d\ude00 NaN"`:  `"\ufffd\ufffd\ud83d\ude00 NaN"`,
		`"\\ud83d\"\uD83D\n\ud83d\u00e9"`: `"\\ud83d\"\ufffd\n\ufffd\u00e9"`,
		`1.5`:                             `1.5`,
	} {
		var l Lenient
		object, ok := l.Split([]byte("\ufeff {\"a\": " + value + ` ,"z":2}` + "\r\n"))
		if !ok || len(l.Members) != 2 || string(l.Members[0].Value(object)) != value || string(l.Members[1].Value(object)) != "2" {
			t.Errorf("%s: split %v into %v", value, ok, l.Members)
		}
		if got := AppendStrict(nil, []byte(value)); string(got) != strict || l.IsIrregular != (value != strict) {
			t.Errorf("%s becomes %s, want %s; irregular: %v", value, got, strict, l.IsIrregular)
		}
		var text string
		if value[0] == '"' && (json.Unmarshal([]byte(value), &text) != nil || string(Unquote(new([]byte), []byte(value))) != text) {
			t.Errorf("%s is unquoted as %q, want %q", value, Unquote(new([]byte), []byte(value)), text)
		}
	}
}

func TestLenientRefusesOtherMistakes(t *testing.T) {
	for _, text := range []string{
		`{"a":1NaN}`, `{"a":-NaN}`, `{"a":NaNN}`, `{NaN:1}`, `{"a":nan}`, `{"a":NaN`, `{"a":NaN}x`, `{"a":NaN,}`, `{"a":"\ud83"}`,
		`{"a":NaN,"b":"\`, "{\"a\":NaN,\"b\":\"\xff\"}", "{\"a\":\ufeff1}", `[NaN]`, ``,
	} {
		if _, ok := new(Lenient).Split([]byte(text)); ok {
			t.Errorf("%q is taken for an object", text)
		}
	}
}

func FuzzWhatLenientAcceptsHasAStrictForm(f *testing.F) {
	f.Add([]byte(`{"a":[NaN,-Infinity],"\ud83d":"\ud83d\ude00"}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		object, ok := new(Lenient).Split(text)
		if ok && !jsontext.Value(AppendStrict(nil, object)).IsValid(jsontext.AllowDuplicateNames(true)) {
			t.Errorf("%q becomes %q", text, AppendStrict(nil, object))
		}
	})
}
