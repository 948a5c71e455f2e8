package columns

import (
	"bytes"
	"fmt"
	"reflect"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/segments"
)

var spellings = []string{
	"-0", "-0.0", "00", "0.", ".5", "1.2.3", "-", "0.1", "999.99", "-1000", "9007199254740992", "-999999999999999999", "0.30000000000000004",
	"1e9223372036854775807", "2024-02-29", "2100-02-29", "0000-01-01 00:00:00", "2026-01-02T24:00:00", "2026-01-02 03:04:60", "2026-13-01",
	"2026-01-02 03:04:05+01", "2026-01-02T03:04:05+01", "2026-01-02T03:04:05.5-23:59", "2026-01-02 03:04:05.", "1969-12-31T23:59:59.123456789Z",
}

func FuzzShortcutsAddWhatAddersAdd(f *testing.F) {
	for _, text := range append(spellings, jsonValues...) {
		f.Add(text)
	}
	var schemas []Schema
	for _, typ := range []Type{Int53, Long, Double, String, Date, Timestamp, Decimal(5, 2), Decimal(18, 0), Decimal(38, 9), Decimal(38, 30)} {
		for _, hint := range []declared.Kind{declared.Any, declared.Cell, declared.Decimal, declared.Timestamp} {
			for _, isGiven := range []bool{false, true} {
				var s Schema
				s.insert(Column{"x", typ, isGiven}, origin{member: "x", hint: of(hint)})
				schemas = append(schemas, s)
			}
		}
	}
	f.Fuzz(func(t *testing.T, text string) {
		for _, s := range schemas {
			fast, slow := NewBuilder(s), NewBuilder(s)
			slow.targets[0].shortcut = noShortcut
			for _, form := range []string{`{"x":%s}`, `{"x":"%s"}`} {
				m := &segments.Message{Value: fmt.Appendf(nil, form, text)}
				fast.Add(m)
				slow.Add(m)
			}
			if !reflect.DeepEqual(fast.vectors[:2], slow.vectors[:2]) {
				t.Fatalf("%s in %s: got %v, want %v", text, s.Encode(), fast.Batch(), slow.Batch())
			}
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
