package mapping_test

import (
	"errors"
	"slices"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
)

func TestTheKeyOfARowIsWhatItsKeyColumnsHave(t *testing.T) {
	for _, c := range []struct{ key, row, want string }{
		{"id", `{"id":17}`, `17`},
		{"id", `{"id":"017"}`, `017`},
		{"id", `{"\u0069d":"a\u0062"}`, `ab`},
		{"id", `{"id":{"b":1, "a":2}}`, `{"a":2,"b":1}`},
		{"id", `{"id_base64":"/w=="}`, "\xff"},
		{"customer.id", `{"id":1,"customer":{"id":2}}`, `2`},
		{"customer.id", `{"customer.id":2}`, `2`},
		{"customer.id", `{"customer":"ann","customer.id":2}`, `2`},
		{"region,id", `{"region":"eu","id":17}`, `{"id":17,"region":"eu"}`},
		{"id,region", `{"region":"\u0065u","id":"17"}`, `{"id":"17","region":"eu"}`},
		{"", `{"id":17}`, null},

		// Another spelling counts only if no column matches exactly, and the key keeps the name of the option.
		{"order_id", `{"Order ID":1}`, `1`},
		{"order_id", `{"orderId":1,"order_id":2}`, `2`},
		{"order_id,n", `{"orderId":1,"N":2}`, `{"n":2,"order_id":1}`},
	} {
		r := options{key: c.key}.apply(t, c.row)
		if got := show(r, r.Key); got != c.want {
			t.Errorf("key %s of %s: got %q (%v), want %q", c.key, c.row, got, r.Err, c.want)
		}
	}
}

func TestARowWithoutOneClearKeyIsABadRecord(t *testing.T) {
	for _, c := range []struct{ key, row string }{
		{"id", `{}`},
		{"id", `{"_id":1}`},
		{"id", `{"id":null}`},
		{"id", `{"id":NaN}`},
		{"id", `{"id":1,"id":2}`},
		{"id", `{"id_base64":"?"}`},
		{"id", `{"id_base64":1}`},
		{"id", `[1]`},
		{"id", "\x00\x00\x00\x00\x01"},
		{"order_id", `{"orderId":1,"Order ID":2}`},
		{"customer.id", `{"customer":7,"id":1}`},
		{"region,id", `{"id":1}`},
		{"region,id", `{"id":1,"region":null}`},
	} {
		if r := (options{key: c.key}).apply(t, c.row); r.Err == nil {
			t.Errorf("key %s of %q is %q", c.key, c.row, r.Key)
		}
	}
}

func TestTheErrorForAMissingColumnNamesTheColumnsBesideIt(t *testing.T) {
	r := options{key: "customer.id"}.apply(t, `{"n":1,"customer":{"no":1,"name":"ann"}}`)
	missing, ok := errors.AsType[*mapping.MissingError](r.Err)
	if !ok || missing.Path.String() != "customer.id" || !slices.Equal(missing.Members, []string{"no", "name"}) {
		t.Errorf("got %v", r.Err)
	}
}

func TestTheKeyOfAChangeEventIsAlwaysAnObject(t *testing.T) {
	for _, c := range []struct{ key, row, want string }{
		{"id", ` {"id":17,"n":1} `, `{"id":17}`},
		{"region,customer.id", `{"region":"eu","customer":{"id":17}}`, `{"id":17,"region":"eu"}`},
		{"id", `{"id":null}`, `{"id":null}`},
	} {
		got, err := mapping.NewKeyMaker(options{key: c.key}.rules(t).Key, true).Key([]byte(c.row))
		if err != nil || string(got) != c.want {
			t.Errorf("key %s of %s: got %s, %v; want %s", c.key, c.row, got, err, c.want)
		}
	}
}

func TestAKeyMakerRefusesNullUnlessItTakesNull(t *testing.T) {
	maker := mapping.NewKeyMaker([]mapping.Path{{"id"}}, false)
	if key, err := maker.Key([]byte(`{"id":null}`)); !errors.Is(err, mapping.ErrNull) {
		t.Errorf("got %s, %v", key, err)
	}
}

func TestTheKeyOfARecordIdentifiesARowOnlyIfItHasAllKeyColumns(t *testing.T) {
	const none = "(no row)"
	for _, c := range []struct {
		key, recordKey, want string
		isUntyped            bool
	}{
		{"id", `{"id":17}`, `17`, false},
		{"data.id", `{"id":17}`, `17`, false},
		{"data.id", `{"database":"shop","pk.id":17}`, `17`, false},
		{"id", `{"schema":{},"payload":{"id":17}}`, `17`, false},
		{"region,id", `{"region":"eu","id":17,"other":1}`, `{"id":17,"region":"eu"}`, false},
		{"id", `17`, `17`, true},
		{"id", `"ann"`, `ann`, true},
		{"id", `{"schema":{},"payload":17}`, `17`, true},

		{"region,id", `{"id":17}`, none, false},
		{"region,id", `17`, none, false},
		{"id", `{"id":null}`, none, false},
		{"id", `[17]`, none, false},
		{"id", `null`, none, false},
		{"id", ``, none, false},
	} {
		key, ok := mapping.NewValues(options{key: c.key}.rules(t)).RecordKey([]byte(c.recordKey))
		got := string(key.Bytes)
		if !ok {
			got = none
		}
		if got != c.want || key.IsUntyped != c.isUntyped {
			t.Errorf("key %s, record key %s: got %s, untyped %t; want %s, %t", c.key, c.recordKey, got, key.IsUntyped, c.want, c.isUntyped)
		}
	}
}
