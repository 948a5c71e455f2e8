package ahead

import (
	"slices"
	"testing"
)

func TestShareCallsEachNumberOnce(t *testing.T) {
	for _, n := range []int{0, 1, 2, 1000} {
		for _, cores := range []int{1, 4} {
			calls := make([]int, n)
			Share(n, cores, func(i int) { calls[i]++ })
			if !slices.Equal(calls, slices.Repeat([]int{1}, n)) {
				t.Errorf("%d numbers on %d cores: got the calls %v", n, cores, calls)
			}
		}
	}
}
