package schema

import (
	"bytes"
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
