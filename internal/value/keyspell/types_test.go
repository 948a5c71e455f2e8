package keyspell

import "testing"

func TestBytesOfParquetMeetThoseOfEvents(t *testing.T) {
	for _, c := range []struct {
		typ        Type
		raw, event string
	}{
		{Bytes, "\x00\xff", `{"id":"AP8="}`},
		{Bytes, "abcd", `{"id":"YWJjZA=="}`},
		{Bytes, "abc", `{"id":"YWJj"}`},
		{Bytes + decoded, "\x00\xff", `{"id_base64":"AP8="}`},
		{Bytes + decoded, "abcd", `{"id":"abcd"}`},
	} {
		row := Key{Bytes: []byte(c.raw), IsOfRow: true, Column: "id", Format: "parquet"}
		typeOf := func(string) Type { return c.typ }

		var exported Speller
		exported.Spell(row)
		key, fits := exported.SpellEvent([]byte(c.event))
		want := string(key)
		exported.Spelling = exported.WithTypes(typeOf)
		if got, ok := exported.AsEvent(row.Bytes, true); !fits || !ok || string(got) != want {
			t.Errorf("%+v: the stored key becomes %q, and the event has %q", c, got, want)
		}
		if got, _ := exported.AsEvent([]byte(want), false); string(got) != want {
			t.Errorf("%+v: the key %q changes again, to %q", c, want, got)
		}

		streamed := Speller{Spelling: OfEvent([]byte(c.event)).WithTypes(typeOf)}
		if got, _ := streamed.Spell(row); string(got) != c.event {
			t.Errorf("%+v: after the event, the row has the key %s", c, got)
		}
	}
}
