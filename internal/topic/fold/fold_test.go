package fold

import (
	"reflect"
	"slices"
	"testing"

	"github.com/ledgerfold/ledgerfold/segments"
)

// Jobs take shortcuts by the predicates. This tries all histories of four messages.
func TestTheShortcutsAgreeWithTheRule(t *testing.T) {
	var kinds []segments.Message
	for _, event := range []segments.Null[segments.Millis]{{}, segments.Some[segments.Millis](-1), segments.Some[segments.Millis](1)} {
		kinds = append(kinds, segments.Message{Kind: segments.KindTombstone, EventTime: event})
		for _, value := range []string{`{"a":1}`, `{"b":2}`, `text`} {
			kinds = append(kinds, segments.Message{Value: []byte(value), EventTime: event})
		}
	}
	n := len(kinds)
	for r := last; r <= byEvent; r++ {
		effects := map[Effect]bool{}
		for i := range n * n * n * n {
			history := []segments.Message{kinds[i%n], kinds[i/n%n], kinds[i/n/n%n], kinds[i/n/n/n]}
			for k := range history {
				history[k].Position = segments.At(0, int64(k))
			}
			forward, backward := history[0], history[3]
			for _, m := range history[1:] {
				effects[r.Next(RowOf(&forward), RowOf(&m))] = true
				forward = r.Apply(forward, m)
			}
			for k, m := range slices.Backward(history[:3]) {
				if r.Ends(&history[k+1]) {
					break
				}
				backward = r.Apply(m, backward)
			}
			if !reflect.DeepEqual(forward, backward) {
				t.Fatalf("rule %d: %+v comes to %+v, and backward to %+v", r, history, forward, backward)
			}
		}
		if effects[Keep] != r.Keeps() || effects[Merge] != r.Merges() || (len(effects) == 1) != r.IsPlain() {
			t.Errorf("rule %d has the effects %v, which its predicates deny", r, effects)
		}
	}
}
