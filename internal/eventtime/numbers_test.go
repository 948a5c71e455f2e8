package eventtime

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestTenDigitsAreADateOnlyWhileSuchSecondsLieFarAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // its clock begins in the year 2000
		for _, isRefused := range []bool{true, false} {
			if _, err := new(Parser).Parse([]byte("2000030410")); (err != nil) != isRefused {
				t.Errorf("in %d: got %v", time.Now().Year(), err)
			}
			time.Sleep(34 * 365 * 24 * time.Hour)
		}
	})
}
