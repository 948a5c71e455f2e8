package keyspell

import (
	"bytes"
	"slices"
	"strings"
	"testing"
)

func cell(text string) Key {
	return Key{Bytes: []byte(text), IsJSON: strings.HasPrefix(text, "{"), IsUntyped: true, Column: "id"}
}
func typed(json string) Key { return Key{Bytes: []byte(json), IsJSON: true} }

func TestTheKeysOfOneRowBecomeTheFirstOfThem(t *testing.T) {
	for _, row := range [][]Key{
		{cell("17"), typed("17"), typed("17.0"), typed("17.0000000000"), typed(`{"id":17}`), typed(`{"ID":17.00}`)},
		{cell(`a"b`), typed(`"a\"b"`), typed(`{"id":"a\"b"}`)},
		{cell(""), typed(`{"id":""}`)},
		{cell(`{"id":"17","ok":"true","zip":"01067"}`), typed(`{"id":17,"ok":true,"zip":"01067"}`), typed(`{"ZIP":"01067","id":17.0,"ok":true}`)},
		{cell("2026-01-02 03:04:05.5+00"), typed(`{"id":"2026-01-02T03:04:05.5Z"}`)},
	} {
		for _, first := range row {
			var w Speller
			w.Spell(first)
			stored, err := Parse(w.String())
			if err != nil {
				t.Fatal(err)
			}
			for _, s := range []Spelling{stored, Infer(slices.Values([][]byte{first.Bytes}))} {
				for _, k := range row {
					w := Speller{Spelling: s}
					if got, ok := w.Spell(k); !ok || got == nil || !bytes.Equal(got, first.Bytes) {
						t.Errorf("%s after %s with %s: got %s, %v", k.Bytes, first.Bytes, s, got, ok)
					}
				}
			}
		}
	}
}

func TestKeysOfDifferentRowsStayAsTheyAre(t *testing.T) {
	for _, keys := range [][]Key{
		{cell("1"), cell("1.0"), cell("01"), cell("1e0")},
		{typed("1"), {Bytes: []byte("1.0")}, cell("01"), cell("1e0"), typed("1.10"), typed("1.1"), typed("1e999"), typed(`{"id":null}`)},
		{typed(`{"no":"12a"}`), typed(`{"no":12}`), typed(`{"no":"13"}`)},
		{typed("1.5"), typed("2.0"), typed("3")},
		{typed(`{"id":1}`), typed(`{"id":"1.0"}`), typed(`{"no":1}`), typed(`{"id":1,"no":1}`), typed(`{"id":[1.0]}`)},
	} {
		var w Speller
		for _, k := range keys {
			if got, _ := w.Spell(k); !bytes.Equal(got, k.Bytes) {
				t.Errorf("%s after %s became %s", k.Bytes, keys[0].Bytes, got)
			}
		}
	}
}

func TestATopicWithSeveralSpellingsKeepsThem(t *testing.T) {
	for _, keys := range []string{`1 {"id":2}`, `{"id":"a"} {"id":1} {"id":"2"}`, `{"id":1} {"no":1}`, `1 2.0`, `{"id":"a"} {"id":1}`} {
		w := Speller{Spelling: Infer(bytes.FieldsSeq([]byte(keys)))}
		for key := range strings.FieldsSeq(keys) {
			if got, _ := w.Spell(typed(key)); string(got) != key {
				t.Errorf("%s among %s became %s", key, keys, got)
			}
		}
	}
}

func TestATypedKeyIsTriedAsItIsFirst(t *testing.T) {
	for _, c := range []struct{ stored, typed, others string }{
		{"", `{"r":"eu", "id":17}`, `{"id":17,"r":"eu"}`},
		{`{"id":"1","r":"us"}`, `{"r":"eu","id":17}`, `{"id":17,"r":"eu"} {"id":"17","r":"eu"}`},
		{`{"id":1}`, "17", `{"id":17}`},
		{`{"id":1}`, `{"id":1.7e1}`, `{"id":17}`},
		{"1.00", "17", "17.00"},
		{"1", "1.0", ""},
		{"1", `{"age":1}`, ""},
	} {
		got := Infer(bytes.FieldsSeq([]byte(c.stored))).Candidates([]byte(c.typed))
		if string(got[0]) != c.typed || string(bytes.Join(got[1:], []byte(" "))) != c.others {
			t.Errorf("%s beside %s: got %s, want also %s", c.typed, c.stored, got, c.others)
		}
	}
}

func TestTimesAndBooleansOfAnotherFormatBecomeTheFirstKey(t *testing.T) {
	formats := []string{"csv", "parquet", "ndjson"}
	for _, row := range [][]string{
		{`"2026-01-02 03:04:05.120"`, `"2026-01-02T03:04:05.12"`, `"2026-01-02T03:04:05.120000"`},
		{`"2026-01-02"`, `"2026-01-02T00:00:00"`, `"2026-01-02T00:00:00.000"`},
		{`"2026-01-02 00:30:00+01:00"`, `"2026-01-01T23:30:00Z"`, `"2026-01-01T20:00:00.000-0330"`},
		{`"False"`, `false`, `"FALSE"`},
	} {
		key := func(i, format int) Key {
			return Key{Bytes: []byte(`{"at":` + row[i] + `}`), IsJSON: true, Format: formats[format]}
		}
		for first := range row {
			var w Speller
			want, _ := w.Spell(key(first, first))
			for i := range row {
				if got, _ := w.Spell(key(i, i)); !bytes.Equal(got, want) {
					t.Errorf("%s after %s became %s", row[i], want, got)
				}
			}
		}
		var w Speller
		w.Spell(key(0, 0))
		if got, _ := w.Spell(key(1, 0)); w.Doubt(got, "csv") == "" {
			t.Errorf("%s after %s in the same format became %s without a doubt", row[1], row[0], got)
		}
	}
}

func TestEventsMeetTheKeysOfAFile(t *testing.T) {
	for first, wantFit := range map[string]bool{`{"Order ID":"1","day":"2026-01-02"}`: true, `{"Order ID":"1","day":"2026-01-02 03:04:05"}`: false} {
		var w Speller
		w.Spell(Key{Bytes: []byte(first), IsJSON: true, IsOfRow: true, IsUntyped: true})
		if got, fits := w.SpellEvent([]byte(`{"day":20455,"order_id":1}`)); fits != wantFit || fits && string(got) != first || w.HasChanged != fits {
			t.Errorf("after %s: got %s, %v", first, got, fits)
		}
	}
}
