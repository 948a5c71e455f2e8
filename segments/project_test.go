package segments

import (
	"fmt"
	"reflect"
	"testing"
)

// The larger batches have more rows than the shared buffer of zeros covers.
func TestAProjectionHasItsHeadersAndOnlyItsMembers(t *testing.T) {
	const count = 40_000
	messageAt := func(i int) Message {
		return Message{
			Position: At(1, int64(i)), BatchSize: 1, Key: fmt.Append(nil, "k", i), EventTime: Some(Millis(i)), EventNanos: 7,
			Properties: []Property{{Key: "offset", Value: fmt.Append(nil, i)}},
		}
	}
	for _, batchBytes := range []int64{64 << 10, 4 << 20} {
		w := NewWriter(WriterSettings{BatchBytes: batchBytes, Layout: LayoutColumns}, Hasher{})
		for i := range count {
			m := messageAt(i)
			m.Value = fmt.Appendf(nil, `{"id":"%s","other":%d}`, m.Key, i)
			if err := w.Append(&m); err != nil {
				t.Fatal(err)
			}
		}
		sealed, err := w.Seal(Range{None, At(1, count)})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := Reindex(t.Context(), "s", sealed.Data.Source(), sealed.Info, Hasher{}); err != nil {
			t.Fatal(err)
		}
		f, err := Open(t.Context(), "s", sealed.Data.Source(), sealed.Index.Source(), sealed.Info)
		if err != nil {
			t.Fatal(err)
		}
		p := Projection{Keys: true, Properties: true, Member: func(name string) bool { return name == "id" }}
		last := 0
		for e, err := range f.Project(t.Context(), []int{len(f.Blocks()) - 1}, p) {
			if err != nil {
				t.Fatal(err)
			}
			last = int(e.First) + e.Len - 1
			if got := e.Headers.Message(e.Len - 1); !reflect.DeepEqual(got, messageAt(last)) {
				t.Errorf("the last row is %+v", got)
			}
			if got, err := e.Value(e.Len-1, new([]byte)); err != nil || string(got) != `{"id":"k39999","other":null}` {
				t.Errorf("the last value is %s, %v", got, err)
			}
		}
		if last != count-1 {
			t.Errorf("the last row has the number %d", last)
		}
	}
}
