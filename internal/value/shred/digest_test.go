package shred

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/zeebo/xxh3"
)

// bookOf returns a codebook with a letter, repeated 0 to 39 times.
func bookOf(letter string) *Codebook {
	return NewCodebook(40, func(m *Member) {
		for n := range 40 {
			m.AddText([]byte(strings.Repeat(letter, n)))
		}
	})
}

var testBooks = []*Codebook{bookOf("a"), bookOf("b")}

var cellKinds = []func(r *rand.Rand, m *Member){
	func(_ *rand.Rand, m *Member) { m.AddNull() },
	func(r *rand.Rand, m *Member) { m.AddBool(r.IntN(2) == 0) },
	func(r *rand.Rand, m *Member) { m.AddDecimal(int64(r.Uint64())>>r.IntN(64), 0) },
	func(r *rand.Rand, m *Member) { m.AddDecimal(int64(r.Uint64())>>r.IntN(64), uint8(r.IntN(19))) },
	func(r *rand.Rand, m *Member) { m.AddDecimals([]int64{100 * r.Int64N(200)}, 2) },
	func(r *rand.Rand, m *Member) { m.AddDouble(float64(r.IntN(2000)-1000) / math.Pow10(r.IntN(9))) },
	func(r *rand.Rand, m *Member) { m.AddDouble(math.Float64frombits(r.Uint64())) },
	func(r *rand.Rand, m *Member) { m.AddText([]byte(strings.Repeat("ab", r.IntN(30)))) },
	func(r *rand.Rand, m *Member) { m.AddText([]byte([]string{"", "null", "1", "é\n", `"\`}[r.IntN(5)])) },
	func(r *rand.Rand, m *Member) { m.AddCodes(testBooks[0], []int32{r.Int32N(40)}, math.MaxInt64) },
	func(r *rand.Rand, m *Member) { m.AddCodes(testBooks[r.IntN(2)], []int32{r.Int32N(40)}, math.MaxInt64) },
	func(r *rand.Rand, m *Member) { m.AddBytes([]byte{byte(r.IntN(256))}) },
	func(r *rand.Rand, m *Member) { m.AddTimestamp(time.Unix(r.Int64N(1<<39), r.Int64N(3)*1000), true) },
	func(r *rand.Rand, m *Member) {
		m.AddJSON([]byte([]string{`1e3`, `-0`, `1.50`, `0.0`, `[1,{"a":2}]`, `{"b":null}`, `"\u00e9"`, `123456789012345678901`}[r.IntN(8)]))
	},
}

func randomTable(r *rand.Rand) *Batch {
	var t Table
	rows := 1 + r.IntN(1<<r.IntN(12))
	addRandomMembers(r, &t, make([]bool, rows), 0)
	return t.Finish(1000)
}

func addRandomMembers(r *rand.Rand, t *Table, isHidden []bool, depth int) {
	for i := range 1 + r.IntN(5-depth) {
		name, usual, oddEach := fmt.Sprint(`m"}`[:1+r.IntN(3)], i), r.IntN(len(cellKinds)), 2<<r.IntN(12)
		if depth < 3 && r.IntN(5) == 0 {
			var nulls []int
			isNull := slices.Clone(isHidden)
			for row := range isNull {
				isNull[row] = isNull[row] || r.IntN(oddEach) == 0
				if isNull[row] {
					nulls = append(nulls, row)
				}
			}
			t.BeginObject(name, nulls)
			addRandomMembers(r, t, isNull, depth+1)
			t.EndObject()
			continue
		}
		m := t.AddMember(name)
		for row := range isHidden {
			kind := usual
			if isHidden[row] {
				kind = 0
			} else if r.IntN(oddEach) == 0 {
				kind = r.IntN(2) * r.IntN(len(cellKinds))
			}
			cellKinds[kind](r, m)
		}
	}
}

func TestATableOfMostlyNullObjectsMakesNoBatch(t *testing.T) {
	const rows = 2000
	for present, want := range map[int]bool{rows / 2: true, rows / 10: false} {
		var table Table
		var nulls []int
		for row := present; row < rows; row++ {
			nulls = append(nulls, row)
		}
		table.BeginObject("o", nulls)
		for i := range 100 {
			m := table.AddMember(fmt.Sprint(i))
			m.AddDecimals(make([]int64, present), 0)
			for range nulls {
				m.AddNull()
			}
		}
		table.EndObject()
		if got := table.Finish(1000) != nil; got != want {
			t.Errorf("with %d of %d objects, a batch is made: %v, want %v", present, rows, got, want)
		}
	}
}

func TestATableWithALeafInANullObjectMakesNoBatch(t *testing.T) {
	var table Table
	table.BeginObject("o", []int{1})
	m := table.AddMember("a")
	m.AddDecimals([]int64{1, 2}, 0)
	table.EndObject()
	if b := table.Finish(100); b != nil {
		t.Errorf("the second row is %s", b.Value(1))
	}
}

func TestTheColumnsOfATableGiveTheSizeAndTheDigestsOfItsJSON(t *testing.T) {
	sparse := 0
	for seed := range uint64(600) {
		r := rand.New(rand.NewPCG(seed, 2))
		b := randomTable(r)
		if b == nil { // see TestATableOfMostlyNullObjectsMakesNoBatch
			sparse++
			continue
		}
		digests := make([]uint64, b.Rows)
		for row := range digests {
			digests[row] = uint64(row)
		}
		b.MemberDigests(digests)
		size, some := b.Bytes(), r.IntN(b.Rows)
		value := b.Value(some)
		if b.HasChecksum() {
			t.Fatalf("seed %d: the batch was printed", seed)
		}
		var d MemberDigester
		b.Print(func(row int, json []byte) {
			size -= len(json)
			if want, ok := d.Digest(uint64(row), json); !ok || digests[row] != want {
				t.Fatalf("seed %d: the columns of %s have the digest %x, and the text %x", seed, json, digests[row], want)
			}
			if row == some && !slices.Equal(json, value) {
				t.Fatalf("seed %d: row %d is %s alone, and else %s", seed, row, value, json)
			}
		})
		if size != 0 {
			t.Fatalf("seed %d: the size is %d bytes too large", seed, size)
		}
	}
	if sparse > 12 {
		t.Errorf("%d tables have made no batch", sparse)
	}
}

// Sources store checksums of these digests.
func TestMemberDigestsStayAsTheyAreAndTellValuesApart(t *testing.T) {
	var d MemberDigester
	const pinned = 0xd6b1be25e3869ab7
	if got, _ := d.Digest(7, []byte(`{"id":"k1","n":-12.50,"ok":true,"none":null,"list":[1]}`)); got != pinned {
		t.Errorf("the digest is %#x, want %#x", got, uint64(pinned))
	}
	seen := make(map[uint64]string)
	note := func(seed uint64, value string) {
		digest, _ := d.Digest(seed, []byte(value))
		if other, isTaken := seen[digest]; isTaken {
			t.Errorf("%s has the digest of %s", value, other)
		}
		seen[digest] = value
	}
	for a := range 200 {
		key := fmt.Sprint("k", a)
		note(xxh3.HashString(key), fmt.Sprintf(`{"id":%q}`, key)) // the seed and the leaf are the same
		for b := range 200 {
			note(0, fmt.Sprintf(`{"x":%d,"y":%d}`, a-100, b-100))
		}
	}
	leaves := []string{`0`, `1`, `-1`, `10`, `1.0`, `0.1`, `0.10`, `"1"`, `""`, `null`, `"null"`, `true`, `[]`}
	for _, names := range [][2]string{{"a", "b"}, {"b", "a"}, {"a", "c"}} {
		for _, first := range leaves {
			for _, second := range leaves {
				note(0, fmt.Sprintf("{%q:%s,%q:%s}", names[0], first, names[1], second))
			}
		}
	}
}

func TestThePrinterKnowsHowLargeItsRowsCanBe(t *testing.T) {
	var table Table
	m := table.AddMember("controls")
	for range groupRows {
		m.AddText(make([]byte, 100))
	}
	batches := []*Batch{table.Finish(1)}
	for seed := range uint64(100) {
		batches = append(batches, randomTable(rand.New(rand.NewPCG(seed, 3))))
	}
	for i, b := range batches {
		bound, p := 0, newPrinter(b)
		for first, rows := range p.runs(b) {
			bound += p.mostBytes(first, rows)
		}
		if bound < b.Bytes() {
			t.Errorf("batch %d has %d bytes, and the printer expects at most %d", i, b.Bytes(), bound)
		}
	}
}

func TestPrintPassesOverRowsWithoutAValue(t *testing.T) {
	for seed := range uint64(100) {
		r := rand.New(rand.NewPCG(seed, 4))
		whole := randomTable(r)
		if whole == nil {
			continue
		}
		isLeftOut, oneIn := make([]bool, whole.Rows), 2+r.IntN(10)
		var want []string
		var sum Checksum
		for row := range isLeftOut {
			isLeftOut[row] = r.IntN(oneIn) == 0
			if !isLeftOut[row] {
				want = append(want, fmt.Sprint(row, " ", string(whole.Value(row))))
				sum.Add(whole.Value(row))
			}
		}
		outlines := whole.Outlines()
		view := outlines.Reshape(func(i int) []byte { return outlines.All[i].JSON }, isLeftOut)
		var got []string
		view.Print(func(row int, json []byte) { got = append(got, fmt.Sprint(row, " ", string(json))) })
		if !slices.Equal(got, want) || view.crc != sum.crc32c() {
			t.Fatalf("seed %d: got %q, want %q, or another checksum", seed, got, want)
		}
	}
}
