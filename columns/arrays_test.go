package columns

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/segments"
)

var spellings = []string{
	"-0", "-0.0", "00", "0.", ".5", "1.2.3", "-", "0.1", "999.99", "-1000", "9007199254740992", "-999999999999999999", "0.30000000000000004",
	"1e9223372036854775807", "2024-02-29", "2100-02-29", "0000-01-01 00:00:00", "2026-01-02T24:00:00", "2026-01-02 03:04:60", "2026-13-01",
	"2026-01-02 03:04:05+01", "2026-01-02T03:04:05+01", "2026-01-02T03:04:05.5-23:59", "2026-01-02 03:04:05.", "1969-12-31T23:59:59.123456789Z",
}

func FuzzGatherersAddWhatAddersAdd(f *testing.F) {
	for _, text := range append(spellings, jsonValues...) {
		f.Add(text, "7", false)
		f.Add(text, "", true)
	}
	var schemas []Schema
	for _, typ := range []Type{Int53, Long, Double, String, Boolean, Date, Timestamp, Decimal(5, 2), Decimal(18, 0), Decimal(38, 9), Decimal(38, 30)} {
		for _, hint := range []declared.Kind{declared.Any, declared.Cell, declared.Decimal, declared.Timestamp} {
			for _, isGiven := range []bool{false, true} {
				var s Schema
				s.insert(Column{"x", typ, isGiven}, origin{member: "x", hint: of(hint)})
				schemas = append(schemas, s)
			}
		}
	}
	for i, text := range spellings {
		f.Add(text, fmt.Sprint(i, ".50"), text[0] == '2')
	}
	f.Fuzz(func(t *testing.T, first, second string, isQuoted bool) {
		// The second value decides about the scale of a column of numbers, and the repeats make a dictionary.
		form := map[bool]string{false: `{"x":%s}`, true: `{"x":"%s"}`}[isQuoted]
		values := []string{first, second, first}
		if len(first)%8 == 2 {
			values = slices.Repeat(values, 50)
		}
		messages := make([]segments.Message, len(values))
		for i, value := range values {
			messages[i] = segments.Message{Position: segments.At(0, int64(i)), BatchSize: 1, Value: fmt.Appendf(nil, form, value)}
		}
		rows := storedRows(t, messages, 0)
		for _, s := range schemas {
			fast, slow := NewBuilder(s), NewBuilder(s)
			if err := fast.AddRows(rows); err != nil {
				t.Fatal(err)
			}
			for i := range messages {
				slow.Add(&messages[i])
			}
			checkEqualBuilders(t, fast, slow)
		}
	})
}

func FuzzISOTimesAreThoseOfParseTime(f *testing.F) {
	for _, text := range spellings {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got, ok := isoTime([]byte(text))
		if want, err := segments.ParseTime(text); ok && (err != nil || !got.Equal(want)) {
			t.Fatalf("%s: got %v, want %v, %v", text, got, want, err)
		}
	})
}

func TestARowAllocatesNothing(t *testing.T) {
	for json, typ := range map[string]declared.Type{
		`"a\n\u00e9"`: {}, `0.30000000000000004`: {}, `1e-7`: {}, `{"a":[1]}`: {}, `"True"`: of(declared.Cell), `0.1`: of(declared.Float),
		`"2026-01-02 03:04:05+01"`: of(declared.Cell), `"YQ=="`: of(declared.Base64),
		`12345678901234567890.5`:                     {Kind: declared.Decimal, Precision: 30, Scale: 2},
		`[{"x":"2026-01-02","y":{"\t":1.5}}, null ]`: of(declared.List, of(declared.Struct, of(declared.Date), of(declared.Map, of(declared.String), of(declared.Double)))),
	} {
		m := &segments.Message{Key: []byte("k"), Value: []byte(`{"x":` + json + `,"_id":true}`)}
		w := Widener{Schema: new(Schema).WithDeclared(of(declared.Struct, typ))}
		w.Add(m)
		b := NewBuilder(w.Schema)
		if n := testing.AllocsPerRun(1000, func() { w.Add(m); b.Add(m) }); n > 0 || b.Unfit() > 0 {
			t.Errorf("%s takes %v allocations, and %d rows do not fit", json, n, b.Unfit())
		}
	}
}

func TestABatchStaysAsItIsWhileTheNextOneIsBuilt(t *testing.T) {
	b := NewBuilder(new(Schema).WithDeclared(of(declared.Struct, of(declared.String), of(declared.List, of(declared.Long)))))
	b.Add(&segments.Message{Value: []byte(`{"x":"first one","y":[1,null]}`)})
	first := b.Batch()
	b.Add(&segments.Message{Value: []byte(`{"x":"second","y":[null,2]}`)})
	second := b.Batch()
	if got := bytes.Join(append(textsOf(first, 0)[:2], textsOf(second, 0)[:2]...), []byte(" ")); string(got) != "first one [1,null] second [null,2]" {
		t.Errorf("got %s", got)
	}
}

func FuzzAClockReadsTimesAsIfItKnewNone(f *testing.F) {
	for _, rest := range []string{":05", ":59Z", ":60", ":05.", ":05.Z", ":05.1", ":05.123456Z", ":05.1234567", ":05.1x", ":05ZZ", ":05+01:00", ":x5", "-05", "", ":0"} {
		f.Add("2026-03-01T10:20:07.25Z", "2026-03-01T10:20"+rest)
		f.Add("2026-03-01 10:20"+rest, "2026-03-01 10:20:07")
		f.Add("2026-02-30T10:20:07", "2026-02-30T10:20"+rest)
	}
	f.Fuzz(func(t *testing.T, first, second string) {
		var c clock
		for _, text := range []string{first, second, first} {
			want, isRead := timestampOfText([]byte(text))
			if got, ok := c.timestampOfText([]byte(text)); ok != isRead || ok && got != want {
				t.Fatalf("after %q, %q is %d, %v; want %d, %v", first, text, got, ok, want, isRead)
			}
		}
	})
}
