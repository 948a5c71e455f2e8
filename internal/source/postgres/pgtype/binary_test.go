package pgtype

import (
	"slices"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/value/shred"
)

// A test of package postgres compares the texts with those of a server.
func FuzzAColumnGetsTheJSONOfTheTexts(f *testing.F) {
	for _, seed := range []string{
		"\x00\x02\x00\x00\x00\x00\x00\x02\x00\x0c\x13\x88", "\x00\x01\xff\xfe\x40\x00\x00\x05\x03\xe8", "\x00\x00\x00\x00\xc0\x00\x00\x00",
		"\x80\x00\x00\x00\x00\x00\x00\x00", "\x40\x59\x0c\xcc\xcc\xcc\xcc\xcd", "\x00\x02\xea\x42\x4e\xb0\x41\x68", "\xff\xf4\xdb\xf9", "\x01", "0123456789abcdef",
	} {
		f.Add([]byte(seed), []byte("\x00\x00\x00\x00\x00\x00\x00\x00"))
	}
	f.Fuzz(func(t *testing.T, first, second []byte) {
		for oid := range binaryForms {
			typ := definitions.Of(oid, -1, 0)
			var table shred.Table
			column := Column{Type: &typ, IsBinary: true, Member: table.AddMember("v")}
			var got, want []string
			for _, value := range [][]byte{slices.Clip(first), slices.Clip(second), slices.Clip(first)} {
				if value == nil {
					continue
				}
				text, err := typ.AppendText([]byte{}, value)
				if addErr := column.AddAll(value, []shred.Span{{To: int32(len(value))}}, 1); addErr != err {
					t.Fatalf("%x of the type %d: got %v, want %v", value, oid, addErr, err)
				}
				if err == nil {
					want = append(want, `{"v":`+string(typ.AppendJSON(nil, text))+`}`)
				}
			}
			if len(want) == 3 { // again in one call, with a null
				data, middle := slices.Concat(first, second), int32(len(first))
				spans := []shred.Span{{To: middle}, {From: middle, To: int32(len(data))}, shred.NoValue, {To: middle}}
				if err := column.AddAll(data, spans, 1); err != nil {
					t.Fatal(err)
				}
				want = append(want, want[0], want[1], `{"v":null}`, want[2])
			}
			if batch := table.Finish(10); batch != nil {
				batch.Print(func(_ int, value []byte) { got = append(got, string(value)) })
			}
			if !slices.Equal(got, want) {
				t.Fatalf("%x and %x of the type %d: got %.200q, want %.200q", first, second, oid, got, want)
			}
		}
	})
}
