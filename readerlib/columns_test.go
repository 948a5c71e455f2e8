package readerlib_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

func TestRowsThatAreBuiltAheadKeepTheirOrderAndThePlace(t *testing.T) {
	tier.Slow(t)
	topic := newTopic(t)
	for i, field := range []string{`"z":1`, `"z":2`, `"z":3`, `"y":true`, `"x":1`, `"z":1.5`, `"x":2`} {
		topic.add(fmt.Sprintf(`0:%d k={"n":%d,"pad":"%s",%s}`, i, i, strings.Repeat("x", 2<<20), field))
	}
	r := topic.open(readerlib.Options{})
	schema, err := r.Columns(ctx)
	if want := "_key string, n int53, pad string, z double, y boolean, x int53, *"; err != nil || schema.String() != want {
		t.Fatalf("got %s, %v; want %s", schema, err, want)
	}
	var got []int64
	for _, isFirst := range []bool{true, false} {
		for batch, err := range r.Rows(ctx, schema) {
			topic.Must(err)
			if got = append(got, batch.Column(1).(*array.Int64).Values()...); isFirst {
				break
			}
			if len(got) == 4 {
				_, err := r.Next(ctx)
				topic.Must(err)
			}
		}
	}
	if want := []int64{0, 1, 2, 3, 5, 6}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
