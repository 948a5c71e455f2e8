package drivers

import (
	"strings"
	"testing"
)

func TestOnlyAChangedKeyShutsOutOlderPrograms(t *testing.T) {
	for _, option := range []string{"format=ndjson", "snapshot=true"} {
		w := newWorld(t, "layout=rows")
		w.write("a.csv", "id,v|1,a|")
		w.add("a.csv", "key=id")
		for _, c := range []struct{ id, features string }{{"1", ""}, {"1.0", "key_spelling"}, {"1", "key_spelling"}} {
			w.write("b.json", `{"id":`+c.id+`}|`)
			w.add("b.json", option)
			w.has("1={id:" + c.id + "}")
			if got := strings.Join(w.latest().Features(), " "); got != c.features {
				t.Errorf("%s, key %s: features %q, want %q", option, c.id, got, c.features)
			}
		}
	}
}
