package jsonvalue

import (
	"bytes"
	"testing"
	"time"
)

func TestEachDayHasItsDate(t *testing.T) {
	const secondsPerDay = 24 * 60 * 60
	last := time.Date(10000, 1, 2, 0, 0, 0, 0, time.UTC).Unix()
	var got, want []byte
	for seconds := time.Date(-1, 12, 30, 0, 0, 0, 0, time.UTC).Unix(); seconds < last; seconds += secondsPerDay - 7 {
		at := time.Unix(seconds, 0).UTC()
		got, want = AppendTime(got[:0], at, Local), at.AppendFormat(want[:0], `"`+Local+`"`)
		if !bytes.Equal(got, want) {
			t.Fatalf("got %s, want %s", got, want)
		}
		if at.Year() == 401 { // the calendar repeats after 400 years
			seconds += 23 * 146097 * secondsPerDay
		}
	}
}

func TestTimesHaveTheirLayouts(t *testing.T) {
	for _, year := range []int{-290308, -43, 0, 1969, 2026, 9999, 10000, 294247} {
		for _, nanos := range []int{0, 1, 120, 500e6, 999999999} {
			for _, layout := range []string{Date, Local, Timestamp} {
				at := time.Date(year, 1, 2, 3, 4, nanos%31e6, nanos, time.UTC)
				if got, want := string(AppendTime(nil, at, layout)), `"`+at.Format(layout)+`"`; got != want {
					t.Errorf("got %s, want %s", got, want)
				}
			}
		}
	}
}
