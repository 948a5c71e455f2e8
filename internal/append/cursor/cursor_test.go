package cursor

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/manifest"
)

func tallyOf(t *testing.T, text string) *Tally {
	records, err := format.Open(strings.NewReader(text), format.Settings{Name: format.CSV, Key: "id"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(records.Close)
	return NewTally(records)
}

func TestAnInputIsRecognizedByAllItsCountedLines(t *testing.T) {
	const header = "id,n\n"
	for _, c := range []struct {
		name, counted, now string
		want               bool
	}{
		{"the same", "a,1\nb,2\nc,3\n", "a,1\nb,2\nc,3\n", true},
		{"grown", "a,1\nb,2\n", "a,1\nb,2\nc,3\n", true},
		{"other line ends", "a,1\nb,2\n", "a,1\r\nb,2\r\n", true},
		{"a changed last row", "a,1\nb,2\n", "a,1\nb,25\n", false},
		{"changed in the middle", "a,1\nb,2\nc,3\n", "a,1\nb,9\nc,3\n", false},
		{"reordered in the middle", "a,1\nb,2\nc,3\nd,4\n", "a,1\nc,3\nb,2\nd,4\n", false},
		{"shorter", "a,1\nb,2\n", "a,1\n", false},
	} {
		known, err := tallyOf(t, header+c.counted).Finish(t.Context(), new(manifest.Manifest), nil, "s")
		if err != nil {
			t.Fatal(err)
		}
		if got, err := tallyOf(t, header+c.now).Reaches(known); got != c.want || (err != nil && err != io.EOF) {
			t.Errorf("%s: got %t, %v", c.name, got, err)
		}
	}
}

func TestAGapMattersOnlyIfADeleteMayHaveExpired(t *testing.T) {
	now := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	for name, c := range map[string]struct {
		log             Log
		unread          time.Duration
		allowIncomplete bool
		want            string
	}{
		"read in time":      {Log{DeletesFor: time.Hour}, time.Hour, false, "nothing"},
		"read too late":     {Log{DeletesFor: time.Hour}, time.Hour + 1, false, "an error"},
		"the same, allowed": {Log{DeletesFor: time.Hour}, time.Hour + 1, true, "a doubt"},
		"Kafka's default":   {Log{}, 23 * time.Hour, false, "nothing"},
		"an unknown time":   {Log{DeletesUnknown: true}, time.Second, false, "a doubt"},
	} {
		c.log.EndAt = now
		doubts, err := c.log.JudgeGap(7, now.Add(-c.unread), c.allowIncomplete)
		got := "nothing"
		if err != nil {
			got = "an error"
		} else if len(doubts) == 1 && doubts[0].Kind == manifest.DoubtMissedRecords {
			got = "a doubt"
		}
		if got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
