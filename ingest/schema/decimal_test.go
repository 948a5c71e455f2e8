package schema

import (
	"bytes"
	"encoding/json/v2"
	"reflect"
	"testing"

	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

func FuzzShortDecimals(f *testing.F) {
	for _, unscaled := range []string{"", "\x00", "\xff", "\x04\xd2", "\x80\x00\x00\x00\x00\x00\x00\x00", "\x7f\xff\xff\xff\xff\xff\xff\xff", "123456789"} {
		for _, scale := range []int8{-1, 0, 2, 4, 18, 19} {
			f.Add([]byte(unscaled), scale)
		}
	}
	f.Fuzz(func(t *testing.T, unscaled []byte, scale int8) {
		got, want := appendDecimal(nil, unscaled, int(scale)), jsonvalue.AppendDecimal(nil, jsonvalue.Unscaled(unscaled), int(scale))
		if !bytes.Equal(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

func FuzzDecimalsOfConnect(f *testing.F) {
	for _, text := range []string{`{"scale":2,"value":"BNI="}`, `{"scale":-0,"value":"BNJ="}`, `{"scale":1.0,"value":""}`, `{"scale":0,"value":"AQ","value":"=="}`, `{"scale":0,"value":"AQ"}`} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		var want scaled
		got, err := scaledOf(text)
		if wantErr := json.Unmarshal(text, &want); (err == nil) != (wantErr == nil) || !reflect.DeepEqual(got, want) {
			t.Fatalf("got %v, %v, want %v, %v", got, err, want, wantErr)
		}
		var unscaled []byte
		isValid := json.Unmarshal(got.Value, &unscaled) == nil && len(unscaled) > 0 && len(unscaled) <= maxDecimalBytes
		if number, err := appendUnscaled(nil, got.Value, 0); (err == nil) != isValid || isValid && string(number) != jsonvalue.Unscaled(unscaled).String() {
			t.Errorf("got %s, %v of %x", number, err, unscaled)
		}
	})
}
