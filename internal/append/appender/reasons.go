package appender

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
)

// RejectReason is the reason of manifest.DoubtRejects for a bad record of an input, whose name may be empty. It has
// only the place of the error, because the rest can quote a value.
func RejectReason(input string, err error) string {
	place := "a record"
	if bad, ok := errors.AsType[*record.Error](err); ok {
		place = bad.Place
	}
	reason := RejectedAt(placeIn(input, place))
	if memory, ok := errors.AsType[limits.NeedsMemory](err); ok {
		reason += fmt.Sprintf(". The reject lacks its value, because %v", memory)
	}
	return reason
}

// RejectedAt is RejectReason for a place that includes the name of its input.
func RejectedAt(place string) string { return place + " was rejected, so its change is missing" }

// UnsureReason is the reason of manifest.DoubtInput for a record that is Unsure.
func UnsureReason(input string, unit record.Unit, rec *Record) string {
	return placeIn(input, placeOf(unit, rec)+": "+rec.Unsure)
}

// placeOf names a record for people.
func placeOf(unit record.Unit, rec *Record) string {
	return cmp.Or(record.NotesOf(rec).Place, record.PlaceOf(unit, rec))
}

func placeIn(input, place string) string {
	if input == "" {
		return place
	}
	return input + ": " + place
}
