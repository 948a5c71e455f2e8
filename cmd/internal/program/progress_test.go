package program

import (
	"testing"
	"time"
)

func TestABarShowsItsRateAndTheTimeThatIsLeft(t *testing.T) {
	for want, bar := range map[string]Bar{
		"t  20 MiB of 60 MiB, 2.0 MiB/s, 20s left": {unit: Bytes, done: 20 << 20, total: 60 << 20},
		"t  20 MiB, 2.0 MiB/s":                     {unit: Bytes, done: 20 << 20},
		"t  25%, 30s left":                         {unit: Steps, done: 1, total: 4},
		"t":                                        {unit: Bytes},
	} {
		bar.name = "t"
		if got := bar.text(10 * time.Second); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
