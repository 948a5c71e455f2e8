package shred

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// rebuilt shreds one batch, and returns its values as they come back. Those that have stayed whole are nil.
func rebuilt(t *testing.T, s *Schema, maxColumns int, values []string) [][]byte {
	t.Helper()
	all := make([][]byte, len(values))
	var text []byte
	var spans []Span
	for _, v := range values {
		spans = append(spans, Span{From: int32(len(text)), To: int32(len(text) + len(v))})
		text = append(text, v...)
	}
	batch := Shred(text, spans, Options{MaxColumns: maxColumns})
	if batch == nil {
		return all
	}
	if !s.Take(batch, maxColumns) {
		t.Fatal("an empty schema has no room for the batch")
	}
	batch.Index(true)
	columns := make([]*Array, len(s.Fields()))
	for _, c := range batch.Columns {
		columns[c.Field.Number] = c.Array()
		if columns[c.Field.Number].IsIndexed() {
			columns[c.Field.Number].Dictionary = c.Field.Dictionary()
		}
	}
	shapes, err := ParseShapes(batch.StoredShapes(), len(values), columns)
	if err != nil {
		t.Fatal(err)
	}
	var sum Checksum
	for row := range values {
		if shapes.Has(row) == slices.Contains(batch.Whole, row) {
			t.Fatalf("row %d must be either shredded or whole", row)
		}
		if !shapes.Has(row) {
			continue
		}
		if all[row], err = shapes.Append(nil, row, 1<<20); err != nil {
			t.Fatal(err)
		}
		sum.Add(all[row])
	}
	if err := shapes.Check(sum); err != nil {
		t.Fatal(err)
	}
	return all
}

func randomObject(r *rand.Rand, depth int) string {
	leaves := []string{`0`, `-7`, `300000`, `12.50`, `-0.0`, `1e3`, `9223372036854775808`, `true`, `null`, `""`, `"a\/b"`, `"\u00e9"`, `"é"`, `[1, {}]`}
	var members []string
	for _, name := range r.Perm(4)[:r.IntN(5)] {
		value := leaves[r.IntN(len(leaves))]
		if depth > 0 && r.IntN(4) == 0 {
			value = randomObject(r, depth-1)
		}
		members = append(members, fmt.Sprintf(`"m%d":%*s%s`, name, r.IntN(2), "", value))
	}
	return "{" + strings.Join(members, ",") + "}"
}

func TestValuesComeBackByteForByte(t *testing.T) {
	shredded := 0
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 1))
		values := make([]string, 1+r.IntN(40))
		for i := range values {
			values[i] = randomObject(r, 2)
		}
		for row, got := range rebuilt(t, new(Schema), 1000, values) {
			if got != nil && string(got) != values[row] {
				t.Fatalf("seed %d: got %s, want %s", seed, got, values[row])
			}
			if got != nil {
				shredded++
			}
		}
	}
	if shredded < 1000 {
		t.Errorf("only %d values were shredded", shredded)
	}
}

func TestWhatIsNoPlainObjectStaysWhole(t *testing.T) {
	values := slices.Repeat([]string{`{"a":1,"b":{"c":"x"}}`}, 50)
	others := []string{`[1]`, `text`, `{"a":1`, `{"a":1,"a":2}`}
	s := new(Schema)
	for row, got := range rebuilt(t, s, 10, append(others, values...)) {
		if (got == nil) != (row < len(others)) {
			t.Errorf("row %d comes back as %s", row, got)
		}
	}
	var paths []string
	for _, f := range s.Fields() {
		paths = append(paths, strings.Join(f.Path, "."))
	}
	if !slices.Equal(paths, []string{"a", "b.c"}) {
		t.Errorf("the columns are %q", paths)
	}
}

func TestObjectsWhoseNamesAreDataGetOneColumn(t *testing.T) {
	var values []string
	for i := range 100 {
		values = append(values, fmt.Sprintf(`{"id":%d,"by":{"user%[1]d":1}}`, i))
	}
	s := new(Schema)
	if got := rebuilt(t, s, 10, values); string(got[99]) != values[99] || len(s.Fields()) != 2 {
		t.Errorf("got %s from %d columns", got[99], len(s.Fields()))
	}
}

func TestRowsThatTakeTurnsWithAFewShapesComeBackByteForByte(t *testing.T) {
	leaves := [][]string{{`1`, `-70`, `null`}, {`12.50`, `3.25`}, {`0.5`, `7`}, {`"a"`, `""`, `"é"`, `null`}, {`true`, `false`}, {`null`}}
	odd := []string{`"a\/b"`, `"\u00e9"`, `1e3`, `1.500`, `"7"`, `[1]`, `{}`, "\"\xff\""}
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 2))
		type member struct{ name, kind int }
		shapes := make([][]member, 2+r.IntN(4))
		for i := range shapes {
			for _, name := range r.Perm(5)[:1+r.IntN(5)] {
				shapes[i] = append(shapes[i], member{name, (name + r.IntN(8)/7) % len(leaves)})
			}
		}
		values := make([]string, 400)
		shape := shapes[0]
		for i := range values {
			if r.IntN(3) == 0 {
				shape = shapes[r.IntN(len(shapes))]
			}
			var members []string
			for _, m := range shape {
				from := leaves[m.kind]
				if r.IntN(300) == 0 {
					from = odd
				}
				members = append(members, fmt.Sprintf(`"m%d":%s`, m.name, from[r.IntN(len(from))]))
			}
			values[i] = "{" + strings.Join(members, ",") + "}"
		}
		for row, got := range rebuilt(t, new(Schema), 1000, values) {
			mayStayWhole := got == nil && strings.Contains(values[row], "\xff")
			if string(got) != values[row] && !mayStayWhole {
				t.Fatalf("seed %d: got %s, want %s", seed, got, values[row])
			}
		}
	}
}
