// Command sum adds up the field amount of topic t, for "bench scan": sum STORE typed|inferred|structs.
package main

import (
	"context"
	"fmt"
	"os"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/ledgerfold/ledgerfold/scan"
)

func main() {
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: sum STORE typed|inferred|structs")
		os.Exit(2)
	}
	total, err := sum(context.Background(), os.Args[1], os.Args[2])
	if err != nil {
		fmt.Fprintln(os.Stderr, "sum:", err)
		os.Exit(1)
	}
	fmt.Println(total)
}

func sum(ctx context.Context, store, way string) (total float64, _ error) {
	topic, err := scan.Open(ctx, store, "t")
	if err != nil {
		return 0, err
	}
	column := scan.Column("amount", scan.Double)
	if way == "inferred" {
		column = scan.Columns("amount")
	}
	s, err := topic.Scan(ctx, column)
	if err != nil {
		return 0, err
	}
	if way == "structs" {
		for order, err := range scan.Structs[struct{ Amount float64 }](ctx, s) {
			if err != nil {
				return 0, err
			}
			total += order.Amount
		}
		return total, nil
	}
	for batch, err := range s.Batches(ctx) {
		if err != nil {
			return 0, err
		}
		for _, amount := range batch.Column(0).(*array.Float64).Float64Values() {
			total += amount
		}
	}
	return total, nil
}
