package format

import (
	"bytes"
	"slices"
	"testing"
)

func TestSamplingFindsEachUnsentValueAtEachPlaceAndNothingElse(t *testing.T) {
	s := sampled(unsentFor(""))
	for _, value := range s.unsent {
		for at := range 2 * s.step {
			before := bytes.Repeat([]byte(" "), at)
			if found := s.find(slices.Concat(before, value)); found < at || found >= at+len(value) {
				t.Fatalf("%s at %d was found at %d", value, at, found)
			}
			for _, part := range [][]byte{value[1:], value[:len(value)-1]} {
				if text := slices.Concat(before, part); (s.find(text) >= 0) != s.isWrittenIn(text) {
					t.Fatalf("sampling and searching differ for %q", text)
				}
			}
		}
	}
}
