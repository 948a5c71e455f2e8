package jsonvalue

import (
	"testing"
	"time"
)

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
