package replay

import (
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/manifest"
)

func TestAVersionWithoutDetailsMayHideAnErasure(t *testing.T) {
	at := time.Unix(1000, 0)
	known := manifest.Details{IsKnown: true}
	for name, c := range map[string]struct {
		second   manifest.Moment
		erasedIn manifest.Version
		want     time.Time
	}{
		"no erasure":                    {manifest.Moment{Version: 2, Details: known}, 9, time.Time{}},
		"a recorded erasure":            {manifest.Moment{Version: 2, Details: manifest.Details{IsKnown: true, Erased: true}}, 9, at},
		"no details":                    {manifest.Moment{Version: 2}, 9, at},
		"a gap":                         {manifest.Moment{Version: 3, Details: known}, 9, at},
		"no details after the range":    {manifest.Moment{Version: 4}, 9, time.Time{}},
		"no erasure that could hide it": {manifest.Moment{Version: 2}, 3, time.Time{}},
	} {
		c.second.Time = at
		h := History{newest: new(manifest.Manifest), moments: []manifest.Moment{{Version: 1}, c.second}}
		h.newest.ErasedIn = c.erasedIn
		if got := h.lastPossibleErasure(1, 3); !got.Equal(c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
