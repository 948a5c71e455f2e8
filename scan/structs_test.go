package scan_test

import (
	"database/sql"
	"encoding/json"
	"math"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold"
	"github.com/ledgerfold/ledgerfold/scan"
	"github.com/ledgerfold/ledgerfold/segments"
)

func structs[T any](o *topic) ([]T, error) { return collect(scan.Structs[T](o.t.Context(), o.scan())) }

func wantLast[T any](o *topic, want T) {
	o.t.Helper()
	got := must(structs[T](o))
	if last := got[len(got)-1]; !reflect.DeepEqual(last, want) {
		o.t.Errorf("got  %+v\nwant %+v", last, want)
	}
}

func wantRefused[T any](o *topic, kind error, text string) {
	o.t.Helper()
	_, err := structs[T](o)
	wantError(o.t, err, kind, text)
}

func TestStructsTakeEachKindOfValue(t *testing.T) {
	type Item struct {
		ItemName string
		Weight   float32
		Parts    []Item
	}
	type Common struct {
		ID        int       `ledgerfold:"_key"`
		Published time.Time `ledgerfold:"_publish_time"`
	}
	type Order struct {
		Common
		UnitPrice float64
		Paid      bool `json:"is_paid,omitempty"`
		Count     *uint8
		Huge      uint64
		Note      sql.NullString
		Nothing   *int
		Coupon    sql.Null[int] `ledgerfold:",optional"`
		Bytes     []byte
		Items     []Item
		Sizes     map[int][2]float64
		Host      netip.Addr
		Raw       json.RawMessage
		Extra     any
		Skipped   chan int `ledgerfold:"-"`
	}
	eachLayout(t, func(t *testing.T, layout string) {
		o := newTopic(t, layout).add(numbered(100, `#={"unit_price":1.50,"is_paid":true,"count":"3","huge":18446744073709551615,"note":"n#","nothing":null,
			"bytes":"b","items":[{"item_name":"i","weight":0.1,"parts":[]}],"sizes":{"7":[1, 2.5]},"host":"10.0.0.1","raw":"a\/b","extra":{"n":1.10}}`)...)
		wantLast(o, Order{
			Common: Common{99, minute(1)}, UnitPrice: 1.5, Paid: true, Count: new(uint8(3)), Huge: math.MaxUint64,
			Note: sql.NullString{String: "n99", Valid: true}, Bytes: []byte("b"), Items: []Item{{"i", 0.1, []Item{}}},
			Sizes: map[int][2]float64{7: {1, 2.5}}, Host: netip.MustParseAddr("10.0.0.1"), Raw: json.RawMessage(`"a\/b"`),
			Extra: map[string]any{"n": json.Number("1.10")},
		})
		wantLast(o, struct{ Raw json.RawMessage }{json.RawMessage(`"a\/b"`)})
		wantLast(o.add(`100={"UnitPrice":2}`), Order{Common: Common{100, minute(2)}, UnitPrice: 2})
	})
}

func TestStructsTakeTheCellsOfCSV(t *testing.T) {
	o := newTopic(t)
	file := "id,Unit Price,day,count\n" + strings.Join(numbered(200, "#,#.50,2026-03-01,\n"), "")
	must(o.IngestReader(t.Context(), strings.NewReader(file), "format=csv", "key=id"))
	type Row struct {
		UnitPrice float64
		Day       time.Time
		Count     *int
	}
	wantLast(o, Row{199.5, start, nil})
	if got := must(o.rows(scan.Columns("id", "Unit_Price", "day")))[1]; got != "1|1.5|2026-03-01" {
		t.Errorf("got %s", got)
	}
}

func TestTimesKeepTheirNanoseconds(t *testing.T) {
	type Times struct {
		Text, Number time.Time
		List         []time.Time
		Event        time.Time `ledgerfold:"_event_time"`
	}
	at := start.Add(123456789)
	m := ledgerfold.Message{Key: []byte("a"), Value: []byte(
		`{"text":"2026-03-01T01:00:00.123456789+01:00","number":1772323200123456789,"list":["2026-03-01 00:00:00.123456789"]}`)}
	m.SetEventTime(segments.InstantOf(at))
	eachLayout(t, func(t *testing.T, layout string) {
		o := newTopic(t, layout, "schema=number timestamp(ns), *")
		check(o.Append(t.Context(), slices.Repeat([]ledgerfold.Message{m}, 200)...))
		wantLast(o, Times{at, at, []time.Time{at}, at})
		o.wantError(scan.ErrUnfit, "123456789", scan.Column("text", scan.Timestamp))
	})
}

func TestAMisspeltFieldOfAStructIsAnErrorAtEachDepth(t *testing.T) {
	for _, settings := range [][]string{{"layout=rows"}, {"layout=columns"}, {"columns=detect", "publish=true"}} {
		o := newTopic(t, settings...).add(numbered(200, `k#={"amount":1,"address":{"city":"c"},"items":[{"price":1}],"by":{"x":{"total":1}}}`)...).compact()
		wantRefused[struct{ Amuont int }](o, scan.ErrUnknownField, `did you mean "amount"?`)
		wantRefused[struct{ Address *struct{ Cty string } }](o, scan.ErrUnknownField, `did you mean "Address.city"?`)
		wantRefused[struct{ Items []struct{ Prise int } }](o, scan.ErrUnknownField, `did you mean "Items.price"?`)
		wantRefused[struct{ By map[string]struct{ Totl int } }](o, scan.ErrUnknownField, `did you mean "By.total"?`)
		o.wantError(scan.ErrUnknownField, "Address.Zip", scan.ColumnsOf[struct{ Address struct{ Zip int } }]())
		type Place struct{ City string }
		wantRefused[struct{ Address, By Place }](o, scan.ErrUnknownField, "By.City")
		type Address struct{ Zip int }
		wantLast(o.add(`rare={"address":{"zip":7}}`), struct{ Address Address }{Address{7}})
	}
}

func TestAStructNeverGetsAnotherValue(t *testing.T) {
	eachLayout(t, func(t *testing.T, layout string) {
		o := newTopic(t, layout).add(numbered(200, `k#={"n":300,"m":-1,"f":0.123456789012,"s":"x","o":{"n":1.5},"l":[1,2],"a_b":1,"aB":2}`)...)
		wantRefused[struct{ N int8 }](o, scan.ErrUnfit, `with key "k0"`)
		wantRefused[struct{ M uint64 }](o, scan.ErrUnfit, "uint64 cannot hold -1")
		wantRefused[struct{ F float32 }](o, scan.ErrUnfit, "float32")
		wantRefused[struct{ N time.Time }](o, scan.ErrUnfit, "time.Time cannot hold 300")
		wantRefused[struct{ S *float64 }](o, scan.ErrUnfit, `"x"`)
		wantRefused[struct{ S struct{ N int } }](o, scan.ErrUnfit, `"x"`)
		wantRefused[struct{ O struct{ N int } }](o, scan.ErrUnfit, "int cannot hold 1.5")
		wantRefused[struct{ L [1]int }](o, scan.ErrUnfit, "[1,2]")
		wantRefused[struct{ AB int }](o, scan.ErrUnfit, "name one of them")
		wantRefused[struct{ N chan int }](o, nil, "chan int")
		wantRefused[struct{}](o, nil, "no exported field")
		wantRefused[int](o, nil, "structs")
	})
}

func TestNestedKeysAndBytesAreNotChanged(t *testing.T) {
	o := newTopic(t).add(`k={"empty":{"":5},"twice":{"1":1,"1.0":2},"o":{"v_base64":"/w=="}}`)
	wantRefused[struct{ Empty map[int]int }](o, scan.ErrUnfit, "map[int]int")
	wantRefused[struct{ Twice map[int]int }](o, scan.ErrUnfit, "map[int]int")
	wantRefused[struct{ O struct{ V any } }](o, scan.ErrUnfit, "bytes")
}

func TestStructsGetBackWhatEncodingJSONHasWritten(t *testing.T) {
	type Part struct {
		Sum    []byte `json:"sum"`
		Plain  []byte
		Quoted string `json:"quoted,string"`
	}
	type File struct {
		Part
		Optional *[]byte           `json:"optional,omitempty" ledgerfold:",optional"`
		List     [][]byte          `json:"list"`
		ByName   map[string][]byte `json:"by_name"`
		Parts    []Part            `json:"parts"`
		Value    []byte            `json:"value"`
		//lint:ignore SA5008 encoding/json takes this for the name "-"
		Dash  int    `json:"-,"`
		Empty []byte `json:"empty"`
		Null  []byte `json:"null"`
	}
	b := []byte{1, 2, 255}
	part := Part{b, []byte("abc"), `a"b`}
	want := File{part, &b, [][]byte{b, nil}, map[string][]byte{"x": b}, []Part{part}, b, 7, []byte{}, nil}
	for _, settings := range [][]string{{"layout=rows"}, {"layout=columns"}, {"columns=detect", "publish=true"}} {
		o := newTopic(t, settings...).add(numbered(100, "k#="+string(must(json.Marshal(want))))...).compact()
		wantLast(o, want)
	}
}

func TestBytesThatEncodingJSONHasNotWrittenStayAsTheyAre(t *testing.T) {
	type Tagged struct {
		Key  []byte `json:"_key"`
		Name []byte `json:"name"`
	}
	type Options struct {
		Name []byte `json:"name" ledgerfold:",text"`
		Sum  []byte `ledgerfold:"sum,base64,optional"`
	}
	type Whole struct {
		Value []byte `json:"value"`
	}
	o := newTopic(t).add(`abcd={"name":"a b","sum":"AQL/"}`)
	wantRefused[Tagged](o, scan.ErrUnfit, `ledgerfold:",text"`)
	wantLast(o, Options{[]byte("a b"), []byte{1, 2, 255}})
	wantRefused[Tagged](o.add(`abcd={"name":1234}`), scan.ErrUnfit, "1234 is not base64")
	wantLast(newTopic(t).add("k=abcd"), Whole{[]byte("abcd")})

	o = newTopic(t)
	must(o.IngestReader(t.Context(), strings.NewReader("id,name\nabcd,test\n"), "format=csv", "key=id"))
	wantLast(o, Tagged{[]byte("abcd"), []byte("test")})
}

type fanOut[T any] struct{ A, B, C, D, E, F, G, H, I, J []T }

func TestAStructWithCountlessPathsIsRefused(t *testing.T) {
	type inner fanOut[fanOut[fanOut[int]]]
	type row fanOut[fanOut[fanOut[inner]]]
	var err error
	for _, err = range scan.Structs[row](t.Context(), newTopic(t).add(`k={"a":[]}`).scan()) {
	}
	if err == nil || !strings.Contains(err.Error(), "more than 100000 nested fields") {
		t.Errorf("got %v", err)
	}
}
