// Command sum adds up a field of topic t, for "bench scan": sum STORE seq|amount typed|inferred|structs.
// Without arguments it does nothing, which shows what the start of the process costs.
package main

import (
	"context"
	"fmt"
	"os"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/ledgerfold/ledgerfold/scan"
)

func main() {
	if len(os.Args) == 1 {
		return
	}
	if len(os.Args) != 4 {
		fmt.Fprintln(os.Stderr, "usage: sum STORE seq|amount typed|inferred|structs")
		os.Exit(2)
	}
	total, err := sum(context.Background(), os.Args[1], os.Args[2], os.Args[3])
	if err != nil {
		fmt.Fprintln(os.Stderr, "sum:", err)
		os.Exit(1)
	}
	fmt.Println(total)
}

var types = map[string]scan.Type{"seq": scan.Long, "amount": scan.Double}

func sum(ctx context.Context, store, field, way string) (float64, error) {
	topic, err := scan.Open(ctx, store, "t")
	if err != nil {
		return 0, err
	}
	column := scan.Column(field, types[field])
	if way == "inferred" {
		column = scan.Columns(field)
	}
	s, err := topic.Scan(ctx, column)
	switch {
	case err != nil:
		return 0, err
	case way == "structs" && field == "seq":
		return sumStructs(ctx, s, func(row struct{ Seq int64 }) float64 { return float64(row.Seq) })
	case way == "structs":
		return sumStructs(ctx, s, func(row struct{ Amount float64 }) float64 { return row.Amount })
	case field == "seq":
		return sumBatches[int64](ctx, s)
	}
	return sumBatches[float64](ctx, s)
}

func sumStructs[T any](ctx context.Context, s *scan.Scan, field func(T) float64) (total float64, _ error) {
	for row, err := range scan.Structs[T](ctx, s) {
		if err != nil {
			return 0, err
		}
		total += field(row)
	}
	return total, nil
}

func sumBatches[T int64 | float64](ctx context.Context, s *scan.Scan) (total float64, _ error) {
	for batch, err := range s.Batches(ctx) {
		if err != nil {
			return 0, err
		}
		var subtotal T
		for _, n := range arrow.GetValues[T](batch.Column(0).Data(), 1) {
			subtotal += n
		}
		total += float64(subtotal)
	}
	return total, nil
}
