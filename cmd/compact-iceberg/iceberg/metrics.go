package iceberg

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/decimal128"
	"github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/table"

	"github.com/ledgerfold/ledgerfold/publish"
)

// measureOf returns the statistics that the properties of a table ask for. Iceberg calls them metrics.
func measureOf(p iceberg.Properties) func(int, string) publish.Measure {
	const property, longest = "write.metadata.metrics.", 1024
	count := p.GetInt(property+"max-inferred-column-defaults", publish.MeasuredColumns)
	return func(rank int, name string) publish.Measure {
		length := 16
		switch mode := strings.ToLower(cmp.Or(p[property+"column."+name], p[property+"default"])); {
		case mode == "none", mode == "" && rank >= count:
			return publish.Measure{}
		case mode == "counts":
			length = 0
		case mode == "full":
			length = longest
		default:
			_, _ = fmt.Sscanf(mode, "truncate(%d)", &length) // or the default stays
		}
		return publish.Measure{HasCounts: true, Length: min(max(length, 0), longest)}
	}
}

// addMetrics adds the statistics of a file to its entry.
func addMetrics(to *iceberg.DataFileBuilder, f *publish.File) (err error) {
	if f.Statistics == nil || len(f.Statistics.Columns) == 0 {
		return nil
	}
	values, nulls, nans := map[int]int64{}, map[int]int64{}, map[int]int64{}
	lower, upper := map[int][]byte{}, map[int][]byte{}
	for _, c := range f.Statistics.Columns {
		id := idOf(c.Field)
		values[id], nulls[id] = f.Rows, c.Nulls
		if arrow.IsFloating(c.Field.Type.ID()) {
			nans[id] = c.NaNs
		}
		if c.Lower == nil {
			continue
		}
		if lower[id], err = boundBytes(c.Lower); err != nil {
			return err
		}
		if upper[id], err = boundBytes(c.Upper); err != nil {
			return err
		}
	}
	to.ValueCounts(values).NullValueCounts(nulls).NaNValueCounts(nans).LowerBoundValues(lower).UpperBoundValues(upper)
	return nil
}

// boundBytes returns the single-value serialization of a bound.
func boundBytes(bound any) ([]byte, error) {
	switch v := bound.(type) {
	case string:
		return []byte(v), nil
	case decimal128.Num:
		return iceberg.DecimalLiteral{Val: v}.MarshalBinary()
	case int32, int64, float32, float64, arrow.Date32, arrow.Timestamp:
		return binary.Append(nil, binary.LittleEndian, v)
	}
	return nil, fmt.Errorf("no bound can have the type %T", bound)
}

// withoutMetrics returns the entry of a data file without its bounds. A manifest lists the files that its
// snapshot removes, and must not keep values that were erased with them.
func withoutMetrics(e iceberg.ManifestEntry) (iceberg.ManifestEntry, error) {
	f := e.DataFile()
	bare, err := dataFile(f.ContentType(), f.FilePath(), f.FileFormat(), f.Count(), f.FileSizeBytes())
	if err != nil {
		return nil, err
	}
	if id := f.FirstRowID(); id != nil {
		bare.FirstRowID(*id)
	}
	if ids := f.EqualityFieldIDs(); len(ids) > 0 {
		bare.EqualityFieldIDs(ids)
	}
	return iceberg.NewManifestEntry(e.Status(), new(e.SnapshotID()), new(e.SequenceNum()), e.FileSequenceNum(), bare.Build()), nil
}

// hasStaleBounds reports whether the oldest snapshot is after an erasure, and has bounds of files that it
// removed. A purge of release 0.2.0 leaves such a snapshot.
func (l *Log) hasStaleBounds(ctx context.Context, m table.Metadata, erased int64) (bool, error) {
	oldest := slices.MinFunc(m.Snapshots(), func(a, b table.Snapshot) int { return cmp.Compare(a.SequenceNumber, b.SequenceNumber) })
	if numberOf(m, publish.PropertyErased, 0) == erased || oldest.Summary == nil || int64(oldest.Summary.Properties.GetInt(propertyVersion, 0)) < erased {
		return false, nil
	}
	c, err := l.read(ctx, &oldest)
	return c.hasOldBounds, err
}
