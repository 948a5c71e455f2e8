package delta

import (
	"errors"
	"testing"
)

func TestACommitMayHaveAnyWhiteSpaceBetweenItsActions(t *testing.T) {
	const a, b = `{"txn":{"appId":"a","version":1}}`, `{"txn":{"appId":"b","version":2}}`
	for _, c := range []struct {
		body    string
		actions int
		outcome string
	}{
		{a + "\n" + b, 2, "read"},
		{a + "\r\n\r\n" + b + "\r\n\n", 2, "read"},
		{a + b + "\n" + a, 3, "read"},
		{a + "\n{\n\"txn\": {}\n}\n" + b, 3, "read"},
		{a + "\n" + b[:20], 1, "damaged"},
		{a + "\n" + b + "x\n", 2, "damaged"},
		{"\n", 0, "damaged"},
		{a + "\n" + `{"txn":{"version":"1"}}`, 0, "unsupported"},
	} {
		actions, err := decodeCommit([]byte(c.body))
		outcome := "read"
		if errors.Is(err, ErrUnsupported) {
			outcome = "unsupported"
		} else if err != nil {
			outcome = "damaged"
		}
		if len(actions) != c.actions || outcome != c.outcome {
			t.Errorf("%q: %d actions and error %v, want %d and %s", c.body, len(actions), err, c.actions, c.outcome)
		}
	}
}

func TestTheNumberOfRowsIsFoundAnywhereInTheStatistics(t *testing.T) {
	const none = -1
	for text, want := range map[string]int64{
		`{"numRecords":12}`: 12, `{"numRecords":12,"minValues":{"a":1}}`: 12, `{"numRecords": 12 ,"tightBounds":true}`: 12,
		`{"minValues":{"numRecords":3},"numRecords":12}`: 12, `{"numRecords":null,"nullCount":{}}`: none, `{"numRecords":12`: none, ``: none,
	} {
		f, got := File{Stats: text}, int64(none)
		if f.HasRows() {
			got = f.Rows()
		}
		if got != want {
			t.Errorf("%s: %d rows, want %d", text, got, want)
		}
	}
}
