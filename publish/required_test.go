package publish

import (
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
)

func TestAPartIsRequiredOnlyWhereItsStructIsThere(t *testing.T) {
	typ := arrow.StructOf(arrow.Field{Name: "l", Type: arrow.ListOf(arrow.PrimitiveTypes.Int64), Nullable: true})
	a, _, err := array.FromJSON(memory.DefaultAllocator, typ, strings.NewReader(`[null,{"l":[1,null]}]`))
	if err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]bool{"": true, "l": false, "l element": true, "gone": false} {
		if got := hasNull(a, typ, strings.Fields(path), 0); got != want {
			t.Errorf("%q: got %v", path, got)
		}
	}
}
