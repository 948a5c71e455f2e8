package jsonscan

import (
	"bytes"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"slices"
	"testing"
)

// FuzzPicker compares a picker with jsontext, also after it has learnt the names of another text.
func FuzzPicker(f *testing.F) {
	const usual = `{"a":{"b":[1,{"b":2}],"c":null},"b":"x"}`
	for _, text := range []string{usual, `{"a": {"\u0062" :1 }}`, `{"a":1,"\u0061":2}`, `{"a":{"b":[{"b":1,"b":2}]}}`, `[{"a":{"b":1}}]`, `{"a":{"b":1,}}`, `{"a"`, `[1 2]`} {
		f.Add([]byte(usual), []byte(text))
	}
	f.Fuzz(func(t *testing.T, first, second []byte) {
		p := Picker[int]{Mark: func(path []string) (int, bool) { return 0, slices.Equal(path, []string{"a", "b"}) }}
		for _, text := range [][]byte{first, second, first} {
			text = bytes.Trim(text, " \t\r\n")
			end, ok := p.Value(text, 0)
			mayDecline := len(text) > maxPickedWidth || bytes.Count(text, []byte("{"))+bytes.Count(text, []byte("[")) >= maxPickedDepth
			if ok = ok && end == len(text); ok != jsontext.Value(text).IsValid() && (ok || !mayDecline) {
				t.Fatalf("%q: accepted is %v", text, ok)
			} else if !ok {
				continue
			}
			var got []byte
			for _, at := range p.Picked {
				got = append(got, text[at.From:at.To]...)
			}
			var outer, inner map[string]jsontext.Value
			_ = json.Unmarshal(text, &outer) // what is no object has no members
			_ = json.Unmarshal(outer["a"], &inner)
			if !bytes.Equal(got, inner["b"]) {
				t.Fatalf("%q: got %s, want %s", text, got, inner["b"])
			}
		}
	})
}
