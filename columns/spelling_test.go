package columns

import (
	"strings"
	"testing"
	"time"
)

func cellOf(text string) *field {
	f := textField([]byte("x"), []byte(text))
	return &f
}

func TestISOTimesWithAndWithoutSecondsAndZonesAreTimestamps(t *testing.T) {
	clocks := map[string]time.Duration{"10:15": 0, "10:15:07": 7 * time.Second, "10:15:07.25": 7250 * time.Millisecond}
	zones := map[string]time.Duration{"": 0, "Z": 0, "+01": time.Hour, "-0130": -90 * time.Minute, "+05:45": 345 * time.Minute}
	for _, separator := range []string{"T", " "} {
		for clock, seconds := range clocks {
			for zone, east := range zones {
				if isRange := separator == " " && seconds == 0 && east < 0; isRange {
					continue // see TestTextsThatATimestampWouldChangeDoNotFitOne
				}
				want := time.Date(2026, time.March, 4, 10, 15, 0, 0, time.UTC).Add(seconds - east).UnixMicro()
				upper := "2026-03-04" + separator + clock + zone
				for _, text := range []string{upper, strings.ToLower(upper)} {
					got, ok := microsOf(Timestamp, cellOf(text))
					if inferred := cellType(cellOf(text)); !ok || got != want || inferred != Timestamp {
						t.Errorf("%s: got %d, %v and the type %v, want the timestamp %d", text, got, ok, inferred, want)
					}
				}
			}
		}
	}
}

func TestTextsThatATimestampWouldChangeDoNotFitOne(t *testing.T) {
	for _, text := range []string{
		"2026-03-04 14:00-15:00", "2026-03-04 9:00-10:30", "2026-03-04  22:00-24:00", "2026-03-04 10:15-11", "2026-03-04 10:15-0130",
		"4.3.2026 10:15:07.1234560001",
	} {
		if _, ok := microsOf(Timestamp, cellOf(text)); ok || cellType(cellOf(text)) != String {
			t.Errorf("%s is taken for a timestamp", text)
		}
	}
}

func TestATimeWithAnOffsetIsNoDate(t *testing.T) {
	for text, want := range map[string]bool{
		"2026-03-04": true, "2026/3/4": true, "2026-03-04 00:00": true, "2026-03-03T23:00-01": false, "2026-03-04 01:00+01": false,
	} {
		if _, got := daysOf(Date, cellOf(text)); got != want {
			t.Errorf("%s is a date: got %v, want %v", text, got, want)
		}
	}
}
