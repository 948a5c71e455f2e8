package format

import (
	"encoding/json"
	"reflect"
	"testing"

	"github.com/ledgerfold/ledgerfold/ingest/ndjson"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/segments"
)

// FuzzDecode decodes any bytes. A line that is taken must be JSON to the
// standard library too, and its messages must come back from their own lines
// with nothing changed.
func FuzzDecode(f *testing.F) {
	for _, text := range []string{
		`{"id":"3:0","key":"k1","value":"v1","publish_time":"2026-01-02T03:04:05.678Z","event_time":"2026-01-02T03:04:05+01:00","producer":"p","sequence":"7","epoch":0,"txn":"1,4","ordering_key":"o","properties":[{"key":"a","value":"b"},{"key":"c","value_base64":"/w=="}]}`,
		`{"id":"3:1:0","batch_size":2,"key":"k2","value":null}`,
		`{"key_base64":"/w==","value_base64":"AAE=","ordering_key_base64":""}`,
		`{"txn":"1,4","marker":"commit","low_water_mark":"3"}`,
		`{"id":"3:1","batch":[{"key":"a","value":"1"},{"key":"\ud83d\ude00\n\u0000","value":""}]}`,
		`{"x":{"y":[1,-2.5e7,true,null,"\\"]},"value":"\ud800"}`,
	} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		var d, again messageLines
		line, err := d.read(string(text))
		if err != nil {
			return
		}
		if !json.Valid(jsonscan.MaskNumbers(text)) {
			t.Fatalf("%q is not JSON and was taken as %+v", text, line)
		}
		for _, m := range line.Messages {
			m.Position = segments.At(0, 0)
			if m.PublishTime == Untimed {
				m.PublishTime = 0
			}
			if m.BatchSize > 1 {
				m.Position.Batch = 0
			}
			shown := ndjson.Append(nil, &m, ndjson.AllFields())
			back, err := again.read(string(shown))
			if err != nil {
				t.Fatalf("%s does not decode: %v", shown, err)
			}
			got := back.Messages[0]
			got.Position = m.Position
			if !reflect.DeepEqual(got, m) {
				t.Fatalf("%s came back as\n%+v, want\n%+v", shown, got, m)
			}
		}
	})
}
