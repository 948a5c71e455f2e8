package partial_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/internal/value/partial"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
)

// shredded returns the shapes that some values have in a segment, or nil if all stay whole.
func shredded(t *testing.T, values [][]byte) *shred.Shapes {
	const maxColumns = 4000
	var text []byte
	var spans []shred.Span
	for _, v := range values {
		spans = append(spans, shred.Span{From: int32(len(text)), To: int32(len(text) + len(v))})
		text = append(text, v...)
	}
	batch, schema := shred.Shred(text, spans, shred.Options{MaxColumns: maxColumns}), new(shred.Schema)
	if batch == nil || !schema.Take(batch, maxColumns) {
		return nil
	}
	batch.Index(true)
	columns := make([]*shred.Array, len(schema.Fields()))
	for _, c := range batch.Columns {
		columns[c.Field.Number] = c.Array()
		if columns[c.Field.Number].IsIndexed() {
			columns[c.Field.Number].Dictionary = c.Field.Dictionary()
		}
	}
	shapes, err := shred.ParseShapes(batch.StoredShapes(), len(values), columns)
	if err != nil {
		t.Fatal(err)
	}
	return shapes
}

// drawVersion returns an object with some of so many plain names. One choice in oddOneIn is unusual.
func drawVersion(r *rand.Rand, names, oddOneIn int) []byte {
	pick := func(usual int, from ...string) string {
		if r.IntN(oddOneIn) > 0 {
			from = from[:usual]
		}
		return from[r.IntN(len(from))]
	}
	var members []string
	for _, n := range r.Perm(names)[:r.IntN(min(names, 400)+1)] {
		name := pick(1, fmt.Sprintf(`"m%d"`, n), `"m0"`, `"\u006d1"`, `"\ud800"`, `"\udc00"`, ` "m2" `, `""`)
		value := pick(8, fmt.Sprint(r.IntN(1000)), "12.50", "null", `{"a": 2}`, `{"a":{"b":"}"},"c":null }`, "{}", `"x\n"`, "[1, 2]",
			`"`+partial.Unavailable+`"`, `"`+partial.UnavailableBytes+`"`, `{"a":"`+partial.Unavailable+`"}`, "NaN", "tru")
		members = append(members, name+pick(2, ":", ": ")+value)
	}
	return []byte(pick(1, "{", " {", "\ufeff{", "[") + strings.Join(members, pick(2, ",", ", ")) + pick(1, "}", "} "))
}

func TestHeirsGetWhatMergingFromTheOldestVersionGives(t *testing.T) {
	const count, versions = 6, 5
	inColumns, inAll := 0, 0
	for seed := range uint64(tier.Rounds(t, 60, 400, 400)) {
		r := rand.New(rand.NewPCG(seed, 0))
		names, oddOneIn := []int{3, 3, 8, 8, 8, 8, 8, 8, 70, 1200}[r.IntN(10)], []int{8, 100, 100_000}[r.IntN(3)]
		values := make([][][]byte, versions) // the newest first
		heirs := partial.NewHeirs(count)
		for age := range values {
			for range count {
				values[age] = append(values[age], drawVersion(r, names, oddOneIn))
			}
			shapes := shredded(t, values[age])
			for heir, value := range values[age] {
				inAll++
				switch useColumns := shapes != nil && shapes.Has(heir) && r.IntN(4) > 0; {
				case age == 0 && r.IntN(4) == 0:
				case age == 0 && useColumns:
					heirs.From(shapes).Own(heir, heir)
				case age == 0:
					heirs.Own(heir, value)
				case useColumns:
					inColumns++
					if err := heirs.From(shapes).Inherit(heir, heir); err != nil {
						t.Fatal(err)
					}
				default:
					heirs.Inherit(heir, value)
				}
			}
		}
		for heir := range count {
			want := values[versions-1][heir]
			for age := versions - 2; age >= 0; age-- {
				want = partial.Merge(want, values[age][heir])
			}
			if got := partial.Merge(heirs.Inherited(heir), values[0][heir]); string(got) != string(want) {
				t.Fatalf("seed %d: heir %d comes to\n%s, want\n%s", seed, heir, got, want)
			}
		}
	}
	if inColumns < inAll/3 {
		t.Errorf("only %d of %d versions were inherited from columns", inColumns, inAll)
	}
}

func TestAnHeirKeepsOnlyTheMembersThatItLacks(t *testing.T) {
	heirs := partial.NewHeirs(2)
	empty := heirs.Bytes()
	columns := heirs.From(shredded(t, [][]byte{[]byte(`{"a": 1, "b": 1}`), []byte(`{"a": 2, "b": 2, "c": 2}`), []byte(`{"c": 3, "d": {"e": 3}}`)}))
	columns.Own(1, 0)
	for _, row := range []int{1, 2} {
		if err := columns.Inherit(1, row); err != nil {
			t.Fatal(err)
		}
	}
	if got, want := string(heirs.Inherited(1)), `{"c":2,"d":{"e": 3}}`; got != want || heirs.Bytes() < empty+int64(len(want)) {
		t.Errorf("it has inherited %s in %d bytes, want %s", got, heirs.Bytes()-empty, want)
	}
	if heirs.DropLast(); heirs.Bytes() != empty/2 {
		t.Errorf("the other heir takes %d bytes, want %d", heirs.Bytes(), empty/2)
	}
}
