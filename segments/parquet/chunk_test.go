package parquet_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	parquetgo "github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"

	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/segments/parquet"
)

// TestPagesHaveTheirValuesAndAnIndexThatIsRight reads a file of several pages and row groups with the library.
func TestPagesHaveTheirValuesAndAnIndexThatIsRight(t *testing.T) {
	tier.Slow(t)
	random := rand.New(rand.NewPCG(1, 2))
	number := func(among int) string { return fmt.Sprint(random.IntN(among) - among/2) }
	kind := func(k declared.Kind) declared.Type { return declared.Type{Kind: k} }
	all := []struct {
		typ           declared.Type
		value         func() string
		hasDictionary bool
	}{
		{kind(declared.Long), func() string { return number(1e9) }, false},
		{kind(declared.Long), func() string { return number(700) }, true},
		{kind(declared.Float), func() string { return number(9) + ".5" }, true},
		{kind(declared.Double), func() string { return number(1e6) + ".25" }, false},
		{kind(declared.Boolean), func() string { return fmt.Sprint(random.IntN(2) == 0) }, false},
		{kind(declared.String), func() string { return `"` + strings.Repeat("é", random.IntN(20)) + `"` }, true},
		{kind(declared.String), func() string { return `"` + number(1e9) + `"` }, false},
		{declared.Type{Kind: declared.Decimal, Precision: 30, Scale: 1}, func() string { return number(1e9) + ".5" }, false},
		{declared.Type{Kind: declared.List, Fields: []declared.Field{{Type: kind(declared.Long)}}}, func() string { return "[" + number(9) + ",null,1,2]" }, true},
	}
	row, values := kind(declared.Struct), make([]string, 25_000)
	for i, c := range all {
		row.Fields = append(row.Fields, declared.Field{Name: fmt.Sprint("c", i), Type: c.typ})
		for n := range values {
			value := "null"
			if i == 1 || random.IntN(20) > 0 {
				value = c.value()
			}
			values[n] += fmt.Sprintf(`,"c%d":%s`, i, value)
		}
	}
	for n, v := range values {
		values[n] = "{" + v[1:] + "}"
	}
	s := new(columns.Schema).WithDeclared(row)
	for _, groupBytes := range []int64{1, 1 << 30} {
		var body bytes.Buffer
		w := parquet.NewTableWriter(&body, s.Arrow())
		w.LimitRowGroups(groupBytes)
		f := writeValues(t, columns.NewWriter(s, w), &body, values...)
		checkRows(t, f, values)
		for n, group := range f.RowGroups() {
			for i, c := range all {
				checkPages(t, group.ColumnChunks()[i].(*parquetgo.FileColumnChunk))
				if got := f.Metadata().RowGroups[n].Columns[i].MetaData.Encoding; slices.Contains(got, format.RLEDictionary) != c.hasDictionary {
					t.Errorf("column %d has the encodings %v", i, got)
				}
			}
		}
	}
}

func checkPages(t *testing.T, chunk *parquetgo.FileColumnChunk) {
	t.Helper()
	bounds, err := chunk.ColumnIndex()
	offsets, offsetErr := chunk.OffsetIndex()
	if err != nil || offsetErr != nil {
		t.Fatal(err, offsetErr)
	}
	lowest, highest, _ := chunk.Bounds()
	pages, end := chunk.Pages(), int64(-1)
	defer pages.Close()
	for i := offsets.NumPages() - 1; i >= 0; i-- {
		first := offsets.FirstRowIndex(i)
		if err := pages.SeekToRow(first); err != nil {
			t.Fatal(err)
		}
		page, err := pages.ReadPage()
		if err != nil {
			t.Fatal(err)
		}
		lower, upper, _ := page.Bounds()
		includes := func(from, to parquetgo.Value) bool {
			return slices.IsSortedFunc([]parquetgo.Value{from, lower, upper, to}, chunk.Type().Compare)
		}
		if !includes(lowest, highest) || !includes(bounds.MinValue(i), bounds.MaxValue(i)) || page.NumNulls() != bounds.NullCount(i) || end >= 0 && first+page.NumRows() != end {
			t.Errorf("page %d of column %d is not what the footer and the index say", i, chunk.Column())
		}
		end = first
	}
}

func TestEqualColumnsAreEachInTheFile(t *testing.T) {
	values := []string{`{"a":"xy","b":"xy","c":"x"}`, `{"a":"z","b":"z","c":"yz"}`}
	checkRows(t, tableFile(t, "a string, b string, c string", values...), values)
}

func TestFloatsHaveBothZerosOrNoBounds(t *testing.T) {
	f := tableFile(t, "a double, b double", `{"a":0,"b":1}`, `{"b":"NaN"}`)
	c := f.Metadata().RowGroups[0].Columns
	if got := fmt.Sprintf("%x %x", c[0].MetaData.Statistics.MinValue, c[0].MetaData.Statistics.MaxValue); got != "0000000000000080 0000000000000000" {
		t.Errorf("0 has the bounds %s", got)
	}
	if c[1].MetaData.Statistics.MinValue != nil || c[1].ColumnIndexOffset != 0 {
		t.Error("a column with NaN has bounds")
	}
}

func TestASummaryOfZeroIncludesBothSigns(t *testing.T) {
	s, err := columns.Parse("a double, b double")
	if err != nil {
		t.Fatal(err)
	}
	var body bytes.Buffer
	file := parquet.NewTableWriter(&body, s.Arrow())
	writeValues(t, columns.NewWriter(s, file), &body, `{"a":-2.5,"b":0}`, `{"a":-0.0,"b":1}`)
	a, b := file.Summary(s.Arrow().Field(0)), file.Summary(s.Arrow().Field(1))
	if got := fmt.Sprint(a.Lower, a.Upper, b.Lower, b.Upper); got != "-2.5 0 -0 1" {
		t.Errorf("the bounds are %s", got)
	}
}

func TestAFileTellsSparkItsCalendar(t *testing.T) {
	if version, _ := tableFile(t, "day date", `{"day":"0001-01-01"}`).Lookup("org.apache.spark.version"); version < "3.0.0" {
		t.Errorf("the footer names the version %q", version)
	}
}
