package publish

import (
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/ledgerfold/ledgerfold/segments/parquet"
)

// Statistics describe the values of a file, so that engines can skip it.
//
// Bounds are data of users. A Log must delete those of older files in Purge.
type Statistics struct{ Columns []ColumnStatistics }

// ColumnStatistics describe a top-level column of a primitive type.
type ColumnStatistics struct {
	Field       arrow.Field
	Nulls, NaNs int64

	// No value is below Lower or above Upper. They are an int32, int64, float32, float64, string,
	// arrow.Date32, arrow.Timestamp or decimal128.Num. Both are nil for other types, if all values are null, and if
	// one is NaN, which engines order in different ways.
	Lower, Upper any
}

// Measure says which statistics a column gets. The zero value is none.
type Measure struct {
	HasCounts bool
	Length    int // most characters of a bound that is a text; 0: no bounds of any type
}

// MeasuredColumns is how many columns of a schema have statistics, unless the table says otherwise.
const MeasuredColumns = 32

// statisticsOf returns those of a closed file with the columns all, of which the first n are those of its schema.
func statisticsOf(file *parquet.TableWriter, all *arrow.Schema, n int, measure func(int, string) Measure) *Statistics {
	s := new(Statistics)
	for i, f := range all.Fields() {
		rank := i
		if i > n {
			rank = 0 // times and positions are always worth it
		}
		if measure == nil || i == n || arrow.IsNested(f.Type.ID()) { // column n is _rest
			continue
		}
		if how := measure(rank, f.Name); how.HasCounts {
			values := file.Summary(f)
			lower, upper := boundsOf(values, how.Length)
			s.Columns = append(s.Columns, ColumnStatistics{f, values.Nulls, values.NaNs, lower, upper})
		}
	}
	return s
}

// boundsOf returns bounds whose texts have at most length characters, or nil.
func boundsOf(s parquet.Summary, length int) (lower, upper any) {
	if length == 0 {
		return nil, nil
	}
	highest, isText := s.Upper.(string)
	if !isText {
		return s.Lower, s.Upper
	}
	length = min(length, parquet.BoundBytes/utf8.UTFMax-1) // a text that the summary has cut is cut again
	if above, ok := upperBound(highest, length); ok {
		return prefix(s.Lower.(string), length), above
	}
	return nil, nil
}

// prefix returns the first n characters of a text.
func prefix(text string, n int) string {
	for i := range text {
		if n--; n < 0 {
			return text[:i]
		}
	}
	return text
}

// upperBound returns a text of at most n characters that is not below text, if there is one.
func upperBound(text string, n int) (string, bool) {
	cut := prefix(text, n)
	if cut == text {
		return text, true
	}
	for cut != "" {
		last, size := utf8.DecodeLastRuneInString(cut)
		if cut = cut[:len(cut)-size]; utf8.ValidRune(last + 1) {
			return cut + string(last+1), true
		}
	}
	return "", false
}
