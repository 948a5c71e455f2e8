package appender

import (
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/decode/record"
)

// originChanges has a change for each field of origin but repeats.
var originChanges = []func(*origin){
	func(o *origin) { o.line++ },
	func(o *origin) { o.rows = o.rows%3 + 1 },
	func(o *origin) { o.event ^= 1 },
	func(o *origin) { o.timing ^= 1 },
	func(o *origin) { o.isBatch = !o.isBatch },
	func(o *origin) { o.hasID = !o.hasID },
	func(o *origin) { o.hasOffset = !o.hasOffset },
	func(o *origin) { o.isCopy = !o.isCopy },
	func(o *origin) { o.isChange = !o.isChange },
	func(o *origin) { o.omissions = new([]record.Omission) },
}

func TestEachRowGetsTheOriginOfItsRecord(t *testing.T) {
	if len(originChanges) != reflect.TypeFor[origin]().NumField()-1 {
		t.Fatal("a new field of origin needs a place in isLike and in originChanges")
	}
	random := rand.New(rand.NewPCG(1, 0))
	var list, ofRows []origin
	o := origin{rows: 1}
	changes := 0
	for range 2000 {
		o.line++
		if random.IntN(4) == 0 {
			originChanges[random.IntN(len(originChanges))](&o)
			changes++
		}
		list = appendOrigin(list, &o)
		for range o.rows {
			ofRows = append(ofRows, o)
		}
	}
	if len(list) > changes+1 {
		t.Errorf("%d changes have made %d origins", changes, len(list))
	}
	origins := originsOfRows{left: list}
	for i, want := range ofRows {
		if got := origins.next(); got == nil || *got != want {
			t.Fatalf("row %d has the origin %+v, want %+v", i, got, want)
		}
	}
	if got := origins.next(); got != nil {
		t.Errorf("%+v follows the last row", got)
	}
}
