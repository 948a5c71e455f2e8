package publish

import (
	"encoding/json"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/decimal128"

	"github.com/ledgerfold/ledgerfold/delta"
)

// deltaMeasure returns the statistics that the properties of a Delta table ask for.
func deltaMeasure(d *delta.State) func(int, string) Measure {
	count, err := strconv.Atoi(d.Property("delta.dataSkippingNumIndexedCols"))
	if err != nil {
		count = MeasuredColumns
	}
	named := strings.FieldsFunc(strings.ToLower(d.Property("delta.dataSkippingStatsColumns")), func(r rune) bool { return strings.ContainsRune(", `", r) })
	return func(rank int, name string) Measure {
		if len(named) == 0 && (count < 0 || rank < count) || slices.Contains(named, strings.ToLower(name)) {
			return Measure{HasCounts: true, Length: 32} // as Spark cuts texts
		}
		return Measure{}
	}
}

// deltaStats returns the statistics of a file as the log of Delta Lake has them.
func deltaStats(f *File) (string, error) {
	stats := struct {
		Rows  int64            `json:"numRecords"`
		Lower map[string]any   `json:"minValues,omitempty"`
		Upper map[string]any   `json:"maxValues,omitempty"`
		Nulls map[string]int64 `json:"nullCount,omitempty"`

		// Never: bounds are rounded outwards, and stay as they are when the file gets a deletion vector.
		IsTight bool `json:"tightBounds"`
	}{Rows: f.Rows, Lower: map[string]any{}, Upper: map[string]any{}, Nulls: map[string]int64{}}
	if f.Statistics != nil {
		for _, c := range f.Statistics.Columns {
			stats.Nulls[c.Field.Name] = c.Nulls
			if lower, upper := deltaBound(c.Field.Type, c.Lower, false), deltaBound(c.Field.Type, c.Upper, true); lower != nil && upper != nil {
				stats.Lower[c.Field.Name], stats.Upper[c.Field.Name] = lower, upper
			}
		}
	}
	text, err := json.Marshal(stats)
	return string(text), err
}

// deltaBound returns a bound for JSON, or nil if not every engine would read it exactly.
func deltaBound(t arrow.DataType, bound any, isUpper bool) any {
	switch v := bound.(type) {
	case float32:
		return deltaBound(t, float64(v), isUpper)
	case float64:
		if math.IsInf(v, 0) {
			return nil
		}
		return json.Number(strconv.FormatFloat(v, 'e', -1, 64)) // never an integer, so that -0 keeps its sign
	case decimal128.Num:
		return decimalBound(t.(*arrow.Decimal128Type), v, isUpper)
	case arrow.Date32:
		return timeBound(v.ToTime(), time.DateOnly)
	case arrow.Timestamp:
		at := time.UnixMicro(int64(v))
		if isUpper {
			at = at.Add(time.Millisecond - time.Microsecond)
		}
		if t.(*arrow.TimestampType).TimeZone == "" {
			return timeBound(at, "2006-01-02T15:04:05.000")
		}
		return timeBound(at, "2006-01-02T15:04:05.000Z")
	}
	return bound
}

// decimalBound moves a bound of many digits outwards, by more than engines lose that read it by way of a double.
func decimalBound(t *arrow.Decimal128Type, v decimal128.Num, isUpper bool) any {
	const exactDigits = 15
	if digits := len(v.Abs().BigInt().String()); digits > exactDigits {
		margin := decimal128.GetScaleMultiplier(digits - exactDigits + 1)
		if !isUpper {
			margin = margin.Negate()
		}
		if v = v.Add(margin); !v.FitsInPrecision(t.Precision) {
			return nil
		}
	}
	return json.Number(v.ToString(t.Scale))
}

func timeBound(at time.Time, layout string) any {
	if at = at.UTC(); at.Year() < 1 || at.Year() >= 9999 {
		return nil
	}
	return at.Format(layout)
}
