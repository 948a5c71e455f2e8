package pipeline_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/manifest"
)

func TestAMisspelledDeleteColumnIsADoubtUntilAResync(t *testing.T) {
	for _, conditions := range []string{"Opp=D", "[n=0, Opp=D]"} {
		w := newWorld(t, "")
		w.reads("from: s3://in/t/, key: id, delete-when: " + conditions)
		w.put("t/1.csv", "I,a,1 I,b,1 D,b,1")
		w.Sync("t:synced")
		w.doubts(manifest.DoubtDeleteColumn)
		w.reads("from: s3://in/t/, key: id, delete-when: op=D")
		w.resync("")
		w.Has("t", "a=1")
		w.doubts()
	}
}

func TestInputsMayLackTheDeleteColumnIfOthersHaveIt(t *testing.T) {
	for name, c := range map[string]struct {
		first, text string
		doubts      []manifest.DoubtKind // after the first file
	}{
		"JSON":      {"1.ndjson", `{"id":"a","n":1}` + "\n", nil},
		"full load": {"LOAD00000001.csv", "id,n\na,1\n", nil},
		"export":    {"1.csv", "id,n\na,1\n", []manifest.DoubtKind{manifest.DoubtDeleteColumn}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, "")
			w.reads("from: s3://in/t/, key: id, delete-when: Op=D")
			w.Must(w.In.Put(w.Context(), "t/"+c.first, strings.NewReader(c.text)))
			w.Sync("t:synced")
			w.doubts(c.doubts...)
			w.put("t/20260101-000000000.csv", "I,b,1 D,a,1")
			w.Sync("t:synced")
			w.doubts()
			w.Must(w.In.Put(w.Context(), "t/20260102-000000000.csv", strings.NewReader("id,n\nc,1\n")))
			w.Sync("t:synced")
			w.Has("t", "b=1 c=1")
			w.doubts()
		})
	}
}

func TestAnExportThatComesWithItsChangesIsNeverSuspect(t *testing.T) {
	w := newWorld(t, "")
	w.reads("from: s3://in/t/, key: id, delete-when: Op=D")
	w.Must(w.In.Put(w.Context(), "t/1.csv", strings.NewReader("id,n\na,1\n")))
	w.put("t/2.csv", "I,b,1 D,a,1")
	w.Sync("t:synced")
	w.Has("t", "b=1")
	w.Equal("a warning in "+w.Logged.String(), strings.Contains(w.Logged.String(), "suspect"), false)
}

func TestADeleteColumnThatTakesAnEarlierNameIsADoubtHoweverTheFilesAreCut(t *testing.T) {
	for _, keys := range []string{"", ", drop: op"} {
		for cuts := range 4 {
			w := newWorld(t, "")
			w.reads("from: s3://in/t/, key: id, file-order: name, delete-when: op=D" + keys)
			for i, text := range []string{"id,n,kind,op\na,1,x,I\n", "id,n,op\nb,1,I\n", "id,n,kind\na,1,D\n"} {
				w.putText(fmt.Sprintf("t/%d.csv", i), text)
				if i == 2 || cuts&(1<<i) != 0 {
					w.Sync("")
				}
			}
			w.Equal(fmt.Sprint("the doubt with the cuts ", cuts, keys), w.Latest("t").HasDoubt(manifest.DoubtOtherColumns), true)
		}
	}
}
