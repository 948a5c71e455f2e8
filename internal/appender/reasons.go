package appender

import (
	"errors"

	"github.com/ledgerfold/ledgerfold/internal/record"
)

// RejectReason is the reason of manifest.DoubtRejects for a bad record of an input, whose name may be empty. It has
// only the place of the error, because the rest can quote a value.
func RejectReason(input string, err error) string {
	place := "a record"
	if bad, ok := errors.AsType[*record.Error](err); ok {
		place = bad.Place
	}
	return placeIn(input, place) + " was rejected, so its change is missing"
}

// UnsureReason is the reason of manifest.DoubtInput for a record that is Unsure.
func UnsureReason(input string, unit record.Unit, rec *Record) string {
	if place := record.NotesOf(rec).UnsureAt; place != "" {
		return placeIn(input, place+": "+rec.Unsure)
	}
	return placeIn(input, unit.Bad(rec, errors.New(rec.Unsure)).Error())
}

func placeIn(input, place string) string {
	if input == "" {
		return place
	}
	return input + ": " + place
}
