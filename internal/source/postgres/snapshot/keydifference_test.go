package snapshot

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/zeebo/xxh3"
)

func TestAKeyDifferenceIsExactOrSaysSo(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 64))
	for range 300 {
		most := random.IntN(1 << random.IntN(12))
		isOverfull := random.IntN(5) == 0
		onlyFirst, onlySecond := most, random.IntN(100)
		if isOverfull {
			onlySecond += 2*most + 2000
		}
		d, padding := newKeyDifference(most, 1<<30), 1+random.IntN(50)
		var want []string
		for i := range onlyFirst + onlySecond + 1000 {
			key := strings.Repeat("\x00", random.IntN(padding)) + fmt.Sprint(i)
			if i == 0 {
				key = ""
			}
			if i < onlyFirst {
				want = append(want, key)
			} else {
				d.add([]byte(key), xxh3.HashString(key), -1)
			}
			if i < onlyFirst || i >= onlyFirst+onlySecond {
				d.add([]byte(key + "behind it")[:len(key)], xxh3.HashString(key), 1)
			}
		}
		keys, ok := d.onlyInFirst()
		var got []string
		for _, key := range keys {
			got = append(got, string(key))
		}
		slices.Sort(got)
		slices.Sort(want)
		if ok == isOverfull || (ok && !slices.Equal(got, want)) {
			t.Fatalf("with %d and %d keys: got %d, %t", onlyFirst, onlySecond, len(got), ok)
		}
	}
}
