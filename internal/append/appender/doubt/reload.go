package doubt

import (
	"github.com/ledgerfold/ledgerfold/internal/util/shell"
)

// ReloadAdvice says how to correct the rows of an event table, which a resync cannot take back.
func ReloadAdvice(topic string) string {
	return "give the source a new topic, or, if it still has all events, run `compact delete " + shell.Quote(topic) +
		"` and sync again; in both cases, erase any erased keys again"
}
